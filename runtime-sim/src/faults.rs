//! Draws the faults that a deployment meets, with the simulator's generator.

use std::ops::RangeInclusive;
use std::time::Duration;

use serf_sim::scenario::model::{Cluster, FaultKind, MOST_STOPPED, Model};
use serf_sim::scenario::{Nodes, Trial};

/// The largest cluster in which all nodes have a disk. Each snapshot lists all members.
pub(crate) const MOST_DISKS: usize = 1_000;

/// Draws a scenario: `nodes` nodes, faults of [every kind](FaultKind) for `duration`, and then a minute without.
///
/// Some faults strike just before or after a call, such as a write or a send. In a cluster of up to 50 nodes those often
/// strike all nodes, so that every copy of a record is affected.
///
/// The faults overlap, and all of them end, so that all nodes run at the end. In a cluster of up to 1,000 nodes,
/// each keeps a snapshot and a store. [`Trial::to_toml`] shows the scenario, as a file to keep or to edit. Another
/// version of this crate may draw other faults from the same seed, and further kinds.
///
/// # Panics
/// Panics unless there are 1 to 100,000 nodes, and `duration` is at least a second.
#[must_use]
pub fn all_faults(seed: u64, nodes: usize, duration: Duration) -> Trial {
    faults_of(FaultKind::ALL, seed, nodes, duration)
}

/// Like [`all_faults`], with only these kinds.
///
/// # Panics
/// Also panics if `kinds` is empty, or the cluster's size rules out all of them.
#[must_use]
pub fn faults_of(kinds: &[FaultKind], seed: u64, nodes: usize, duration: Duration) -> Trial {
    let mut model = draw(kinds, seed, nodes, duration);
    if nodes <= MOST_DISKS {
        model.deployment.snapshots = Some(Nodes::All);
    }
    model.into()
}

/// Draws a scenario: a joined cluster of `nodes` nodes, faults for `duration`, and then a minute without.
///
/// The faults are partitions, packet loss, pauses, crashes, power loss, leaves and rolling restarts. A node
/// that crashes comes back with or without its snapshot. **All clocks agree, no link is slow, and no member is
/// new**, so prefer [`all_faults`]. Another version of this crate may draw other faults from the same seed.
///
/// # Panics
/// Panics unless there are 1 to 100,000 nodes, and `duration` is at least a second.
#[must_use]
pub fn random_faults(seed: u64, nodes: usize, duration: Duration) -> Trial {
    let kinds = [
        FaultKind::Partition,
        FaultKind::Loss,
        FaultKind::Pause,
        FaultKind::Crash,
        FaultKind::PowerLoss,
        FaultKind::LostDisk,
        FaultKind::GracefulRestart,
        FaultKind::Leave,
    ];
    draw(&kinds, seed, nodes, duration).into()
}

fn draw(kinds: &[FaultKind], seed: u64, nodes: usize, duration: Duration) -> Model {
    assert!(
        duration >= Duration::from_secs(1),
        "the duration is {duration:?}, expected at least 1s"
    );
    assert!(
        (1..=Cluster::MOST).contains(&nodes),
        "there are {nodes} nodes, expected 1 to 100000"
    );
    assert!(
        kinds.iter().any(|&kind| sizes(kind).contains(&nodes)),
        "none of the faults {kinds:?} can occur among {nodes} nodes"
    );
    Model::draw_for_service(seed, nodes, duration, kinds)
}

/// Returns the sizes of cluster in which a kind of fault is drawn.
fn sizes(kind: FaultKind) -> RangeInclusive<usize> {
    match kind {
        FaultKind::PartialPartition => 3..=Cluster::MOST,
        FaultKind::Partition
        | FaultKind::SlowLink
        | FaultKind::Duplicate
        | FaultKind::Reset
        | FaultKind::NewMembers => 2..=Cluster::MOST,
        FaultKind::ColdStart => 1..=FaultKind::MOST_COLD,
        FaultKind::ClusterRestart | FaultKind::ClusterPowerLoss => 1..=MOST_STOPPED,
        _ => 1..=Cluster::MOST,
    }
}
