//! Distributions of times, for latencies and for the durations of faults.

use std::f64::consts::SQRT_2;
use std::fmt;
use std::time::Duration;

use serde::de::value::{MapAccessDeserializer, StrDeserializer};
use serde::de::{Error, IntoDeserializer, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::units::Span;
use crate::scenario::format::invalid::Invalid;

/// A distribution of times: constant (`"1ms"`), uniform (`{ from = "1ms", to = "5ms" }`) or
/// log-normal (`{ median = "5ms", sigma = 0.5 }`).
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(untagged)]
#[allow(missing_docs, reason = "the type's documentation covers its variants")]
pub enum Times {
    Constant(Span),
    Uniform { from: Span, to: Span },
    LogNormal { median: Span, sigma: f64 },
}

impl Times {
    pub(in crate::scenario) fn validate(self, key: &str) -> Result<(), Invalid> {
        match self {
            Self::Uniform { from, to } if from > to => {
                let value = format!("from {from} to {to}");
                Err(Invalid::new(key, value, "the shorter time first"))
            }
            Self::LogNormal { sigma, .. } if !(0.0..=3.0).contains(&sigma) => {
                Err(Invalid::new(&format!("{key}.sigma"), sigma, "0 to 3"))
            }
            _ => Ok(()),
        }
    }

    /// Returns the time that this share of all times exceeds, and at most a month.
    pub(in crate::scenario) fn exceeded_by(self, share: f64) -> Duration {
        match self {
            Self::Constant(time) => time.0,
            Self::Uniform { from, to } => to.0 - (to.0 - from.0).mul_f64(share),
            Self::LogNormal { median, sigma } => scaled(median, sigma * deviations(share)),
        }
    }

    pub(in crate::scenario) fn mean(self) -> Duration {
        match self {
            Self::Constant(time) => time.0,
            Self::Uniform { from, to } => (from.0 + to.0) / 2,
            Self::LogNormal { median, sigma } => scaled(median, sigma * sigma / 2.0),
        }
    }
}

/// Multiplies a time by e to the power of `exponent`. The result is at most a month.
fn scaled(time: Span, exponent: f64) -> Duration {
    let seconds = time.0.as_secs_f64() * libm::exp(exponent);
    Duration::from_secs_f64(seconds.min(31.0 * 86_400.0))
}

/// Returns the value that this share of a standard normal distribution exceeds, by bisection.
fn deviations(share: f64) -> f64 {
    let (mut low, mut high) = (-9.0, 9.0);
    for _ in 0..32 {
        let middle: f64 = (low + high) / 2.0;
        match libm::erfc(middle / SQRT_2) / 2.0 > share {
            true => low = middle,
            false => high = middle,
        }
    }
    low
}

impl<'de> Deserialize<'de> for Times {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        const ACCEPTED: &str = "a time such as \"1ms\", { from = \"1ms\", to = \"5ms\" }, or \
                                { median = \"5ms\", sigma = 0.5 }";

        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Fields {
            from: Option<Span>,
            to: Option<Span>,
            median: Option<Span>,
            sigma: Option<f64>,
        }

        struct Read;
        impl<'de> Visitor<'de> for Read {
            type Value = Times;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(ACCEPTED)
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Times, E> {
                let text: StrDeserializer<'_, E> = text.into_deserializer();
                Span::deserialize(text).map(Times::Constant)
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Times, A::Error> {
                let it = Fields::deserialize(MapAccessDeserializer::new(map))?;
                match (it.from, it.to, it.median, it.sigma) {
                    (Some(from), Some(to), None, None) => Ok(Times::Uniform { from, to }),
                    (None, None, Some(median), Some(sigma)) => {
                        Ok(Times::LogNormal { median, sigma })
                    }
                    _ => Err(Error::custom(format_args!("expected {ACCEPTED}"))),
                }
            }
        }
        deserializer.deserialize_any(Read)
    }
}
