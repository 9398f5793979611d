//! The events that wait for one handler, and their entries in the store.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serf_core::MemberEventKind;
use serf_tokio::Member;
use serf_tokio::files::Transaction;
use tokio::time::Instant;

use crate::handler::event::AgentEvent;

/// The table of jobs. A key is the job's [`Order`] followed by its command.
pub(super) const TABLE: &str = "handler-jobs";

/// The limit on the user events that wait for one handler. They wait here and not at the peers, whose
/// history is only 2 MiB, and where they would hold up the events of other handlers.
const MAX_BYTES: usize = 32 << 20;

/// The memory that a job takes besides the name and payload of its event.
const JOB_OVERHEAD: usize = 256;

/// The limit on queries, which soon expire.
const MAX_QUERIES: usize = 512;

/// The waiting departures of one kind above which a member keeps only that of its latest address.
const MAX_DEPARTURES: usize = 65_536;

/// The number of the event, and the handler's position in the configuration.
pub(super) type Order = (u64, u64);

/// One run of one handler.
#[derive(Debug, Clone)]
pub(super) struct Job {
    pub(super) order: Order,
    pub(super) command: Arc<str>,
    pub(super) event: Arc<AgentEvent>,
    pub(super) queued: Instant,
    /// Whether it has an entry in the store.
    pub(super) durable: bool,
}

/// The entry of a job: this as a line of JSON, then the payload, which JSON would make four times as large.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Saved {
    Waiting(AgentEvent),
    /// Holds the event's description.
    Started(String),
}

impl Saved {
    fn payload(&mut self) -> Option<&mut Arc<[u8]>> {
        match self {
            Self::Waiting(AgentEvent::User(event, _)) => Some(&mut event.payload),
            _ => None,
        }
    }
}

impl Job {
    pub(super) fn save_waiting(&self, transaction: &mut Transaction) {
        self.save(
            || Saved::Waiting(AgentEvent::clone(&self.event)),
            transaction,
        );
    }

    pub(super) fn save_started(&self, transaction: &mut Transaction) {
        let describe = || match &*self.event {
            AgentEvent::User(user, _) => format!("'{}' of time {}", self.event, user.ltime),
            other => format!("'{other}'"),
        };
        self.save(|| Saved::Started(describe()), transaction);
    }

    pub(super) fn delete(&self, transaction: &mut Transaction) {
        if self.durable {
            transaction.delete(TABLE, self.key());
        }
    }

    fn save(&self, entry: impl FnOnce() -> Saved, transaction: &mut Transaction) {
        if self.durable {
            let mut entry = entry();
            let payload = entry.payload().map(std::mem::take).unwrap_or_default();
            let json = serde_json::to_vec(&entry).expect("a durable event has a JSON form");
            transaction.put(TABLE, self.key(), [&json[..], b"\n", &payload].concat());
        }
    }

    fn key(&self) -> Vec<u8> {
        let event = self.order.0.to_be_bytes();
        let script = self.order.1.to_be_bytes();
        [&event, &script, self.command.as_bytes()].concat()
    }

    fn user_bytes(&self) -> Option<usize> {
        match &*self.event {
            AgentEvent::User(event, _) => {
                Some(event.name.len() + event.payload.len() + JOB_OVERHEAD)
            }
            _ => None,
        }
    }

    fn members(&self, wanted: MemberEventKind) -> Option<&[Member]> {
        match &*self.event {
            AgentEvent::Member { kind, members } if *kind == wanted => Some(members),
            _ => None,
        }
    }
}

/// Decodes an entry of [`TABLE`].
pub(super) fn decode<'a>(mut key: &'a [u8], value: &[u8]) -> Option<(Order, &'a str, Saved)> {
    let mut number = || Some(u64::from_be_bytes(*key.split_off(..8)?.first_chunk()?));
    let order = (number()?, number()?);
    let mut parts = value.splitn(2, |byte| *byte == b'\n');
    let mut saved: Saved = serde_json::from_slice(parts.next()?).ok()?;
    if let Some(payload) = saved.payload() {
        *payload = parts.next()?.into();
    }
    Some((order, str::from_utf8(key).ok()?, saved))
}

