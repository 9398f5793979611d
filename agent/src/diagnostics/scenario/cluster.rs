//! Describes the members of a running cluster, and lists what is not known about them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serf_core::{Name, Status, Wires, tags};

use super::file::{File, Member, Position, Seeds};
use super::seeds::{Seed, is_name};
use super::{Setup, naming, secrets};
use crate::cluster::catalogue::Instance;
use crate::rpc::protocol::{self as msg, ScenarioResponse};
use crate::text::count;

/// What [`serf_core::Member::release`] returns for HashiCorp's agents.
pub(crate) const HASHICORP: &str = "probably HashiCorp";

/// The error estimate above which a coordinate has not settled. It starts at 1.5.
const UNSETTLED_ERROR: f64 = 0.5;

/// A cluster as one agent sees it.
#[derive(Debug)]
pub(crate) struct Cluster {
    /// The name of that agent.
    pub(crate) local: String,
    pub(crate) local_is_hashicorp: bool,
    /// Whether the agent has yet to catch up with its cluster.
    pub(crate) is_behind: bool,
    /// The members of any status.
    pub(crate) members: Vec<Observed>,
    pub(crate) seeds: Vec<Seed>,
}

/// What an agent knows about a member.
#[derive(Debug)]
pub(crate) struct Observed {
    pub(crate) member: msg::Member,
    /// As [`serf_core::Member::release`].
    pub(crate) release: String,
    pub(crate) coordinate: Option<msg::Coordinate>,
}

impl Observed {
    fn name(&self) -> &str {
        &self.member.name
    }

    fn position(&self) -> Option<Position> {
        Position::new(self.coordinate.as_ref()?)
    }
}

/// Describes a running cluster. `omitted` is what the caller could not find out.
pub(crate) fn of_cluster(
    setup: &Setup,
    mut cluster: Cluster,
    mut omitted: Vec<String>,
) -> ScenarioResponse {
    if cluster.is_behind {
        omitted.push(
            "Members that the agent has not met: it has not joined its cluster yet".to_owned(),
        );
    }
    cluster.keep_live_members(&mut omitted);
    let members = cluster.describe_members(setup, &mut omitted);
    let seeds = cluster.seed_names(&mut omitted);
    omitted.extend(cluster.release_omissions(setup));
    omitted.extend(cluster.latency_omissions(setup));
    if members.len() > 1 {
        omitted.push(
            "The settings and seeds of the other members: they get those of this agent".to_owned(),
        );
    }
    omitted.extend(setup.omissions());
    let file = File {
        about: format!(
            "The cluster of {}, {}",
            cluster.local,
            count(members.len(), "member")
        ),
        setup,
        members,
        seeds: Seeds::Named(seeds),
        seeds_are_names: cluster.seeds.iter().all(|seed| is_name(&seed.written)),
        omitted,
    };
    file.render()
}

impl Cluster {
    /// Removes the members that are not simulated, and orders the rest by name.
    fn keep_live_members(&mut self, omitted: &mut Vec<String>) {
        self.members.sort_by(|a, b| a.name().cmp(b.name()));
        let is_absent = |it: &mut Observed| it.member.status != Status::Alive.as_str();
        let absent = self.members.extract_if(.., is_absent);
        let absent = absent.map(|it| format!("{} ({})", it.name(), it.member.status));
        omitted.extend(naming("Members that are not alive", absent));

        // HashiCorp's agents accept any bytes as a name, which as text may be too long or collide.
        let mut seen = BTreeSet::new();
        let is_unusable = |it: &mut Observed| {
            Name::new(it.name()).is_err() || !seen.insert(it.member.name.clone())
        };
        let unusable = self.members.extract_if(.., is_unusable);
        omitted.extend(naming(
            "Members whose names are not valid",
            unusable.map(|it| it.member.name),
        ));
    }

