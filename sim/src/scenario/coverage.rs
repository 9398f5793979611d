//! Which features a run has really exercised.

use std::time::Duration;

use serf_core::wire::Wires;
use serf_core::{Answer, Config, Counters, Event, Node, StateScope};

use super::Report;
use crate::World;
use crate::check::{Check, Deed, NetworkDeed, Observation, Tally, Wants, What};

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

type Counter = fn(&Counters) -> u64;

/// Mechanisms of the protocol that only a node's counters reveal.
const MECHANISMS: &[(&str, Counter)] = &[
    ("indirect probes", |it| it.probes_saved_by_helpers),
    ("probes over streams", |it| it.probes_saved_by_stream),
    ("refutations", |it| it.refutations),
    ("stall detection", |it| it.stalls),
    ("membership batches", |it| it.batches),
    ("tree retransmissions", |it| it.link_retransmits),
    ("bypassed relays", |it| it.relays_bypassed),
    ("delta repair", |it| it.repair_bytes_sent),
    ("query reminders", |it| it.reminders),
    ("relayed responses", |it| it.relayed),
    ("resent messages", |it| it.messages_resent),
    ("message backpressure", |it| it.refused_messages),
];

/// Counts 1 for each feature that a run has exercised, and 0 for the others.
#[derive(Debug, Clone, Default)]
pub(super) struct Coverage {
    /// One bit for each of `FEATURES`, then for each of `MECHANISMS`.
    seen: u64,
    /// The events in the current period of five seconds, and in the one before.
    events: [u64; 2],
}

const _: () = assert!(FEATURES.len() + MECHANISMS.len() <= 64);

impl Report {
    /// The entry of [`Report::checks`] that has a 1 for each feature that the run has exercised,
    /// and a 0 for the others.
    pub const FEATURES: &str = "features exercised";
}

impl Coverage {
    fn mark(&mut self, feature: Feature, seen: bool) {
        self.seen |= u64::from(seen) << feature as u32;
    }

    fn inspect(&mut self, node: &Node) {
        for (bit, (_, counter)) in (FEATURES.len()..).zip(MECHANISMS) {
            self.seen |= u64::from(counter(node.counters()) > 0) << bit;
        }
        self.mark(Feature::Encryption, node.keyring().is_some());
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

    fn deed(&mut self, deed: Deed, node: Option<&Node>) {
        self.mark(Feature::Tags, deed == Deed::SetTags);
        self.mark(Feature::Leaves, deed == Deed::Leave);
        self.mark(Feature::ForcedLeaves, deed == Deed::ForceLeave);
        self.mark(Feature::Replays, deed == Deed::JoinReplaying);
        self.mark(Feature::KeyRotation, deed == Deed::UseKey);
        // Its counters are about to be lost.
        if let (Deed::Crash | Deed::Leave, Some(node)) = (deed, node) {
            self.inspect(node);
        }
    }
}

impl Check for Coverage {
    fn name(&self) -> &'static str {
        Report::FEATURES
    }

    fn wants(&self) -> Wants {
        Wants::STARTED | Wants::EVENTS | Wants::SENT | Wants::DEEDS | Wants::QUERIES
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        match seen.what {
            What::Started { params, .. } => {
                const WAN_PROBES: Duration = Config::wan().probe_interval;
                self.mark(Feature::Wan, params.probe_interval == WAN_PROBES);
                self.mark(Feature::MemberlistWire, params.wires == Wires::Memberlist);
            }
            What::Event(event) => self.event(event, seen),
            What::Done(deed) => self.deed(deed, seen.world.node(seen.node)),
            What::Network(NetworkDeed::SetRegions) => {
                self.mark(Feature::Regions, seen.world.network().has_regions());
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

    fn look(&mut self, world: &World) -> Result<(), String> {
        let sustained = self.events.iter().all(|count| *count >= SUSTAINED_EVENTS);
        self.mark(Feature::SustainedLoad, sustained);
        self.events = [0, self.events[0]];
        let restarted = world.hosts.iter().filter(|host| host.starts > 1).count();
        self.mark(Feature::RollingRestart, 2 * restarted > world.len());
        for node in world.running().filter_map(|node| world.node(node)) {
            self.mark(Feature::LargeCluster, node.alive_count() >= LARGE_CLUSTER);
            self.inspect(node);
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        let names = FEATURES.iter().chain(MECHANISMS.iter().map(|it| &it.0));
        let count = |(bit, name): (usize, &&'static str)| (*name, self.seen >> bit & 1);
        names.enumerate().map(count).collect()
    }
}
