//! Estimated round-trip times to members.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serf_core::Coordinate;
use serf_tokio::Handle;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// How long distances are cached. Coordinates change slowly.
pub(crate) const DISTANCE_LIFETIME: Duration = Duration::from_secs(10);

/// Coordinates that are requested from the node at once.
const LOOKUP_CHUNK: usize = 64;

/// Estimated round-trip times by member name.
pub(crate) type Distances = BTreeMap<String, Duration>;

/// Computes distances from network coordinates, and caches them.
pub(crate) struct DistanceCache {
    handle: Handle,
    known: Mutex<(Option<Instant>, Arc<Distances>)>,
}

impl DistanceCache {
    pub(crate) fn new(handle: Handle) -> Self {
        Self {
            handle,
            known: Mutex::default(),
        }
    }

    /// Returns the distances to `members`, or the cached result of an earlier call. It is empty if
    /// coordinates are disabled.
    pub(crate) async fn get(&self, members: impl Iterator<Item = &str>) -> Arc<Distances> {
        let mut known = self.known.lock().await;
        if known
            .0
            .is_none_or(|since| since.elapsed() > DISTANCE_LIFETIME)
        {
            *known = (Some(Instant::now()), Arc::new(self.compute(members).await));
        }
        Arc::clone(&known.1)
    }

    async fn compute(&self, members: impl Iterator<Item = &str>) -> Distances {
        let mut found = Distances::new();
        let local = self.handle.name().as_str();
        let Ok(Some(here)) = self.handle.coordinate(local).await else {
            return found;
        };
        let members: Vec<String> = members.map(str::to_owned).collect();
        for (member, there) in coordinates(&self.handle, &members).await {
            found.insert(member, here.distance_to(&there));
        }
        // A coordinate's height would make the distance to itself positive.
        found.insert(local.to_owned(), Duration::ZERO);
        found
    }
}

/// Returns the coordinates of those `members` for which the node has one.
pub(crate) async fn coordinates(
    handle: &Handle,
    members: &[String],
) -> BTreeMap<String, Coordinate> {
    let mut found = BTreeMap::new();
    // The node runs on another thread: a chunk wakes it once, and is short enough not to delay it.
    for chunk in members.chunks(LOOKUP_CHUNK) {
        let lookups = chunk.iter().cloned().map(|member| {
            let handle = handle.clone();
            async move { (handle.coordinate(&member).await, member) }
        });
        for (coordinate, member) in JoinSet::from_iter(lookups).join_all().await {
            if let Ok(Some(coordinate)) = coordinate {
                found.insert(member, coordinate);
            }
        }
    }
    found
}
