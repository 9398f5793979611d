//! Ends `explore` and `merge`: one verdict for the exit code, the terminal, JSON and JUnit.

use crate::gate::{self, Comparison, Gate, Measurements, Subject};
use crate::junit::{self, Case};
use crate::output::print_json;
use crate::results::Results;
use crate::source::check_writable;
use crate::{BadInput, Verdict, interrupt};

use serf_sim_report::table::counted;

/// The most seeds that JUnit lists one by one if they passed.
const MAX_CASES: u64 = 10_000;

/// The options that both commands have.
#[derive(clap::Args)]
#[group(id = "conclusion")]
pub(crate) struct Options {
    /// Write the result as JUnit XML to this file
    #[arg(long, value_name = "FILE")]
    junit: Option<String>,
    /// Print the result as JSON, which `merge` and `compare` can read
    #[arg(long)]
    pub(crate) json: bool,
    /// Also print all statistics, the counters of faults and checks, the coverage and the excuses
    #[arg(long)]
    checks: bool,
    #[command(flatten)]
    gate: gate::Options,
}

impl Options {
    /// Checks the files, and loads the baseline.
    pub(crate) fn prepare(&self, subject: Option<Subject>) -> Result<Gate<'_>, BadInput> {
        self.junit.as_deref().map_or(Ok(()), check_writable)?;
        self.gate.load(subject)
    }

    /// Judges the results, prints them and writes the files.
    pub(crate) fn conclude(
        &self,
        results: &mut Results,
        gate: &Gate<'_>,
    ) -> Result<Verdict, BadInput> {
        let measurements = Measurements::of(&results.numbers);
        results.baseline = gate.judge(&measurements);
        // A budget abandons the slowest runs, so the rest are no fair sample.
        let uses_baseline = gate.saves_baseline() || gate.has_baseline();
        if uses_baseline && results.seeds.len() < results.wanted {
            let gap = format!(
                "a baseline needs all {} seeds, but {} ran",
                results.wanted,
                results.seeds.len()
            );
            results.gaps.push(gap);
        }
        if results.wanted == 0 {
            let gap = "there is no seed to run: use more seeds, or fewer shards";
            results.gaps.push(gap.to_owned());
        }
        let is_complete = results.gaps.is_empty();
        let is_tolerable = results.baseline.as_ref().is_none_or(Comparison::passed);
        // An interruption has an exit code of its own.
        let may_end = is_complete || interrupt::requested();
        let verdict = Verdict::of(results.failed() == 0 && is_tolerable && may_end);
        results.verdict = verdict.label().to_owned();

        // Files come first, because a CI system may kill an interrupted job soon.
        let suite = Some(results.scenario.as_str()).filter(|it| !it.is_empty());
        let junit = self.junit.as_deref();
        let written = junit::save(junit, suite.unwrap_or("drawn"), &cases(results));
        let saved = gate.save(&measurements, is_complete && verdict == Verdict::Passed);
        match self.json {
            true => print_json(results),
            false => results.print(self.checks),
        }
        for gap in &results.gaps {
            errln!("{gap}");
        }
        if let Some(comparison) = &results.baseline {
            comparison.print(self.json);
        }
        written.and(saved).map(|()| verdict)
    }
}

fn cases(results: &Results) -> Vec<Case> {
    let case = |seed, failure| Case::of(format!("seed {seed}"), failure);
    let failures = results.failures.iter();
    let mut cases = Vec::from_iter(failures.map(|it| case(it.seed, Some(it.to_string()))));
    let unlisted = results.unlisted_failures;
    let passed = results.passed();
    if unlisted > 0 {
        let failure = format!("{} failed", counted(unlisted, "more seed"));
        cases.push(Case::of("later seeds".to_owned(), Some(failure)));
    }
    if unlisted > 0 || passed > MAX_CASES {
        cases.push(Case::of(
            format!("{} that passed", counted(passed, "seed")),
            None,
        ));
    } else {
        let has_passed = |seed: &u64| results.failures.iter().all(|it| it.seed != *seed);
        let seeds = results.seeds.iter().filter(has_passed);
        cases.extend(seeds.map(|seed| case(seed, None)));
    }
    if !results.gaps.is_empty() {
        let failure = results.gaps.join("\n");
        cases.push(Case::of("the sweep is complete".to_owned(), Some(failure)));
    }
    cases.extend(results.baseline.iter().flat_map(Comparison::cases));
    cases
}
