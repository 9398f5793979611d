//! What stands behind a name.

use std::time::Duration;

use crate::catalogue::{Host, Instance, Snapshot};
use crate::near::Distances;

/// What a name stands for.
#[derive(Debug, PartialEq)]
pub(super) enum Found<'a> {
    /// A name of another zone.
    Elsewhere,
    /// There is no such name.
    Nothing,
    /// The zone itself.
    Zone,
    /// There are names below it, or nobody who offers this service can be used.
    Empty,
    /// A member.
    Node(&'a Host),
    /// Those that offer a service, the nearest first.
    Service(Vec<(&'a Host, &'a Instance)>),
}

/// Looks a name up. Both it and the domain are in lower case, without a dot at the end. `turn` is any
/// number that changes from query to query: those that are equally near take turns.
pub(super) fn find<'a>(
    name: &str,
    domain: &str,
    view: &'a Snapshot,
    near: &Distances,
    turn: u16,
) -> Found<'a> {
    let Some(below) = name.strip_suffix(domain) else {
        return Found::Elsewhere;
    };
    let below = match below {
        "" => return Found::Zone,
        below => match below.strip_suffix('.') {
            Some(below) => below,
            None => return Found::Elsewhere,
        },
    };
    let (name, kind) = below.rsplit_once('.').unwrap_or(("", below));
    match (kind, name) {
        ("node" | "service", "") => Found::Empty,
        ("node", name) => node(name, view),
        ("service", "_tcp") => Found::Empty,
        ("service", name) => service(name, view, near, turn),
        _ => Found::Nothing,
    }
}

fn node<'a>(name: &str, view: &'a Snapshot) -> Found<'a> {
    if let Some(node) = view
        .directory
        .hosts
        .iter()
        .map(|it| &**it)
        .filter(|it| it.present)
        .find(|it| it.name.eq_ignore_ascii_case(name))
    {
        return Found::Node(node);
    }
    // Some resolvers ask for `example.node.serf` before `web1.example.node.serf`.
    let is_below = |it: &Host| {
        let end = it.name.len().checked_sub(name.len());
        let end = end.and_then(|at| it.name.split_at_checked(at));
        end.is_some_and(|(rest, end)| rest.ends_with('.') && end.eq_ignore_ascii_case(name))
    };
    match view
        .directory
        .hosts
        .iter()
        .map(|it| &**it)
        .filter(|it| it.present)
        .any(is_below)
    {
        true => Found::Empty,
        false => Found::Nothing,
    }
}

fn service<'a>(name: &str, view: &'a Snapshot, near: &Distances, turn: u16) -> Found<'a> {
    // As RFC 2782 writes it: _web._tcp.
    let long = name
        .strip_prefix('_')
        .and_then(|it| it.strip_suffix("._tcp"));
    let service = view.directory.services.get(long.unwrap_or(name));
    match service.map(|it| {
        it.usable
            .iter()
            .map(|it| (&*it.host, &*it.instance))
            .collect::<Vec<_>>()
    }) {
        None => Found::Nothing,
        Some(usable) if usable.is_empty() => Found::Empty,
        Some(mut usable) => {
            // Those that differ by less than a millisecond are equally near.
            let distance =
                |node: &Host| near.get(&node.name).map_or(u128::MAX, Duration::as_millis);
            // Those that only this node misses come last.
            let rank = |node: &Host| (node.status != serf_core::Status::Alive, distance(node));
            let first = usize::from(turn) % usable.len();
            usable.rotate_left(first);
            usable.sort_by_key(|(node, _)| rank(node));
            Found::Service(usable)
        }
    }
}

/// Whether names can end so: labels of letters, digits and dashes, in lower case.
pub(crate) fn is_domain(text: &str) -> bool {
    text.len() <= 100 && text.split('.').all(crate::catalogue::is_name)
}
