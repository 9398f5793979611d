//! Addresses the agents' own queries, so that they run no handler.
//!
//! HashiCorp's agents and earlier releases take such a query for an operator's. They pass it to every handler
//! without a filter, unless the query names other members.

use serf_core::{Member, Name, QueryParams, Status};
use serf_tokio::{Answers, CallError, Handle};

/// The space for names in one query.
const MAX_FILTER_BYTES: usize = 512;

/// What a name takes besides its text, in either wire format.
const NAME_OVERHEAD: usize = 3;

/// Which live members know a query.
pub(super) struct Audience {
    knowing: Vec<Name>,
    /// Those that must not get it.
    pub(super) others: Vec<Name>,
}

impl Audience {
    /// Divides the members, for a query that was introduced by the release `since`.
    pub(super) fn of(members: &[Member], local: &Name, since: [u32; 3]) -> Self {
        let own = members.iter().find(|member| member.name() == local);
        // In a cluster that is restricted to memberlist's format, every agent looks like HashiCorp's.
        let is_blind = own.is_some_and(|own| knows(own, since) == Some(false));
        let alive = members.iter().filter(|it| it.status() == Status::Alive);
        let (knowing, others): (Vec<_>, Vec<_>) =
            alive.partition(|member| is_blind || knows(member, since) != Some(false));
        let names =
            |members: Vec<&Member>| members.into_iter().map(Member::name).cloned().collect();
        Self {
            knowing: names(knowing),
            others: names(others),
        }
    }

    /// Returns the members that know the query, or whose release is unknown.
    pub(super) fn knowing(&self) -> &[Name] {
        &self.knowing
    }

    /// Sends a query to `targets`, which must know it. If they do not fit in one query, it goes to all members
    /// if all know it, and is otherwise sent in several parts.
    pub(super) async fn ask(
        &self,
        node: &Handle,
        (name, payload): (&str, &[u8]),
        targets: &[Name],
        params: QueryParams,
    ) -> Result<Vec<Answers>, CallError> {
        let mut filters = split(targets);
        if filters.len() > 1 && self.others.is_empty() {
            filters = vec![Vec::new()];
        }
        let mut parts = Vec::new();
        for filter_nodes in filters {
            let params = QueryParams {
                filter_nodes,
                ..params.clone()
            };
            parts.push(node.query(name, payload, params).await?);
        }
        Ok(parts)
    }
}

/// Returns whether the names fit in one query.
pub(super) fn fit_in_one(names: &[Name]) -> bool {
    split(names).len() <= 1
}

/// Returns whether a member runs the release `since` or a later one; `None` if it cannot say.
fn knows(member: &Member, since: [u32; 3]) -> Option<bool> {
    let release = member.release();
    let numbers: Result<Vec<u32>, _> = release.split('.').map(str::parse).collect();
    (release != "unknown").then(|| numbers.is_ok_and(|it| it.as_slice() >= since.as_slice()))
}

fn split(names: &[Name]) -> Vec<Vec<Name>> {
    let mut filters: Vec<Vec<Name>> = Vec::new();
    let mut bytes = 0;
    for name in names {
        let size = name.len() + NAME_OVERHEAD;
        match filters.last_mut() {
            Some(filter) if bytes + size <= MAX_FILTER_BYTES => filter.push(name.clone()),
            _ => {
                bytes = 0;
                filters.push(vec![name.clone()]);
            }
        }
        bytes += size;
    }
    filters
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_is_in_one_filter_that_fits() {
        let names = (0..500).map(|n| Name::new(&format!("web-{n}")).unwrap());
        let names: Vec<_> = names.collect();
        let filters = split(&names);
        assert_eq!(filters.concat(), names);
        for filter in &filters {
            let sizes = filter.iter().map(|name| name.len() + NAME_OVERHEAD);
            assert!(sizes.sum::<usize>() <= MAX_FILTER_BYTES);
        }
        assert_eq!(filters.len(), 10);
    }
}
