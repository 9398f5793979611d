//! The start of a node for a real cluster, with its run id, release and wall time.

use core::time::Duration;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Node;
use crate::config::{Identity, Params};
use crate::error::CommandError;
use crate::time::Instant;

impl Node {
    /// Creates a node for a real cluster, of which it is at first the only member.
    ///
    /// `seed` determines every random choice; take it from the system's entropy. `wall_time` is the time
    /// since 1970 at `now`. It orders the node's writes to cluster keys, and yields the
    /// [run id](crate::Member::run_id) by which peers notice a restart.
    ///
    /// # Errors
    /// Returns [`CommandError::TagsTooLarge`] or [`CommandError::UnspecifiedAddress`] if the
    /// identity cannot be advertised.
    ///
    /// # Examples
    ///
    /// ```
    /// use std::time::SystemTime;
    /// use serf_core::{Config, Identity, Instant, Name, Node, Params};
    ///
    /// let identity = Identity::new(Name::new("web-1")?, "10.0.0.1:7946".parse()?);
    /// let params = Params::new(Config::lan())?;
    /// let seed = [7; 32]; // Use system entropy in production.
    /// let wall_time = SystemTime::UNIX_EPOCH.elapsed()?;
    /// let node = Node::start(identity, params, seed, wall_time, Instant::ZERO)?;
    /// assert!(node.local().run_id().is_some());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn start(
        identity: Identity,
        params: Params,
        seed: [u8; 32],
        wall_time: Duration,
        now: Instant,
    ) -> Result<Self, CommandError> {
        Ok(Self::new(identity, params, seed, now)?.begin_run(&seed, wall_time, now))
    }

    /// Like [`start`](Self::start), for a node that [records a journal](Self::recorded).
    ///
    /// # Errors
    /// Fails for the same reasons as [`start`](Self::start).
    pub fn start_recorded(
        identity: Identity,
        params: Params,
        seed: [u8; 32],
        wall_time: Duration,
        now: Instant,
    ) -> Result<Self, CommandError> {
        Ok(Self::recorded(identity, params, seed, now)?.begin_run(&seed, wall_time, now))
    }

    fn begin_run(self, seed: &[u8; 32], wall_time: Duration, now: Instant) -> Self {
        // The wall time distinguishes runs with a fixed seed.
        let run_id = xxh3_64_with_seed(seed, wall_time.as_nanos() as u64) as u32;
        let mut node = self.with_run_id(run_id).with_release();
        node.set_wall_time(wall_time, now);
        node
    }
}
