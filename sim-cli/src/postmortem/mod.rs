//! `serf-sim postmortem`: reconstructs an incident from the journals and logs of several nodes.

mod page;

use std::fs;
use std::path::{Path, PathBuf};

use serf_core::journal::DamageKind;
use serf_core::keyring::Key;
use serf_sim::postmortem::{Case, Condition, Postmortem, Reproduction, Witness};
use serf_sim::replay::Stop;
use serf_sim_report::table::{columns, number, table};

use crate::log;
use crate::replay::load_keys;
use crate::source::{check_writable, quoted, write};
use crate::{BadInput, Verdict};

const KEY_HINT: &str = "; give it with --keyring";

/// Explains from journals or logs which members were marked as failed, and why
///
/// Journals, written with `-record FILE` or `Options::record`, give the most detail. Logs may be
/// text or JSON, from this agent or HashiCorp's. You can pass several files per node. Clock offsets
/// between journals are estimated from the datagrams that the nodes exchanged.
///
/// The exit code is 2 if a journal cannot be read to its end.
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
    /// Write a scenario that models the incident to this file, run it, and report whether it
    /// reproduces the failures
    #[arg(long, value_name = "FILE.toml")]
    scenario: Option<String>,
}

pub(crate) fn postmortem(args: &Args) -> Result<Verdict, BadInput> {
    let mut files = args.report.iter().chain(&args.scenario);
    files.try_for_each(|path| check_writable(path))?;
    let keys = args.keyring.as_deref().map_or(Ok(Vec::new()), load_keys)?;
    let mut witnesses = Vec::new();
    let mut gaps = Vec::new();
    let mut truncations = Vec::new();
    for path in &args.files {
        let (witness, unread) = read(path, &keys)?;
        witnesses.push(witness);
        match unread {
            Some(Unread::LastRecord(note)) => {
                errln!("{note}");
                truncations.push(note);
            }
            Some(Unread::Rest(gap)) => gaps.push(gap),
            None => {}
        }
    }
    let found = Postmortem::of(witnesses);
    if !gaps.is_empty() {
        gaps.push("The findings are incomplete: failures can be missing, and the end of such a journal does \
             not show that its node stopped.".to_owned());
        outln!("{}\n", gaps.join("\n"));
    }
    print(&found, gaps.is_empty());
    let reconstruction = args
        .scenario
        .as_deref()
        .map(|path| reconstruct(&found, path));
    let reconstruction = reconstruction.transpose()?;
    if let Some(path) = &args.report {
        let unread = [&gaps[..], &truncations[..]].concat();
        write(path, &page::html(&found, &unread, reconstruction.as_ref()))?;
    }
    gaps.into_iter()
        .next()
        .map_or(Ok(Verdict::Passed), |gap| Err(BadInput(gap)))
}

/// How the scenario compares with the incident, as the terminal, the scenario file and the report
/// show it.
pub(crate) struct Reconstruction {
    /// `None` if neither the incident nor the simulation had a failure.
    pub(crate) reproduces: Option<bool>,
    pub(crate) verdict: String,
    pub(crate) faults: Vec<String>,
    /// A header and one row per failure, or nothing.
    pub(crate) failures: Vec<Vec<String>>,
}

/// Runs the scenario, and writes it to `path` with the result as a comment.
fn reconstruct(found: &Postmortem, path: &str) -> Result<Reconstruction, BadInput> {
    // Write it first, in case the user interrupts the simulation of a large cluster.
    let save = |comment: &str, toml: String| write(path, &commented(comment, &toml));
    let unverified = "This scenario has not been compared with the incident.";
    save(unverified, found.scenario().to_toml())?;
    let run = found
        .reproduce()
        .map_err(|error| BadInput(format!("cannot run the scenario in '{path}': {error}")))?;
    let result = Reconstruction::of(found, &run);
    let text = result.text();
    let offset = found.scenario_start();
    let times =
        format!("These are the times of the records. The scenario starts at {offset:.2} s.");
    save(&format!("{text}\n{times}"), run.scenario.to_toml())?;
    outln!("\n{text}\nrun the scenario: serf-sim run {}", quoted(path));
    Ok(result)
}

