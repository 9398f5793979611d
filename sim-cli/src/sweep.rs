//! `serf-sim sweep`: runs a scenario with several values of its settings or faults.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serf_sim::scenario::TAIL;
use serf_sim_report::table::{PASSED, TOO_FEW, columns, heading, is_named, optional, rank, table};
use serf_sim_report::withheld::{WHY, WITHHELD, Withheld, cell, legend};
use serf_sim_report::{Variation, variations};

use crate::arguments::{jobs, values};
use crate::distinct::Announcer;
use crate::distribution::{Distribution, Numbers, share};
use crate::failure::{Failed, repeat};
use crate::output::print_json;
use crate::pool::{Limits, run_all};
use crate::seed_list::{self, SeedList};
use crate::source::{Scenarios, Source, check_writable, first_ineffective, write};
use crate::{BadInput, Verdict};

/// Compares settings: runs a scenario with several values of a key, over many seeds
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    source: Source,
    /// A scenario key and its values, such as `network.loss=0,0.02`; repeat it to run all
    /// combinations
    #[arg(long, value_name = "KEY=A,B,...", value_parser = values, required = true)]
    vary: Vec<(String, Vec<String>)>,
    #[arg(long, help = seed_list::HELP, value_parser = SeedList::parse, default_value = "0..20")]
    seeds: SeedList,
    /// Show all percentiles of the statistics whose name contains this text, such as `marked as failed`
    #[arg(long, value_name = "WORDS")]
    show: Vec<String>,
    /// Simulations to run in parallel (default: one per core)
    #[arg(long, value_parser = jobs)]
    jobs: Option<usize>,
    /// Print all percentiles as JSON
    #[arg(long)]
    json: bool,
    /// Write an HTML page with a chart of each statistic to this file
    #[arg(long, value_name = "FILE.html")]
    plot: Option<String>,
}

/// The maximum number of combinations. More are probably a mistake.
const MAX_COMBINATIONS: usize = 1_000;

/// The most combinations that the overview has side by side.
const COLUMNS: usize = 6;

/// The results for one combination of values.
struct Point {
    values: Vec<String>,
    numbers: Numbers,
    /// The same statistics by name, filled in after all runs.
    named: BTreeMap<String, Distribution>,
    failed: u64,
    /// The arguments that select this combination.
    arguments: String,
}

pub(crate) fn sweep(args: &Args) -> Result<Verdict, BadInput> {
    args.plot.as_deref().map_or(Ok(()), check_writable)?;
    let (mut points, scenarios) = prepare(args)?;
    let each = args.seeds.len();
    let job = |nth: u64| {
        let seed = args.seeds.seed(nth % each);
        Ok((scenarios[(nth / each) as usize].of(seed)?, seed))
    };
    let mut announcer = Announcer::default();
    let count = each.saturating_mul(points.len() as u64);
    let all = run_all(
        count,
        Limits::new(args.jobs, None),
        job,
        |nth, trial, report| {
            let point = &mut points[(nth / each) as usize];
            if let Some(failed) = Failed::of(trial, &report, &point.arguments) {
                announcer.announce(&failed);
                point.failed += 1;
            }
            point.numbers.add(&report);
            point.numbers.withhold(Withheld::of(&trial.model()));
        },
    )?;
    if !all {
        errln!("stopped early: the results cover fewer seeds");
    }
    name(&mut points);
    let mut names = names(args, &points)?;
    names.sort_by_key(|it| rank(it));
    match args.json {
        true => print_json(&stored(args, &points, &names)),
        false => print(args, &points, &names),
    }
    if let Some(path) = &args.plot {
        write(path, &plot(args, &points, &names))?;
    }
    Ok(Verdict::of(points.iter().all(|point| point.failed == 0)))
}

/// Returns one point per combination, and the scenarios of each.
fn prepare(args: &Args) -> Result<(Vec<Point>, Vec<Scenarios>), BadInput> {
    let counts = args.vary.iter().map(|(_, values)| values.len());
    let combinations = counts.fold(1, usize::saturating_mul);
    if combinations > MAX_COMBINATIONS {
        return Err(BadInput(format!(
            "--vary has {combinations} combinations of values, expected up to {MAX_COMBINATIONS}"
        )));
    }
    let mut chosen: Vec<Vec<String>> = vec![Vec::new()];
    for (_, values) in &args.vary {
        let pairs = chosen
            .iter()
            .flat_map(|a| values.chunks(1).map(move |b| (a, b)));
        chosen = pairs
            .map(|(before, value)| [before, value].concat())
            .collect();
    }
    let mut points = Vec::new();
    let mut all = Vec::new();
    for values in chosen {
        let mut source = args.source.clone();
        let keys = args.vary.iter().map(|(key, _)| key.clone());
        let varied = Vec::from_iter(keys.zip(values.iter().cloned()));
        source.set.extend_from_slice(&varied);
        let scenarios = source.load()?;
        if let Some((setting, why)) = first_ineffective(&varied, &scenarios.of(args.seeds.seed(0))?)
        {
            errln!(
                "warning: {setting} has no effect in the row \"{}\": {why}",
                values.join(" ")
            );
        }
        all.push(scenarios);
        points.push(Point {
            values,
            numbers: Numbers::default(),
            named: BTreeMap::new(),
            failed: 0,
            arguments: source.arguments(),
        });
    }
    Ok((points, all))
}

