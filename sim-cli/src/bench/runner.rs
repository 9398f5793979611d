//! Runs a benchmark, and ends it with one verdict for the exit code, the terminal, JSON and JUnit.

use std::sync::OnceLock;

use serde::Serialize;
use serf_sim::scenario::Report;
use serf_sim_report::table::heading;
use serf_sim_report::withheld::{WITHHELD, legend};

use super::Args;
use super::table::Table;
use crate::gate::{Comparison, Gate, Measurements};
use crate::junit::{self, Case};
use crate::output::{print_json, rounded};
use crate::pool::{Limits, Stop, spread};
use crate::source::write;
use crate::{BadInput, Verdict, interrupt};

/// How a benchmark measures its cases `C`, and shows the results.
pub(super) struct Method<C, Run, Row: 'static> {
    /// Returns all cases, so that a mistake in any is found before they run.
    pub(super) cases: fn(&Args) -> Result<Vec<C>, BadInput>,
    pub(super) run: fn(&Args, &C, u64, &Stop<'_>) -> Ran<Run>,
    /// Whether runs must not share the machine, because their resources are measured.
    pub(super) is_serial: bool,
    /// Returns the rows for JSON, the tables and the plot, and records the failures and the figures for a baseline.
    pub(super) rows: fn(Runs<C, Run>, &mut Findings) -> Vec<Row>,
    pub(super) tables: &'static [Table<Row>],
    pub(super) plot: Option<Plotter<Row>>,
}

/// The result of one seed of a case, or `None` if it was stopped.
pub(super) type Ran<Run> = Result<Option<Run>, BadInput>;

/// The cases of which a seed has finished, each with its runs.
pub(super) type Runs<C, Run> = Vec<(C, Vec<Run>)>;

/// The format of a plot, and the function that renders it.
pub(super) type Plotter<Row> = (&'static str, fn(&Args, &[Row]) -> String);

/// A [`Method`] of any types.
pub(super) trait Measure {
    fn plot_format(&self) -> Option<&'static str>;
    fn measure(&self, args: &Args, gate: &Gate<'_>) -> Result<Verdict, BadInput>;
}

impl<C: Sync, Run: Send, Row: Serialize> Measure for Method<C, Run, Row> {
    fn plot_format(&self) -> Option<&'static str> {
        self.plot.map(|(format, _)| format)
    }

    fn measure(&self, args: &Args, gate: &Gate<'_>) -> Result<Verdict, BadInput> {
        let cases = (self.cases)(args)?;
        let seeds = args.seeds();
        let case = |nth: u64| (nth / seeds.len()) as usize;
        let error = OnceLock::new();
        let run = |nth, stop: &Stop<'_>| {
            let ran = (self.run)(args, &cases[case(nth)], seeds.seed(nth % seeds.len()), stop);
            ran.map_err(|first| error.set(first)).ok().flatten()
        };
        let mut runs = Vec::from_iter(cases.iter().map(|_| Vec::new()));
        let limits = Limits::new(if self.is_serial { Some(1) } else { args.jobs }, None);
        let is_complete = spread(
            cases.len() as u64 * seeds.len(),
            limits,
            run,
            |_, nth, run| {
                runs[case(nth)].push(run);
            },
        );
        let error = error.into_inner().filter(|_| !interrupt::requested());
        let runs = Vec::from_iter(cases.into_iter().zip(runs).filter(|it| !it.1.is_empty()));
        // The results that came before an error are still worth having.
        let error = match error {
            Some(error) if runs.is_empty() => return Err(error),
            error => error,
        };
        if !is_complete {
            errln!("stopped early");
        }

        let mut findings = Findings::default();
        let rows = (self.rows)(runs, &mut findings);
        let mut text = String::from_iter(self.tables.iter().map(|table| table.text(&rows)));
        text += &legend(text.contains(WITHHELD));
        let verdict = findings.conclude(args, gate, is_complete, &rows, &text)?;
        if let Some((path, (_, plot))) = args.plot.as_ref().zip(self.plot) {
            write(path, &plot(args, &rows))?;
        }
        error.map_or(Ok(verdict), Err)
    }
}

/// What a benchmark has found, besides its rows.
#[derive(Default)]
pub(super) struct Findings {
    measurements: Measurements,
    failures: Vec<Case>,
}

/// The JSON output with a baseline. Without one, it is the list of rows.
#[derive(Serialize)]
struct Judged<'a, R> {
    verdict: &'static str,
    baseline: &'a Comparison,
    rows: &'a [R],
}

impl Findings {
    /// Records one seed's figure of a case, in which more is worse. The `name` may end with a unit, such as `[s]`.
    /// What never happened is `None` or infinite.
    pub(super) fn measure(&mut self, name: &str, case: &str, value: impl Into<Option<f64>>) {
        let (name, unit) = name.split_at(name.find(" [").unwrap_or(name.len()));
        self.add(format!("{name}: {case}{unit}"), value.into());
    }

    /// Like [`measure`](Self::measure), with the whole name of the statistic.
    pub(super) fn add(&mut self, name: String, value: Option<f64>) {
        self.measurements
            .add(name, value.filter(|it| it.is_finite()));
    }

    /// Records a run's failure, if it has one.
    pub(super) fn check(&mut self, case: &str, report: &Report) {
        if let Some(wrong) = &report.failure {
            let name = format!("{case}, seed {}", report.seed);
            let (expected, found) = (heading(&wrong.expected), rounded(&wrong.found));
            self.fail(name, format!("at {:.3} s: {expected}: {found}", wrong.at));
        }
    }

    /// Records that a case has failed.
    pub(super) fn fail(&mut self, case: String, failure: String) {
        errln!("{case} {failure}");
        self.failures.push(Case::of(case, Some(failure)));
    }

    /// Judges the findings, prints the rows as JSON or as `text`, and writes the files.
    fn conclude<R: Serialize>(
        self,
        args: &Args,
        gate: &Gate<'_>,
        is_complete: bool,
        rows: &[R],
        text: &str,
    ) -> Result<Verdict, BadInput> {
        let comparison = gate.judge(&self.measurements);
        let is_tolerable = comparison.as_ref().is_none_or(Comparison::passed);
        // An interruption has an exit code of its own.
        let may_end = is_complete || interrupt::requested();
        let verdict = Verdict::of(self.failures.is_empty() && is_tolerable && may_end);

        let mut cases = self.failures;
        let failure = (!is_complete).then(|| "it stopped early".to_owned());
        cases.push(Case::of("the benchmark is complete".to_owned(), failure));
        cases.extend(comparison.iter().flat_map(Comparison::cases));
        let written = junit::save(args.junit.as_deref(), "bench", &cases);
        let saved = gate.save(
            &self.measurements,
            is_complete && verdict == Verdict::Passed,
        );
        match &comparison {
            _ if !args.json => out!("{text}"),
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
