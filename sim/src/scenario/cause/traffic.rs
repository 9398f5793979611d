//! What the traffic of a run consisted of.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::Instant;

use crate::chronicle::{Chain, Volume, Volumes};
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::expect::Standard;
use crate::scenario::report::impact::Impact;
use crate::scenario::report::{Report, VERDICTS};

/// With more zones than this, no single link between them stands out.
const MOST_ZONES: usize = 16;

/// For how long before a failure the traffic is counted that has filled a queue, or exceeded the standard check.
const RECENT: Duration = Duration::from_secs(30);

impl Model {
    /// Returns the check that counts a run's traffic by kind, between its zones or else between the sides of its
    /// first network fault.
    #[must_use]
    pub fn volumes(&self, seed: u64) -> Volumes {
        Volumes::new(self.sites(seed), Instant::ZERO)
    }

    fn sites(&self, seed: u64) -> Vec<(String, Vec<usize>)> {
        let mut zones = BTreeMap::<String, Vec<usize>>::new();
        for (node, zone) in self.zones().into_iter().enumerate() {
            let name = if zone.is_empty() {
                "no zone".to_owned()
            } else {
                zone
            };
            zones.entry(name).or_default().push(node);
        }
        if (2..=MOST_ZONES).contains(&zones.len()) {
            return zones.into_iter().collect();
        }
        Some(Impact::first_sides(self, seed))
            .filter(|sides| sides.len() <= MOST_ZONES)
            .unwrap_or_default()
    }

    /// Repeats a run that has sent too much, or whose messages waited for bandwidth. Returns the traffic of all nodes,
    /// and that of the busiest link if there is one. It is empty for any other run, and once `goes_on` returns `false`.
    pub fn excess_traffic(
        &self,
        failed: &Report,
        chain: Option<&Chain>,
        goes_on: &mut dyn FnMut() -> bool,
    ) -> Vec<Volume> {
        let Some(wrong) = &failed.failure else {
            return Vec::new();
        };
        let moment = |seconds| Instant::ZERO + Duration::from_secs_f64(seconds);
        let verdicts = failed.checks.get(VERDICTS);
        let (from, until) =
            if verdicts.is_some_and(|all| all.contains_key("bytes_per_node_per_second violated")) {
                (moment(failed.began_at), failed.simulated)
            } else if wrong.expected == Standard::Traffic.name()
                || chain.is_some_and(Chain::has_congestion)
            {
                (moment(wrong.at) - RECENT, wrong.at)
            } else {
                return Vec::new();
            };
        let check = Box::new(Volumes::new(self.sites(failed.seed), from));
        let (_, world) = self.run_observed(failed.seed, vec![check], &mut |progress| {
            failed.began_at + progress.passed.as_secs_f64() <= until && goes_on()
        });
        let volumes = world.find_check::<Volumes>().filter(|_| goes_on());
        let with_link = |volumes: &Volumes| {
            [volumes.total()]
                .into_iter()
                .chain(volumes.links())
                .take(2)
                .collect()
        };
        volumes.map(with_link).unwrap_or_default()
    }
}
