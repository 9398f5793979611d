//! This node's queries in flight, and their streams of answers.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use async_channel::{Receiver, Sender, unbounded};
use futures_lite::{Stream, StreamExt};
use serf_core::{Answer, QueryKey, QuerySummary};

/// Unread answers per query. Further ones are dropped and counted.
const MAX_WAITING: usize = 65_536;

#[derive(Debug)]
enum Item {
    Answer(Answer),
    End(QuerySummary, u64),
}

/// The responses to a query, returned by [`Handle::query`](crate::Handle::query).
///
/// A slow reader does not block the node. Dropping this ends the query.
///
/// This type also implements [`Stream`].
#[derive(Debug)]
pub struct Answers {
    query: QueryKey,
    items: Pin<Box<Receiver<Item>>>,
    summary: Option<(QuerySummary, u64)>,
}

impl Answers {
    /// Waits for the next answer. Returns `None` once all members have answered, the query has
    /// timed out, or the node has stopped.
    ///
    /// This method is cancel safe.
    pub async fn next(&mut self) -> Option<Answer> {
        StreamExt::next(self).await
    }

    /// Returns the query's identifier.
    #[must_use]
    pub fn query(&self) -> QueryKey {
        self.query
    }

    /// Returns the totals once [`next`](Self::next) has returned `None`, unless the node stopped
    /// first.
    #[must_use]
    pub fn summary(&self) -> Option<QuerySummary> {
        self.summary.map(|(summary, _)| summary)
    }

    /// Returns the number of answers dropped because they were not read in time. It is zero until
    /// the query ends.
    #[must_use]
    pub fn lost(&self) -> u64 {
        self.summary.map_or(0, |(_, lost)| lost)
    }
}

impl Stream for Answers {
    type Item = Answer;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Answer>> {
        match ready!(self.items.poll_next(cx)) {
            Some(Item::Answer(answer)) => return Poll::Ready(Some(answer)),
            Some(Item::End(summary, lost)) => self.summary = Some((summary, lost)),
            None => {}
        }
        Poll::Ready(None)
    }
}

/// The driver's half.
#[derive(Debug, Default)]
pub(crate) struct Queries(BTreeMap<QueryKey, InFlight>);

#[derive(Debug)]
struct InFlight {
    items: Sender<Item>,
    lost: u64,
}

impl Queries {
    pub(crate) fn open(&mut self, query: QueryKey) -> Answers {
        let (sender, items) = unbounded();
        let in_flight = InFlight {
            items: sender,
            lost: 0,
        };
        self.0.insert(query, in_flight);
        Answers {
            query,
            items: Box::pin(items),
            summary: None,
        }
    }

    /// Forwards an answer. Returns false if the stream has been dropped.
    pub(crate) fn answer(&mut self, query: QueryKey, answer: Answer) -> bool {
        let Some(in_flight) = self.0.get_mut(&query) else {
            return false;
        };
        if in_flight.items.len() >= MAX_WAITING {
            in_flight.lost += 1;
            return true;
        }
        in_flight.items.try_send(Item::Answer(answer)).is_ok()
    }

    pub(crate) fn end(&mut self, query: QueryKey, summary: QuerySummary) {
        if let Some(in_flight) = self.0.remove(&query) {
            // Fails only if the stream has been dropped.
            let _ = in_flight.items.try_send(Item::End(summary, in_flight.lost));
        }
    }
}
