//! `serf-sim shrink`: the smallest scenario that still fails.

use indicatif::ProgressBar;
use serf_sim_report::table::heading;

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
    /// Further seeds that a smaller scenario gets to fail with
    #[arg(long, value_name = "N", default_value_t = 4)]
    other_seeds: u16,
    /// The file to write; by default `shrunk-SEED.toml`
    #[arg(long, value_name = "FILE")]
    out: Option<String>,
}

pub(crate) fn shrink(args: &Args) -> Result<Verdict, BadInput> {
    let model = args.source.load()?.of(args.seed)?.model();
    let path = args.out.clone();
    let path = path.unwrap_or_else(|| format!("shrunk-{}.toml", args.seed));
    check_writable(&path)?;
    interrupt::watch();
    let (failing, first) = model.run_to_failure(args.seed, &mut || !interrupt::requested());
    if interrupt::requested() {
        return Ok(Verdict::Passed);
    }
    let Some(wrong) = &first.failure else {
        return Err(BadInput(format!(
            "seed {} does not fail, so there is nothing to shrink",
            args.seed
        )));
    };
    errln!("it fails with: {}", heading(&wrong.expected));
    let bar = ProgressBar::new_spinner();
    let (mut small, report, tried) = failing.shrink_failure(
        &first,
        args.tries,
        args.other_seeds.into(),
        &mut |candidate, seed| {
            bar.tick();
            (!interrupt::requested())
                .then(|| candidate.run_watched(seed, &mut |_| !interrupt::requested()))
        },
    );
    bar.finish_and_clear();
    let wrong = report.failure.as_ref().unwrap_or(wrong);
    small.about = format!("Fails: {}: {}", wrong.expected, wrong.found);
    write(&path, &small.to_toml())?;
    outln!(
        "{path}: faults {}, nodes {}, lasts {}; tried {tried}\nrepeat it: serf-sim run {}",
        small.faults.len(),
        small.cluster.nodes,
        small.lasts,
        quoted(&path)
    );
    let kept = small.conditions();
    let mut dropped = model.conditions();
    dropped.retain(|key| !kept.contains(key));
    for (what, keys) in [("kept", kept), ("dropped, as it fails without", dropped)] {
        if !keys.is_empty() {
            outln!("{what}: {}", keys.join(", "));
        }
    }
    if tried >= args.tries || interrupt::requested() {
        outln!("it stopped early, so what is left may not all be needed; see --tries");
    }
    Ok(Verdict::Failed)
}