    fn describe_members(&self, setup: &Setup, omitted: &mut Vec<String>) -> Vec<Member> {
        let mut members = Vec::with_capacity(self.members.len());
        let mut masked = BTreeSet::new();
        let mut oversized = Vec::new();
        let mut services = BTreeSet::new();
        for observed in &self.members {
            let mut tags = observed.member.tags.clone();
            if tags::encode(&tags).is_err() {
                tags.clear();
                oversized.push(observed.name());
            }
            masked.extend(secrets::mask(&mut tags));
            let instances = tags
                .iter()
                .filter_map(|(key, value)| Instance::from_tag(key, value));
            services.extend(instances.map(|it| it.service));
            members.push(Member {
                name: observed.name().to_owned(),
                count: None,
                tags,
                is_hashicorp: self.is_hashicorp(observed, setup),
                position: observed.position(),
            });
        }
        omitted.extend(secrets::omission(&masked));
        omitted.extend(naming(
            "Tags that do not fit as UTF-8, of the members",
            oversized,
        ));
        let what =
            "The checks, records and self-preservation of services, which remain only as tags";
        omitted.extend(naming(what, services));
        members
    }

    /// Our own agents look like HashiCorp's if they are restricted to memberlist's wire format.
    fn is_hashicorp(&self, observed: &Observed, setup: &Setup) -> bool {
        let may_be_ours = setup.config.wires == Wires::Memberlist || observed.name() == self.local;
        self.local_is_hashicorp || (observed.release == HASHICORP && !may_be_ours)
    }

    /// Returns the members at the seeds' addresses.
    fn seed_names(&self, omitted: &mut Vec<String>) -> BTreeSet<String> {
        let mut by_addr = BTreeMap::new();
        for Observed { member, .. } in &self.members {
            by_addr.extend(
                member
                    .ip()
                    .map(|ip| (SocketAddr::new(ip, member.port), &member.name)),
            );
        }
        let mut names = BTreeSet::new();
        let mut unmatched = Vec::new();
        for seed in &self.seeds {
            let found: Vec<_> = seed
                .addrs
                .iter()
                .filter_map(|addr| by_addr.get(addr))
                .collect();
            if found.is_empty() {
                unmatched.push(&seed.written);
            }
            names.extend(found.into_iter().map(|name| name.to_string()));
        }
        omitted.extend(naming(
            "Seeds that are not the address of a live member",
            unmatched,
        ));
        if names.is_empty() && self.members.len() > 1 {
            omitted.push(
                "Seeds: none is known, so the simulator picks a peer for a node that restarts"
                    .to_owned(),
            );
        }
        names
    }

    fn release_omissions(&self, setup: &Setup) -> Vec<String> {
        const CURRENT: &str = env!("CARGO_PKG_VERSION");
        if self.local_is_hashicorp {
            let text = "What the members run: HashiCorp's agent cannot tell, so all have the preset \"hashicorp\", a model of it";
            return vec![text.to_owned()];
        }
        let mut modelled = Vec::new();
        let mut other_releases = Vec::new();
        for observed in &self.members {
            if self.is_hashicorp(observed, setup) {
                modelled.push(observed.name());
            } else if observed.release != CURRENT {
                let release = if observed.release == HASHICORP {
                    "unknown"
                } else {
                    &observed.release
                };
                other_releases.push(format!("{} ({release})", observed.name()));
            }
        }
        let modelled = naming(
            "Members that seem to run HashiCorp's agent, which have the preset \"hashicorp\", a model of it",
            modelled,
        );
        let what = format!("The releases of members that are simulated as {CURRENT}");
        modelled
            .into_iter()
            .chain(naming(&what, other_releases))
            .collect()
    }

    fn latency_omissions(&self, setup: &Setup) -> Vec<String> {
        let mut omitted = Vec::new();
        if self.members.len() < 2 {
            return omitted;
        }
        let unplaced = self.members.iter().filter(|it| it.position().is_none());
        let what = "The latencies of members without a coordinate, which are placed at the centre. An agent learns one coordinate with each probe";
        if self.members.iter().all(|it| it.position().is_none()) {
            omitted.push(
                "Latencies: the agent keeps no coordinates, so links have the simulator's default"
                    .to_owned(),
            );
        } else {
            omitted.extend(naming(what, unplaced.map(Observed::name)));
        }
        let limit = setup.config.max_coordinates as usize;
        if self.members.len() > limit + 1 {
            omitted.push(format!(
                "More than {limit} coordinates, which is all that an agent keeps"
            ));
        }
        let is_unsettled = |it: &&Observed| {
            it.coordinate
                .as_ref()
                .is_some_and(|it| it.error > UNSETTLED_ERROR)
        };
        let unsettled = self.members.iter().filter(is_unsettled);
        let what = "Exact latencies of members whose coordinates are still imprecise";
        omitted.extend(naming(what, unsettled.map(Observed::name)));
        omitted
    }
}
