//! `serf-sim compare`: two configurations, or two results, side by side.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serf_sim::scenario::{Report, TAIL};
use serf_sim_report::table::{TOO_FEW, heading, optional, table};
use serf_sim_report::withheld::{WITHHELD, Withheld, legend};

use crate::arguments::{jobs, pair};
use crate::distinct::Announcer;
use crate::distribution::{Distribution, Numbers, share};
use crate::failure::Failed;
use crate::gate::{Comparison, Measurements, Tolerances};
use crate::junit::{self, Case};
use crate::output::print_json;
use crate::pool::{Limits, run_all};
use crate::results::Results;
use crate::seed_list::{self, SeedList};
use crate::source::{Scenarios, Source, check_writable};
use crate::stored::{Stored, any};
use crate::{BadInput, Verdict, interrupt};

/// Compares two stored results, or two scenario files. To compare settings, use `sweep`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// A scenario, or a file `*.json` with the result of `run --json` or `explore --json`
    a: String,
    /// The scenario or result to compare it with. With --tolerance, the first is its baseline
    b: String,
    /// Override a key of the first scenario
    #[arg(long, hide = true, value_name = "KEY=VALUE", value_parser = pair)]
    set_a: Vec<(String, String)>,
    /// Override a key of the second scenario
    #[arg(long, hide = true, value_name = "KEY=VALUE", value_parser = pair)]
    set_b: Vec<(String, String)>,
    /// Number of nodes in both
    #[arg(long)]
    nodes: Option<usize>,
    #[arg(long, help = seed_list::HELP, value_parser = SeedList::parse, default_value = "0..10")]
    seeds: SeedList,
    /// Simulations to run in parallel (default: one per core)
    #[arg(long, value_parser = jobs)]
    jobs: Option<usize>,
    #[command(flatten)]
    tolerances: Tolerances,
    /// Write the result as JUnit XML to this file
    #[arg(long, value_name = "FILE")]
    junit: Option<String>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// The JSON output.
#[derive(Serialize)]
struct Outcome<'a> {
    verdict: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    baseline: Option<&'a Comparison>,
    a: &'a Side,
    b: &'a Side,
}

pub(crate) fn compare(args: &Args) -> Result<Verdict, BadInput> {
    // Validate both sides before running either.
    let a = given(args, &args.a, "--set-a", &args.set_a)?;
    let b = given(args, &args.b, "--set-b", &args.set_b)?;
    args.junit.as_deref().map_or(Ok(()), check_writable)?;
    let (a, b) = (a.side(args)?, b.side(args)?);
    let before = Measurements::of(&a.numbers);
    let now = Measurements::of(&b.numbers);
    let is_gated = args.tolerances.are_given();
    let comparison = is_gated.then(|| Comparison::of(&before, &now, &args.tolerances));
    let comparison = comparison.transpose()?;

    let (one, other) = (label(&args.a, &args.set_a), label(&args.b, &args.set_b));
    let mut cases = vec![a.case(&one, is_gated), b.case(&other, is_gated)];
    cases.extend(comparison.iter().flat_map(Comparison::cases));
    let verdict = Verdict::of(cases.iter().all(Case::passed));
    if interrupt::requested() {
        let failure = Some("it was interrupted".to_owned());
        cases.push(Case::of("the comparison is complete".to_owned(), failure));
    }
    let written = junit::save(args.junit.as_deref(), "compare", &cases);
    if args.json {
        print_json(&Outcome {
            verdict: verdict.label(),
            baseline: comparison.as_ref(),
            a: &a,
            b: &b,
        });
    } else {
        outln!(
            "{}{TOO_FEW}",
            table(["", &one, &other, "change"], rows(&a, &b))
        );
        if !is_gated {
            outln!("A change can be chance, and fails nothing. --tolerance 10% judges it.");
        }
        let has_model = a.numbers.withheld().any() || b.numbers.withheld().any();
        out!("{}", legend(has_model));
    }
    for failure in cases[..2].iter().filter_map(Case::message) {
        errln!("{failure}");
    }
    if let Some(comparison) = &comparison {
        comparison.print(args.json);
    }
    written.map(|()| verdict)
}

