//! For random scenarios and expectations, a plain reading of the trace agrees with the verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use serf_sim::chronicle::Tracer;
use serf_sim::scenario::{Report, Standard, Trial};

const NODES: usize = 6;
const LASTS: f64 = 30.0;

/// The nodes below this one are a side of the partition, and it is the one that pauses or goes down.
const VICTIM: usize = 2;

/// From the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Met,
    Undecided,
    Violated,
}

fn verdict(report: &Report) -> Verdict {
    match &report.failure {
        None => Verdict::Met,
        Some(wrong) if wrong.found.contains("undecided") => Verdict::Undecided,
        Some(_) => Verdict::Violated,
    }
}

/// A line of the trace.
struct Line {
    at: f64,
    node: Option<usize>,
    change: String,
    subject: String,
}

fn index(name: &str) -> Option<usize> {
    name.trim().strip_prefix("node-")?.parse().ok()
}

struct Trace {
    lines: Vec<Line>,
    end: f64,
}

impl Trace {
    fn of(text: &str, seed: u64) -> (Self, Report) {
        let mut trial = Trial::parse(text).unwrap();
        trial.scenario.expect.unchecked = Standard::ALL.to_vec();
        let (sender, lines) = mpsc::channel();
        let tracer = Tracer::new(move |line: &str| {
            let line = format!("{line:<62}");
            let parsed = Line {
                at: line[..12].trim().parse().unwrap(),
                node: index(&line[14..30]),
                change: line[32..44].trim().to_owned(),
                subject: line[46..62].trim().to_owned(),
            };
            sender.send(parsed).unwrap();
        });
        let (report, _) = trial.run_observed(seed, vec![Box::new(tracer)], &mut |_| true);
        (
            Self {
                lines: lines.try_iter().collect(),
                end: report.simulated,
            },
            report,
        )
    }

    fn all(&self, change: &'static str) -> impl Iterator<Item = &Line> {
        self.lines.iter().filter(move |line| line.change == change)
    }

    /// Returns `true` if a fault, which lasts to the end, has begun by `at`.
    fn has(&self, fault: &'static str, at: f64) -> bool {
        self.all(fault).any(|line| line.at <= at)
    }

    fn is_healthy(&self, node: usize, at: f64) -> bool {
        node != VICTIM || !(self.has("* Crash", at) || self.has("* Pause", at))
    }

    fn connects(&self, one: usize, other: usize, at: f64) -> bool {
        let is_cut = self.has("* Cut", at) && (one < VICTIM) != (other < VICTIM);
        !is_cut && self.is_healthy(one, at) && self.is_healthy(other, at)
    }

    fn lists_as_failed(&self, node: usize, member: usize, at: f64) -> bool {
        let about = |line: &&Line| {
            line.at <= at && line.node == Some(node) && index(&line.subject) == Some(member)
        };
        let mut lines = self.lines.iter().filter(about);
        lines
            .rfind(|line| ["failed", "join"].contains(&&*line.change))
            .is_some_and(|line| line.change == "failed")
    }

    fn by_deadline(&self, is_done: bool, due: f64) -> Verdict {
        if is_done {
            Verdict::Met
        } else if due > self.end {
            Verdict::Undecided
        } else {
            Verdict::Violated
        }
    }

    fn delivered_within(&self, bound: f64) -> Verdict {
        let mut verdicts = BTreeSet::new();
        for sent in self.all("sends") {
            let due = sent.at + bound;
            let receipts = self
                .all("receives")
                .filter(|line| line.subject == sent.subject && line.at <= due);
            let reached = Vec::from_iter(receipts.filter_map(|line| line.node));
            let owed = (0..NODES).filter(|&node| self.connects(sent.node.unwrap(), node, due));
            verdicts.extend(owed.map(|node| self.by_deadline(reached.contains(&node), due)));
        }
        verdicts.pop_last().unwrap_or(Verdict::Undecided)
    }

    fn detected_within(&self, bound: f64) -> Verdict {
        let Some(crash) = self.all("* Crash").next() else {
            return Verdict::Undecided;
        };
        let due = crash.at + bound;
        let mut peers = (0..NODES).filter(|&node| node != VICTIM);
        self.by_deadline(
            peers.all(|node| self.lists_as_failed(node, VICTIM, due)),
            due,
        )
    }

    fn none_taken_for_failed(&self) -> Verdict {
        let is_true =
            |line: &Line| index(&line.subject) == Some(VICTIM) && self.has("* Crash", line.at);
        self.by_deadline(self.all("failed").all(is_true), self.end)
    }

    /// A run with `converged_within` ends when the views agree, or have been wrong for too long.
    fn converged(&self) -> Verdict {
        let end = self.end;
        let is_paused = |node| node == VICTIM && self.has("* Pause", end);
        let is_right = |node| {
            (0..NODES).all(|member| {
                is_paused(member)
                    || self.lists_as_failed(node, member, end) != self.connects(node, member, end)
            })
        };
        self.by_deadline(
            (0..NODES)
                .filter(|&node| self.is_healthy(node, end))
                .all(is_right),
            end,
        )
    }
}

