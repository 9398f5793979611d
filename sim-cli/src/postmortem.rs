//! `serf-sim postmortem`: what the journals and logs of several nodes say together.

use std::fs;
use std::path::{Path, PathBuf};

use serf_core::keyring::Key;
use serf_sim::postmortem::{Case, Condition, Postmortem, Witness};

use crate::log;
use crate::page;
use crate::replay::load_keys;
use crate::source::{check_writable, quoted, write};
use crate::table::{columns, number};
use crate::{BadInput, Verdict};

/// Explains from journals or logs which members were marked as failed, and why
///
/// Journals, written with `-record FILE` or `Options::record`, give the most detail. Logs may be
/// text or JSON, from this agent or HashiCorp's. You can pass several files per node. Clock offsets
/// between journals are estimated from the datagrams that the nodes exchanged.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The journals and logs
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// Keyring file (a JSON array of base64 keys), for encrypted clusters
    #[arg(long, value_name = "FILE")]
    keyring: Option<PathBuf>,
    /// Write an HTML report to this file
    #[arg(long, value_name = "FILE.html")]
    report: Option<String>,
    /// Write a scenario that models the start of the incident to this file
    #[arg(long, value_name = "FILE.toml")]
    scenario: Option<String>,
}

pub(crate) fn postmortem(args: &Args) -> Result<Verdict, BadInput> {
    let mut files = args.report.iter().chain(&args.scenario);
    files.try_for_each(|path| check_writable(path))?;
    let keys = args.keyring.as_deref().map_or(Ok(Vec::new()), load_keys)?;
    let mut witnesses = Vec::new();
    for path in &args.files {
        witnesses.push(read(path, &keys)?);
    }
    let found = Postmortem::of(witnesses);
    print(&found);
    if let Some(path) = &args.report {
        write(path, &page::postmortem(&found))?;
    }
    if let Some(path) = &args.scenario {
        write(path, &found.scenario().to_toml())?;
        sayln!("\nsimulate the incident: serf-sim run {}", quoted(path));
    }
    Ok(Verdict::Held)
}

/// What a journal says, or a log.
fn read(path: &Path, keys: &[Key]) -> Result<Witness, BadInput> {
    let shown = path.display();
    let bytes =
        fs::read(path).map_err(|error| BadInput(format!("cannot read '{shown}': {error}")))?;
    let (witness, stop) = match Witness::read(&bytes, keys.to_vec()) {
        Ok(read) => read,
        Err(stop) => {
            let name = path.file_stem().unwrap_or_default().to_string_lossy();
            return log::read(&String::from_utf8_lossy(&bytes), &name).ok_or_else(|| {
                BadInput(format!(
                    "cannot replay '{shown}': {stop}; nor is it a log with membership \
                     messages"
                ))
            });
        }
    };
    if let Some(stop) = stop {
        errln!("'{shown}' could only be read in part: {stop}");
    }
    Ok(witness)
}

fn print(found: &Postmortem) {
    let mut rows = vec![["source", "from [s]", "to [s]"].map(str::to_owned).to_vec()];
    for (nth, witness) in found.witnesses().iter().enumerate() {
        let (from, to) = found.span(nth);
        let lone = if found.is_aligned(nth) {
            ""
        } else {
            " (by its own clock)"
        };
        rows.push(vec![
            format!("{}{lone}", witness.name),
            number(from),
            number(to),
        ]);
    }
    say!("{}", columns(&rows));
    sayln!("{}", network(found));
    if found.cases().is_empty() {
        sayln!("\nno member was marked as failed");
    }
    for case in found.cases() {
        sayln!("\n{}", title(case));
        sayln!("          {}", condition(case));
        for (at, text) in &case.steps {
            sayln!("{at:>8.2}  {text}");
        }
    }
}

/// What the network between those who tell of it was like.
pub(crate) fn network(found: &Postmortem) -> String {
    match (found.latency(), found.loss()) {
        (Some(latency), Some(loss)) => format!(
            "median latency between them: {} ms; loss between healthy nodes: {} %",
            number(latency.as_secs_f64() * 1_000.0),
            number((loss * 1_000.0).round() / 10.0)
        ),
        _ => "latency and loss between them are unknown".to_owned(),
    }
}

pub(crate) fn title(case: &Case) -> String {
    let until = match case.over_at {
        Some(at) => format!("until {at:.2} s"),
        None => "to the end".to_owned(),
    };
    format!(
        "{} was marked as failed from {:.2} s {until}",
        case.member, case.failed_at
    )
}

/// How the member was.
pub(crate) fn condition(case: &Case) -> String {
    match case.condition {
        Condition::Unknown => {
            "its condition is unknown, because there is no journal or log of it".to_owned()
        }
        Condition::Silent(from, None) => {
            format!("its log ends at {from:.2} s: it had probably stopped")
        }
        Condition::Silent(from, Some(until)) => format!(
            "its log is silent from {from:.2} s to {until:.2} s: it was stalled or received \
             nothing"
        ),
        Condition::Ended(at) => format!("its journal ends at {at:.2} s: it had stopped"),
        Condition::StoodStill(from, to) => {
            format!("its journal shows a stall from {from:.2} s to {to:.2} s")
        }
        Condition::HeardNobody(from, to) => {
            format!(
                "its journal shows that it was running but received nothing from {from:.2} s \
                 to {to:.2} s"
            )
        }
        Condition::CutOff(from, to) => format!(
            "it was running, but partitioned from the nodes that marked it as failed from \
             {from:.2} s to {to:.2} s"
        ),
        Condition::Well => "its own record shows that it was running".to_owned(),
    }
}
