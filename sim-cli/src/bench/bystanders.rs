//! `serf-sim bench bystanders`: what a few sick members do to the healthy ones.

mod cases;
mod watch;

use serde::Serialize;
use serf_sim::scenario::{Cluster, Report, Trial};
use serf_sim_report::table::counted;
use serf_sim_report::table::table;
use serf_sim_report::withheld::{Withheld, cell, legend};

use self::cases::{CALM, Roles};
use self::watch::Watch;
use super::load::measure;
use super::{Args, Findings, with};
use crate::gate::Gate;
use crate::source::parse;
use crate::{BadInput, Verdict};

/// The smallest cluster that has bystanders besides the sick and the killed members.
const FEWEST_NODES: usize = 10;

/// The targets: the detection time in multiples of the calm one, and the 99th percentile of events.
const MAX_SLOWDOWN: f64 = 1.5;
const MAX_P99_MS: f64 = 200.0;
const MAX_P99_MS_IF_LARGE: f64 = 400.0;
const LARGE: usize = 1_000;

const HEADS: [&str; 13] = [
    "case", "nodes", "sick", "seed", "p50", "p99", "max", "asked", "detect", "false", "flaps",
    "B/s", "verdict",
];

const LEGEND: &str = "
Only what the healthy members, the bystanders, see of each other counts.
  p50, p99, max  milliseconds until the last bystander has an event; `inf` if it never does, or is refused
  asked          bystanders that receive a query within a second
  detect         seconds until all bystanders have marked a killed member as failed: the median of three
  false          times that a bystander marks a healthy member as failed
  flaps          times that a sick member returns from failed at a bystander, per minute
  verdict        passed: no check failed, `false` is 0, `max` is finite, p99 is at most 200 ms (400 ms from 1,000 nodes
                 on), and `detect` is at most 1.5 times that of `calm`, in the median and in the slowest run.
                 Only a baseline judges the other figures.
                 A missed target with --beside fails only its row
";

/// Options of `bench bystanders`.
#[derive(Debug, Clone, Serialize, clap::Args)]
#[command(next_help_heading = "For bystanders")]
#[group(id = "bystanders")]
pub(super) struct Options {
    /// Cases to run besides `calm`: far, jitter, lossy, small-mtu, flapping, thin, slow, stalling, starved,
    /// firewall, hasty, legacy, or two at once, such as `far+slow` [default: each alone]
    #[arg(long, value_delimiter = ',')]
    ailments: Vec<String>,
    /// One member in this many has each ailment
    #[arg(long, value_name = "N", value_delimiter = ',', default_value = "10", value_parser = clap::value_parser!(u32).range(3..))]
    one_in: Vec<u32>,
    /// Give two ailments to the same members, and not to two groups
    #[arg(long)]
    overlap: bool,
    /// Give the first ailment to the root of the cluster too
    #[arg(long)]
    sick_root: bool,
}

struct Job<'a> {
    case: &'a str,
    beside: Option<String>,
    one_in: u32,
    roles: Roles,
    trial: Trial,
}

/// One run. A time is infinite, and null in JSON, if something never arrived.
#[derive(Default, Serialize)]
struct Row<'a> {
    case: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    beside: Option<String>,
    nodes: usize,
    one_in: u32,
    sick: usize,
    seed: u64,
    p50_ms: f64,
    p99_ms: f64,
    max_ms: f64,
    asked: f64,
    detected_after: f64,
    false_failures: u64,
    flaps: f64,
    bytes_per_node_per_second: f64,
    verdict: &'static str,
    #[serde(skip)]
    withheld: Withheld,
}

pub(super) fn bench(args: &Args, gate: &Gate<'_>) -> Result<Verdict, BadInput> {
    if args.plot.is_some() {
        return Err(BadInput(
            "bench bystanders does not support --plot".to_owned(),
        ));
    }
    let jobs = jobs(args)?;
    let mut findings = Findings::default();
    let results = measure(args, &jobs, 1, &mut findings, |job, seed, stop| {
        let watch = Box::new(Watch::new(&job.roles));
        let (report, world) = job.trial.run_observed(seed, vec![watch], &mut |_| !stop());
        let watch = world.find_check().filter(|_| !report.stopped)?;
        Some(Ok((Row::of(job, &report, watch), report)))
    })?;
    let mut rows = Vec::new();
    let mut calm_times = Vec::new();
    for (job, runs) in jobs.iter().zip(results) {
        let mut times = Vec::from_iter(runs.iter().map(|(row, _)| row.detected_after));
        times.sort_by(f64::total_cmp);
        if job.case == CALM {
            calm_times.clone_from(&times);
        }
        let calm = calm_reference(&times, &calm_times);
        for (mut row, report) in runs {
            row.judge(&report, calm, &mut findings);
            rows.push(row);
        }
    }
    findings.conclude(args, gate, &rows, |rows| {
        let has_model = rows.iter().any(|row| row.withheld.any());
        table(HEADS, rows.iter().map(Row::cells)) + LEGEND + &legend(has_model)
    })
}

