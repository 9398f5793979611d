//! Derives the failure detector's settings from one duration.

use core::time::Duration;

use crate::config::{Config, ConfigError};

const SHORTEST: Duration = Duration::from_secs(2);
const LONGEST: Duration = Duration::from_secs(600);

/// The fewest probe intervals in the detection time.
const MIN_INTERVALS: u32 = 8;

/// The probe intervals that pass outside the suspicion: until a member is probed, during that probe, and
/// until all nodes have the suspicion.
const OTHER_INTERVALS: u32 = 3;

impl Config {
    /// Makes a silent member fail after about `time`, in a cluster of any size.
    ///
    /// It sets `probe_interval`, `probe_timeout`, `suspicion_mult` and `suspicion_max_mult`. A member may
    /// pause for three probe intervals less than `time`. The probe interval is at most an eighth of `time`,
    /// and never grows.
    ///
    /// # Errors
    /// Fails unless `time` is between 2 seconds and 10 minutes.
    ///
    /// # Examples
    ///
    /// ```
    /// # use std::time::Duration;
    /// let config = serf_core::Config::lan().with_detection_time(Duration::from_secs(4))?;
    /// assert_eq!(config.probe_interval, Duration::from_millis(500));
    /// # Ok::<(), serf_core::ConfigError>(())
    /// ```
    pub fn with_detection_time(mut self, time: Duration) -> Result<Self, ConfigError> {
        if !(SHORTEST..=LONGEST).contains(&time) {
            return Err(ConfigError::new(
                "detection_time",
                [time, SHORTEST, LONGEST],
            ));
        }
        let needed = time
            .as_nanos()
            .div_ceil(self.probe_interval.as_nanos().max(1));
        let intervals = u32::try_from(needed).unwrap_or(u32::MAX).max(MIN_INTERVALS);
        self.probe_interval = time / intervals;
        self.probe_timeout = self.probe_timeout.min(self.probe_interval / 2);
        self.suspicion_mult = intervals - OTHER_INTERVALS;
        self.suspicion_max_mult = 0;
        Ok(self)
    }
}
