//! Questions to all members or to some, and their answers (wire-protocol reference, section 8.5).

use alloc::boxed::Box;
use alloc::vec::Vec;

use zeroize::Zeroizing;

use super::user_event::PACKET_OVERHEAD;
use super::{Response, Serf};
use crate::error::CommandError;
use crate::event::Event;
use crate::member::Versions;
use crate::message::{self, Filters, QueryResponse};
use crate::node::cx::Cx;
use crate::node::members::Members;
use crate::node::transport::envelope::Envelope;
use crate::node::transport::outbox::Output;
use crate::serf::collector::{Answer, Bounds, Collected};
use crate::serf::key_report::KeyOperation;
use crate::serf::limits::{check_query, query_fits};
use crate::serf::query::{
    INTERNAL_PREFIX, QueryFlags, QueryKey, QueryParams, TIMEOUT_MULT, default_timeout,
};
use crate::serf::query_news::QueryNews;
use crate::serf::responder::ReplyTo;
use crate::serf::window::Refused;
use crate::serf::{filter, pattern};
use crate::time::Instant;
use crate::wire::Wire;

impl Serf {
    /// Starts a query of the application. Returns its key and the message to broadcast.
    pub(in crate::node) fn query(
        &mut self,
        name: &str,
        payload: &[u8],
        params: &QueryParams,
        members: &Members,
        envelope: &mut Envelope,
        cx: &mut Cx,
    ) -> Result<(QueryKey, Option<QueryNews>), CommandError> {
        let begun = |serf: &mut Self, key| {
            // Who asks whether everybody is there wants to hear of those, too, whom he does not expect.
            if name.starts_with(INTERNAL_PREFIX) {
                return;
            }
            let asked = filter::Asked::new(params);
            let members = members.table().iter().map(|(_, record)| record);
            let live = members.filter(|record| record.state().is_live());
            let asked = live.filter(|record| asked.includes(&record.profile));
            let asked = asked.map(|record| record.profile.name.clone()).collect();
            serf.collectors.expect(key, asked);
        };
        self.begin_query((name, payload), params, begun, members, envelope, cx)
    }

    /// `begun` is called before the query is considered by this node itself.
    pub(super) fn begin_query(
        &mut self,
        (name, payload): (&str, &[u8]),
        params: &QueryParams,
        begun: impl FnOnce(&mut Self, QueryKey),
        members: &Members,
        envelope: &mut Envelope,
        cx: &mut Cx,
    ) -> Result<(QueryKey, Option<QueryNews>), CommandError> {
        cx.check_running()?;
        let spoken = members.own(cx).profile.versions.delegate_cur;
        if spoken < Versions::QUERIES_SINCE {
            return Err(CommandError::NoQueries { spoken });
        }
        let mut filters = Vec::new();
        check_filters(params)?;
        params.append_filters(&mut filters);
        let live = members.table().live();
        let own_name = cx.name.clone();
        let interval = cx.params.gossip_interval;
        let query = message::Query {
            ltime: self.clocks.query.time(),
            id: self.query_rng.next_u32() >> 1,
            source: cx.addr,
            source_name: (&own_name).into(),
            filters: Filters::Native(&filters),
            flags: match cx.params.wires.include(Wire::Native) {
                true => params.flags() | QueryFlags::NO_ANSWER | QueryFlags::NATIVE,
                false => params.flags() | QueryFlags::NO_ANSWER,
            },
            relay_factor: params.relay_factor,
            timeout: params
                .timeout
                .unwrap_or_else(|| default_timeout(interval, TIMEOUT_MULT, live)),
            name,
            payload,
        };
        let fits = envelope
            .room(cx.params.packet_budget)
            .saturating_sub(PACKET_OVERHEAD);
        check_query(&query, cx.params.query_size_limit.min(fits))
            .map_err(CommandError::TooLarge)?;
        let key = query.key();
        let deadline = cx.now + query.timeout;
        let bounds = Bounds {
            members: live,
            response_size: cx.params.query_response_size_limit,
        };
        self.collectors
            .open(key, deadline, params.request_ack, bounds)?;
        self.watch_queries(cx);
        // Its own time cannot be implausible.
        let _ = self.clocks.query.witness(query.ltime);
        begun(self, key);
        if params.request_ack || KeyOperation::is_asked_by(name) {
            let query = QueryNews::new(&query);
            self.reminders.plan(query, cx);
        }
        Ok((key, self.take_query(&query, members, envelope, cx)))
    }

    /// Ends a query of this node early.
    pub(in crate::node) fn end_query(&mut self, query: QueryKey, cx: &mut Cx) {
        if let Some(summary) = self.collectors.close(query) {
            self.watch_queries(cx);
            cx.push(Output::QueryEnded { query, summary });
        }
    }

    /// A query came by gossip.
    /// Returns the message to broadcast.
    #[must_use]
    pub(in crate::node) fn on_query(
        &mut self,
        query: &message::Query<'_>,
        members: &Members,
        envelope: &mut Envelope,
        cx: &mut Cx,
    ) -> Option<QueryNews> {
        if KeyOperation::is_asked_by(query.name)
            && !(self.may_operate_on_keys(envelope) && members.is_live_at(query.source))
        {
            cx.counters.dropped_key_operations += 1;
            return None;
        }
        if self.clocks.query.witness(query.ltime) {
            self.take_query(query, members, envelope, cx)
        } else {
            cx.counters.dropped_implausible += 1;
            None
        }
    }