/// The jobs of one handler, in order.
///
/// Member events are never refused. Consecutive ones of a kind are merged, and only the latest of each
/// kind is kept for a member, so they are bounded by the member table. A departure is kept for each address,
/// up to [`MAX_DEPARTURES`].
#[derive(Debug, Default)]
pub(super) struct Backlog {
    events: VecDeque<Job>,
    /// Kept apart so that they can overtake events.
    queries: VecDeque<Job>,
    user_bytes: usize,
}

impl Backlog {
    /// Queues and saves a job. Returns `false` if the backlog is full.
    pub(super) fn push(&mut self, job: Job, transaction: &mut Transaction) -> bool {
        if let AgentEvent::Query(..) = *job.event {
            let fits = self.queries.len() < MAX_QUERIES;
            self.queries.extend(fits.then_some(job));
            return fits;
        }
        if let Some(bytes) = job.user_bytes() {
            if self.user_bytes + bytes > MAX_BYTES {
                return false;
            }
            self.user_bytes += bytes;
        }
        if let AgentEvent::Member { kind, members } = &*job.event
            && self.merge(*kind, members, transaction)
        {
            return true;
        }
        job.save_waiting(transaction);
        self.events.push_back(job);
        true
    }

    pub(super) fn len(&self) -> usize {
        self.events.len() + self.queries.len()
    }

    pub(super) fn first(&self) -> Option<&Job> {
        let firsts = self.events.front().into_iter().chain(self.queries.front());
        firsts.min_by_key(|job| job.order)
    }

    pub(super) fn queries(&self) -> impl Iterator<Item = &Job> {
        self.queries.iter()
    }

    /// Removes the first event or a query. Its entry stays in the store.
    pub(super) fn take(&mut self, order: Order) -> Option<Job> {
        if self.events.front().is_none_or(|job| job.order != order) {
            let index = self.queries.iter().position(|job| job.order == order)?;
            return self.queries.remove(index);
        }
        let job = self.events.pop_front()?;
        self.user_bytes -= job.user_bytes().unwrap_or(0);
        Some(job)
    }

