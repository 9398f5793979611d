//! Switches fallbacks off and shrinks limits, so that a broken path cannot hide behind another.

use super::{Draw, add, repeated, seconds};
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::network::Network;
use crate::scenario::format::tables::settings::Settings;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::units::{Share, Span};
use crate::scenario::format::work::Event;

impl Draw {
    pub(super) fn reduce_redundancy(mut self, scenario: &mut Model) {
        let nodes = scenario.cluster.nodes;
        let config = &mut scenario.config;
        config.reconnect_timeout = self.maybe(5, &[seconds(20), seconds(70)]);
        config.tombstone_timeout = self.maybe(5, &[seconds(20), seconds(70)]);
        config.reap_interval = self.maybe(4, &[seconds(1)]);
        config.max_members = self.maybe(8, &[nodes as u32 + 1]);
        config.max_helper_probes = self.maybe(8, &[1]);
        config.max_coordinates = self.maybe(8, &[nodes as u32]);
        config.query_buffer = self.maybe(8, &[16]);
        scenario.fit_duration();
        let config = &mut scenario.config;
        match self.below(16) {
            // Gossip and repair, without the tree.
            0 if config.user_event_size_limit.is_none() => config.gossip_burst = Some(0),
            // The tree and repair, with as little gossip as possible.
            1 => (config.gossip_nodes, config.retransmit_mult) = (Some(1), Some(1)),
            2 if scenario.groups.is_empty() => self.tree_alone(scenario),
            _ => {}
        }
    }

    /// Leaves only the work, on lossy links and without checksums or push/pull. Nothing would repair
    /// a member list, so there are no faults.
    fn tree_alone(&mut self, scenario: &mut Model) {
        let old = scenario.clone();
        scenario.config = Settings {
            push_pull_interval: Some(Span::default()),
            // Members are gossiped, and no repair makes up for a node that gossip misses by chance.
            retransmit_mult: Some(8),
            packet_budget: old.config.packet_budget,
            user_event_size_limit: old.config.user_event_size_limit,
            ..Settings::default()
        };
        scenario.network = Network::default();
        scenario.network.loss = Share(self.pick(&[0.01, 0.05]));
        scenario.cluster.late = 0;
        scenario.cluster.joined = Some(true);
        scenario.faults.clear();
        scenario
            .work
            .retain(|it| !matches!(it.kind(), "join" | "leave" | "churn"));
        let nodes = Nodes::All;
        let payload = 100;
        let work = repeated(seconds(2), Span::default(), seconds(40));
        add(&mut scenario.work, work).event = Some(Event { nodes, payload });
        scenario.expect.delivered_to_all_within = Some(seconds(20));
        scenario.expect.converged_within = Some(seconds(20));
        scenario.lasts = Span(scenario.busy_until());
        scenario.variants.clear();
        scenario.admission = None;
        scenario.cluster.region_tags = false;
    }
}
