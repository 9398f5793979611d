//! The model of a link: latency, loss, duplication, reordering, corruption and MTU.

use std::time::Duration;

use serf_core::Params;

use crate::faults::FaultCounts;
use crate::rng::{Draws, scale};

/// A fixed-point probability in units of 2^-32, which behaves the same on every platform.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ratio(u64);

impl Ratio {
    /// Never.
    pub const NEVER: Self = Self(0);
    /// Always.
    pub const ALWAYS: Self = Self(1 << 32);

    /// Returns the probability `part / whole`.
    ///
    /// # Panics
    /// Panics if `whole` is zero or less than `part`.
    #[must_use]
    pub fn new(part: u32, whole: u32) -> Self {
        assert!(
            whole > 0 && part <= whole,
            "{part} out of {whole} is not a probability"
        );
        Self((u64::from(part) << 32) / u64::from(whole))
    }

    pub(crate) fn hits(self, draws: &mut Draws) -> bool {
        self.0 > 0 && draws.next() >> 32 < self.0
    }

    /// Returns the probability as a number from 0 to 1.
    #[must_use]
    pub fn as_f64(self) -> f64 {
        self.0 as f64 / (1u64 << 32) as f64
    }
}

impl From<f64> for Ratio {
    /// Rounds to the nearest multiple of 2^-32.
    ///
    /// # Panics
    /// Panics if the probability is not in `0.0..=1.0`.
    fn from(probability: f64) -> Self {
        assert!(
            (0.0..=1.0).contains(&probability),
            "a probability is from 0 to 1, this one is {probability}"
        );
        Self((probability * (1u64 << 32) as f64) as u64)
    }
}

/// A distribution of one-way latency. Unless it is constant, packets can be reordered.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub enum Latency {
    /// A fixed latency.
    Constant(Duration),
    /// Uniformly distributed between two bounds.
    Uniform(Duration, Duration),
    /// Log-normal, as measured in real networks: mostly near the median, with a long tail.
    LogNormal {
        /// The median latency.
        median: Duration,
        /// Standard deviation of the logarithm: 0.2 is a quiet network, 1.0 a bad one, where one
        /// packet in a hundred takes ten times the median.
        sigma: f64,
    },
}

impl Latency {
    /// The upper limit of any sampled latency.
    pub const MAX: Duration = Duration::from_secs(60);

    /// Returns the median latency.
    pub(crate) fn usual(self) -> Duration {
        match self {
            Self::Constant(time) => time,
            Self::Uniform(from, to) => (from + to) / 2,
            Self::LogNormal { median, .. } => median,
        }
    }

    /// Returns the minimum latency in nanoseconds.
    pub(crate) fn least(self) -> u64 {
        match self {
            Self::Constant(time) | Self::Uniform(time, _) => nanos(time).min(nanos_of_max()),
            Self::LogNormal { .. } => 0,
        }
    }

    /// Returns the maximum latency in nanoseconds, or the 98th percentile if it is unbounded.
    pub(crate) fn typical_max(self) -> u64 {
        match self {
            Self::Constant(time) | Self::Uniform(_, time) => nanos(time),
            Self::LogNormal { median, sigma } => {
                (nanos(median) as f64 * libm::exp(2.0 * sigma)) as u64
            }
        }
    }

    /// Samples the latency of one packet, in nanoseconds.
    pub(crate) fn sample(self, draws: &mut Draws) -> u64 {
        let nanos = match self {
            Self::Constant(time) => nanos(time),
            Self::Uniform(from, to) => {
                let (from, span) = uniform(from, to);
                from.saturating_add(scale(draws.next(), span))
            }
            Self::LogNormal { median, sigma } => {
                // Unlike std, libm gives the same result on every platform.
                let factor = libm::exp(sigma * normal(draws));
                (nanos(median) as f64 * factor) as u64
            }
        };
        nanos.min(nanos_of_max())
    }
}

/// Burst loss in the Gilbert-Elliott model. A link alternates between a good state, where only
/// [`Link::loss`] applies, and a bad state. Both have exponentially distributed durations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Burst {
    /// Mean time in the good state.
    pub every: Duration,
    /// Mean time in the bad state.
    pub lasts: Duration,
    /// The probability of packet loss during a burst.
    pub loss: Ratio,
}

/// Returns the start and length of a uniform range, in nanoseconds.
fn uniform(from: Duration, to: Duration) -> (u64, u64) {
    let from = nanos(from);
    (from, nanos(to).saturating_sub(from).saturating_add(1))
}

/// A link that only adds latency, uniformly distributed over `span` nanoseconds starting at `from`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Plain {
    from: u64,
    span: u64,
    pub(crate) mtu: usize,
}

