//! The matrix of groups. Its size does not depend on that of the cluster.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::evidence::{Contact, Evidence, Path};
use super::grouping::Grouping;
use super::sentences::lacking;
use crate::rpc::protocol::{ReachabilityCell, ReachabilityGroup, path_state};

/// With more groups, the least affected share the last row and column.
const MAX_ROWS: usize = 12;

#[derive(Debug, Default)]
struct Row {
    label: String,
    members: usize,
    reached: usize,
    has_report: bool,
}

pub(super) fn rows(evidence: &Evidence, grouping: &Grouping) -> Vec<ReachabilityGroup> {
    let shown = shown_groups(evidence, grouping);
    let row_of = |member: usize| {
        let found = shown.binary_search(&grouping.group_of[member]);
        found.unwrap_or(shown.len())
    };
    let mut labels = Vec::from_iter(shown.iter().map(|&it| grouping.groups[it].label.clone()));
    if shown.len() < grouping.groups.len() {
        labels.push(format!(
            "{} other groups",
            grouping.groups.len() - shown.len()
        ));
    }
    let mut rows = Vec::from_iter(labels.into_iter().map(|label| Row {
        label,
        ..Row::default()
    }));
    for (member, peer) in evidence.peers.iter().enumerate() {
        let row = &mut rows[row_of(member)];
        row.members += 1;
        row.reached += usize::from(peer.is_reached());
        row.has_report |= peer.contact == Contact::Reported;
    }
    let mut paths: BTreeMap<[usize; 2], Vec<Path>> = BTreeMap::new();
    for path in &evidence.paths {
        let ends = [path.from, path.to].map(row_of);
        paths.entry(ends).or_default().push(*path);
        // An exchange needs both directions, but a firewall may pass connections in only one.
        if path.lacks_udp() && ends[0] != ends[1] {
            paths.entry([ends[1], ends[0]]).or_default().push(Path {
                from: path.to,
                to: path.from,
                lacks_tcp: path.lacks_tcp && !rows[ends[1]].has_report,
                ..*path
            });
        }
    }
    let group = |(from, row): (usize, &Row)| {
        let cells = rows.iter().enumerate().map(|(to, column)| {
            let broken = paths.get(&[from, to]).map_or(&[][..], Vec::as_slice);
            cell(row, column, broken)
        });
        ReachabilityGroup {
            label: row.label.clone(),
            members: row.members as u64,
            reached: row.reached as u64,
            cells: cells.collect(),
        }
    };
    rows.iter().enumerate().map(group).collect()
}

/// Returns the groups that have a row of their own, in ascending order.
fn shown_groups(evidence: &Evidence, grouping: &Grouping) -> Vec<usize> {
    let groups = &grouping.groups;
    let mut shown = Vec::from_iter(0..groups.len());
    if groups.len() > MAX_ROWS {
        let mut faults = Vec::from_iter(groups.iter().map(|it| it.members.len() - it.reached));
        for end in evidence.paths.iter().flat_map(|path| [path.from, path.to]) {
            faults[grouping.group_of[end]] += 1;
        }
        shown.sort_by_key(|&group| Reverse(faults[group]));
        shown.truncate(MAX_ROWS - 1);
        shown.sort();
    }
    shown
}

fn cell(row: &Row, column: &Row, broken: &[Path]) -> ReachabilityCell {
    let (state, partial) = if !broken.is_empty() {
        let state = match lacking(broken) {
            (true, true) => path_state::NO_PATH,
            (true, false) => path_state::NO_UDP,
            (false, _) => path_state::NO_TCP,
        };
        let sources: BTreeSet<_> = broken.iter().map(|path| path.from).collect();
        let targets: BTreeSet<_> = broken.iter().map(|path| path.to).collect();
        let is_whole = sources.len() == row.reached && targets.len() == column.reached;
        (state, !is_whole)
    } else if !row.has_report {
        (path_state::UNKNOWN, false)
    } else if column.reached < column.members {
        (path_state::NO_ANSWER, column.reached > 0)
    } else {
        (path_state::OK, false)
    };
    ReachabilityCell {
        state: state.to_owned(),
        partial,
    }
}
