//! Records the data behind reports.
//!
//! A [`Chronicle`] is a [`Check`] that never fails. It keeps a bounded number of samples, events
//! and incidents, plus a bit per affected pair of nodes, so it scales to 10,000 nodes.

mod absences;
#[cfg_attr(not(feature = "internal"), allow(dead_code, unreachable_pub))]
pub(crate) mod chain;
mod incidents;
mod ripples;
mod samples;
mod spread;
mod tracer;
mod verdicts;
mod views;

use std::time::Duration;

use serf_core::Instant;

use crate::rows::grown;
use crate::world::record::Marking;
use crate::world::{Check, NetworkChange, Observation, Tally, Wants, What, World};

pub use absences::Forgotten;
#[cfg(feature = "internal")]
pub use chain::{Chain, KindVolume, Step, Volume, Volumes};
pub use incidents::{Accusation, Excuse, Incident};
#[doc(hidden)]
pub use ripples::UpdateKind as News;
pub use ripples::{Hop, Ripples, UpdateKind};
pub use samples::{Cell, Sample};
pub use spread::Spread;
pub use tracer::Tracer;
pub(crate) use tracer::cause;

use absences::Absences;
use samples::Samples;
use spread::Spreads;
pub(crate) use verdicts::Verdicts;

/// Records a run for a report.
#[derive(Debug, Default)]
pub struct Chronicle {
    samples: Samples,
    verdicts: Verdicts,
    absences: Absences,
    spreads: Spreads,
    cuts: Vec<(f64, Option<f64>)>,
    /// A histogram of detection times per crash and node, in tenths of a second.
    noticed: Vec<u64>,
}

/// The maximum number of stored partitions. Charts cannot show more.
const CUTS: usize = 256;

/// The number of histogram buckets, which covers ten minutes.
const TENTHS: usize = 6_000;

#[cfg(feature = "internal")]
impl Chronicle {
    /// Creates a chronicle whose samples have the nodes of a zone in adjacent cells. `zones` is by node.
    #[must_use]
    pub fn by_zone(zones: &[String]) -> Self {
        let mut chronicle = Self::default();
        chronicle.samples.order = (0..zones.len()).collect();
        chronicle.samples.order.sort_by_key(|&node| &zones[node]);
        chronicle
    }

    /// Takes samples only between two times, so that they are finer than those of a whole long run.
    #[must_use]
    pub fn between(mut self, from: Instant, until: Instant) -> Self {
        self.samples.limit(from, until);
        self
    }

    /// Returns the node at a place in the order of the cells.
    #[must_use]
    pub fn node_at(&self, place: usize) -> usize {
        self.samples.order.get(place).copied().unwrap_or(place)
    }
}

impl Chronicle {
    /// Returns cluster-wide samples, one per second, or fewer in a long run.
    #[must_use]
    pub fn samples(&self) -> &[Sample] {
        self.samples.all()
    }

    /// Returns the start and end, in seconds, of the first 256 partitions. The last may be ongoing.
    #[must_use]
    pub fn cuts(&self) -> &[(f64, Option<f64>)] {
        &self.cuts
    }

    /// Returns how the first 64 user events spread.
    #[must_use]
    pub fn spreads(&self) -> &[Spread] {
        self.spreads.all()
    }

    /// Returns up to 200 incidents per [`Excuse`], unexplained ones first.
    /// [`Chronicle::incident_counts`] has the totals.
    #[must_use]
    pub fn incidents(&self) -> Vec<&Incident> {
        self.verdicts.incidents.all()
    }

    /// Returns the period in which nodes had reaped the member of an incident, if the incident led to
    /// one. Its `over_at` is then no recovery.
    #[must_use]
    pub fn forgotten(&self, incident: &Incident) -> Option<Forgotten> {
        let periods = self.absences.periods(incident.node).iter();
        let during = incident.declared_at..=incident.over_at.unwrap_or(f64::INFINITY);
        periods.copied().find(|it| during.contains(&it.at))
    }

    /// Returns the number of incidents by cause.
    #[must_use]
    pub fn incident_counts(&self) -> &std::collections::BTreeMap<Excuse, u64> {
        self.verdicts.incidents.counts()
    }

    /// Returns the cumulative distribution of crash detection times, as seconds and fractions.
    #[must_use]
    pub fn detection(&self) -> Vec<(f64, f64)> {
        let total: u64 = self.noticed.iter().sum();
        let mut seen = 0;
        let counted = self.noticed.iter().enumerate().filter(|(_, n)| **n > 0);
        counted
            .map(|(tenth, n)| {
                seen += n;
                ((tenth + 1) as f64 / 10.0, seen as f64 / total as f64)
            })
            .collect()
    }

    fn add_detection(&mut self, after: Duration) {
        let tenths = usize::try_from(after.as_millis() / 100).unwrap_or(TENTHS);
        *grown(&mut self.noticed, tenths.min(TENTHS - 1)) += 1;
    }

    fn network(&mut self, at: Instant, operation: NetworkChange, cut: bool) {
        let open = self.cuts.last().is_some_and(|(_, end)| end.is_none());
        match operation {
            NetworkChange::Cut if !open && self.cuts.len() < CUTS => {
                self.cuts.push((seconds(at), None));
            }
            NetworkChange::Heal if open && !cut => {
                if let Some((_, end)) = self.cuts.last_mut() {
                    *end = Some(seconds(at));
                }
            }
            _ => {}
        }
    }
}

impl Check for Chronicle {
    fn name(&self) -> &'static str {
        "what happened is written down"
    }

    fn wants(&self) -> Wants {
        Wants::STARTED | Wants::EVENTS | Wants::SENT | Wants::WAITS | Wants::OPERATIONS
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        self.verdicts.observe(seen);
        self.absences.observe(seen);
        self.spreads.observe(seen);
        if let Some(Marking::Detection { after, .. }) = seen.marking() {
            self.add_detection(after);
        }
        if let What::Network(operation) = seen.what {
            self.network(seen.at, operation, seen.world.network.is_cut());
        }
        Ok(())
    }

    fn sample(&mut self, world: &World) {
        self.verdicts.share();
        self.absences.views.rows.share();
        if self.samples.due(world.now()) {
            self.samples.take(world, &mut self.absences.views);
        }
    }

    fn tally(&self) -> Tally {
        vec![("samples", self.samples.all().len() as u64)]
    }
}

fn seconds(at: Instant) -> f64 {
    at.as_nanos() as f64 / 1e9
}