/// Returns the cases, each after the calm one that it is compared with.
fn jobs(args: &Args) -> Result<Vec<Job<'_>>, BadInput> {
    let options = &args.bystanders;
    let mut names = vec![CALM];
    if options.ailments.is_empty() {
        cases::names().for_each(|name| names.push(name));
    }
    let given = options.ailments.iter().map(String::as_str);
    names.extend(given.filter(|name| *name != CALM));
    let sizes: &[usize] = if options.sick_root {
        &[100]
    } else {
        &[20, 100]
    };
    let mut jobs = Vec::new();
    for &nodes in args.nodes_or(sizes) {
        let most = Cluster::MOST;
        if !(FEWEST_NODES..=most).contains(&nodes) {
            return Err(BadInput(format!(
                "--nodes is {nodes}, expected {FEWEST_NODES} to {most}"
            )));
        }
        let root = options.sick_root.then(|| cases::root(nodes)).transpose()?;
        for &one_in in &options.one_in {
            for (beside, keys) in args.variants() {
                for &case in &names {
                    let roles = Roles::of(case, nodes, one_in as usize, root, options.overlap)?;
                    let trial = parse(&roles.scenario(nodes), &[&args.set, keys].concat());
                    jobs.push(Job {
                        case,
                        beside: beside.clone(),
                        one_in,
                        roles,
                        trial: trial
                            .map_err(|BadInput(what)| BadInput(format!("{case}: {what}")))?,
                    });
                }
            }
        }
    }
    Ok(jobs)
}

/// Returns the calm time of detection with which the runs of a case are compared. Both lists ascend.
///
/// The wait for a first probe is random, so a calm run can itself take almost 1.5 times its median. Medians are
/// therefore compared with each other, and single runs with the slowest calm one.
fn calm_reference(times: &[f64], calm: &[f64]) -> f64 {
    let median = rank(calm, 0.5);
    if rank(times, 0.5) > MAX_SLOWDOWN * median {
        median
    } else {
        rank(calm, 1.0)
    }
}

/// Returns a quantile of ascending times, which may be infinite. Without any, it is infinite too.
fn rank(times: &[f64], share: f64) -> f64 {
    let index = times.len().saturating_sub(1) as f64 * share;
    times.get(index as usize).copied().unwrap_or(f64::INFINITY)
}

impl<'a> Row<'a> {
    fn of(job: &Job<'a>, report: &Report, watch: &Watch) -> Self {
        let latencies = watch.latencies();
        let [p50_ms, p99_ms, max_ms] = [0.5, 0.99, 1.0].map(|share| 1e3 * rank(&latencies, share));
        let detected_after = match watch.detections()[..] {
            // The median must not hide a member that is never noticed.
            [_, median, longest] if longest.is_finite() => median,
            _ => f64::INFINITY,
        };
        Self {
            case: job.case,
            beside: job.beside.clone(),
            nodes: report.nodes,
            one_in: job.one_in,
            sick: if job.case == CALM {
                0
            } else {
                job.roles.sick.len()
            },
            seed: report.seed,
            p50_ms,
            p99_ms,
            max_ms,
            asked: watch.asked(),
            detected_after,
            false_failures: watch.false_failures,
            flaps: watch.flaps(),
            bytes_per_node_per_second: report.bytes_per_node_per_second,
            verdict: "",
            withheld: Withheld::of(&job.trial.model()),
        }
    }

