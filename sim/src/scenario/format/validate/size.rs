//! Refuses scenarios whose schedule would not fit in memory. All faults and work are scheduled
//! before a run begins.

use std::time::Duration;

use crate::scenario::format::fault::Fault;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::model::Model;
use crate::scenario::format::work::Work;

/// The approximate bytes of a scheduled operation, without its payload.
const OPERATION: f64 = 256.0;

/// The largest schedule, in bytes.
const MOST: f64 = 4e9;

/// The part of the schedule that one entry needs.
struct Entry {
    key: String,
    operations: f64,
    payload: usize,
    advice: &'static str,
}

impl Entry {
    fn bytes(&self) -> f64 {
        self.operations * (OPERATION + self.payload as f64)
    }
}

impl Model {
    /// Estimates the bytes of memory that the scheduled faults and work take, besides the nodes.
    #[must_use]
    pub fn schedule_bytes(&self) -> u64 {
        entries(self).iter().map(Entry::bytes).sum::<f64>() as u64
    }
}

fn entries(trial: &Model) -> Vec<Entry> {
    let faults = trial.faults.iter().enumerate();
    let faults = faults.map(|(nth, entry)| fault(nth, entry, trial.cluster.nodes));
    let all_work = trial.work.iter().enumerate();
    faults
        .chain(all_work.map(|(nth, entry)| work(nth, entry, trial)))
        .collect()
}

/// Checks a scenario that is valid otherwise.
pub(in crate::scenario) fn validate(trial: &Model) -> Result<(), Invalid> {
    let entries = entries(trial);
    let total: f64 = entries.iter().map(Entry::bytes).sum();
    let largest = entries
        .iter()
        .max_by(|a, b| a.bytes().total_cmp(&b.bytes()));
    match largest {
        Some(entry) if total > MOST => Err(Invalid(format!(
            "{} has {:.0} operations, and the scenario would need {:.1} GB to schedule, expected \
             {:.0} GB at most: {}",
            entry.key,
            entry.operations,
            total / 1e9,
            MOST / 1e9,
            entry.advice
        ))),
        _ => Ok(()),
    }
}

fn turns(during: Duration, every: Duration) -> f64 {
    during.div_duration_f64(every).ceil()
}

fn fault(nth: usize, fault: &Fault, count: usize) -> Entry {
    let lasts = fault.lasts.unwrap_or_default().0;
    let operations = if let Some(it) = &fault.stutter {
        2.0 * it.nodes.len(count) as f64 * turns(lasts, it.stops.0 + it.runs.0)
    } else if let Some(it) = &fault.starve {
        2.0 * it.nodes.len(count) as f64 * turns(lasts, it.stops.mean() + it.runs.0)
    } else if let Some(it) = &fault.slander {
        turns(lasts, it.every.0)
    } else if let Some(recur) = &fault.recur {
        2.0 * fault.targets().len(count) as f64 * lasts.as_secs_f64() * recur.rate()
    } else {
        0.0
    };
    Entry {
        key: format!("fault.{nth}"),
        operations,
        // A partition lists all nodes.
        payload: fault.partition.as_ref().map_or(0, |_| count / 4),
        advice: "shorten its `for`, or repeat it less often or on fewer nodes",
    }
}

fn work(nth: usize, work: &Work, trial: &Model) -> Entry {
    let during = work.end(trial.lasts.0).saturating_sub(work.from.0);
    let mut operations = turns(during, work.every.0) * work.burst.unwrap_or(1) as f64;
    if work.join.is_some() || work.leave.is_some() {
        operations = operations.min(trial.cluster.nodes as f64);
    }
    let writes = work.state.as_ref();
    let payloads = [
        work.event.as_ref().map(|it| it.payload),
        work.query.as_ref().map(|it| it.payload),
        work.message.as_ref().map(|it| it.payload.into()),
        writes.map(|it| it.size.saturating_mul(it.batch.unwrap_or(1).min(it.keys))),
    ];
    Entry {
        key: format!("work.{nth}"),
        operations,
        payload: payloads.into_iter().flatten().max().unwrap_or(0),
        advice: "lengthen its `every`, shorten the run, or lower its `burst` or payload",
    }
}