fn pick<T: Copy>(rng: &mut ChaCha8Rng, choices: &[T]) -> T {
    choices[rng.next_u32() as usize % choices.len()]
}

#[test]
fn a_plain_reading_of_the_trace_agrees_with_the_verdict() {
    let mut seen = BTreeMap::<&str, BTreeSet<Verdict>>::new();
    for seed in 0..400 {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let key = pick(
            rng,
            &[
                "delivered_to_all_within",
                "detected_within",
                "converged_within",
                "taken_for_failed",
            ],
        );
        let (bound, loss) = match key {
            "delivered_to_all_within" => {
                (pick(rng, &[0.07, 0.3, 4.1]), pick(rng, &[0.0, 0.0, 0.1]))
            }
            "converged_within" => (pick(rng, &[3.0, 25.0]), pick(rng, &[0.0, 0.3, 0.99])),
            _ => (pick(rng, &[3.0, 7.0, 20.0]), pick(rng, &[0.0, 0.1])),
        };
        let value = if key == "taken_for_failed" {
            "0".to_owned()
        } else {
            format!("'{}ms'", (bound * 1e3_f64).round())
        };
        let mut text = format!(
            "lasts = '{LASTS}s'
             cluster = {{ nodes = {NODES}, joined = true }}
             config.wires = '{}'
             network = {{ latency = '23ms', loss = {loss:?} }}
             work = [{{ from = '{}ms', until = '{}s', every = '1s', event.payload = 8 }}]
             expect.{key} = {value}\n",
            pick(rng, &["auto", "auto", "memberlist"]),
            pick(rng, &[100, 990]),
            pick(rng, &[10.0, LASTS]),
        );
        let fault = pick(
            rng,
            &[
                "",
                "power_off.nodes = 2",
                "crash.nodes = 2",
                "pause.nodes = 2",
                "partition.side = '0..2'",
            ],
        );
        if !fault.is_empty() {
            text += &format!(
                "fault = [{{ at = '{}ms', {fault} }}]",
                pick(rng, &[5_005, 18_500, 28_500])
            );
        }
        let (trace, report) = Trace::of(&text, seed);
        let read = match key {
            "delivered_to_all_within" => trace.delivered_within(bound),
            "detected_within" => trace.detected_within(bound),
            "converged_within" => trace.converged(),
            _ => trace.none_taken_for_failed(),
        };
        assert_eq!(verdict(&report), read, "{text}\n{report}");
        seen.entry(key).or_default().insert(read);
    }
    let kinds = Vec::from_iter(seen.values().map(BTreeSet::len));
    assert_eq!(
        kinds,
        [2, 3, 3, 2],
        "every possible verdict occurs: {seen:?}"
    );
}

#[test]
fn work_that_is_open_at_the_end_is_undecided() {
    let work = |kind| {
        format!("work = [{{ from = '19990ms', until = '30s', every = '5s', {kind} = {{}} }}]")
    };
    let rotations = "fault = [{ at = '5s', rotate = { by = 1, install = 'b' } }, { at = '29990ms', rotate = { by = 1, use = 'b' } }]";
    let restart =
        "fault = [{ at = '20s', for = '9990ms', crash = { nodes = 3, back = 'snapshot' } }]
        work = [{ until = '28s', every = '1s', event.nodes = 0 }]";
    for (keys, expectation) in [
        (&*work("query"), "answered_by_all_within = '9s'"),
        (&*work("state"), "state_visible_within = '9s'"),
        (rotations, "keys_done_by_all = true"),
        (restart, "caught_up_within = '9s'"),
    ] {
        let cluster =
            "cluster = { nodes = 6, joined = true, keys = ['a'] }\nnetwork.latency = '20ms'";
        let run = |lasts| {
            Trial::parse(&format!(
                "lasts = '{lasts}'\n{cluster}\n{keys}\nexpect.{expectation}"
            ))
            .unwrap()
            .run(1)
        };
        let report = run("30s");
        assert!(
            report.to_string().contains("the run ended first"),
            "{report}"
        );
        let report = run("35s");
        assert!(report.held(), "{report}");
    }
}

#[test]
fn a_deadline_holds_across_a_partial_partition() {
    // A detour takes two hops.
    let text = "lasts = '1m'\ncluster = { nodes = 3, joined = true }\nnetwork.latency = '20ms'
        work = [{ every = '1s', event.nodes = 0 }]\nexpect.delivered_to_all_within = '30ms'";
    let run = |sides| {
        Trial::parse_with(text, &[("fault.0.at", "20s"), ("fault.0.partition", sides)])
            .unwrap()
            .run(1)
    };
    assert_eq!(verdict(&run("{ side = 1 }")), Verdict::Met);
    assert_eq!(verdict(&run("{ side = 1, other = 0 }")), Verdict::Violated);
}