/// Fills in `Point::named`. A fault that occurred at any point gets an entry at every point.
fn name(points: &mut [Point]) {
    let faults = points.iter().flat_map(|it| it.numbers.fault_names());
    let faults: BTreeSet<String> = faults.cloned().collect();
    for point in points {
        let named = point.numbers.named(faults.iter()).into_iter();
        point.named = named.map(|(name, of)| (name.to_owned(), of)).collect();
    }
}

/// Returns the statistics to show: those selected by `--show`, or else all but the fault counts.
fn names(args: &Args, points: &[Point]) -> Result<Vec<String>, BadInput> {
    let all = points.iter().flat_map(|point| point.named.keys());
    let all: BTreeSet<&String> = all.collect();
    if args.show.is_empty() {
        let faults = points.iter().flat_map(|it| it.numbers.fault_names());
        let faults: BTreeSet<&String> = faults.collect();
        return Ok(all.difference(&faults).map(|it| (*it).clone()).collect());
    }
    let has = |words: &String| all.iter().any(|name| is_named(name, words));
    if let Some(words) = args.show.iter().find(|words| !has(words)) {
        let all: Vec<_> = all.iter().map(|it| heading(it)).collect();
        return Err(BadInput(format!(
            "--show is {words:?}, which matches none of: {}",
            all.join(", ")
        )));
    }
    let wanted = |name: &String| args.show.iter().any(|words| is_named(name, words));
    Ok(all.into_iter().filter(|it| wanted(it)).cloned().collect())
}

impl Point {
    /// Returns the percentiles of a statistic.
    fn tail(&self, name: &str) -> Vec<Option<f64>> {
        let of = self.named.get(name).cloned().unwrap_or_default();
        of.tail()
    }

    /// Returns those of its percentiles that the samples resolve, or none if it is withheld.
    fn resolved_tail(&self, name: &str) -> Vec<Option<f64>> {
        let of = self.named.get(name).filter(|_| !self.withholds(name));
        of.cloned().unwrap_or_default().resolved_tail()
    }

    fn withholds(&self, name: &str) -> bool {
        self.numbers.withheld().has(name)
    }

    /// Returns the share of seeds in which a statistic occurred, followed by its percentiles.
    fn cells(&self, name: &str) -> Vec<String> {
        if self.withholds(name) {
            return vec![WITHHELD.to_owned()];
        }
        let mut cells = vec![share(self.seeds(name), self.numbers.seeds)];
        cells.extend(self.resolved_tail(name).into_iter().map(optional));
        cells
    }

    /// Returns the median of a statistic, its maximum if that differs, and the share of seeds if only some had it.
    fn summary(&self, name: &str) -> String {
        let tail = self.tail(name);
        let (median, most) = (optional(tail[0]), optional(tail[TAIL.len() - 1]));
        let mut text = if median == most {
            median
        } else {
            format!("{median} ({most})")
        };
        if (1..self.numbers.seeds).contains(&self.seeds(name)) {
            text += &format!(" in {}", share(self.seeds(name), self.numbers.seeds));
        }
        cell(self.withholds(name), text)
    }

    fn passed(&self) -> String {
        format!(
            "{} of {}",
            self.numbers.seeds - self.failed,
            self.numbers.seeds
        )
    }

    /// Returns the number of seeds in which a statistic occurred.
    fn seeds(&self, name: &str) -> u64 {
        self.named.get(name).map_or(0, |of| of.seeds)
    }
}

/// Returns the statistics that vary between points.
fn differing<'a>(points: &[Point], names: &'a [String]) -> Vec<&'a String> {
    let shown = |point: &Point, name: &str| {
        (!point.withholds(name)).then(|| (point.seeds(name), point.tail(name)))
    };
    let first = |name: &str| points.first().map(|it| shown(it, name));
    let differs = |name: &&String| points.iter().any(|it| Some(shown(it, name)) != first(name));
    names.iter().filter(differs).collect()
}

fn print(args: &Args, points: &[Point], names: &[String]) {
    if args.show.is_empty() {
        print_overview(args, points, names);
    } else {
        print_percentiles(args, points, names);
    }
    outln!("{PASSED}");
    let has_model = points.iter().any(|point| point.numbers.withheld().any());
    out!("{}", legend(has_model));
}

