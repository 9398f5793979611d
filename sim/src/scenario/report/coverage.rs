//! Which features a run has exercised, and which branches of the core it has reached.

use std::time::Duration;

use serf_core::wire::Wires;
use serf_core::{Answer, Config, Counters, Event, StateScope};

use super::Report;
use crate::World;
use crate::check::{Check, NetworkChange, Observation, Operation, Tally, What, describe};
use crate::node_set::NodeSet;

/// A payload of more bytes than this does not fit in a default packet.
const LARGE_PAYLOAD: usize = 1_400;

/// The events within five seconds that count as sustained load, if it happens twice in a row.
const SUSTAINED_EVENTS: u64 = 50;

const LARGE_CLUSTER: usize = 100;

macro_rules! features {
    ($($feature:ident $name:literal,)*) => {
        #[derive(Debug, Clone, Copy)]
        enum Feature {
            $($feature,)*
        }

        const FEATURES: &[&str] = &[$($name),*];
    };
}

features! {
    UserEvents "user events",
    LargeEvents "large events",
    SustainedLoad "sustained load",
    Backpressure "event backpressure",
    LossReports "reports of missed events",
    Responses "query responses",
    Acks "query acks",
    SilentMembers "silent query targets",
    NameFilters "query name filters",
    TagFilters "query tag filters",
    Tags "tag changes",
    LocalWrites "local keys",
    ClusterWrites "cluster keys",
    Deletions "key deletions",
    Expiry "keys with a TTL",
    Batches "write batches",
    SkewReports "clock skew reports",
    Messages "direct messages",
    LargeMessages "large direct messages",
    Admitted "admitted newcomers",
    Refused "refused newcomers",
    Leaves "graceful leaves",
    ForcedLeaves "forced leaves",
    Replays "joins with replay",
    NameVotes "votes on name conflicts",
    Encryption "encryption",
    KeyRotation "key rotation",
    MemberlistWire "the memberlist wire format",
    Wan "the wan profile",
    Regions "regions",
    LargeCluster "100 or more nodes",
    RollingRestart "restarts of most nodes",
}

/// Counts 1 for each feature that a run has exercised, and 0 for the others.
#[derive(Debug, Clone, Default)]
pub(in crate::scenario) struct Coverage {
    /// One bit for each of `FEATURES`.
    seen: u64,
    /// The events in the current period of five seconds, and in the one before.
    events: [u64; 2],
}

const _: () = assert!(FEATURES.len() <= 64);

/// Features of the protocol, each with the counter that shows its use.
const MECHANISMS: [(&str, &str); 12] = [
    ("indirect probes", "probes_saved_by_helpers"),
    ("probes over streams", "probes_saved_by_stream"),
    ("refutations", "refutations"),
    ("stall detection", "stalls"),
    ("membership batches", "batches"),
    ("tree retransmissions", "link_retransmits"),
    ("bypassed relays", "relays_bypassed"),
    ("delta repair", "repair_bytes_sent"),
    ("query reminders", "reminders"),
    ("relayed responses", "relayed"),
    ("resent messages", "messages_resent"),
    ("message backpressure", "refused_messages"),
];

impl Report {
    /// The entry of [`Report::checks`] that has a 1 for each feature that the run has exercised,
    /// and a 0 for the others.
    pub const FEATURES: &str = "features exercised";

    /// The entry of [`Report::checks`] that has a 1 for each of the core's [`Counters`] that some
    /// node has raised, and a 0 for the others. The counters mark the core's rare branches.
    pub const MARKS: &str = "marks reached";

    /// Adds the features that only a mark reveals.
    pub(in crate::scenario) fn add_mechanisms(&mut self) {
        let Some(marks) = self.checks.get(Self::MARKS) else {
            return;
        };
        let mechanisms = MECHANISMS.map(|(feature, mark)| (feature.to_owned(), marks[mark]));
        if let Some(features) = self.checks.get_mut(Self::FEATURES) {
            features.extend(mechanisms);
        }
    }
}

impl Coverage {
    fn mark(&mut self, feature: Feature, seen: bool) {
        self.seen |= u64::from(seen) << feature as u32;
    }

