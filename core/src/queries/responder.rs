//! Tracks the queries that the application may still answer (wire-protocol reference, section 8.5).

use alloc::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::MAX_OPEN;
use crate::context::query::ReplyTo;
use crate::error::SizeError;
use crate::member::Name;
use crate::query::Query;
use crate::time::Instant;
use crate::wire::message;
use crate::wire::query::{QueryFlags, QueryKey};

/// Why a query could not be answered.
// The messages match HashiCorp Serf's, because scripts may depend on them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RespondError {
    /// The query was already answered.
    #[error("response already sent")]
    AlreadySent,
    /// The query has expired or is unknown.
    #[error("response is past the deadline")]
    PastDeadline,
    /// The answer is too large.
    #[error(transparent)]
    TooLarge(#[from] SizeError),
}

impl From<&message::Query<'_>> for ReplyTo {
    fn from(query: &message::Query<'_>) -> Self {
        Self {
            addr: query.source,
            name: Name::try_from(query.source_name).ok(),
            native: query.flags.contains(QueryFlags::NATIVE),
            relay_factor: query.relay_factor,
            counts_silence: query.flags.contains(QueryFlags::NO_ANSWER),
        }
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Open {
    deadline: Instant,
    reply_to: ReplyTo,
    answered: bool,
}

/// The queries that the application may still answer. Beyond [`MAX_OPEN`], the one with the lowest Lamport time expires.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Responder {
    open: BTreeMap<QueryKey, Open>,
}

impl Responder {
    /// Opens a received query, and returns it in the form for the application.
    pub(crate) fn open(&mut self, query: &message::Query<'_>, now: Instant) -> Query {
        let reply_to = ReplyTo::from(query);
        let query = Query::from(query);
        if self.open.len() >= MAX_OPEN {
            self.expire(now);
        }
        while self.open.len() >= MAX_OPEN {
            self.open.pop_first();
        }
        let open = Open {
            deadline: now + query.timeout,
            reply_to,
            answered: false,
        };
        self.open.insert(query.key, open);
        query
    }

    /// Returns the destination of the response. Call [`answered`](Self::answered) after sending it.
    ///
    /// # Errors
    /// Fails if the query has been answered or has expired.
    pub(crate) fn reply_to(&self, query: QueryKey, now: Instant) -> Result<&ReplyTo, RespondError> {
        let open = self.open.get(&query).ok_or(RespondError::PastDeadline)?;
        if open.answered {
            return Err(RespondError::AlreadySent);
        }
        if now > open.deadline {
            return Err(RespondError::PastDeadline);
        }
        Ok(&open.reply_to)
    }

    /// Marks a query as answered.
    pub(crate) fn answered(&mut self, query: QueryKey) {
        if let Some(open) = self.open.get_mut(&query) {
            open.answered = true;
        }
    }

    /// Frees the expired queries.
    pub(crate) fn expire(&mut self, now: Instant) {
        self.open.retain(|_, open| now <= open.deadline);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::LamportTime;
    use crate::wire::message::Filters;
    use crate::wire::query::QueryFlags;
    use alloc::string::ToString;
    use core::time::Duration;

    fn query(ltime: u64) -> message::Query<'static> {
        message::Query {
            ltime: LamportTime::new(ltime),
            id: 7,
            source: "127.0.0.1:7946".parse().expect("an address"),
            source_name: "asker".into(),
            filters: Filters::default(),
            flags: QueryFlags::default(),
            relay_factor: 2,
            timeout: Duration::from_millis(100),
            name: "load",
            payload: b"",
        }
    }

    fn at(millis: u64) -> Instant {
        Instant::from_millis(millis)
    }

    #[test]
    fn a_query_can_be_answered_once() {
        let mut responder = Responder::default();
        let query = responder.open(&query(1), at(0));
        let expected = ReplyTo {
            addr: query.source,
            name: Some(Name::new("asker").expect("a valid name")),
            native: false,
            relay_factor: 2,
            counts_silence: false,
        };
        assert_eq!(responder.reply_to(query.key, at(1)), Ok(&expected));
        // An answer that was too large does not count.
        assert_eq!(responder.reply_to(query.key, at(100)), Ok(&expected));
        responder.answered(query.key);
        let error = responder
            .reply_to(query.key, at(100))
            .expect_err("it is refused");
        assert_eq!(error.to_string(), "response already sent");
    }

    #[test]
    fn a_query_cannot_be_answered_after_its_deadline() {
        let mut responder = Responder::default();
        let query = responder.open(&query(1), at(0));
        let error = responder
            .reply_to(query.key, at(101))
            .expect_err("it is refused");
        assert_eq!(error.to_string(), "response is past the deadline");
        responder.expire(at(100));
        assert!(responder.reply_to(query.key, at(100)).is_ok());
        responder.expire(at(101));
        assert!(responder.open.is_empty());
        let error = responder.reply_to(query.key, at(101));
        assert_eq!(error, Err(RespondError::PastDeadline));
    }

    #[test]
    fn the_oldest_query_is_evicted_at_the_limit() {
        let mut responder = Responder::default();
        for ltime in 1..=MAX_OPEN as u64 + 1 {
            responder.open(&query(ltime), at(0));
        }
        assert_eq!(responder.open.len(), MAX_OPEN);
        let key = |ltime| QueryKey {
            ltime: LamportTime::new(ltime),
            id: 7,
        };
        assert!(responder.reply_to(key(1), at(0)).is_err());
        assert!(responder.reply_to(key(2), at(0)).is_ok());
    }

    #[test]
    fn an_endless_timeout_does_not_overflow() {
        let mut responder = Responder::default();
        let endless = message::Query {
            timeout: Duration::from_nanos(u64::MAX),
            ..query(1)
        };
        let query = responder.open(&endless, at(5));
        assert!(responder.reply_to(query.key, at(1 << 40)).is_ok());
    }
}
