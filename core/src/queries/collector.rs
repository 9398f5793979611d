//! The requester's side of queries: collects acks and responses until the deadline (wire-protocol
//! reference, section 8.5).
//!
//! Each member counts once, and the total is bounded by the cluster size. Answers are delivered at
//! once; only their senders are stored.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::MAX_OPEN;
use crate::error::CommandError;
use crate::member::Name;
use crate::query::{Answer, NoAnswer, QuerySummary};
use crate::time::Instant;
use crate::wire::message::QueryResponse;
use crate::wire::query::{QueryFlags, QueryKey};

/// The result of receiving an ack or a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Collected {
    /// It must be delivered.
    New(Answer),
    /// The member has sent one before.
    Duplicate,
    /// It exceeds the bounds of the query.
    Dropped,
    /// It matches no open query: it is late or forged.
    Unknown,
}

/// The limits of one query.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Bounds {
    /// Members that can be expected to answer: those alive or suspected.
    pub(crate) members: usize,
    /// The expected maximum size of a response's payload, in bytes.
    pub(crate) response_size: usize,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Collector {
    deadline: Instant,
    acks_wanted: bool,
    bounds: Bounds,
    acked: BTreeSet<Name>,
    responded: BTreeSet<Name>,
    bytes: usize,
    summary: QuerySummary,
    /// The targets that have not responded, or `None` if the targets are unknown.
    missing: Option<BTreeSet<Name>>,
}

/// The local queries in flight.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Collectors {
    open: BTreeMap<QueryKey, Collector>,
    by_deadline: BTreeSet<(Instant, QueryKey)>,
}

impl Collectors {
    /// Starts collecting answers until `deadline`.
    ///
    /// # Errors
    /// Returns [`CommandError::Busy`] if [`MAX_OPEN`] queries are in flight.
    pub(crate) fn open(
        &mut self,
        query: QueryKey,
        deadline: Instant,
        acks_wanted: bool,
        bounds: Bounds,
    ) -> Result<(), CommandError> {
        if self.open.len() >= MAX_OPEN {
            return Err(CommandError::Busy { limit: MAX_OPEN });
        }
        self.close(query);
        self.by_deadline.insert((deadline, query));
        let collector = Collector {
            deadline,
            acks_wanted,
            bounds,
            acked: BTreeSet::new(),
            responded: BTreeSet::new(),
            bytes: 0,
            summary: QuerySummary::default(),
            missing: None,
        };
        self.open.insert(query, collector);
        Ok(())
    }

    /// Records the targets, so that the query can end early and name the silent ones. Without known
    /// targets it runs until its deadline.
    pub(crate) fn expect(&mut self, query: QueryKey, members: BTreeSet<Name>) {
        if let Some(collector) = self.open.get_mut(&query) {
            collector.missing = (!members.is_empty()).then_some(members);
        }
    }

    /// Ends a query if all targets have answered.
    pub(crate) fn take_complete(&mut self, query: QueryKey) -> Option<QuerySummary> {
        let missing = self.open.get(&query)?.missing.as_ref()?;
        if !missing.is_empty() {
            return None;
        }
        self.close(query)
    }

    /// Records an ack or a response.
    pub(crate) fn receive(&mut self, response: &QueryResponse<'_>, now: Instant) -> Collected {
        match self.open.get_mut(&response.key()) {
            Some(collector) if now < collector.deadline => collector.receive(response),
            _ => Collected::Unknown,
        }
    }

    /// Returns `false` if the silence of a query's targets may only mean a slow handler, or none. That is so without acks,
    /// until most of them have responded.
    pub(crate) fn is_silence_telling(&self, query: QueryKey) -> bool {
        self.open.get(&query).is_none_or(|it| {
            it.acks_wanted || it.missing.as_ref().map_or(0, BTreeSet::len) < it.responded.len()
        })
    }

    /// Returns the targets that have neither acknowledged nor responded.
    pub(crate) fn unacknowledged(&self, query: QueryKey) -> impl Iterator<Item = &Name> {
        let collector = self.open.get(&query).into_iter();
        let silent =
            collector.flat_map(|it| it.missing.iter().flatten().map(move |name| (it, name)));
        silent.filter_map(|(it, name)| (!it.acked.contains(name)).then_some(name))
    }