/// Prints a column for each combination, and a row for each statistic that occurred.
fn print_overview(args: &Args, points: &[Point], names: &[String]) {
    let has_occurred = |name: &&String| points.iter().any(|it| it.seeds(name) > 0);
    for some in points.chunks(COLUMNS) {
        let row = |name: &str, cell: &dyn Fn(&Point) -> String| {
            Vec::from_iter([heading(name)].into_iter().chain(some.iter().map(cell)))
        };
        let keys = args.vary.iter().enumerate();
        let mut rows =
            Vec::from_iter(keys.map(|(nth, (key, _))| row(key, &|it| it.values[nth].clone())));
        rows.push(row("passed", &Point::passed));
        let names = names.iter().filter(has_occurred);
        rows.extend(names.map(|name| row(name, &|it| it.summary(name))));
        outln!("{}", columns(&rows));
    }
    outln!(
        "A figure is the median (the maximum), in the share of seeds that had it. --show WORDS prints all percentiles."
    );
}

/// Prints a table for each statistic, with a row for each combination.
fn print_percentiles(args: &Args, points: &[Point], names: &[String]) {
    for name in names {
        let keys = args.vary.iter().map(|(key, _)| key.as_str());
        let heads = keys
            .chain(["passed", "in seeds"])
            .chain(TAIL.map(|(label, _)| label));
        let row = |it: &Point| [it.values.clone(), vec![it.passed()], it.cells(name)].concat();
        outln!(
            "{}\n{}",
            heading(name),
            table(heads, points.iter().map(row))
        );
    }
    outln!("{TOO_FEW}");
}

/// The JSON output for one combination.
#[derive(Serialize)]
struct Stored<'a> {
    values: BTreeMap<&'a str, &'a str>,
    seeds: u64,
    failed: u64,
    /// For each statistic, the number of seeds in which it occurred, and percentiles such as
    /// `99 %`.
    numbers: BTreeMap<&'a str, BTreeMap<&'static str, f64>>,
    /// The statistics that say nothing about real agents, because all nodes are the model of HashiCorp's.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    withheld: Vec<String>,
    /// The command that runs the first seed.
    run: String,
}

fn stored<'a>(args: &'a Args, points: &'a [Point], names: &'a [String]) -> Vec<Stored<'a>> {
    let about = |point: &Point, name: &str| {
        let tail = TAIL.iter().zip(point.tail(name));
        let tail = tail.filter_map(|((label, _), value)| Some((*label, value?)));
        tail.chain([("seeds", point.seeds(name) as f64)]).collect()
    };
    let one = |point: &'a Point| {
        let keys = args.vary.iter().map(|(key, _)| key.as_str());
        let names = names.iter().map(String::as_str);
        Stored {
            values: keys.zip(point.values.iter().map(String::as_str)).collect(),
            seeds: point.numbers.seeds,
            failed: point.failed,
            numbers: names.map(|name| (name, about(point, name))).collect(),
            withheld: point.numbers.withheld().0,
            run: repeat(&point.arguments, args.seeds.seed(0)),
        }
    };
    points.iter().map(one).collect()
}

/// Renders one chart per statistic and per combination of all keys but the last.
fn plot(args: &Args, points: &[Point], names: &[String]) -> String {
    let Some((key, values)) = args.vary.last() else {
        return String::new();
    };
    let others = &args.vary[..args.vary.len() - 1];
    let mut charts = Vec::new();
    for name in differing(points, names) {
        for points in points.chunks(values.len()) {
            let pairs = others.iter().zip(&points[0].values);
            let pairs = pairs.map(|((key, _), value)| format!("{key}={value}"));
            let mut notes = Vec::from_iter(pairs);
            if points.iter().any(|point| point.withholds(name)) {
                notes.push(format!("the model's value is {WHY}"));
            }
            let tails: Vec<Vec<Option<f64>>> = points
                .iter()
                .map(|point| point.resolved_tail(name))
                .collect();
            let lines = TAIL.iter().enumerate().map(|(nth, (label, _))| {
                let line = tails.iter().map(|tail| tail[nth]).collect();
                (*label, line)
            });
            charts.push(Variation {
                title: heading(name),
                note: notes.join(", "),
                key: key.clone(),
                values: values.clone(),
                lines: lines.collect(),
            });
        }
    }
    let vary = args.vary.iter();
    let vary = vary.map(|(key, values)| format!(" --vary {key}={}", values.join(",")));
    let source = args.source.arguments();
    let title = format!("serf-sim sweep{source}{}", vary.collect::<String>());
    variations(&title, &charts)
}
