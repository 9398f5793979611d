//! Measures this agent's link and process, publishes what is unusual, and keeps track of the members that are lossy,
//! slow or stalling. A cluster that is well publishes nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serf_core::{Config, Counters, Member, Name, Status};
use serf_tokio::{CallError, Handle, States, Stats};
use tokio::time::{Instant, sleep_until};

use crate::agent::Agent;
use crate::cluster::catalogue::SYMPTOMS_KEY;
use crate::diagnostics::reachability::{
    Culprits, LatePeers, MAX_PUBLISHERS, Meter, Pace, Publication, Publisher, Reading, Symptoms,
    distance,
};
use crate::handler::failure::is_known_to;
use crate::system::sync::lock;

/// The time between readings, in probe intervals. It grows with the cluster, as their cost does.
const READING_INTERVAL: u32 = 2;
const INTERVAL_PER_MEMBER: Duration = Duration::from_micros(500);

/// The peers whose coordinates one reading looks up.
const MAX_LOOKUPS: usize = 256;

/// Returns the task that does so until the node stops.
pub(crate) fn watch(
    agent: Arc<Agent>,
    config: &Config,
) -> impl Future<Output = Result<(), CallError>> + use<> {
    let pace = Pace {
        interval: config.probe_interval,
        timeout: config.probe_timeout,
    };
    run(agent, pace)
}

async fn run(agent: Arc<Agent>, pace: Pace) -> Result<(), CallError> {
    let node = &agent.handle;
    let states = node.states().await?;
    let began = Instant::now();
    let mut meter = Meter::new(pace);
    let mut late_peers = LatePeers::new(pace);
    let mut before = node.stats().await?;
    let mut publisher = Publisher::new(pace);
    loop {
        let members = u32::try_from(before.members).unwrap_or(u32::MAX);
        let pause = (pace.interval * READING_INTERVAL).max(INTERVAL_PER_MEMBER * members);
        // The jitter keeps readings from falling into step with regular stalls.
        let due = Instant::now() + pause.mul_f64(0.75 + fastrand::f64() / 2.0);
        sleep_until(due).await;
        let stats = node.stats().await?;
        let reading = reading(&before.counters, &stats, due.elapsed());
        let now = began.elapsed();
        let mut own = meter.record(&reading, now);
        if own.is_some_and(|own| own.has_long_round_trips()) && is_only_distant(node, pace).await? {
            own = own.and_then(Symptoms::without_round_trips);
        }

        let mut all = published_symptoms(&states);
        all.remove(node.name());
        let worth_publishing = own.filter(|own| is_among_worst(own, &all, pace));
        // If the node's state is full, only this agent knows.
        match publisher.update(worth_publishing, stats.reachability.is_short_of_budget, now) {
            Some(Publication::Write(own, time_to_live)) => {
                let json = serde_json::to_string(&own).expect("plain data has a JSON form");
                let _ = node.set_state_for(SYMPTOMS_KEY, json, time_to_live).await;
            }
            Some(Publication::Remove) => {
                let _ = node.remove_state(SYMPTOMS_KEY).await;
            }
            None => {}
        }
        all.extend(own.map(|own| (node.name().clone(), own)));

        let report = &stats.reachability;
        let is_well =
            all.is_empty() && report.slow_peers.is_empty() && report.slow_sites.is_empty();
        // If no member has symptoms, skip the cost of listing the members.
        let mut live = if is_well {
            Vec::new()
        } else {
            node.members().await?
        };
        live.retain(|member| member.status() == Status::Alive);
        let peers = live.iter().filter(|member| member.name() != node.name());
        late_peers.record(&reading, report, peers, now);
        late_peers.add_to(&mut all, now);
        let culprits = judge(&live, all, pace);
        *lock(&agent.culprits) = culprits;
        before = stats;
    }
}

/// Compares this agent's coordinate with those of some peers: from its own region, unless it is alone there.
async fn is_only_distant(node: &Handle, pace: Pace) -> Result<bool, CallError> {
    let Some(own) = node.coordinate(node.name().as_str()).await? else {
        return Ok(false);
    };
    let region = |member: &Member| member.tags().remove("region");
    let own_region = region(&node.local().await?);
    let mut peers = node.members().await?;
    peers.retain(|peer| peer.status() == Status::Alive && peer.name() != node.name());
    if peers.iter().any(|peer| region(peer) == own_region) {
        peers.retain(|peer| region(peer) == own_region);
    }
    // This node has the coordinates only of the peers that it has probed.
    fastrand::shuffle(&mut peers);
    let mut sample = Vec::new();
    for peer in peers.iter().take(MAX_LOOKUPS) {
        sample.extend(node.coordinate(peer.name().as_str()).await?);
        if sample.len() == distance::SAMPLE {
            break;
        }
    }
    Ok(distance::is_only_distant(&own, &sample, pace))
}

fn reading(before: &Counters, stats: &Stats, delay: Duration) -> Reading {
    let detours = stats.reachability.detours.iter();
    Reading {
        delay,
        peers: stats.alive.saturating_sub(1),
        detours: detours.map(|detour| detour.age).collect(),
        ..Reading::of_probes(before, &stats.counters)
    }
}

fn published_symptoms(states: &States) -> BTreeMap<Name, Symptoms> {
    let mut all = BTreeMap::new();
    for (member, state) in states.all().iter() {
        let symptoms = state
            .get(SYMPTOMS_KEY)
            .map(serde_json::from_str::<Symptoms>);
        if let Some(Ok(symptoms)) = symptoms {
            all.insert(member.clone(), symptoms);
        }
    }
    all
}

fn is_among_worst(own: &Symptoms, others: &BTreeMap<Name, Symptoms>, pace: Pace) -> bool {
    let is_as_bad = |other: &&Symptoms| other.severity(pace) >= own.severity(pace);
    others.values().filter(is_as_bad).count() < MAX_PUBLISHERS
}

fn judge(live: &[Member], mut known: BTreeMap<Name, Symptoms>, pace: Pace) -> Culprits {
    let symptoms = live.iter().filter_map(|it| known.remove_entry(it.name()));
    let mut symptoms = Vec::from_iter(symptoms);
    symptoms.sort_by(|one, other| other.1.severity(pace).total_cmp(&one.1.severity(pace)));
    symptoms.truncate(MAX_PUBLISHERS);
    let has_mute = !live.iter().all(is_known_to);
    let symptoms = BTreeMap::from_iter(symptoms);
    Culprits::among(&symptoms, live.len(), has_mute, pace)
}
