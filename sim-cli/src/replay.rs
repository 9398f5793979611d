//! `serf-sim replay`: replays and verifies a node's journal.

use std::fs;
use std::path::{Path, PathBuf};

use serf_core::journal::{DamageKind, HEADER, Reader};
use serf_core::keyring::Key;
use serf_core::{BUILD, Instant};
use serf_sim::replay::{Replay, Step, Stop, describe};
use serf_sim_report::table::columns;

use crate::arguments::time;
use crate::output::json;
use crate::source::decoded;
use crate::{BadInput, Verdict, interrupt};

/// Replays a node's journal and verifies every action
///
/// Journals are written with `-record FILE` or `Options::record`. A truncated journal is replayed
/// as far as it goes. Exit code: 0 if all actions match, 1 if one differs, 2 if the journal is
/// corrupt or a key is missing.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The journal
    journal: PathBuf,
    /// Keyring file (a JSON array of base64 keys) with every key that the node used
    #[arg(long, value_name = "FILE")]
    keyring: Option<PathBuf>,
    /// Stop at this time after the node's start, such as 90s
    #[arg(long, value_name = "TIME", value_parser = time)]
    until: Option<std::time::Duration>,
    /// Print every input and action
    #[arg(long)]
    verbose: bool,
    /// Print the summary as JSON
    #[arg(long, conflicts_with = "verbose")]
    json: bool,
}

/// The output of `--json`.
#[derive(serde::Serialize)]
struct Outcome<'a> {
    node: &'a str,
    addr: String,
    same: bool,
    /// Whether the journal is truncated in the middle of a record.
    breaks_off: bool,
    error: Option<String>,
    bytes: usize,
    seconds: f64,
    inputs: &'a std::collections::BTreeMap<&'static str, u64>,
    actions: &'a std::collections::BTreeMap<&'static str, u64>,
    events: &'a std::collections::BTreeMap<String, u64>,
    members: usize,
}

pub(crate) fn replay(args: &Args) -> Result<Verdict, BadInput> {
    let path = args.journal.display();
    let journal = fs::read(&args.journal)
        .map_err(|error| BadInput(format!("cannot read the journal '{path}': {error}")))?;
    warn_of_other_build(&args.journal, &journal);
    let keys = args.keyring.as_deref().map_or(Ok(Vec::new()), load_keys)?;
    let mut replay = Replay::new(&journal, keys)
        .map_err(|stop| BadInput(format!("cannot replay '{path}': {stop}")))?;
    interrupt::watch();
    let stop = run(&mut replay, args, &journal);
    let torn = matches!(&stop, Some(Stop::Damage(damage)) if damage.kind == DamageKind::Truncated);
    let stop = if torn { None } else { stop };
    summarize(&replay, args, stop.as_ref(), torn);
    match stop {
        None => Ok(Verdict::Passed),
        Some(Stop::Differs(difference)) => {
            errln!("FAILED: {difference}");
            Ok(Verdict::Failed)
        }
        Some(stop) => {
            let hint = match stop {
                Stop::MissingKey(_) => "; give it with --keyring",
                _ => "",
            };
            Err(BadInput(format!(
                "cannot replay '{path}' further: {stop}{hint}"
            )))
        }
    }
}

fn warn_of_other_build(path: &Path, journal: &[u8]) {
    let build = Reader::build_of(journal).unwrap_or("unknown");
    if journal.starts_with(&HEADER) && build != BUILD {
        errln!(
            "warning: '{}' was recorded by core {}, but this is core {BUILD}; use a serf-sim built \
             from the commit that `serf version` prints",
            path.display(),
            build.escape_debug()
        );
    }
}

fn run<'a>(replay: &mut Replay<'a>, args: &Args, journal: &'a [u8]) -> Option<Stop> {
    let started = replay.began();
    let mut line = String::new();
    // Read one record ahead, to stop before the first input after `--until`.
    let mut ahead = args
        .until
        .map(|until| (Reader::new(journal), started + until));
    if let Some((reader, _)) = &mut ahead {
        // Skip the start record, which the replay has consumed.
        let _ = reader.next();
    }
    let mut now = started;
    while !interrupt::requested() {
        if let Some((reader, until)) = &mut ahead
            && let Ok(Some(serf_core::journal::Entry::Input(after, _))) = reader.next()
        {
            now = Instant::from_nanos(now.as_nanos().wrapping_add(after.cast_unsigned()));
            if now > *until {
                return None;
            }
        }
        let step = match replay.step() {
            Ok(Some(step)) => step,
            Ok(None) => return None,
            Err(stop) => return Some(stop),
        };
        if args.verbose {
            let at = replay.now();
            match step {
                Step::Input(input) => {
                    line.clear();
                    describe(&input, &mut line);
                    outln!("{at:?} {} <- {line}", replay.inputs());
                }
                Step::Actions(actions) => {
                    for (action, bytes) in actions {
                        outln!("{at:?} {} -> {action:?} {bytes}", replay.inputs());
                    }
                }
            }
        }
    }
    None
}

fn summarize(replay: &Replay<'_>, args: &Args, stop: Option<&Stop>, torn: bool) {
    let member = replay.node().local();
    let summary = replay.summary();
    let seconds = replay.now().since(replay.began()).as_secs_f64();
    if args.json {
        let outcome = Outcome {
            node: member.name(),
            addr: member.addr().to_string(),
            same: stop.is_none(),
            breaks_off: torn,
            error: stop.map(ToString::to_string),
            bytes: summary.bytes,
            seconds,
            inputs: &summary.inputs,
            actions: &summary.actions,
            events: &summary.events,
            members: replay.node().member_count(),
        };
        outln!("{}", json(&outcome));
        return;
    }
    let actions: u64 = summary.actions.values().sum();
    outln!(
        "{} at {}: {seconds:.3} s, {} inputs, {actions} actions as in the journal",
        member.name(),
        member.addr(),
        replay.inputs()
    );
    if torn {
        outln!(
            "the journal is truncated after byte {}; replayed up to that point",
            summary.bytes
        );
    }
    let row = |what, kind: &str, count: &u64| vec![format!("{what}: {kind}"), count.to_string()];
    let inputs = summary.inputs.iter().map(|(kind, n)| row("in", kind, n));
    let actions = summary.actions.iter().map(|(kind, n)| row("out", kind, n));
    let events = summary.events.iter().map(|(kind, n)| row("event", kind, n));
    let rows: Vec<_> = inputs.chain(actions).chain(events).collect();
    out!("{}", columns(&rows));
}

pub(crate) fn load_keys(path: &Path) -> Result<Vec<Key>, BadInput> {
    let wrong = |what: &dyn std::fmt::Display| {
        BadInput(format!(
            "cannot read the keys in '{}': {what}",
            path.display()
        ))
    };
    let text = fs::read(path).map_err(|error| wrong(&error))?;
    // Never echo the file, because misplaced text may be a key.
    let text = decoded(&text).map_err(|error| wrong(&error))?;
    let keys: Vec<String> = serde_json::from_str(&text)
        .map_err(|_| wrong(&"expected a JSON array of keys in base64"))?;
    let keys = keys.iter().map(|key| Key::from_base64(key));
    keys.collect::<Result<_, _>>()
        .map_err(|error| wrong(&error))
}