#[test]
fn equal_events_on_both_sides_of_a_partition_are_not_taken_for_one() {
    let text = "lasts = '20s'\ncluster = { nodes = 4, joined = true }\nfault = [{ partition.side = '0..2' }]
        work = [
            { from = '1s', until = '6s', every = '1s', event.nodes = 0 },
            { from = '1s', until = '6s', every = '1s', event.nodes = 3 },
        ]";
    let report = Trial::parse(text).unwrap().run(1);
    assert_eq!(
        report.tally("events that did not reach everybody"),
        Some(10)
    );
}

#[test]
fn a_crash_is_judged_although_its_node_returns_just_after_the_deadline() {
    let text = "lasts = '40s'\ncluster = { nodes = 6, joined = true }\nconfig.suspicion_mult = 20
        fault = [{ at = '1s', crash.nodes = 1 }, { at = '20100ms', for = '10800ms', power_off.nodes = 2 }]
        expect.detected_within = '10s'";
    let report = Trial::parse(text).unwrap().run(1);
    assert!(report.to_string().contains("node-2 went down"), "{report}");
}

#[test]
fn an_operator_does_not_meet_the_deadline_for_convergence() {
    let text =
        "lasts = '4m'\ncluster = { nodes = 4, joined = true }\nconfig.reconnect_timeout = '30s'
        fault = [{ at = '1s', for = '3m', partition.side = '0..2' }]
        expect = { converged_within = '10s', recovers = true }";
    let report = Trial::parse(text).unwrap().run(1);
    assert!(report.to_string().contains("agree within 10s"), "{report}");
}

/// Runs twelve nodes for a minute and a half.
fn twelve_nodes(keys: &str) -> Report {
    let text = format!("lasts = '90s'\ncluster = {{ nodes = 12, joined = true }}\n{keys}");
    Trial::parse(&text).unwrap().run(0)
}

#[test]
fn a_member_that_keeps_flapping_has_not_converged() {
    let keys = "fault = [{ narrow = { nodes = 7, bytes_per_second = 40, queue = 600 } }]
        expect.converged_within = '2m'";
    let text = format!("lasts = '20m'\ncluster = {{ nodes = 12, joined = true }}\n{keys}");
    let report = Trial::parse(&text).unwrap().run(0);
    assert!(
        report.to_string().contains("wrong again for 120s"),
        "{report}"
    );
}

#[test]
fn neither_poor_health_nor_a_busy_uplink_postpones_the_deadline_for_convergence() {
    let isolated = "fault = [{ at = '5s', partition.side = 0 }]
        expect = { converged_within = '50s', recovers = true }";
    let busy = "fault = [
            { narrow = { nodes = 3, bytes_per_second = 20000, queue = 4000 } },
            { at = '5s', power_off.nodes = 0 },
        ]
        work = [{ every = '20ms', until = '20s', event = { nodes = 3, payload = 400 } }]
        expect.converged_within = '1s'";
    for keys in [isolated, busy] {
        let report = twelve_nodes(keys);
        assert!(report.to_string().contains("agree within"), "{report}");
    }
}

#[test]
fn convergence_without_any_view_is_undecided() {
    let report = twelve_nodes("fault = [{ pause.nodes = 'all' }]\nexpect.converged_within = '1s'");
    assert_eq!(verdict(&report), Verdict::Undecided, "{report}");
}

#[test]
fn slow_nodes_have_to_notice_a_crash_too() {
    let keys = "fault = [
            { slow = { nodes = 'all', per_input = '1us' } },
            { at = '1s', crash.nodes = 1 },
            { at = '89s', power_off.nodes = 0 },
        ]
        expect.detected_within = '20s'";
    let report = twelve_nodes(keys);
    assert_eq!(verdict(&report), Verdict::Undecided, "{report}");
}

#[test]
fn one_side_does_not_notice_a_partition_for_the_other() {
    let keys = "fault = [{ at = '70s', partition.side = 0 }]
        expect.sides = [{ noticed_within = '30s' }]";
    let report = twelve_nodes(keys);
    assert_eq!(verdict(&report), Verdict::Undecided, "{report}");
}

#[test]
fn an_excuse_is_counted_if_it_was_needed() {
    for (lasts, excused) in [("1ms", 0), ("12s", 3)] {
        let report = twelve_nodes(&format!(
            "fault = [{{ at = '9s', for = '{lasts}', pause.nodes = 11 }}]
             work = [{{ from = '10s', every = '5s', event.nodes = 0 }}]
             expect.delivered_to_all_within = '900ms'"
        ));
        assert!(report.held(), "{report}");
        assert_eq!(
            report.tally("events that were late at an excused node"),
            Some(excused),
            "{report}"
        );
    }
}