    /// Sets the verdict, and records the run. `calm` is the detection time of a cluster without ailments.
    fn judge(&mut self, report: &Report, calm: f64, findings: &mut Findings) {
        let case = format!(
            "{}, {} nodes, one in {}",
            self.label(),
            self.nodes,
            self.one_in
        );
        findings.check(&case, report);
        let missed = self.missed_targets(calm);
        self.verdict = Verdict::of(report.failure.is_none() && missed.is_empty()).label();
        if !missed.is_empty() && self.beside.is_none() {
            let failure = format!("misses its targets: {}", missed.join("; "));
            findings.fail(format!("{case}, seed {}", self.seed), failure);
        }
        for (name, unit, value) in [
            ("median event latency", " [s]", self.p50_ms / 1e3),
            ("p99 event latency", " [s]", self.p99_ms / 1e3),
            ("nodes not asked", " [%]", 100.0 * (1.0 - self.asked)),
            ("time to detect", " [s]", self.detected_after),
            ("flaps per minute", "", self.flaps),
            (
                "bytes per node and second",
                "",
                self.bytes_per_node_per_second,
            ),
        ] {
            findings.measure(
                format!("{name}: {case}{unit}"),
                value.is_finite().then_some(value),
            );
        }
    }

    fn missed_targets(&self, calm: f64) -> Vec<String> {
        let mut missed = Vec::new();
        let detected = self.detected_after;
        if detected.is_infinite() {
            missed.push("killed members were not known to all".to_owned());
        } else if detected > MAX_SLOWDOWN * calm && self.case != CALM {
            missed.push(format!(
                "detection took {detected:.1} s, expected {MAX_SLOWDOWN} times {calm:.1} s at most"
            ));
        }
        let most = if self.nodes < LARGE {
            MAX_P99_MS
        } else {
            MAX_P99_MS_IF_LARGE
        };
        if self.p99_ms > most {
            missed.push(format!(
                "p99 is {:.0} ms, expected {most} ms at most",
                self.p99_ms
            ));
        }
        if self.max_ms.is_infinite() {
            missed.push("an event was refused, or did not reach all".to_owned());
        }
        if self.false_failures > 0 && !self.withheld.any() {
            missed.push(format!(
                "healthy members were marked as failed {}",
                counted(self.false_failures, "time")
            ));
        }
        missed
    }

    fn label(&self) -> String {
        self.case.to_owned() + &with(self.beside.as_deref())
    }

    fn cells(&self) -> Vec<String> {
        vec![
            self.label(),
            self.nodes.to_string(),
            self.sick.to_string(),
            self.seed.to_string(),
            format!("{:.0}", self.p50_ms),
            format!("{:.0}", self.p99_ms),
            format!("{:.0}", self.max_ms),
            format!("{} %", (100.0 * self.asked).floor()),
            format!("{:.1}", self.detected_after),
            cell(self.withheld.any(), self.false_failures.to_string()),
            cell(self.withheld.any(), format!("{:.1}", self.flaps)),
            format!("{:.0}", self.bytes_per_node_per_second),
            self.verdict.to_owned(),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// No setting slows down only the sick cluster, so this sabotages a row instead of a run.
    #[test]
    fn the_targets_depend_on_the_calm_cluster_and_on_the_size() {
        let row = |nodes, detected_after, p99_ms| Row {
            case: "far",
            nodes,
            detected_after,
            p99_ms,
            ..Row::default()
        };
        for (row, wanted) in [
            (row(100, 6.0, 200.0), 0),
            (row(100, 6.1, 200.0), 1),
            (row(100, 6.1, 201.0), 2),
            (row(1_000, 6.0, 400.0), 0),
            (row(1_000, 6.0, 401.0), 1),
        ] {
            assert_eq!(row.missed_targets(4.0).len(), wanted, "{:?}", row.cells());
        }
    }

    #[test]
    fn a_slow_median_is_compared_with_the_calm_median_and_one_slow_run_with_the_slowest() {
        let calm = [4.0, 4.0, 6.0];
        assert_eq!(calm_reference(&[4.0, 6.1, 7.0], &calm), 4.0);
        assert_eq!(calm_reference(&[4.0, 4.0, 10.0], &calm), 6.0);
    }

    #[test]
    fn false_failures_miss_a_target_unless_they_are_withheld() {
        let mut row = Row {
            false_failures: 1,
            ..Row::default()
        };
        assert_eq!(row.missed_targets(4.0).len(), 1);
        row.withheld = Withheld(vec!["false failures".to_owned()]);
        assert!(row.missed_targets(4.0).is_empty());
    }
}
