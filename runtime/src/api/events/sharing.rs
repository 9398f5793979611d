//! How the subscribers of one subscription divide its messages and requests.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use serf_core::Name;

type KeyOf = dyn Fn(&Name, &[u8]) -> u64 + Send + Sync;

/// The rule by which [`Handle::subscribe_shared`](crate::Handle::subscribe_shared) gives each message and request to
/// one subscriber.
#[derive(Clone)]
pub struct Sharing {
    pub(super) subscribers: usize,
    key_of: Option<Arc<KeyOf>>,
}

impl Sharing {
    /// The subscribers take turns. One is passed over if another has fewer unread, or has as many and is waiting in
    /// [`next`](crate::Events::next) while this one is not. What a subscriber has been given stays with it until it is
    /// dropped.
    ///
    /// # Panics
    /// Panics if `subscribers` is zero.
    #[must_use]
    pub fn in_turn(subscribers: usize) -> Self {
        assert!(subscribers > 0, "a subscription needs a subscriber");
        let key_of = None;
        Self {
            subscribers,
            key_of,
        }
    }

    /// Each goes to the subscriber with the index `key_of(sender, payload) % subscribers`. If that one was dropped,
    /// the next takes its keys.
    ///
    /// `key_of` runs in the node's event loop, and on a thread that creates or drops a subscriber. It must be quick,
    /// and must not use the node or its subscriptions. If it panics and unwinds, the message is shared in turn.
    ///
    /// # Panics
    /// Panics if `subscribers` is zero.
    #[must_use]
    pub fn by_key(
        subscribers: usize,
        key_of: impl Fn(&Name, &[u8]) -> u64 + Send + Sync + 'static,
    ) -> Self {
        Self {
            key_of: Some(Arc::new(key_of)),
            ..Self::in_turn(subscribers)
        }
    }

    /// Returns the index that the key selects, if there is a key.
    pub(super) fn owner(&self, from: &Name, payload: &[u8]) -> Option<usize> {
        let key_of = self.key_of.as_ref()?;
        // The payload is remote input, which must not stop the node.
        let key = catch_unwind(AssertUnwindSafe(|| key_of(from, payload))).ok()?;
        Some((key % self.subscribers as u64) as usize)
    }
}

impl fmt::Debug for Sharing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sharing")
            .field("subscribers", &self.subscribers)
            .field("is_by_key", &self.key_of.is_some())
            .finish()
    }
}