impl Plain {
    /// Like [`Latency::sample`].
    #[inline]
    pub(crate) fn sample(&self, draws: &mut Draws) -> u64 {
        let nanos = self.from.saturating_add(scale(draws.next(), self.span));
        nanos.min(nanos_of_max())
    }
}

/// The properties of a link in one direction.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Link {
    /// The one-way latency.
    pub latency: Latency,
    /// The probability of packet loss. On a stream, loss causes a retransmission delay.
    pub loss: Ratio,
    /// Additional burst loss.
    pub burst: Option<Burst>,
    /// The probability that a datagram is duplicated. Each copy has its own latency.
    pub duplicate: Ratio,
    /// The probability that a datagram is delayed, so that later ones overtake it.
    pub reorder: Ratio,
    /// The maximum extra delay of a reordered datagram.
    pub reorder_by: Duration,
    /// The probability that one to eight bits of a datagram are flipped.
    pub flip: Ratio,
    /// The probability that a datagram is truncated.
    pub truncate: Ratio,
    /// The probability that sending a datagram also replays an old one from any link.
    pub replay: Ratio,
    /// The probability that a connection breaks in the middle of a segment.
    pub sever: Ratio,
    /// The largest datagram payload in bytes. Larger datagrams are dropped.
    pub mtu: usize,
}

impl Link {
    /// Returns a data centre link: 0.2 to 1 ms of latency and no loss.
    #[must_use]
    pub const fn lan() -> Self {
        Self {
            latency: Latency::Uniform(Duration::from_micros(200), Duration::from_millis(1)),
            loss: Ratio::NEVER,
            burst: None,
            duplicate: Ratio::NEVER,
            reorder: Ratio::NEVER,
            reorder_by: Duration::from_millis(50),
            flip: Ratio::NEVER,
            truncate: Ratio::NEVER,
            replay: Ratio::NEVER,
            sever: Ratio::NEVER,
            mtu: 65_507,
        }
    }

    /// Returns the share of packets that are lost or corrupted.
    pub(crate) fn harm(&self) -> Ratio {
        Ratio(self.loss.0 + self.flip.0 + self.truncate.0)
    }

    /// Returns `true` if the link is good enough for nodes with these settings that are `far`
    /// nanoseconds apart. It loses or corrupts at most 10 % of packets, breaks at most 10 % of
    /// streams, and nearly always completes a round trip in half the probe timeout.
    pub(crate) fn is_fair(&self, far: u64, params: &Params) -> bool {
        self.is_within(far, params, params.probe_timeout / 2)
    }

    /// Like [`Link::is_fair`], with another limit on the round trip.
    pub(crate) fn is_within(&self, far: u64, params: &Params, round_trip: Duration) -> bool {
        const TENTH: Ratio = Ratio((1 << 32) / 10);
        let slow = far
            .saturating_add(self.latency.typical_max())
            .saturating_add(match self.reorder > TENTH {
                true => nanos(self.reorder_by),
                false => 0,
            });
        self.harm() <= TENTH
            && self.burst.is_none()
            && self.sever <= TENTH
            && self.mtu >= params.packet_budget
            && slow.saturating_mul(2) <= nanos(round_trip)
    }

    /// Returns the fast-path model, if the link only adds latency.
    pub(crate) fn plain(&self) -> Option<Plain> {
        let (from, span) = match self.latency {
            Latency::Constant(time) => (nanos(time), 0),
            Latency::Uniform(from, to) => uniform(from, to),
            Latency::LogNormal { .. } => return None,
        };
        let faults = [
            self.loss,
            self.duplicate,
            self.reorder,
            self.flip,
            self.truncate,
            self.replay,
        ];
        let none = self.burst.is_none() && faults.iter().all(|it| *it == Ratio::NEVER);
        let mtu = self.mtu;
        none.then_some(Plain { from, span, mtu })
    }

    /// Returns the delays in nanoseconds of a datagram of `len` bytes and of its duplicate, if they
    /// arrive.
    pub(crate) fn datagram(
        &self,
        len: usize,
        draws: &mut Draws,
        faults: &mut FaultCounts,
    ) -> [Option<u64>; 2] {
        if len > self.mtu {
            faults.oversized_datagrams += 1;
            return [None, None];
        }
        if self.loss.hits(draws) {
            faults.lost_datagrams += 1;
            return [None, None];
        }
        let mut first = self.latency.sample(draws);
        let second = self
            .duplicate
            .hits(draws)
            .then(|| self.latency.sample(draws));
        faults.duplicated_datagrams += u64::from(second.is_some());
        if self.reorder.hits(draws) {
            first += scale(draws.next(), nanos(self.reorder_by));
            faults.reordered_datagrams += 1;
        }
        [Some(first), second]
    }

