//! Puts the evidence into words.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;

use super::causes;
use super::evidence::{Contact, Evidence, Path, Peer};
use super::grouping::{Block, Grouping, MAX_NAMED, enumerate, names};
use super::report::Udp;

/// The sentences about broken paths. The matrix shows the rest.
const MAX_FINDINGS: usize = 6;

/// Returns a sentence for each problem, the most serious first.
pub(super) fn problems(evidence: &Evidence, grouping: &Grouping, now: Timestamp) -> Vec<String> {
    if let Some(ban) = &evidence.local.ban {
        return vec![ban.clone()];
    }
    let writer = Writer {
        evidence,
        grouping,
        now,
    };
    let mut problems = evidence.local.causes.clone();
    problems.extend(causes::keys(evidence));
    if evidence.is_minority() {
        problems.push(writer.minority());
        problems.extend(writer.broken_paths());
        problems.extend(causes::large_packets(evidence));
        problems.extend(causes::culprits(evidence));
    } else {
        problems.extend(writer.silent());
        problems.extend(writer.broken_paths());
        problems.extend(causes::large_packets(evidence));
        problems.extend(causes::culprits(evidence));
        // Members that failed long ago must not hide a partition.
        problems.extend(writer.failed());
    }
    problems.extend_from_slice(&evidence.local.problems);
    problems
}

pub(super) fn all_clear(evidence: &Evidence) -> String {
    let all = evidence.peers.len();
    let reporters = evidence.select(|peer| peer.contact == Contact::Reported);
    if evidence.not_asked.is_some() {
        "This agent knows of no broken path of its own.".to_owned()
    } else if reporters.len() < all {
        format!(
            "All {all} members answer, but the paths are known for only {} of them. None of those is broken.",
            reporters.len()
        )
    } else {
        format!("All {all} members answer, and none knows of a broken path.")
    }
}

/// Returns what the evidence does not cover.
pub(super) fn notes(evidence: &Evidence) -> Vec<String> {
    if let Some(reason) = &evidence.not_asked {
        return vec![format!("The other members were not asked: {reason}.")];
    }
    let without_report = evidence.unexplained(Contact::NoReport).into_iter();
    let (recent, old): (Vec<_>, Vec<_>) =
        without_report.partition(|&it| evidence.peers[it].can_report);
    let reasons = [
        (old, "Only agents of version 0.1.5 or later send one."),
        (
            recent,
            "The query arrived, so this agent cannot tell whether the report was late or lost, or the member is an embedded node, which sends none.",
        ),
    ];
    let present = reasons.iter().filter(|(members, _)| !members.is_empty());
    let note = |(members, reason): &(Vec<usize>, &str)| {
        format!(
            "No report came from {}. {reason}",
            names(&evidence.peers, members)
        )
    };
    present.map(note).collect()
}

struct Writer<'a> {
    evidence: &'a Evidence,
    grouping: &'a Grouping,
    now: Timestamp,
}