/// Returns the table of all statistics.
fn rows(a: &Side, b: &Side) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    let faults = || {
        let both = a.numbers.fault_names().chain(b.numbers.fault_names());
        both.collect::<BTreeSet<_>>().into_iter()
    };
    let (left, right) = (a.numbers.named(faults()), b.numbers.named(faults()));
    let mut names: Vec<&str> = left.iter().map(|(name, _)| *name).collect();
    let more = right.iter().map(|(name, _)| *name);
    names.extend(more.filter(|name| left.iter().all(|(other, _)| other != name)));
    let find = |side: &[(&str, Distribution)], name| {
        let mut all = side.iter();
        all.find(|(other, _)| *other == name).map(|it| it.1.clone())
    };
    for name in names {
        let is_withheld = [a, b].map(|side| side.numbers.withheld().has(name));
        let one = find(&left, name)
            .filter(|_| !is_withheld[0])
            .unwrap_or_default();
        let other = find(&right, name)
            .filter(|_| !is_withheld[1])
            .unwrap_or_default();
        let (one, other) = ((&one, a.numbers.seeds), (&other, b.numbers.seeds));
        for mut row in about(&heading(name), one, other) {
            for (cell, is_withheld) in row[1..].iter_mut().zip(is_withheld) {
                if is_withheld {
                    WITHHELD.clone_into(cell);
                }
            }
            rows.push(row);
        }
    }
    if a.means.is_some() || b.means.is_some() {
        let (one, other) = (a.means(), b.means());
        let names: BTreeSet<&String> = one.keys().chain(other.keys()).collect();
        for name in names {
            let mean = |of: &BTreeMap<String, f64>| Some(of.get(name).copied().unwrap_or(0.0));
            let label = format!("{name}, mean per seed");
            rows.push(row(label, mean(&one), mean(&other)));
        }
    }
    rows.push(vec![
        "runs that failed".to_owned(),
        format!("{} of {}", a.failed, a.runs),
        format!("{} of {}", b.failed, b.runs),
    ]);
    rows
}

/// Returns the rows for one statistic: a single row if it is constant, otherwise its percentiles
/// and the share of seeds in which it occurred.
fn about(name: &str, one: (&Distribution, u64), other: (&Distribution, u64)) -> Vec<Vec<String>> {
    let varies = |it: &Distribution| it.quantile(0.0) != it.quantile(1.0);
    let quantiles = |name, at| row(name, one.0.percentile(at), other.0.percentile(at));
    let is_partial = |(of, seeds): (&Distribution, u64)| (1..seeds).contains(&of.seeds);
    if !varies(one.0) && !varies(other.0) && !is_partial(one) && !is_partial(other) {
        return vec![quantiles(name.to_owned(), 0.5)];
    }
    let mut rows = Vec::from(TAIL.map(|(label, at)| match at == 0.5 {
        true => quantiles(format!("{name}, {label}"), at),
        false => quantiles(format!("  {label}"), at),
    }));
    let happened = |(of, seeds): (&Distribution, u64)| share(of.seeds, seeds);
    let label = "  seeds in which it happened".to_owned();
    rows.push(vec![label, happened(one), happened(other)]);
    rows
}

/// Formats two values and their difference.
fn row(name: String, one: Option<f64>, other: Option<f64>) -> Vec<String> {
    let change = match (one, other) {
        (Some(one), Some(other)) if one == other => "=".to_owned(),
        (Some(one), Some(other)) if one != 0.0 => {
            format!("{:+.1} %", (other / one - 1.0) * 100.0)
        }
        _ => String::new(),
    };
    vec![name, optional(one), optional(other), change]
}

fn label(name: &str, set: &[(String, String)]) -> String {
    let pairs = set.iter();
    let set: String = pairs
        .map(|(key, value)| format!(" {key}={value}"))
        .collect();
    format!("{name}{set}")
}

/// One input of the comparison.
enum Given {
    Result(Stored),
    /// Scenarios, and the arguments that name them.
    Runs(Scenarios, String),
}

