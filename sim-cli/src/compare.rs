//! `serf-sim compare`: two configurations, or two results, side by side.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serf_sim::scenario::{Report, TAIL, Trial};

use crate::arguments::{count, pair, seeds};
use crate::distribution::{Distribution, Numbers, share};
use crate::pool::{Limits, run_all};
use crate::results::Results;
use crate::run::announce_failure;
use crate::source::Source;
use crate::stored::{Stored, any};
use crate::table::{heading, optional, table};
use crate::{BadInput, Verdict};

/// Compares two scenarios, or two results of `run --json` or `explore --json`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// A scenario, or a file `*.json` with the result of `run --json` or `explore --json`
    a: String,
    /// The scenario or result to compare it with
    b: String,
    /// Override a key of the first scenario
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    set_a: Vec<(String, String)>,
    /// Override a key of the second scenario
    #[arg(long, value_name = "KEY=VALUE", value_parser = pair)]
    set_b: Vec<(String, String)>,
    /// Number of nodes in both
    #[arg(long)]
    nodes: Option<usize>,
    /// Seeds to run; the results are aggregated
    #[arg(long, value_name = "A..B", value_parser = seeds, default_value = "0..10")]
    seeds: Range<u64>,
    /// Simulations to run in parallel (default: one per core)
    #[arg(long, value_parser = count)]
    jobs: Option<usize>,
}

pub(crate) fn compare(args: &Args) -> Result<Verdict, BadInput> {
    // Validate both sides before running either.
    let a = given(args, &args.a, "--set-a", &args.set_a)?;
    let b = given(args, &args.b, "--set-b", &args.set_b)?;
    let (a, b) = (a.side(args.jobs), b.side(args.jobs));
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
        let one = find(&left, name).unwrap_or_default();
        let other = find(&right, name).unwrap_or_default();
        let (one, other) = ((&one, a.numbers.seeds), (&other, b.numbers.seeds));
        rows.extend(about(&heading(name), one, other));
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
    let (one, other) = (label(&args.a, &args.set_a), label(&args.b, &args.set_b));
    out!("{}", table(["", &one, &other, "change"], rows));
    Ok(Verdict::of(a.failed + b.failed == 0))
}

/// Returns the rows for one statistic: a single row if it is constant, otherwise its percentiles
/// and the share of seeds in which it occurred.
fn about(name: &str, one: (&Distribution, u64), other: (&Distribution, u64)) -> Vec<Vec<String>> {
    let varies = |it: &Distribution| it.quantile(0.0) != it.quantile(1.0);
    let quantiles = |name, at| row(name, one.0.quantile(at), other.0.quantile(at));
    if !varies(one.0) && !varies(other.0) {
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
    /// Scenarios with their seeds, and the arguments that name them.
    Runs(Vec<(Trial, u64)>, String),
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
    };
    let scenarios = source.load()?;
    let runs = args.seeds.clone();
    let runs = runs.map(|seed| Ok((scenarios.of(seed)?, seed)));
    Ok(Given::Runs(
        runs.collect::<Result<_, BadInput>>()?,
        source.arguments(),
    ))
}

/// The statistics of one side of the comparison.
struct Side {
    numbers: Numbers,
    /// The mean count of each fault per seed, for results that have no distributions.
    means: Option<BTreeMap<String, f64>>,
    runs: usize,
    failed: usize,
}

impl Side {
    fn of(reports: &[Report]) -> Self {
        Self {
            numbers: Numbers::all(reports),
            means: None,
            runs: reports.len(),
            failed: reports.iter().filter(|it| it.failure.is_some()).count(),
        }
    }

    fn of_sweep(results: Results) -> Self {
        let runs = results.seeds.len();
        let mean = |(name, count): (&String, &u64)| (name.clone(), *count as f64 / runs as f64);
        let partly = results.numbers.seeds < runs as u64;
        Self {
            means: partly.then(|| results.faults.iter().map(mean).collect()),
            numbers: results.numbers,
            runs,
            failed: results.failures.len(),
        }
    }

    /// Returns the mean fault counts, computed from the distributions if necessary.
    fn means(&self) -> BTreeMap<String, f64> {
        self.means
            .clone()
            .unwrap_or_else(|| self.numbers.fault_means())
    }
}

impl Given {
    fn side(self, jobs: Option<usize>) -> Side {
        let (runs, arguments) = match self {
            Self::Result(Stored::Run(report)) => return Side::of(&[*report]),
            Self::Result(Stored::Sweep(results)) => return Side::of_sweep(*results),
            Self::Runs(runs, arguments) => (runs, arguments),
        };
        let mut reports = Vec::new();
        let all = run_all(&runs, Limits::new(jobs, None), |_, report| {
            announce_failure(&report, &arguments);
            reports.push(report);
        });
        if !all {
            let (ran, wanted) = (reports.len(), runs.len());
            errln!("stopped early: {ran} of {wanted} seeds run");
        }
        Side::of(&reports)
    }
}
