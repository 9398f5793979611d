//! Prefetches the members of a batch of messages, because cache misses cost more than applying
//! them.

use alloc::vec::Vec;

use super::Members;
use crate::message::{Message, SerfMessage};

impl Members {
    pub(crate) fn prefetch(&self, messages: &[Message<'_>]) {
        let mut names = Vec::with_capacity(2 * messages.len());
        names.extend(messages.iter().filter_map(|message| match message {
            Message::Alive(it) => Some(it.name),
            Message::Suspect(it) | Message::Dead(it) => Some(it.name),
            Message::Serf(SerfMessage::JoinIntent(it)) => Some(it.node),
            _ => None,
        }));
        let subjects = names.len();
        names.extend(messages.iter().filter_map(|message| match message {
            Message::Suspect(it) | Message::Dead(it) => Some(it.from),
            _ => None,
        }));
        let slots = self.table.likely_slots(&names);
        self.table.prefetch(&slots);
        self.table.prefetch_for_writing(&slots[..subjects]);
        self.suspicions.prefetch(&slots[..subjects]);
    }
}
