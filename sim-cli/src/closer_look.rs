//! The parts of a report that need further runs: when the failure became inevitable, and a zoom into its time.

use std::ops::Range;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use serf_core::Instant;
use serf_sim::chronicle::Chronicle;
use serf_sim::scenario::Report;
use serf_sim::scenario::model::{Branch, Inevitability, Model};
use serf_sim_report::html::list;
use serf_sim_report::{Zoom, inevitability};

use crate::arguments::time;
use crate::pool::{Limits, spread_with};
use crate::{BadInput, interrupt};

/// The branches of each moment, unless the option sets them.
const BRANCHES: u16 = 10;

/// The most queue entries that all branches may take together, unless the option asks for them.
const MAX_OCCURRENCES: u64 = 20_000_000;

/// The charts of a longer run have less than one sample per second.
const LONG_RUN: f64 = 480.0;

/// The time before and after the failure of a long run that is zoomed into.
const BEFORE_FAILURE: Duration = Duration::from_secs(120);
const AFTER_FAILURE: Duration = Duration::from_secs(30);

/// The options of `run --report`.
#[derive(Debug, Default, clap::Args)]
#[group(id = "closer_look")]
pub(crate) struct Options {
    /// Also show this time in the report, such as `95m..100m` (default: the failure of a long run)
    #[arg(long, value_name = "FROM..UNTIL", value_parser = period, requires = "report")]
    zoom: Option<Range<Duration>>,
    /// Branches per moment, to plot when a failure became inevitable; 0 for no plot (default: 10 for small runs)
    #[arg(long, value_name = "N", requires = "report")]
    branches: Option<u16>,
}

fn period(text: &str) -> Result<Range<Duration>, String> {
    let ends = text.split_once("..");
    let period = ends.and_then(|(from, until)| Some(time(from).ok()?..time(until).ok()?));
    let period = period.filter(|period| !period.is_empty());
    period.ok_or_else(|| "expected two times in order, such as 95m..100m".to_owned())
}

impl Options {
    /// Refuses a zoom into a time that the run did not reach.
    pub(crate) fn check(&self, report: &Report) -> Result<(), BadInput> {
        let end = report.simulated - report.began_at;
        match &self.zoom {
            Some(zoom) if zoom.start.as_secs_f64() >= end && !report.stopped => Err(BadInput(
                format!("--zoom begins after the run, which ended at {end:.0} s"),
            )),
            _ => Ok(()),
        }
    }

    /// Repeats the run until the end of the zoom, if there is one.
    pub(crate) fn zoom(&self, model: &Model, report: &Report) -> Option<Zoom> {
        let seconds = |at: f64| Duration::from_secs_f64((at - report.began_at).max(0.0));
        let failure = report
            .failure
            .as_ref()
            .filter(|_| report.simulated > LONG_RUN);
        let around = |at: Duration| at.saturating_sub(BEFORE_FAILURE)..at + AFTER_FAILURE;
        let period = self
            .zoom
            .clone()
            .or(failure.map(|wrong| around(seconds(wrong.at))))?;
        let period = period.start..period.end.min(seconds(report.simulated));
        if period.is_empty() {
            return None;
        }
        let began = Instant::ZERO + Duration::from_secs_f64(report.began_at);
        let chronicle =
            Chronicle::by_zone(&model.zones()).between(began + period.start, began + period.end);
        let (_, mut world) =
            model.run_observed(report.seed, vec![Box::new(chronicle)], &mut |progress| {
                progress.passed <= period.end && !interrupt::requested()
            });
        Some(Zoom {
            from: period.start.as_secs_f64(),
            until: period.end.as_secs_f64(),
            chronicle: world.take_check()?,
        })
    }

    /// Branches a failed run, and renders when its failure became inevitable.
    pub(crate) fn inevitability(&self, model: &Model, report: &Report) -> Option<String> {
        report.failure.as_ref()?;
        let branches = u64::from(self.branches.unwrap_or(BRANCHES));
        let runs = branches * Inevitability::MOMENTS;
        if self.branches.is_none() && runs.saturating_mul(report.occurrences) > MAX_OCCURRENCES {
            let advice = format!(
                "The option --branches {branches} plots it, at the cost of about {runs} more runs."
            );
            return Some(list(inevitability::TITLE, &[advice]));
        }
        if branches == 0 {
            return None;
        }
        let style = ProgressStyle::with_template("branching {wide_bar} {eta}");
        let bar = ProgressBar::new(runs).with_style(style.expect("the template is valid"));
        let found = Inevitability::of(report, &mut |at| {
            let mut failed = 0;
            let is_complete = spread_with(
                &bar,
                branches,
                Limits::new(None, None),
                |nth, stop| model.branch_fails(report, Branch { at, nth }, &mut || !stop()),
                |_, _, has_failed| failed += u32::from(has_failed),
            );
            is_complete.then(|| f64::from(failed) / branches as f64)
        });
        bar.finish_and_clear();
        let found = found?;
        let moment = found.moment;
        let packets = moment.map(|(from, until)| model.messages_between(report, from, until));
        Some(inevitability::html(
            &found,
            branches,
            packets.as_ref(),
            report,
        ))
    }
}
