//! The distinct failures of a sweep. One cause often fails most seeds, and is worth reading about once.

use std::collections::{BTreeMap, BTreeSet};

use serf_sim::scenario::Wrong;
use serf_sim_report::table::{counted, heading};

use crate::failure::Failed;
use crate::pool::NO_PANIC;

/// The distinct failures that are explained. Further ones get only their seed and their command.
const EXPLAINED: usize = 3;

/// The most lines of a chain of messages, and the most further seeds, that are shown.
const CHAIN_LINES: usize = 9;
const SEEDS: usize = 10;

/// Words of a requirement, and what has gone wrong if it is violated.
#[rustfmt::skip]
const HEADINGS: [(&str, &str); 12] = [
    ("running nodes are taken for failed", "too many running nodes were marked as failed"),
    ("no healthy, reachable member is", "a healthy, reachable node was marked as failed"),
    ("all views agree within", "the views did not agree in time"),
    ("are one cluster in the end", "the cluster stayed split"),
    ("crashes are noticed within", "a crash was not noticed in time"),
    ("user events are delivered to all", "an event was late, lost or delivered wrongly"),
    ("queries are answered once", "a response was late, missing or repeated"),
    ("key-value writes become visible", "a write did not reach all nodes in time"),
    ("returning nodes catch up", "a returning node did not catch up in time"),
    ("bytes per second at most", "the nodes sent too much"),
    ("all nodes join", "a node did not join"),
    (NO_PANIC, "the simulation panicked"),
];

/// Announces failures on standard error while seeds are still running, but none that is like an earlier one.
#[derive(Default)]
pub(crate) struct Announcer {
    kinds: BTreeSet<String>,
}

impl Announcer {
    pub(crate) fn announce(&mut self, failed: &Failed) {
        if self.kinds.insert(failed.kind()) {
            errln!(
                "FAILED: {}\n{}",
                what_went_wrong(&failed.wrong),
                explained(failed)
            );
        }
    }
}

/// Groups failures by their [kind](Failed::kind), in the order of their first seeds. No group is empty.
pub(crate) fn groups<'a>(failures: impl IntoIterator<Item = &'a Failed>) -> Vec<Vec<&'a Failed>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for failed in failures {
        groups.entry(failed.kind()).or_default().push(failed);
    }
    let mut groups = Vec::from_iter(groups.into_values());
    groups.sort_by_key(|group| group[0].seed);
    groups
}

/// Prints a paragraph for each distinct failure.
pub(crate) fn print(failures: &[Failed]) {
    for (nth, group) in groups(failures).into_iter().enumerate() {
        let (first, others) = (group[0], &group[1..]);
        let seeds = counted(group.len(), "seed");
        outln!("\nFAILED in {seeds}: {}", what_went_wrong(&first.wrong));
        if nth < EXPLAINED {
            outln!("{}", explained(first));
        } else {
            outln!("  repeat it: {}", first.repeat);
        }
        if !others.is_empty() {
            let seeds = others.iter().take(SEEDS).map(|it| it.seed.to_string());
            let more = (others.len() > SEEDS).then(|| "...".to_owned());
            outln!(
                "  also seeds {}",
                Vec::from_iter(seeds.chain(more)).join(", ")
            );
        }
    }
}

fn what_went_wrong(wrong: &Wrong) -> String {
    let expected = &wrong.expected;
    let known = HEADINGS.iter().find(|(words, _)| expected.contains(words));
    match known {
        _ if wrong.is_undecided() => "an expectation was left undecided".to_owned(),
        Some((_, what)) => (*what).to_owned(),
        None => format!("a requirement did not hold: {}", heading(expected)),
    }
}

/// Explains a failure, without the middle of a long chain of messages.
fn explained(failed: &Failed) -> String {
    let mut short = failed.clone();
    let lines = short.messages.len();
    if lines > CHAIN_LINES {
        let middle = CHAIN_LINES / 2..lines - CHAIN_LINES / 2;
        let gap = format!("  ... {} more steps, which `run` prints", middle.len());
        short.messages.splice(middle, [gap]);
    }
    format!("seed {} {short}", short.seed)
}