/// Loads the scenario or result `name`, and applies `set`, the overrides of the flag `option`.
fn given(
    args: &Args,
    name: &str,
    option: &str,
    set: &[(String, String)],
) -> Result<Given, BadInput> {
    if name.to_lowercase().ends_with(".json") {
        let changes = [(option, !set.is_empty()), ("--nodes", args.nodes.is_some())];
        if let Some((option, _)) = changes.into_iter().find(|(_, given)| *given) {
            return Err(BadInput(format!(
                "{option} applies to scenarios, but {name} is a result file"
            )));
        }
        return any(name).map(Given::Result);
    }
    let source = Source {
        scenario: Some(name.to_owned()),
        nodes: args.nodes,
        set: set.to_vec(),
        faults: Vec::new(),
    };
    let scenarios = source.load()?;
    scenarios.of(args.seeds.seed(0))?;
    Ok(Given::Runs(scenarios, source.arguments()))
}

/// The statistics of one side of the comparison.
#[derive(Default, Serialize)]
struct Side {
    runs: u64,
    failed: u64,
    /// Whether it is a stored result that was interrupted, or lacks shards or seeds.
    incomplete: bool,
    /// The first kept scenario that has failed again.
    #[serde(skip)]
    kept_failure: Option<String>,
    numbers: Numbers,
    /// The mean count of each fault per seed, for results that have no distributions.
    #[serde(skip)]
    means: Option<BTreeMap<String, f64>>,
}

impl Side {
    fn add(&mut self, report: &Report, withheld: Withheld) {
        self.numbers.add(report);
        self.numbers.withhold(withheld);
        self.runs += 1;
        self.failed += u64::from(report.failure.is_some());
        self.incomplete |= report.stopped;
    }

    fn of_sweep(results: Results) -> Self {
        let runs = results.seeds.len();
        let mean = |(name, count): (&String, &u64)| (name.clone(), *count as f64 / runs as f64);
        let partly = results.numbers.seeds < runs;
        Self {
            runs,
            failed: results.failed(),
            incomplete: runs < results.wanted
                || !results.unfinished.is_empty()
                || !results.missing().is_empty(),
            kept_failure: results.kept_failures.first().cloned(),
            means: partly.then(|| results.faults.iter().map(mean).collect()),
            numbers: results.numbers,
        }
    }

    fn case(&self, name: &str, must_be_complete: bool) -> Case {
        let failure = if self.failed > 0 {
            Some(format!(
                "{name}: {} of {} runs failed",
                self.failed, self.runs
            ))
        } else if let Some(kept) = &self.kept_failure {
            Some(format!("{name}: {kept}"))
        } else if self.incomplete && must_be_complete {
            Some(format!("{name} was interrupted, or lacks shards or seeds"))
        } else {
            None
        };
        Case::of(name.to_owned(), failure)
    }

    /// Returns the mean fault counts, computed from the distributions if necessary.
    fn means(&self) -> BTreeMap<String, f64> {
        self.means
            .clone()
            .unwrap_or_else(|| self.numbers.fault_means())
    }
}

impl Given {
    fn side(self, args: &Args) -> Result<Side, BadInput> {
        let mut side = Side::default();
        match self {
            Self::Result(Stored::Run(report, withheld)) => side.add(&report, withheld),
            Self::Result(Stored::Sweep(results)) => side = Side::of_sweep(*results),
            Self::Runs(scenarios, arguments) => {
                let seeds = &args.seeds;
                let mut announcer = Announcer::default();
                let job = |nth| Ok((scenarios.of(seeds.seed(nth))?, seeds.seed(nth)));
                let limits = Limits::new(args.jobs, None);
                let all = run_all(seeds.len(), limits, job, |_, trial, report| {
                    if let Some(failed) = Failed::of(trial, &report, &arguments) {
                        announcer.announce(&failed);
                    }
                    side.add(&report, Withheld::of(&trial.model()));
                })?;
                if !all {
                    errln!("stopped early: {} of {} seeds run", side.runs, seeds.len());
                }
            }
        }
        Ok(side)
    }
}