impl Writer<'_> {
    fn minority(&self) -> String {
        let all = self.evidence.peers.len();
        let missing = self.evidence.select(|peer| !peer.is_reached());
        format!(
            "This agent reaches only {} of {all} members, and has lost {}{}. It cannot tell whether they have \
             failed or it is cut off from them.",
            all - missing.len(),
            self.describe_missing(&missing),
            self.lost_since(&missing),
        )
    }

    fn silent(&self) -> Option<String> {
        let silent = self.evidence.unexplained(Contact::Silent);
        let subject = self.describe_missing(&silent);
        (!silent.is_empty())
            .then(|| format!("{subject} did not answer, despite being listed as alive."))
    }

    fn failed(&self) -> Option<String> {
        let failed = self.evidence.unexplained(Contact::Failed);
        let all = self.evidence.peers.len();
        let subject = self.describe_missing(&failed);
        let since = self.lost_since(&failed);
        match failed.len() {
            0 => None,
            1 => Some(format!("{subject} has been down or cut off{since}.")),
            count => Some(format!(
                "{count} of {all} members have been down or cut off{since}: {subject}."
            )),
        }
    }

    /// Returns the time by which all of these members had failed, if it is known.
    fn lost_since(&self, members: &[usize]) -> String {
        let lost = &self.evidence.local.lost;
        let ages = members
            .iter()
            .filter_map(|&member| lost.get(&self.evidence.peers[member].name));
        ages.min().map(|age| self.since(*age)).unwrap_or_default()
    }

    fn since(&self, age: Duration) -> String {
        let time = self.now.checked_sub(age).unwrap_or(self.now);
        let format = if age < Duration::from_secs(12 * 3600) {
            "%H:%M"
        } else {
            "%Y-%m-%d %H:%M"
        };
        format!(" since {} UTC", time.strftime(format))
    }

    /// Returns a sentence for each group and all that it lacks the same protocols to. The group with the
    /// most such groups comes first, so one rack that is cut off from fifty is one sentence.
    fn broken_paths(&self) -> Vec<String> {
        let mut blocks: Vec<_> = self.grouping.blocks(self.evidence).into_iter().collect();
        blocks.sort_by_key(|(_, block)| Reverse(block.paths.len()));
        let mut sentences = Vec::new();
        while sentences.len() < MAX_FINDINGS
            && let Some(([one, other], largest)) = blocks.first()
        {
            if one == other {
                sentences.push(self.within(largest));
                blocks.remove(0);
                continue;
            }
            let lacking = protocols(&largest.paths);
            let belongs = |group: usize, (groups, block): &([usize; 2], Block)| {
                groups[0] != groups[1]
                    && groups.contains(&group)
                    && protocols(&block.paths) == lacking
                    && self.side(group, *groups, block) == self.side(group, [*one, *other], largest)
            };
            let weight = |group: usize| {
                let mut reporters = largest.paths.iter().map(|path| path.from);
                let has_reported = reporters.any(|member| self.grouping.group_of[member] == group);
                let count = blocks.iter().filter(|block| belongs(group, block)).count();
                (count, has_reported)
            };
            let subject = if weight(*other) > weight(*one) {
                *other
            } else {
                *one
            };
            let chosen = Vec::from_iter(blocks.iter().map(|block| belongs(subject, block)));
            let mut chosen = chosen.into_iter();
            let mut merged = Block::default();
            for (groups, block) in blocks.extract_if(.., |_| chosen.next() == Some(true)) {
                let near = usize::from(groups[1] == subject);
                merged.ends[0].extend(block.ends[near].iter().copied());
                merged.ends[1].extend(block.ends[1 - near].iter().copied());
                merged.paths.extend(block.paths);
            }
            sentences.push(self.between(&merged));
        }
        if !blocks.is_empty() {
            let count = blocks.len();
            sentences.push(format!(
                "Paths are also broken between {count} more pairs of groups."
            ));
        }
        sentences
    }

    /// Returns the members of a group that a block involves, or `None` if those are most of it. A fault of one
    /// member must not become a part of what is said about its group.
    fn side<'b>(
        &self,
        group: usize,
        groups: [usize; 2],
        block: &'b Block,
    ) -> Option<&'b BTreeSet<usize>> {
        let members = &block.ends[usize::from(groups[1] == group)];
        (2 * members.len() <= self.grouping.groups[group].reached).then_some(members)
    }

    fn between(&self, block: &Block) -> String {
        let [near, far] = block
            .ends
            .each_ref()
            .map(|end| Vec::from_iter(end.iter().copied()));
        let seen = distinct_pairs(&block.paths);
        let possible = near.len() * far.len();
        let extent = if seen < possible {
            format!(" (seen on {seen} of {possible} paths)")
        } else {
            String::new()
        };
        format!(
            "{} cannot reach {} over {}{}{extent}; {}.",
            self.describe(&near),
            self.describe(&far),
            protocols(&block.paths),
            self.broken_since(&block.paths),
            self.consequence(&block.paths),
        )
    }

    fn within(&self, block: &Block) -> String {
        let members = BTreeSet::from_iter(block.ends.iter().flatten().copied());
        let members = Vec::from_iter(members);
        let subject = match distinct_pairs(&block.paths) {
            1 => "A path".to_owned(),
            count => format!("{count} paths"),
        };
        format!(
            "{subject} among {} cannot carry {}{}; {}.",
            self.describe(&members),
            protocols(&block.paths),
            self.broken_since(&block.paths),
            self.consequence(&block.paths),
        )
    }

    fn broken_since(&self, paths: &[Path]) -> String {
        // A report does not say since when a peer has been listed as failed.
        let dated = paths.iter().filter(|path| path.udp != Udp::Failed);
        let oldest = dated.map(|path| path.age).max();
        oldest.map(|age| self.since(age)).unwrap_or_default()
    }

    fn consequence(&self, paths: &[Path]) -> String {
        let streams = paths.iter().filter(|path| path.udp == Udp::Stream);
        let streams: BTreeSet<_> = streams.map(|path| (path.from, path.to)).collect();
        let mut relays = BTreeSet::new();
        for path in paths {
            // If either leg takes a stream, that is the way around the fault, and not the relay.
            if let Udp::Via(Some(relay)) = path.udp
                && !streams.contains(&(path.from, relay))
                && !streams.contains(&(relay, path.to))
            {
                relays.insert(relay);
            }
        }
        let has = |udp| paths.iter().any(|path| path.udp == udp);
        if has(Udp::Failed) {
            "some of them list the others as failed".to_owned()
        } else if !relays.is_empty() {
            let relays = self.relays(&relays, paths);
            let streams = if has(Udp::Stream) {
                ", or over TCP"
            } else {
                ""
            };
            format!("Serf's traffic goes through {relays}{streams}")
        } else if has(Udp::Stream) {
            "Serf's traffic goes over TCP".to_owned()
        } else if has(Udp::Via(None)) {
            "Serf's traffic goes through other members".to_owned()
        } else {
            "gossip works, but joins and reconnects do not cross".to_owned()
        }
    }

    /// Names the groups of the relays, or the relays themselves if a group would not tell them apart from
    /// the members that need them.
    fn relays(&self, relays: &BTreeSet<usize>, paths: &[Path]) -> String {
        let group_of = &self.grouping.group_of;
        let groups: BTreeSet<_> = relays.iter().map(|&relay| group_of[relay]).collect();
        let mut ends = paths.iter().flat_map(|path| [path.from, path.to]);
        if self.grouping.key.is_empty() || ends.any(|end| groups.contains(&group_of[end])) {
            names(
                &self.evidence.peers,
                &Vec::from_iter(relays.iter().copied()),
            )
        } else {
            let labels = groups
                .iter()
                .map(|&it| self.grouping.groups[it].label.clone());
            enumerate(labels.collect())
        }
    }

    fn describe(&self, members: &[usize]) -> String {
        describe(self.evidence, self.grouping, members)
    }

    /// Describes members that are missing. Their groups need not be those of the broken paths.
    fn describe_missing(&self, members: &[usize]) -> String {
        match self.evidence.paths.is_empty() {
            true => self.describe(members),
            false => {
                let grouping = Grouping::covering(self.evidence, members);
                describe(self.evidence, &grouping, members)
            }
        }
    }
}