    /// Flips bits in a datagram or truncates it, with the link's probabilities.
    pub(crate) fn damage(
        &self,
        payload: &mut Vec<u8>,
        draws: &mut Draws,
        faults: &mut FaultCounts,
    ) {
        if self.flip.hits(draws) && !payload.is_empty() {
            for _ in 0..=scale(draws.next(), 8) {
                let bit = scale(draws.next(), payload.len() as u64 * 8);
                payload[(bit / 8) as usize] ^= 1 << (bit % 8);
            }
            faults.flipped_datagrams += 1;
        }
        if self.truncate.hits(draws) {
            payload.truncate(scale(draws.next(), payload.len() as u64) as usize);
            faults.truncated_datagrams += 1;
        }
    }
}

impl Default for Link {
    fn default() -> Self {
        Self::lan()
    }
}

/// Converts a duration to nanoseconds, saturating at 584 years.
pub(crate) fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

const fn nanos_of_max() -> u64 {
    Latency::MAX.as_secs() * 1_000_000_000
}

/// Samples a standard normal variate with the Box-Muller transform.
fn normal(draws: &mut Draws) -> f64 {
    // 53 random bits in (0, 1], which avoids the logarithm of zero.
    let mut unit = || ((draws.next() >> 11) + 1) as f64 / (1u64 << 53) as f64;
    let radius = libm::sqrt(-2.0 * libm::log(unit()));
    radius * libm::cos(core::f64::consts::TAU * unit())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn draws() -> Draws {
        Draws::new(5, 0, 1, 0, 0)
    }

    fn sorted(latency: Latency) -> Vec<u64> {
        let mut draws = draws();
        let mut samples: Vec<u64> = (0..10_001).map(|_| latency.sample(&mut draws)).collect();
        samples.sort_unstable();
        samples
    }

    #[test]
    fn uniform_latency_stays_within_its_ends() {
        let samples = sorted(Latency::Uniform(
            Duration::from_nanos(10),
            Duration::from_nanos(12),
        ));
        assert_eq!((samples[0], samples[10_000]), (10, 12));
    }

    #[test]
    fn log_normal_latency_has_its_median_and_its_tail() {
        let median = Duration::from_millis(10);
        let samples = sorted(Latency::LogNormal { median, sigma: 1.0 });
        let ms = |nth: usize| samples[nth] as f64 / 1e6;
        assert!((ms(5_000) - 10.0).abs() < 0.5, "median {}", ms(5_000));
        // The 99th percentile is e^2.326 times the median.
        assert!(
            (ms(9_900) - 102.4).abs() < 12.0,
            "99th percentile {}",
            ms(9_900)
        );
    }

    #[test]
    fn the_stated_share_of_datagrams_is_lost_and_doubled() {
        let link = Link {
            loss: Ratio::from(0.1),
            duplicate: Ratio::new(1, 5),
            ..Link::lan()
        };
        let mut draws = draws();
        let mut lost = 0;
        let mut doubled = 0;
        for _ in 0..100_000 {
            match link.datagram(100, &mut draws, &mut FaultCounts::default()) {
                [None, _] => lost += 1,
                [Some(_), second] => doubled += i32::from(second.is_some()),
            }
        }
        assert!((lost - 10_000i32).abs() < 500, "{lost} lost");
        assert!((doubled - 18_000i32).abs() < 600, "{doubled} doubled");
    }

    #[test]
    fn datagrams_above_the_mtu_are_dropped() {
        let link = Link {
            mtu: 100,
            ..Link::lan()
        };
        let mut faults = FaultCounts::default();
        assert!(link.datagram(100, &mut draws(), &mut faults)[0].is_some());
        assert!(link.datagram(101, &mut draws(), &mut faults)[0].is_none());
        assert_eq!(faults.oversized_datagrams, 1);
    }

    #[test]
    fn damage_changes_bits_or_takes_bytes_from_the_end() {
        let link = Link {
            flip: Ratio::ALWAYS,
            ..Link::lan()
        };
        let mut faults = FaultCounts::default();
        let mut payload = vec![0; 100];
        link.damage(&mut payload, &mut draws(), &mut faults);
        let ones: u32 = payload.iter().map(|byte| byte.count_ones()).sum();
        assert!((1..=8).contains(&ones), "{ones} bits");
        assert_eq!(payload.len(), 100);

        let link = Link {
            truncate: Ratio::ALWAYS,
            ..Link::lan()
        };
        link.damage(&mut payload, &mut draws(), &mut faults);
        assert!(payload.len() < 100);
        assert_eq!(
            (faults.flipped_datagrams, faults.truncated_datagrams),
            (1, 1)
        );
    }
}