    /// Returns `true` if a response has overtaken its sender's ack.
    pub(crate) fn lacks_ack(&self, response: &QueryResponse<'_>) -> bool {
        let collector = self.open.get(&response.key());
        let collector = collector.filter(|it| it.acks_wanted && !response.is_ack());
        collector.is_some_and(|it| {
            let from = Name::try_from(response.from);
            from.is_ok_and(|from| !it.acked.contains(&from))
        })
    }

    /// Returns when to call [`expire`](Self::expire) next.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.by_deadline.first().map(|(deadline, _)| *deadline)
    }

    /// Ends one expired query, and returns it with its silent targets.
    pub(crate) fn expire(&mut self, now: Instant) -> Option<(QueryKey, QuerySummary, Vec<Name>)> {
        let &(deadline, query) = self.by_deadline.first()?;
        if deadline > now {
            return None;
        }
        let collector = self.open.get_mut(&query);
        let silent = collector.and_then(|it| it.missing.take());
        let silent = silent.into_iter().flatten().collect();
        Some((query, self.close(query)?, silent))
    }

    /// Ends a query before its deadline.
    pub(crate) fn close(&mut self, query: QueryKey) -> Option<QuerySummary> {
        let collector = self.open.remove(&query)?;
        self.by_deadline.remove(&(collector.deadline, query));
        Some(collector.summary)
    }
}

impl Collector {
    fn receive(&mut self, response: &QueryResponse<'_>) -> Collected {
        let ack = response.is_ack();
        if ack && !self.acks_wanted {
            return Collected::Unknown;
        }
        let Ok(from) = Name::try_from(response.from) else {
            return Collected::Unknown;
        };
        let known = if ack {
            &mut self.acked
        } else {
            &mut self.responded
        };
        if known.contains(&from) {
            self.summary.duplicates += 1;
            return Collected::Duplicate;
        }
        let bytes = self.bytes.saturating_add(response.payload.len());
        if known.len() >= self.bounds.responders() || bytes > self.bounds.bytes() {
            self.summary.dropped += 1;
            return Collected::Dropped;
        }
        self.bytes = bytes;
        known.insert(from.clone());
        if let Some(missing) = &mut self.missing {
            if !ack {
                missing.remove(&from);
            } else if !self.responded.contains(&from) {
                // A member that acks owes a response, even if this node did not know it as a target.
                missing.insert(from.clone());
            }
        }
        let answer = if ack {
            self.summary.acks += 1;
            Answer::Ack { from }
        } else if response.flags.contains(QueryFlags::NO_ANSWER) {
            let why = NoAnswer::from_byte(response.payload.first().copied());
            Answer::Declined { from, why }
        } else {
            self.summary.responses += 1;
            let payload = Arc::from(response.payload);
            Answer::Response { from, payload }
        };
        Collected::New(answer)
    }
}

impl Bounds {
    /// The limit on responders, with a margin for members that join during the query.
    const fn responders(&self) -> usize {
        self.members.saturating_mul(2).saturating_add(8)
    }

    /// The limit on response bytes. Each responder may fill at least one datagram.
    const fn bytes(&self) -> usize {
        self.responders()
            .saturating_mul(self.response_size)
            .saturating_add(1 << 16)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::LamportTime;
    use crate::wire::query::QueryFlags;
    use alloc::format;

    const BOUNDS: Bounds = Bounds {
        members: 3,
        response_size: 1024,
    };

    fn key(ltime: u64, id: u32) -> QueryKey {
        QueryKey {
            ltime: LamportTime::new(ltime),
            id,
        }
    }

    fn response<'a>(query: QueryKey, from: &'a str, payload: &'a [u8]) -> QueryResponse<'a> {
        QueryResponse {
            ltime: query.ltime,
            id: query.id,
            from: from.into(),
            flags: QueryFlags::default(),
            payload,
        }
    }

    fn ack(query: QueryKey, from: &str) -> QueryResponse<'_> {
        QueryResponse {
            flags: QueryFlags::ACK,
            ..response(query, from, b"")
        }
    }

    fn at(millis: u64) -> Instant {
        Instant::from_millis(millis)
    }

    fn open(query: QueryKey) -> Collectors {
        let mut collectors = Collectors::default();
        collectors
            .open(query, at(100), true, BOUNDS)
            .expect("there is room");
        collectors
    }

