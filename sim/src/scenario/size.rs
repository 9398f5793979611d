//! Refuses scenarios whose schedule would not fit in memory. All faults and work are scheduled
//! before a run begins.

use std::time::Duration;

use super::workload::Options;
use super::{Fault, HostFault, Invalid, Trial, Work};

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

impl Trial {
    /// Estimates the bytes of memory that the scheduled faults and work take, besides the nodes.
    #[doc(hidden)]
    #[must_use]
    pub fn schedule_bytes(&self) -> u64 {
        entries(self).iter().map(Entry::bytes).sum::<f64>() as u64
    }
}

fn entries(trial: &Trial) -> Vec<Entry> {
    let plain = Options::default();
    let count = trial.cluster.nodes;
    let faults = trial.faults.iter().enumerate();
    let faults = faults.map(|(nth, it)| fault(nth, it, count));
    let others = (trial.faults.len()..).zip(&trial.host_faults);
    let faults = faults.chain(others.map(|(nth, it)| host_fault(nth, it, count)));
    let workloads = trial.workloads.iter().map(|it| (&it.work, &it.options));
    let all = trial.work.iter().map(|it| (it, &plain)).chain(workloads);
    let all = all
        .enumerate()
        .map(|(nth, (it, options))| work(nth, it, options, trial));
    faults.chain(all).collect()
}

/// Checks a trial that is valid otherwise, and still has its faults and work in file order.
pub(super) fn validate(trial: &Trial) -> Result<(), Invalid> {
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
    } else if let Some(it) = &fault.slander {
        turns(lasts, it.every.0)
    } else {
        0.0
    };
    Entry {
        key: format!("fault.{nth}"),
        operations,
        payload: 0,
        advice: "shorten its `for`, or repeat it less often or on fewer nodes",
    }
}

fn host_fault(nth: usize, it: &HostFault, count: usize) -> Entry {
    let mut entry = fault(nth, &it.schedule, count);
    if let Some(recur) = &it.kind.recur {
        let lasts = it.schedule.lasts.unwrap_or_default().0.as_secs_f64();
        entry.operations = 2.0 * it.targets().len(count) as f64 * lasts * recur.rate();
        // A partition lists all nodes.
        entry.payload = it.schedule.partition.as_ref().map_or(0, |_| count / 4);
    }
    entry
}

fn work(nth: usize, work: &Work, options: &Options, trial: &Trial) -> Entry {
    let during = work.end(trial.lasts.0).saturating_sub(work.from.0);
    let mut operations = turns(during, work.every.0) * options.burst.unwrap_or(1) as f64;
    if work.join.is_some() || work.leave.is_some() {
        operations = operations.min(trial.cluster.nodes as f64);
    }
    let writes = options.state.as_ref();
    let payloads = [
        work.event.as_ref().map(|it| it.payload),
        work.query.as_ref().map(|it| it.payload),
        options.message.as_ref().map(|it| it.payload.into()),
        writes.map(|it| it.size.saturating_mul(it.batch.unwrap_or(1).min(it.keys))),
    ];
    Entry {
        key: format!("work.{nth}"),
        operations,
        payload: payloads.into_iter().flatten().max().unwrap_or(0),
        advice: "lengthen its `every`, shorten the run, or lower its `burst` or payload",
    }
}