    /// Handles a query unless it is a duplicate. Returns the message to broadcast.
    fn take_query(
        &mut self,
        query: &message::Query<'_>,
        members: &Members,
        envelope: &mut Envelope,
        cx: &mut Cx,
    ) -> Option<QueryNews> {
        // The window follows the queries themselves: a probe can move the clock ahead of a backlog.
        if let Err(refused) = self.queries.insert(query.key(), query.ltime.after(1)) {
            let counter = match refused {
                Refused::Duplicate => &mut cx.counters.duplicate_queries,
                Refused::TooOld => &mut cx.counters.dropped_old_queries,
                Refused::Full => &mut cx.counters.dropped_flooding_queries,
            };
            *counter += 1;
            return None;
        }
        let news = query_news(query, envelope.room(cx.params.packet_budget), cx);
        let tags = members.own(cx).to_member(cx.params.wires).tags();
        if !filter::passes(query.filters, &cx.name, &tags) {
            return news;
        }
        cx.counters.queries += 1;
        let reply_to = ReplyTo::from(query);
        if query.flags.contains(QueryFlags::ACK) {
            self.send_response(Response::ack(query.key()), &reply_to, members, envelope, cx);
        }
        if query.name.starts_with(INTERNAL_PREFIX) {
            if let Some(payload) = self.answer_internal(query, members, envelope, cx) {
                let response = match KeyOperation::is_asked_by(query.name) {
                    true => Response::about_keys(query.key(), &payload),
                    false => Response::new(query.key(), &payload),
                };
                self.send_response(response, &reply_to, members, envelope, cx);
            }
        } else {
            let query = self.responder.open(query, cx.now);
            cx.event(Event::Query(query));
        }
        news
    }

    /// An answer came, for this node or for nobody.
    pub(in crate::node) fn on_response(
        &mut self,
        response: &QueryResponse<'_>,
        envelope: &Envelope,
        cx: &mut Cx,
    ) {
        let query = response.key();
        if envelope.is_exposed() && self.key_tasks.has_asked(query) {
            cx.counters.dropped_key_operations += 1;
            return;
        }
        if self.collectors.lacks_ack(response) {
            // Whoever answers has heard the query, also if the packet that says so is late or lost.
            let (flags, payload) = (QueryFlags::ACK, &[][..]);
            self.on_response(
                &QueryResponse {
                    flags,
                    payload,
                    ..*response
                },
                envelope,
                cx,
            );
        }
        match self.collectors.receive(response, cx.now) {
            Collected::New(answer) => {
                match answer {
                    Answer::Ack { .. } => cx.counters.query_acks += 1,
                    _ => cx.counters.query_responses += 1,
                }
                let answer = self.take_key_answer(query, answer, envelope, cx);
                if let Some(answer) = answer.and_then(|it| self.take_vote(query, it, cx)) {
                    let answer = Box::new(answer);
                    cx.push(Output::Answer { query, answer });
                    if let Some(summary) = self.collectors.take_complete(query) {
                        self.watch_queries(cx);
                        cx.push(Output::QueryEnded { query, summary });
                    }
                }
            }
            Collected::Duplicate => cx.counters.duplicate_responses += 1,
            Collected::Dropped => cx.counters.dropped_responses += 1,
            Collected::Unknown => cx.counters.dropped_late_responses += 1,
        }
    }

    /// Ends the queries that are due. Returns true if this node lost its name and must stop.
    pub(in crate::node) fn end_queries_due(
        &mut self,
        now: Instant,
        members: &Members,
        cx: &mut Cx,
    ) -> bool {
        while let Some((query, summary, silent)) = self.collectors.expire(now) {
            if !silent.is_empty() {
                let answer = Box::new(Answer::Silent { members: silent });
                cx.push(Output::Answer { query, answer });
            }
            if self.end_key_task(query, cx) {
                continue;
            }
            match self.end_vote(query, members, cx) {
                Some(true) => return true,
                Some(false) => {}
                None => cx.push(Output::QueryEnded { query, summary }),
            }
        }
        self.watch_queries(cx);
        false
    }

    /// Ends the queries that are under way.
    pub(in crate::node) fn end_queries(&mut self, members: &Members, cx: &mut Cx) {
        self.end_queries_due(Instant::FAR_FUTURE, members, cx);
    }

    /// Answers a query that applications do not see. `None` if there is no more to say than the
    /// ack.
    fn answer_internal(
        &mut self,
        query: &message::Query<'_>,
        members: &Members,
        envelope: &mut Envelope,
        cx: &mut Cx,
    ) -> Option<Zeroizing<Vec<u8>>> {
        match query.name.strip_prefix(INTERNAL_PREFIX)? {
            "ping" => None,
            "conflict" => self
                .answer_conflict_query(query, members, envelope, cx)
                .map(Zeroizing::new),
            name if KeyOperation::is_asked_by(query.name) => {
                self.answer_key_query(name, query, envelope, cx)
            }
            _ => {
                cx.counters.skipped_unknown += 1;
                None
            }
        }
    }
}

fn check_filters(params: &QueryParams) -> Result<(), CommandError> {
    let count = params.filter_tags.len() + usize::from(!params.filter_nodes.is_empty());
    if count > filter::MAX_FILTERS {
        return Err(CommandError::TooManyFilters {
            count,
            limit: filter::MAX_FILTERS,
        });
    }
    for (key, expression) in &params.filter_tags {
        if pattern::compile(expression, count).is_none() {
            return Err(CommandError::BadFilter {
                key: key.clone(),
                pattern: expression.clone(),
            });
        }
    }
    Ok(())
}

/// Returns the message that broadcasts a query, unless its flags or its size rule that out.
fn query_news(query: &message::Query<'_>, packet_room: usize, cx: &mut Cx) -> Option<QueryNews> {
    if query.flags.contains(QueryFlags::NO_BROADCAST) {
        return None;
    }
    if !query_fits(query, packet_room) {
        cx.counters.skipped_too_large += 1;
        return None;
    }
    Some(QueryNews::new(query))
}
