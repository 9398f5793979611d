//! Asking those again, by themselves, whom gossip has missed with a query.
//!
//! Members acknowledge a query at once, if the asker wants that, and answer key operations at once. So who
//! has said nothing after a moment has not heard it, most likely.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Serf;
use crate::member::Name;
use crate::node::cx::Cx;
use crate::node::members::Members;
use crate::node::timers::Timer;
use crate::node::transport::outbox::Output;
use crate::serf::collector::MAX_OPEN;
use crate::serf::query_news::QueryNews;
use crate::time::Instant;

/// Gossip intervals after which everybody should have heard a query.
const HEARD: u32 = 3;

/// Members that are reminded of one query, at the most.
const MOST: usize = 64;

/// The queries of which members are to be reminded, and when.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Reminders(VecDeque<(Instant, QueryNews)>);

impl Reminders {
    /// Has those reminded of a query who have not heard it in a moment.
    pub(super) fn plan(&mut self, query: QueryNews, cx: &mut Cx) {
        if self.0.len() < MAX_OPEN {
            let at = cx.now + cx.params.gossip_interval * HEARD;
            self.0.push_back((at, query));
            self.watch(cx);
        }
    }

    fn take_due(&mut self, cx: &mut Cx) -> Option<QueryNews> {
        let due = self.0.front().is_some_and(|(at, _)| *at <= cx.now);
        let query = due.then(|| self.0.pop_front()).flatten();
        self.watch(cx);
        query.map(|(_, query)| query)
    }

    fn watch(&self, cx: &mut Cx) {
        let first = self.0.front().map(|(at, _)| *at);
        cx.timers.set_first(Timer::Reminder, first);
    }
}

impl Serf {
    /// Who has not heard a query of this node, as far as it knows.
    fn unheard(&self, query: &QueryNews) -> Vec<Name> {
        let key = query.key();
        match query.is_about_keys() {
            true => self.key_tasks.silent(key).take(MOST).cloned().collect(),
            false => self.collectors.unheard(key).take(MOST).cloned().collect(),
        }
    }

    /// Asks those by themselves who have not heard a query.
    pub(in crate::node) fn remind(&mut self, members: &Members, cx: &mut Cx) {
        while let Some(query) = self.reminders.take_due(cx) {
            let query = Arc::new(query);
            for name in self.unheard(&query) {
                let slot = members.table().find((&name).into());
                let record = slot.and_then(|slot| members.get(slot));
                if let Some(record) = record.filter(|record| record.state().is_live()) {
                    let to = cx.dest(&record.profile);
                    let query = Arc::clone(&query);
                    cx.counters.reminders += 1;
                    cx.push(Output::Question { to, query });
                }
            }
        }
    }
}