impl Reconstruction {
    fn of(found: &Postmortem, run: &Reproduction) -> Self {
        let missing = run.missing();
        let extra = run.extra();
        let matching = run.failures.len() - missing - extra;
        let counts = format!("Failures: {matching} matching, {missing} missing, {extra} extra");
        let seed = match run.seeds {
            1 => format!("seed {}", run.scenario.seed),
            seeds => format!("seed {}, the best of {seeds}", run.scenario.seed),
        };
        let reproduces = (!run.failures.is_empty()).then(|| run.reproduces());
        let verdict = match reproduces {
            Some(true) if missing + extra > 0 => format!(
                "The scenario reproduces the incident, except for differences by chance: the \
                 smaller side of a partition probes a random part of the larger one. {counts} \
                 ({seed})."
            ),
            Some(true) => format!("The scenario reproduces the incident. {counts} ({seed})."),
            Some(false) => {
                format!("The scenario does NOT reproduce the incident. {counts} ({seed}).")
            }
            None => {
                "There is nothing to reproduce: no member was marked as failed in what was read."
                    .to_owned()
            }
        };
        let time = |at: Option<f64>| at.map_or("-".to_owned(), |at| format!("{at:.2}"));
        let rows = run.failures.iter().map(|it| {
            let result = match (it.recorded, it.simulated) {
                (None, _) if it.by_chance => "extra by chance",
                (_, None) if it.by_chance => "missing by chance",
                (None, _) => "extra",
                (_, None) => "missing",
                _ => "matches",
            };
            vec![
                it.member.to_string(),
                time(it.recorded),
                time(it.simulated),
                result.to_owned(),
            ]
        });
        let header = ["failed member", "incident [s]", "simulation [s]", "result"];
        let header = reproduces.map(|_| header.map(str::to_owned).to_vec());
        let mut faults = found.faults();
        if faults.is_empty() {
            faults.push("none found in the records".to_owned());
        }
        Self {
            reproduces,
            verdict,
            faults,
            failures: header.into_iter().chain(rows).collect(),
        }
    }

    fn text(&self) -> String {
        let faults: String = self
            .faults
            .iter()
            .map(|it| format!("fault: {it}\n"))
            .collect();
        match self.failures.is_empty() {
            true => format!("{}\n", self.verdict),
            false => format!("{}\n\n{faults}\n{}", self.verdict, columns(&self.failures)),
        }
    }
}

/// Puts a comment before a TOML document. Comments cannot hold the control characters of names.
fn commented(comment: &str, toml: &str) -> String {
    let line = |line: &str| format!("# {}", line.replace(char::is_control, "?"));
    let lines = comment
        .lines()
        .map(|it| format!("{}\n", line(it).trim_end()));
    format!("{}\n{toml}", lines.collect::<String>())
}

/// The part of a journal that could not be read, with a sentence that says why.
enum Unread {
    /// The file ends within a record. That is no error, because a node that is killed leaves such a file.
    LastRecord(String),
    Rest(String),
}

/// Reads a journal or a log. If a part of it cannot be read, it also returns why.
fn read(path: &Path, keys: &[Key]) -> Result<(Witness, Option<Unread>), BadInput> {
    let shown = path.display();
    let bytes =
        fs::read(path).map_err(|error| BadInput(format!("cannot read '{shown}': {error}")))?;
    match Witness::read(&bytes, keys.to_vec()) {
        Ok((witness, None)) => Ok((witness, None)),
        Ok((witness, Some(Stop::Damage(damage)))) if damage.kind == DamageKind::Truncated => {
            let note = format!("'{shown}' could only be read in part: {damage}");
            Ok((witness, Some(Unread::LastRecord(note))))
        }
        Ok((witness, Some(stop))) => {
            let hint = if matches!(stop, Stop::MissingKey(_)) {
                KEY_HINT
            } else {
                ""
            };
            let gap = format!("'{shown}' could not be read to its end: {stop}{hint}");
            Ok((witness, Some(Unread::Rest(gap))))
        }
        Err(Stop::MissingKey(missing)) => Err(BadInput(format!(
            "cannot replay '{shown}': {missing}{KEY_HINT}"
        ))),
        Err(stop) => {
            let name = path.file_stem().unwrap_or_default().to_string_lossy();
            match log::read(&String::from_utf8_lossy(&bytes), &name) {
                Some(witness) => Ok((witness, None)),
                None => Err(BadInput(format!(
                    "cannot replay '{shown}': {stop}; nor is it a log with membership messages"
                ))),
            }
        }
    }
}

fn print(found: &Postmortem, is_complete: bool) {
    let rows = found.witnesses().iter().enumerate().map(|(nth, witness)| {
        let (from, to) = found.span(nth);
        let name = &witness.name;
        let name = match found.is_aligned(nth) {
            true => name.to_string(),
            false => format!("{name} (by its own clock)"),
        };
        vec![name, number(from), number(to)]
    });
    out!("{}", table(["source", "from [s]", "to [s]"], rows));
    outln!("{}", network(found));
    if found.cases().is_empty() && is_complete {
        outln!("\nno member was marked as failed");
    }
    for case in found.cases() {
        outln!("\n{}", title(case));
        outln!("          {}", condition(case));
        for (at, text) in &case.steps {
            outln!("{at:>8.2}  {text}");
        }
    }
}

/// Describes the network between the witnesses.
pub(crate) fn network(found: &Postmortem) -> String {
    match (found.latency(), found.loss()) {
        (Some(latency), Some(loss)) => format!(
            "median latency between them: {} ms; loss outside the incident: {} %",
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

/// Describes the member's condition.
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
