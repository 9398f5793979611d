//! A live view of the members, and the ownership of keys.
//!
//! - `members`: how a view stores them
//! - `pool`: how the nodes of a simulation share them

mod members;
mod pool;

use std::collections::BTreeMap;
use std::sync::Arc;

use serf_core::{Member, MemberEvent, MemberEventKind, Name, Node, Status};

use self::members::Members;
pub use self::pool::ViewPool;
use crate::api::error::Stopped;
use crate::api::watch::{self, Snapshots};

/// A live view of the members, returned by [`Handle::view`](crate::Handle::view). Each clone tracks
/// changes independently. Reading it takes no lock and does not involve the node's thread.
///
/// The view is updated on every [`MemberEvent`] and never lags. Becoming
/// [suspected](Member::suspected) or starting to leave is not such an event, so the member stays alive; use
/// [`Handle::members`](crate::Handle::members) to see those.
#[derive(Debug, Clone)]
pub struct View(watch::Receiver<Members>);

impl View {
    /// Returns an immutable snapshot of all members by name. After the node stops, returns the final
    /// snapshot. The first call after a change takes linear time, and the others are cheap.
    #[must_use]
    pub fn members(&self) -> Arc<BTreeMap<Name, Member>> {
        self.0.get().by_name()
    }

    /// Returns the live members, including this node, sorted by name.
    #[must_use]
    pub fn alive(&self) -> Vec<Member> {
        let members = self.0.get();
        let alive = members.iter().filter(|it| it.status() == Status::Alive);
        alive.cloned().collect()
    }

    /// Waits for a change since the previous call, or since this view was created.
    ///
    /// This method is cancel safe.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn changed(&mut self) -> Result<(), Stopped> {
        self.0.changed().await
    }

    /// Returns a stream of the current members and of those after each change.
    #[must_use]
    pub fn snapshots(&self) -> Snapshots<BTreeMap<Name, Member>> {
        self.0.snapshots(|members| members.by_name())
    }

    /// Returns the first `n` live members for a key, or all if there are fewer.
    ///
    /// **This is a hint, not a lock.** While views differ, as in a partition, nodes compute different
    /// owners.
    ///
    /// [`serf_core::owners`] defines the ranking, which will not change. A member that joins or departs moves
    /// only the keys that it gains or held. A call takes time linear in the number of members.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
    /// for replica in node.view().await?.owners("user:42", 2) {
    ///     node.send(replica.name(), b"invalidate user:42").await?;
    /// }
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn owners(&self, key: impl AsRef<[u8]>, n: usize) -> Vec<Member> {
        self.owners_where(key, n, |_| true)
    }

    /// Returns the [owners](Self::owners) among the members whose `tag` has this `value`.
    #[must_use]
    pub fn owners_with_tag(
        &self,
        key: impl AsRef<[u8]>,
        n: usize,
        tag: &str,
        value: &str,
    ) -> Vec<Member> {
        self.owners_where(key, n, |member| {
            member.tag(tag).is_some_and(|found| found == value)
        })
    }

    /// Returns the [owners](Self::owners) among the members for which `eligible` returns `true`.
    #[must_use]
    pub fn owners_where(
        &self,
        key: impl AsRef<[u8]>,
        n: usize,
        mut eligible: impl FnMut(&Member) -> bool,
    ) -> Vec<Member> {
        self.rank(key.as_ref(), n, &mut eligible)
    }

    /// This is not generic, so that it is optimised even if the caller's crate is not, as in its tests.
    fn rank(&self, key: &[u8], n: usize, eligible: &mut dyn FnMut(&Member) -> bool) -> Vec<Member> {
        let members = self.0.get();
        let ranked = serf_core::owners(members.iter(), key);
        ranked.filter(|it| eligible(it)).take(n).cloned().collect()
    }
}

/// The dispatcher's half. It holds no copy of the members while there is no view.
#[derive(Debug, Default)]
pub(crate) struct Views {
    sender: Option<watch::Sender<Members>>,
    pub(crate) pool: Option<ViewPool>,
    /// Whether the members have changed since the pool has seen them.
    has_changed: bool,
}

impl Views {
    pub(crate) fn open(&mut self, node: &Node) -> View {
        let sender = self.sender.get_or_insert_with(|| match &self.pool {
            // A simulation has one thread, and saves the copy for each change.
            Some(pool) => watch::Sender::new(pool.open(node)),
            None => watch::Sender::lock_free(Members::from_iter(node.members())),
        });
        View(sender.subscribe())
    }

    pub(crate) fn note(&mut self, MemberEvent { kind, member, .. }: &MemberEvent) {
        let _ = self.sender.take_if(|sender| !sender.has_receivers());
        if let Some(sender) = &self.sender {
            self.has_changed = true;
            sender.modify(|members| match kind {
                MemberEventKind::Reap => members.remove(member.name()),
                _ => members.insert(member.clone()),
            });
        }
    }

    /// Reports a change to the open views, although they have it already.
    #[cfg(feature = "internal")]
    pub(crate) fn notify(&self) {
        if let Some(sender) = &self.sender {
            sender.notify();
        }
    }

    /// Shares the members with other nodes, in a simulation.
    pub(crate) fn share(&mut self) {
        if std::mem::take(&mut self.has_changed)
            && let (Some(sender), Some(pool)) = (&self.sender, &self.pool)
        {
            sender.substitute(|members| pool.share(members));
        }
    }
}

#[cfg(test)]
mod tests {
    use serf_core::tags;

    use super::*;

    fn member(n: u8) -> Member {
        let name = Name::new(&format!("web-{n}")).unwrap();
        let tags = tags::of([("zone", ["a", "b"][usize::from(n % 2)])]);
        let member = Member::new(name, ([10, 0, 0, n], 7946).into());
        member.with_tags(&tags).unwrap()
    }

    fn view(members: impl IntoIterator<Item = Member>) -> View {
        View(watch::Sender::new(Members::from_iter(members)).subscribe())
    }

    #[test]
    fn the_ranking_is_the_documented_one() {
        // Computed with the reference implementation of XXH3.
        let expected = [4, 0, 1, 5, 3, 2].map(member);
        let view = view((0..6).map(member));
        assert_eq!(view.owners("user:42", usize::MAX), expected);
        assert_eq!(view.owners("user:42", 2), expected[..2]);
        assert_eq!(view.owners("user:42", 0), []);

        let mut zone = expected.to_vec();
        zone.retain(|it| it.tag("zone").unwrap() == "b");
        assert_eq!(view.owners_with_tag("user:42", 2, "zone", "b"), zone[..2]);
        assert_eq!(view.owners_with_tag("user:42", 2, "rack", ""), []);
    }

    #[test]
    fn keys_are_spread_evenly_and_a_failure_moves_only_those_of_its_member() {
        let failed = member(0).with_status(Status::Failed);
        let before = view((0..10).map(member));
        let after = view((1..10).map(member).chain([failed]));
        let mut shares = BTreeMap::<Name, u32>::new();
        for key in (0..5_000).map(|n| format!("key-{n}")) {
            let mut owners = before.owners(&key, 2);
            *shares.entry(owners[0].name().clone()).or_default() += 1;
            owners.retain(|it| *it != member(0));
            assert_eq!(after.owners(&key, owners.len()), owners);
        }
        assert!(
            shares.values().all(|it| (420..580).contains(it)),
            "{shares:?}"
        );
    }
}