    #[test]
    fn one_ack_and_one_response_of_each_member_count() {
        let query = key(5, 77);
        let mut collectors = open(query);
        let mut receive = |response| collectors.receive(&response, at(1));
        let name = |name| Name::new(name).expect("a valid name");
        let acked = |from| Collected::New(Answer::Ack { from: name(from) });
        let answered = |from, payload: &[u8]| {
            Collected::New(Answer::Response {
                from: name(from),
                payload: Arc::from(payload),
            })
        };
        assert_eq!(receive(ack(query, "a")), acked("a"));
        assert_eq!(receive(response(query, "a", b"1")), answered("a", b"1"));
        assert_eq!(receive(response(query, "b", b"2")), answered("b", b"2"));
        assert_eq!(receive(response(query, "a", b"1")), Collected::Duplicate);
        assert_eq!(receive(ack(query, "a")), Collected::Duplicate);
        let summary = QuerySummary {
            acks: 1,
            responses: 2,
            duplicates: 2,
            dropped: 0,
        };
        assert_eq!(collectors.close(query), Some(summary));
        assert_eq!(collectors.close(query), None);
    }

    #[test]
    fn time_and_id_must_match_and_the_deadline_must_not_have_passed() {
        let query = key(5, 77);
        let mut collectors = open(query);
        for other in [key(5, 78), key(4, 77)] {
            let received = collectors.receive(&response(other, "a", b""), at(1));
            assert_eq!(received, Collected::Unknown);
        }
        let late = collectors.receive(&response(query, "a", b""), at(100));
        assert_eq!(late, Collected::Unknown);
        let nameless = collectors.receive(&response(query, "", b""), at(1));
        assert_eq!(nameless, Collected::Unknown);
    }

    #[test]
    fn acks_that_were_not_asked_for_are_ignored() {
        let query = key(5, 77);
        let mut collectors = Collectors::default();
        collectors
            .open(query, at(100), false, BOUNDS)
            .expect("there is room");
        let received = collectors.receive(&ack(query, "a"), at(1));
        assert_eq!(received, Collected::Unknown);
    }

    #[test]
    fn responders_are_bounded_per_query() {
        let flooded = key(5, 1);
        let other = key(6, 2);
        let mut collectors = open(flooded);
        collectors
            .open(other, at(100), true, BOUNDS)
            .expect("there is room");
        for n in 0..100 {
            let from = format!("member {n}");
            collectors.receive(&response(flooded, &from, b"payload"), at(1));
        }
        let received = collectors.receive(&response(other, "a", b""), at(1));
        assert!(matches!(received, Collected::New(_)));
        let summary = collectors.close(flooded).expect("it is open");
        assert_eq!(summary.responses, BOUNDS.responders());
        assert_eq!(summary.dropped, 100 - BOUNDS.responders() as u64);
    }

    #[test]
    fn payloads_are_bounded() {
        let query = key(5, 77);
        let mut collectors = open(query);
        let huge = alloc::vec![0; 60_000];
        let received = collectors.receive(&response(query, "a", &huge), at(1));
        assert!(matches!(received, Collected::New(_)));
        let received = collectors.receive(&response(query, "b", &huge), at(1));
        assert_eq!(received, Collected::Dropped);
        let received = collectors.receive(&response(query, "c", b"small"), at(1));
        assert!(matches!(received, Collected::New(_)));
    }

    #[test]
    fn queries_end_in_the_order_of_their_deadlines() {
        let mut collectors = Collectors::default();
        assert_eq!(collectors.deadline(), None);
        for (ltime, deadline) in [(1, 300), (2, 100), (3, 200)] {
            let deadline = at(deadline);
            collectors
                .open(key(ltime, 0), deadline, true, BOUNDS)
                .expect("there is room");
        }
        collectors.receive(&response(key(2, 0), "a", b""), at(1));
        assert_eq!(collectors.deadline(), Some(at(100)));
        assert_eq!(collectors.expire(at(99)), None);
        let (first, summary, _) = collectors.expire(at(200)).expect("one is due");
        assert_eq!((first, summary.responses), (key(2, 0), 1));
        let (second, ..) = collectors.expire(at(200)).expect("one is due");
        assert_eq!(second, key(3, 0));
        assert_eq!(collectors.expire(at(200)), None);
        assert_eq!(collectors.deadline(), Some(at(300)));
    }

    #[test]
    fn queries_in_flight_are_bounded() {
        let mut collectors = Collectors::default();
        let mut open = |ltime| collectors.open(key(ltime, 0), at(1), false, BOUNDS);
        for ltime in 0..MAX_OPEN as u64 {
            assert_eq!(open(ltime), Ok(()));
        }
        let busy = CommandError::Busy { limit: MAX_OPEN };
        assert_eq!(open(MAX_OPEN as u64), Err(busy));
    }
}
