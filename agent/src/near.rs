//! How far away members are.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serf_tokio::Handle;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// How long distances count: coordinates move slowly.
pub(crate) const DISTANCE_LIFETIME: Duration = Duration::from_secs(10);

/// Coordinates that are requested from the node at once.
const LOOKUP_BATCH: usize = 64;

/// Estimated round trips by the name of the member.
pub(crate) type Distances = BTreeMap<String, Duration>;

/// Looks distances up, and remembers them for a while.
pub(crate) struct Near {
    handle: Handle,
    known: Mutex<(Option<Instant>, Arc<Distances>)>,
}

impl Near {
    pub(crate) fn new(handle: Handle) -> Self {
        Self {
            handle,
            known: Mutex::default(),
        }
    }

    /// The distances to these members, or to those of the last call if that was lately. Without
    /// coordinates there are none.
    pub(crate) async fn of(&self, members: impl Iterator<Item = &str>) -> Arc<Distances> {
        let mut known = self.known.lock().await;
        if known
            .0
            .is_none_or(|since| since.elapsed() > DISTANCE_LIFETIME)
        {
            *known = (Some(Instant::now()), Arc::new(self.look(members).await));
        }
        Arc::clone(&known.1)
    }

    async fn look(&self, members: impl Iterator<Item = &str>) -> Distances {
        let mut found = Distances::new();
        let local = self.handle.name().as_str();
        let Ok(Some(here)) = self.handle.coordinate(local).await else {
            return found;
        };
        // The node runs on another thread: a batch wakes it once, and is short enough not to delay it.
        let members: Vec<String> = members.map(str::to_owned).collect();
        for batch in members.chunks(LOOKUP_BATCH) {
            let lookups = batch.iter().cloned().map(|member| {
                let handle = self.handle.clone();
                async move { (handle.coordinate(&member).await, member) }
            });
            for (there, member) in JoinSet::from_iter(lookups).join_all().await {
                if let Ok(Some(there)) = there {
                    found.insert(member, here.distance_to(&there));
                }
            }
        }
        // The way to itself is none, whatever the coordinates say.
        found.insert(local.to_owned(), Duration::ZERO);
        found
    }
}
