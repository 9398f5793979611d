//! The ways to make a scenario smaller.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use crate::scenario::format::model::Model;
use crate::scenario::format::values::nodes::{Nodes, Part};
use crate::scenario::format::values::units::Span;

/// Work is thinned out up to this interval.
const SPARSE: Duration = Duration::from_secs(60);

/// One change. An index is that of a fault, or of an entry of the work.
#[derive(Debug)]
pub(super) enum Reduction {
    Without(String),
    WithoutFaults(Range<usize>),
    /// Keeps this many nodes.
    Nodes(usize),
    /// Replaces a recurring fault with one of its longer occurrences.
    Once(usize),
    Earlier(usize),
    Shorter(usize),
    /// Removes the nodes at these places from one selection of a fault.
    Spare {
        fault: usize,
        selection: usize,
        places: Range<usize>,
    },
    Sparser(usize),
    Lasts(Duration),
    /// Ends the run, and all faults and work with it.
    EndAt(Duration),
}

impl Reduction {
    /// Returns the reductions of a scenario, the largest first.
    ///
    /// Whole entries and settings go before nodes and time. Those make a failure rarer, and any setting
    /// would then seem to be needed.
    pub(super) fn all(from: &Model) -> Vec<Self> {
        let faults = from.faults.len();
        let count = from.cluster.nodes;
        let (outer, inner): (Vec<_>, Vec<_>) = from
            .keys()
            .into_iter()
            .partition(|key| key.split('.').count() <= 2);
        let mut all = vec![
            Self::WithoutFaults(0..faults / 2),
            Self::WithoutFaults(faults / 2..faults),
        ];
        all.extend(outer.into_iter().map(Self::Without));
        all.extend((0..faults).map(Self::Once));
        all.extend([count / 2, count - count / 8, count - 1].map(Self::Nodes));
        all.extend(inner.into_iter().map(Self::Without));
        for (fault, entry) in from.faults.iter().enumerate() {
            for (selection, nodes) in entry.clone().nodes_mut().into_iter().enumerate() {
                let len = nodes.len(count);
                let singles = (0..len.min(16)).map(|place| place..place + 1);
                let parts = [0..len / 2, len / 2..len]
                    .into_iter()
                    .filter(|half| half.len() > 1)
                    .chain(singles);
                all.extend(parts.map(|places| Self::Spare {
                    fault,
                    selection,
                    places,
                }));
            }
            all.extend([Self::Earlier(fault), Self::Shorter(fault)]);
        }
        let least = from.least();
        let less = from.lasts.0.saturating_sub(Duration::from_secs(30));
        all.extend([least, half(from.lasts).0, less].map(|lasts| Self::Lasts(lasts.max(least))));
        all.extend((0..from.work.len()).map(Self::Sparser));
        all
    }

    /// Returns the smaller scenario, if it is valid, differs, and takes no longer.
    pub(super) fn of(&self, from: &Model) -> Option<Model> {
        let mut to = from.clone();
        let count = from.cluster.nodes;
        match self {
            Self::Without(key) => to = from.without(key)?,
            Self::WithoutFaults(range) => drop(to.faults.drain(range.clone())),
            Self::Nodes(nodes) if (2..count).contains(nodes) => keep_nodes(&mut to, *nodes),
            Self::Nodes(_) => return None,
            Self::Once(nth) => {
                let fault = &mut to.faults[*nth];
                let long = fault.recur.take()?.lasts.exceeded_by(0.01);
                fault.lasts = Some(Span(Duration::from_millis(long.as_millis() as u64)));
            }
            Self::Earlier(nth) => to.faults[*nth].at = half(from.faults[*nth].at),
            Self::Shorter(nth) => to.faults[*nth].lasts = from.faults[*nth].lasts.map(half),
            Self::Spare {
                fault,
                selection,
                places,
            } => {
                let selection = to.faults[*fault].nodes_mut().into_iter().nth(*selection)?;
                *selection = match selection.fixed(count) {
                    Some(mut nodes) => {
                        nodes.drain(places.clone());
                        Nodes::exactly(&nodes)
                    }
                    None if places.start == 0 => Nodes::Any(selection.len(count) - places.len()),
                    None => return None,
                };
            }
            Self::Sparser(nth) => {
                let every = &mut to.work[*nth].every.0;
                *every = (*every * 2).min(SPARSE).max(*every);
            }
            Self::Lasts(lasts) => to.lasts = Span(*lasts).min(from.lasts),
            Self::EndAt(end) => end_at(&mut to, *end),
        }
        let length = |model: &Model| model.lasts.0.max(model.calm_from());
        let overruns = to.overrun().is_some() && from.overrun().is_none();
        let is_smaller = to != *from && length(&to) <= length(from) && !overruns;
        (is_smaller && to.validate().is_ok()).then_some(to)
    }
}