/// Describes members by their groups as far as they fill them, and otherwise by name or number.
pub(super) fn describe(evidence: &Evidence, grouping: &Grouping, members: &[usize]) -> String {
    let peers = &evidence.peers;
    if grouping.key.is_empty() || members.len() == 1 {
        return names(peers, members);
    }
    let mut by_group: BTreeMap<usize, Vec<&Peer>> = BTreeMap::new();
    for &member in members {
        let group = grouping.group_of[member];
        by_group.entry(group).or_default().push(&peers[member]);
    }
    let mut parts = Vec::new();
    let mut named = Vec::new();
    for (group, included) in by_group {
        let group = &grouping.groups[group];
        // Members that have failed do not keep the others from standing for their group.
        let whole = if included.iter().all(|peer| peer.is_reached()) {
            group.reached
        } else {
            group.members.len()
        };
        if included.len() == whole {
            parts.push(group.label.clone());
        } else if included.len() > MAX_NAMED {
            parts.push(format!(
                "{} of the {whole} in {}",
                included.len(),
                group.label
            ));
        } else {
            named.extend(
                included
                    .iter()
                    .map(|peer| crate::text::line(&peer.name).into()),
            );
        }
    }
    parts.append(&mut named);
    if parts.len() > MAX_NAMED + 1 {
        parts.truncate(MAX_NAMED);
        return format!("{} members, including {}", members.len(), enumerate(parts));
    }
    enumerate(parts)
}

fn distinct_pairs(paths: &[Path]) -> usize {
    let pair = |path: &Path| (path.from.min(path.to), path.from.max(path.to));
    paths.iter().map(pair).collect::<BTreeSet<_>>().len()
}

/// Returns whether paths lack UDP, and whether they lack TCP. A protocol that few of the reporting members
/// lack is left out, so that one odd host does not change what is said about its zone.
pub(super) fn lacking(paths: &[Path]) -> (bool, bool) {
    let reporters = |lacks: fn(&Path) -> bool| {
        let matching = paths.iter().filter(|path| lacks(path));
        matching
            .map(|path| path.from)
            .collect::<BTreeSet<_>>()
            .len()
    };
    let udp = reporters(Path::lacks_udp);
    let tcp = reporters(|path| path.lacks_tcp);
    (4 * udp >= tcp, 4 * tcp >= udp)
}

fn protocols(paths: &[Path]) -> &'static str {
    match lacking(paths) {
        (true, true) => "UDP or TCP",
        (true, false) => "UDP",
        (false, _) => "TCP",
    }
}
