//! Each Lifeguard mechanism has the effect that its paper describes.

use std::time::Duration;

use serf_sim::Failure;
use serf_sim::lifeguard::{Anomaly, Experiment, Variant};

/// Returns the false positives, in total and at healthy members, over a few seeds. 8 of 64 members
/// are repeatedly anomalous for 16 seconds and healthy for one.
fn false_failures(variant: Variant, anomaly: Anomaly) -> Result<(u64, u64), Failure> {
    let experiment = Experiment {
        nodes: 64,
        variant,
        anomaly,
        concurrent: 8,
        stops: Duration::from_secs(16),
        runs: Some(Duration::from_secs(1)),
    };
    let (mut all, mut at_healthy) = (0, 0);
    for seed in 0..2 {
        let outcome = experiment.run(seed)?;
        all += outcome.false_failures;
        at_healthy += outcome.at_healthy;
    }
    Ok((all, at_healthy))
}

#[test]
fn lifeguard_reduces_false_positives_caused_by_blocked_members() -> Result<(), Failure> {
    let blocked = |variant| false_failures(variant, Anomaly::Blocked);
    let (swim, swim_at_healthy) = blocked(Variant::Swim)?;
    let (all, at_healthy) = blocked(Variant::Lifeguard)?;
    assert!(swim_at_healthy > 10_000, "{swim_at_healthy} are too few");
    assert!(100 * at_healthy <= swim_at_healthy, "{at_healthy}");
    assert!(100 * all <= swim, "{all}");
    // Each of these mechanisms helps on its own.
    for part in [Variant::Probe, Variant::Suspicion] {
        let (all, _) = blocked(part)?;
        assert!(5 * all <= swim, "{part:?}: {all}");
    }
    Ok(())
}

#[test]
fn paused_nodes_mark_no_peer_as_failed_even_without_lifeguard() -> Result<(), Failure> {
    assert_eq!(false_failures(Variant::Swim, Anomaly::Paused)?, (0, 0));
    assert_eq!(false_failures(Variant::Lifeguard, Anomaly::Paused)?, (0, 0));
    Ok(())
}