fn end_at(model: &mut Model, end: Duration) {
    for fault in &mut model.faults {
        let left = Span(end.saturating_sub(fault.at.0));
        fault.lasts = fault.lasts.map(|lasts| lasts.min(left));
    }
    for work in &mut model.work {
        work.until = Some(Span(work.end(model.lasts.0).min(end)));
    }
    model.lasts = Span(end);
}

/// Returns every selection of nodes in a scenario, those of the faults first.
fn selections(model: &mut Model) -> Vec<&mut Nodes> {
    let mut all = Vec::from_iter(model.faults.iter_mut().flat_map(|fault| fault.nodes_mut()));
    all.extend(model.work.iter_mut().flat_map(|work| work.nodes_mut()));
    all.extend(model.groups.iter_mut().map(|group| &mut group.nodes));
    all.extend(model.variants.iter_mut().map(|variant| &mut variant.nodes));
    all.extend(&mut model.deployment.seeds);
    all.extend(&mut model.deployment.snapshots);
    if let Some(rule) = &mut model.admission {
        all.push(&mut rule.nodes);
        all.extend(&mut rule.refuse);
    }
    all.extend(&mut model.expect.except);
    let sides = model.expect.sides.iter_mut();
    all.extend(sides.filter_map(|bounds| bounds.nodes.as_mut()));
    all
}

/// Keeps `wanted` nodes, among them one of each selection, and numbers them anew.
fn keep_nodes(model: &mut Model, wanted: usize) {
    let count = model.cluster.nodes;
    let singles = model
        .faults
        .iter_mut()
        .flat_map(|fault| fault.singles_mut());
    let mut needed = Vec::from_iter(singles.filter_map(|(_, node)| node.index(count)));
    needed.extend(
        selections(model)
            .iter()
            .filter_map(|nodes| nodes.fixed(count)?.first().copied()),
    );
    let spread = (0..wanted as u64).map(|nth| (nth * count as u64 / wanted as u64) as usize);
    let mut kept = BTreeSet::new();
    for node in needed.into_iter().chain(spread) {
        if kept.len() < wanted {
            kept.insert(node);
        }
    }
    let kept = Vec::from_iter(kept);
    let renumbered = |node: usize| kept.binary_search(&node).ok();

    for nodes in selections(model) {
        match nodes.fixed(count).filter(|_| !nodes.is_all()) {
            Some(old) => {
                *nodes = Nodes::exactly(&Vec::from_iter(old.into_iter().filter_map(renumbered)))
            }
            None => {
                if !nodes.keep(wanted) {
                    *nodes = Nodes::Any(1);
                }
            }
        }
    }
    for (_, node) in model
        .faults
        .iter_mut()
        .flat_map(|fault| fault.singles_mut())
    {
        // An index beyond the cluster makes the candidate invalid.
        *node = node
            .index(count)
            .and_then(renumbered)
            .unwrap_or(wanted)
            .into();
    }
    // A share of fewer nodes would be a stricter limit, which a single crash can exceed.
    model.expect.missing_at_once = model.most_missing().map(Part::Count);
    let first_late = count - model.cluster.late;
    model.cluster.late = kept.iter().filter(|&&node| node >= first_late).count();
    model.cluster.nodes = wanted;
    model.roster = model.roster.subset(count, &kept);
}

/// Halves a duration, rounded to milliseconds.
fn half(span: Span) -> Span {
    Span(Duration::from_millis(span.0.as_millis() as u64 / 2))
}
