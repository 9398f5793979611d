//! Ends a benchmark: one verdict for the exit code, the terminal, JSON and JUnit.

use serde::Serialize;
use serf_sim::scenario::{Report, quantile};
use serf_sim_report::table::heading;

use super::{Args, Measurement};
use crate::gate::{Comparison, Gate, Measurements};
use crate::junit::{self, Case};
use crate::output::print_json;
use crate::{BadInput, Verdict, interrupt};

/// What a benchmark has found, besides the rows of its table.
#[derive(Default)]
pub(crate) struct Findings {
    measurements: Measurements,
    failures: Vec<Case>,
    is_incomplete: bool,
}

/// The JSON output with a baseline. Without one, it is the list of rows.
#[derive(Serialize)]
struct Judged<'a, R> {
    verdict: &'static str,
    baseline: &'a Comparison,
    rows: &'a [R],
}

impl Findings {
    /// Records one seed's value of a statistic; see [`Measurements::add`].
    pub(crate) fn measure(&mut self, name: String, value: Option<f64>) {
        self.measurements.add(name, value);
    }

    /// Records the median of each run's samples.
    pub(super) fn measure_medians(
        &mut self,
        case: &str,
        (what, samples): Measurement,
        reports: &[Report],
    ) {
        for report in reports {
            self.measure(
                format!("{what}, {case} [s]"),
                quantile(samples(report), 0.5),
            );
        }
    }

    /// Records a run's failure, if it has one.
    pub(crate) fn check(&mut self, case: &str, report: &Report) {
        if let Some(wrong) = &report.failure {
            let name = format!("{case}, seed {}", report.seed);
            let expected = heading(&wrong.expected);
            let failure = format!("at {:.3} s: {expected}: {}", wrong.at, wrong.found);
            self.fail(name, failure);
        }
    }

    /// Records that a case has failed.
    pub(crate) fn fail(&mut self, case: String, failure: String) {
        errln!("{case} {failure}");
        self.failures.push(Case::of(case, Some(failure)));
    }

    pub(crate) fn stop_early(&mut self) {
        errln!("stopped early");
        self.is_incomplete = true;
    }

    /// Judges the findings, prints the rows as JSON or as a table, and writes the files.
    pub(crate) fn conclude<R: Serialize>(
        self,
        args: &Args,
        gate: &Gate<'_>,
        rows: &[R],
        table: impl Fn(&[R]) -> String,
    ) -> Result<Verdict, BadInput> {
        let comparison = gate.judge(&self.measurements);
        let is_tolerable = comparison.as_ref().is_none_or(Comparison::passed);
        // An interruption has an exit code of its own.
        let may_end = !self.is_incomplete || interrupt::requested();
        let verdict = Verdict::of(self.failures.is_empty() && is_tolerable && may_end);

        let mut cases = self.failures;
        let failure = self.is_incomplete.then(|| "it stopped early".to_owned());
        cases.push(Case::of("the benchmark is complete".to_owned(), failure));
        cases.extend(comparison.iter().flat_map(Comparison::cases));
        let written = junit::save(args.junit.as_deref(), "bench", &cases);
        let saved = gate.save(
            &self.measurements,
            !self.is_incomplete && verdict == Verdict::Passed,
        );
        match &comparison {
            _ if !args.json => out!("{}", table(rows)),
            None => print_json(&rows),
            Some(baseline) => print_json(&Judged {
                verdict: verdict.label(),
                baseline,
                rows,
            }),
        }
        if let Some(comparison) = &comparison {
            comparison.print(args.json);
        }
        written.and(saved).map(|()| verdict)
    }
}