    fn event(&mut self, event: &Event, seen: &Observation<'_>) {
        let feature = match event {
            Event::User(event) if event.payload.len() > LARGE_PAYLOAD => Feature::LargeEvents,
            Event::User(_) => Feature::UserEvents,
            Event::EventsMissed { .. } => Feature::LossReports,
            Event::Message { payload, .. } if payload.len() > LARGE_PAYLOAD => {
                Feature::LargeMessages
            }
            Event::Message { .. } => Feature::Messages,
            Event::ClockSkew { .. } => Feature::SkewReports,
            Event::NameVote { .. } => Feature::NameVotes,
            Event::Newcomer(it) if seen.world.refuses(seen.node, it.name()) => Feature::Refused,
            Event::Newcomer(_) => Feature::Admitted,
            _ => return,
        };
        self.mark(feature, true);
    }

    fn operation(&mut self, operation: Operation) {
        self.mark(Feature::Tags, operation == Operation::SetTags);
        self.mark(Feature::Leaves, operation == Operation::Leave);
        self.mark(Feature::ForcedLeaves, operation == Operation::ForceLeave);
        self.mark(Feature::Replays, operation == Operation::JoinReplaying);
        self.mark(Feature::KeyRotation, operation == Operation::UseKey);
    }
}

impl Check for Coverage {
    describe! { Report::FEATURES, STARTED | OTHER_EVENTS | SENT | OPERATIONS | QUERIES }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        match seen.what {
            What::Started { params, .. } => {
                const WAN_PROBES: Duration = Config::wan().probe_interval;
                self.mark(Feature::Wan, params.probe_interval == WAN_PROBES);
                self.mark(Feature::MemberlistWire, params.wires == Wires::Memberlist);
            }
            What::Event(event) => self.event(event, seen),
            What::Done(operation) => self.operation(operation),
            What::Network(NetworkChange::SetRegions) => {
                self.mark(Feature::Regions, seen.world.network.has_regions());
            }
            What::Sent { .. } => self.events[0] += 1,
            What::Refused => self.mark(Feature::Backpressure, true),
            What::Addressed { params, .. } => {
                self.mark(Feature::NameFilters, !params.filter_nodes.is_empty());
                self.mark(Feature::TagFilters, !params.filter_tags.is_empty());
            }
            What::Answered { answer, .. } => match answer {
                Answer::Ack { .. } => self.mark(Feature::Acks, true),
                Answer::Response { .. } => self.mark(Feature::Responses, true),
                Answer::Silent { .. } => self.mark(Feature::SilentMembers, true),
                _ => {}
            },
            What::Wrote { scope, batch } => {
                self.mark(Feature::LocalWrites, scope != StateScope::Cluster);
                self.mark(Feature::ClusterWrites, scope != StateScope::Local);
                for (nth, (_, text, ttl)) in batch.iter().enumerate() {
                    self.mark(Feature::Deletions, text.is_none());
                    self.mark(Feature::Expiry, ttl.is_some());
                    self.mark(Feature::Batches, nth > 0);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn verify(&mut self, world: &World) -> Result<(), String> {
        let sustained = self.events.iter().all(|count| *count >= SUSTAINED_EVENTS);
        self.mark(Feature::SustainedLoad, sustained);
        self.events = [0, self.events[0]];
        let restarted = world.hosts.iter().filter(|host| host.starts > 1).count();
        self.mark(Feature::RollingRestart, 2 * restarted > world.len());
        for (_, node) in world.nodes() {
            self.mark(Feature::LargeCluster, node.alive_count() >= LARGE_CLUSTER);
            self.mark(Feature::Encryption, node.keyring().is_some());
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        let names = FEATURES.iter();
        let count = |(bit, name): (usize, &&'static str)| (*name, self.seen >> bit & 1);
        names.enumerate().map(count).collect()
    }
}

/// The positions of the counters that some node has raised.
#[derive(Debug, Clone, Default)]
pub(in crate::scenario) struct Marks(NodeSet);

impl Marks {
    fn collect(&mut self, world: &World, node: usize) {
        let counters = world
            .node(node)
            .into_iter()
            .flat_map(|it| it.counters().iter());
        let raised = counters.enumerate().filter(|(_, (_, count))| *count > 0);
        raised.for_each(|(position, _)| self.0.insert(position));
    }
}

impl Check for Marks {
    describe!(Report::MARKS, OPERATIONS);

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        // Collect the node's counters now, because they end with its process.
        if let What::Done(Operation::Crash | Operation::Leave) = seen.what {
            self.collect(seen.world, seen.node);
        }
        Ok(())
    }

    fn verify(&mut self, world: &World) -> Result<(), String> {
        world.running().for_each(|node| self.collect(world, node));
        Ok(())
    }

    fn tally(&self) -> Tally {
        let reached = |(position, (name, _))| (name, u64::from(self.0.contains(position)));
        Counters::default()
            .iter()
            .enumerate()
            .map(reached)
            .collect()
    }
}
