//! `serf-sim shrink`: the smallest scenario that still fails.

use indicatif::ProgressBar;
use serf_sim::scenario;

use crate::arguments::{count, seed};
use crate::source::{Source, check_writable, quoted, write};
use crate::{BadInput, Verdict, interrupt};

/// Finds the smallest scenario that still fails, and writes it as a TOML file
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    source: Source,
    /// The seed that fails
    #[arg(long, value_parser = seed, allow_negative_numbers = true)]
    seed: u64,
    /// Maximum number of smaller scenarios to try
    #[arg(long, default_value_t = 1_000, value_parser = count)]
    tries: usize,
    /// The file to write; by default `shrunk-SEED.toml`
    #[arg(long, value_name = "FILE")]
    out: Option<String>,
}

pub(crate) fn shrink(args: &Args) -> Result<Verdict, BadInput> {
    let mut trial = args.source.load()?.of(args.seed)?;
    trial.scenario.seed = args.seed;
    let path = args.out.clone();
    let path = path.unwrap_or_else(|| format!("shrunk-{}.toml", args.seed));
    check_writable(&path)?;
    interrupt::watch();
    let first = trial.run_watched(args.seed, &mut |_| !interrupt::requested());
    if first.stopped {
        return Ok(Verdict::Passed);
    }
    let Some(wrong) = first.failure else {
        return Err(BadInput(format!(
            "seed {} does not fail, so there is nothing to shrink",
            args.seed
        )));
    };
    errln!(
        "it fails with: {}",
        serf_sim_report::table::heading(&wrong.expected)
    );
    let bar = ProgressBar::new_spinner();
    let failure = |candidate: &scenario::Trial| {
        bar.tick();
        if interrupt::requested() {
            return None;
        }
        let report = candidate.run_watched(args.seed, &mut |_| !interrupt::requested());
        let same = |it: &scenario::Wrong| kind(&it.expected) == kind(&wrong.expected);
        report.failure.filter(same)
    };
    let fails = |candidate: &scenario::Trial| failure(candidate).is_some();
    let (small, tried) = trial
        .model()
        .shrink(args.tries, &mut |smaller| fails(&smaller.clone().into()));
    let mut small = scenario::Trial::from(small);
    let found = failure(&small).map_or(String::new(), |it| format!(": {}", it.found));
    bar.finish_and_clear();
    small.scenario.about = format!("Fails: {}{found}", wrong.expected);
    write(&path, &small.to_toml())?;
    outln!(
        "{path}: faults {}, nodes {}, lasts {}; tried {}\nrepeat it: serf-sim run {}",
        small.faults.len() + small.host_faults.len(),
        small.cluster.nodes,
        small.lasts,
        tried,
        quoted(&path)
    );
    let (before, after) = (settings(&trial), settings(&small));
    let dropped = Vec::from_iter(before.iter().filter(|it| !after.contains(it)).cloned());
    for (what, keys) in [("kept", after), ("dropped, as it fails without", dropped)] {
        if !keys.is_empty() {
            outln!("{what}: {}", keys.join(", "));
        }
    }
    Ok(Verdict::Failed)
}

/// Returns the keys of the settings and the network properties that a scenario sets.
fn settings(trial: &scenario::Trial) -> Vec<String> {
    let mut keys = Vec::new();
    let mut table = String::new();
    for line in trial.to_toml().lines() {
        if line.starts_with('[') {
            table = line.trim_matches(['[', ']']).to_owned();
            if table == "variant" || table.starts_with("network.") {
                keys.push(table.clone());
            }
        } else if let Some((key, _)) = line.split_once(" = ")
            && ["config", "network", "hosts"].contains(&table.as_str())
        {
            keys.push(format!("{table}.{key}"));
        }
    }
    keys.dedup();
    keys
}

/// Strips the numbers from an expectation, because they change as the scenario shrinks.
fn kind(expected: &str) -> String {
    expected.chars().filter(|c| c.is_alphabetic()).collect()
}