    pub(super) fn pop(&mut self) -> Option<Job> {
        self.take(self.first()?.order)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Job> {
        self.events.iter().chain(&self.queries)
    }

    /// Removes and returns the selected events, but no query. Their entries stay in the store.
    pub(super) fn remove(&mut self, is_selected: impl Fn(&Job) -> bool) -> VecDeque<Job> {
        let (removed, kept): (VecDeque<_>, _) = self.events.drain(..).partition(is_selected);
        self.events = kept;
        self.user_bytes -= removed.iter().filter_map(Job::user_bytes).sum::<usize>();
        removed
    }

    /// Leaves the user events to the next run, which finds them in the store.
    pub(super) fn forget_user_events(&mut self) -> usize {
        let before = self.events.len();
        self.events.retain(|job| job.user_bytes().is_none());
        self.user_bytes = 0;
        before - self.events.len()
    }

    /// Removes `members` from earlier events of this kind. Returns `true` if the last job took them.
    fn merge(
        &mut self,
        kind: MemberEventKind,
        members: &[Member],
        transaction: &mut Transaction,
    ) -> bool {
        let names: BTreeSet<_> = members.iter().map(Member::name).collect();
        let places: BTreeSet<_> = members.iter().map(|it| (it.name(), it.addr())).collect();
        let waiting = self.events.iter().filter_map(|job| job.members(kind));
        // A handler must learn of each address that it has to remove.
        let by_address = matches!(kind, MemberEventKind::Failed | MemberEventKind::Leave)
            && waiting.map(<[Member]>::len).sum::<usize>() < MAX_DEPARTURES;
        let is_other = |member: &&Member| match by_address {
            true => !places.contains(&(member.name(), member.addr())),
            false => !names.contains(member.name()),
        };
        let rewrite = |job: &mut Job, members: Vec<Member>, transaction: &mut Transaction| {
            job.event = Arc::new(AgentEvent::Member { kind, members });
            job.save_waiting(transaction);
        };
        self.events.retain_mut(|job| {
            let Some(earlier) = job.members(kind) else {
                return true;
            };
            let others: Vec<_> = earlier.iter().filter(is_other).cloned().collect();
            if others.is_empty() {
                job.delete(transaction);
                return false;
            }
            if others.len() < earlier.len() {
                rewrite(job, others, transaction);
            }
            true
        });
        let Some(last) = self.events.back_mut() else {
            return false;
        };
        let merged = last
            .members(kind)
            .map(|earlier| [earlier, members].concat());
        merged
            .map(|merged| rewrite(last, merged, transaction))
            .is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handler::fixture::{member, member_event, user_event};
    use MemberEventKind::{Failed, Join};

    fn push(backlog: &mut Backlog, event: AgentEvent) -> bool {
        let job = Job {
            order: (0, 0),
            command: "x".into(),
            event: Arc::new(event),
            queued: Instant::now(),
            durable: false,
        };
        backlog.push(job, &mut Transaction::new())
    }

    async fn push_members(backlog: &mut Backlog, kind: MemberEventKind, names: &[&str]) {
        let mut members = Vec::new();
        for name in names {
            members.push(member(name, &[]).await);
        }
        assert!(push(backlog, member_event(kind, members)));
    }

    /// Returns the events as `kind name name`.
    fn drain(mut backlog: Backlog) -> Vec<String> {
        let show = |job: Job| match &*job.event {
            AgentEvent::Member { kind, members } => {
                let names = members.iter().map(|member| format!(" {}", member.name()));
                format!("{kind}{}", names.collect::<String>())
            }
            other => other.to_string(),
        };
        std::iter::from_fn(|| backlog.pop()).map(show).collect()
    }

    #[tokio::test]
    async fn consecutive_member_events_of_one_kind_are_merged() {
        let mut backlog = Backlog::default();
        push_members(&mut backlog, Join, &["a", "b"]).await;
        push_members(&mut backlog, Join, &["c"]).await;
        push(&mut backlog, user_event("x", ""));
        push_members(&mut backlog, Join, &["d"]).await;
        let expected = ["member-join a b c", "user-event: x", "member-join d"];
        assert_eq!(drain(backlog), expected);
    }

    #[tokio::test]
    async fn a_flapping_member_waits_once_for_each_kind_and_ends_with_its_status() {
        let mut backlog = Backlog::default();
        let a = member("a", &[]).await;
        push_members(&mut backlog, Join, &["a", "b"]).await;
        for kind in [Failed, Join].repeat(3) {
            push(&mut backlog, member_event(kind, vec![a.clone()]));
        }
        let expected = ["member-join b", "member-failed a", "member-join a"];
        assert_eq!(drain(backlog), expected);
    }

    #[tokio::test]
    async fn a_member_that_fails_at_two_addresses_waits_for_both() {
        let mut backlog = Backlog::default();
        let old = member("a", &[]).await;
        let mut new = old.clone();
        while new.addr() == old.addr() {
            new = member("a", &[]).await;
        }
        for (kind, member) in [(Failed, &old), (Join, &new), (Failed, &new)] {
            push(&mut backlog, member_event(kind, vec![member.clone()]));
        }
        assert_eq!(
            drain(backlog),
            ["member-failed a", "member-join a", "member-failed a"]
        );
    }

    #[tokio::test]
    async fn six_full_histories_of_user_events_fit_and_member_events_are_not_limited() {
        for payload in [0, 100, 9000] {
            // The node counts 96 bytes for each event besides its name and payload.
            let history = serf_core::Config::lan().event_buffer as usize * 4096 / (payload + 97);
            let limit = MAX_BYTES / (1 + payload + JOB_OVERHEAD);
            assert!(limit >= 6 * history);
            let mut backlog = Backlog::default();
            let event = user_event("x", &"y".repeat(payload));
            for _ in 0..limit {
                assert!(push(&mut backlog, event.clone()));
            }
            assert!(!push(&mut backlog, event.clone()));
            push_members(&mut backlog, Join, &["a"]).await;
            assert!(backlog.pop().is_some() && push(&mut backlog, event));
            assert_eq!(backlog.len(), limit + 1);
        }
    }
}
