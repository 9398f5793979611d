//! What the failures of a join say about other agents.

use std::net::SocketAddr;

use serf_core::StreamFailure;
use serf_tokio::{SeedFailure, SeedFailureReason};

use crate::agent::health::readiness::Evidence;
use crate::cluster::seeds::{SeedGroup, confirm_no_address, means_no_address};

/// Judges a join of a group that has reached no other agent. `own` is the address that this one advertises.
pub(super) async fn of_group(
    group: &SeedGroup,
    failures: &[SeedFailure],
    own: SocketAddr,
) -> Evidence {
    let mut unresolved = failures.iter().filter(|failure| failure.addr.is_none());
    if group.is_srv() && unresolved.next().is_some() {
        return Evidence::OtherAgents;
    }
    let evidence = of_lone_join(failures, own);
    for SeedFailure { seed, .. } in unresolved.filter(|_| evidence == Evidence::NoOtherAgent) {
        if let Err(why) = confirm_no_address(seed).await {
            tracing::warn!(target: "agent", "Cannot tell whether {seed} exists: {why}");
            return Evidence::Unknown;
        }
    }
    evidence
}

fn of_lone_join(failures: &[SeedFailure], own: SocketAddr) -> Evidence {
    let judge = |failure: &SeedFailure| match (failure.addr, &failure.reason) {
        (Some(addr), _) if is_own(addr, own) => Evidence::NoOtherAgent,
        (Some(_), _) => Evidence::OtherAgents,
        (None, SeedFailureReason::Unresolved(why)) if means_no_address(why) => {
            Evidence::NoOtherAgent
        }
        (None, _) => Evidence::Unknown,
    };
    failures
        .iter()
        .map(judge)
        .max()
        .unwrap_or(Evidence::NoOtherAgent)
}

/// Returns the seeds that run with another key or label.
pub(super) fn foreign_seeds(failures: &[SeedFailure]) -> Vec<SocketAddr> {
    let is_foreign = |failure: &&SeedFailure| {
        matches!(
            failure.reason,
            SeedFailureReason::Exchange(StreamFailure::Undecryptable | StreamFailure::OtherCluster)
        )
    };
    let foreign = failures.iter().filter(is_foreign);
    foreign.filter_map(|failure| failure.addr).collect()
}

/// An agent may fail to reach itself: behind NAT, or if its name also has an address of the other family.
fn is_own(addr: SocketAddr, own: SocketAddr) -> bool {
    if addr.is_ipv4() == own.is_ipv4() || addr.port() != own.port() {
        return addr == own;
    }
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    interfaces
        .iter()
        .any(|interface| interface.ip() == addr.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_definite_answer_shows_that_there_is_no_other_agent() {
        let own = "10.0.0.1:7946";
        let unresolved = |why: &str| SeedFailure {
            seed: "seed".to_owned(),
            addr: None,
            reason: SeedFailureReason::Unresolved(why.to_owned()),
        };
        let refused = |addr: &str| SeedFailure {
            seed: "seed".to_owned(),
            addr: addr.parse().ok(),
            reason: SeedFailureReason::Exchange(StreamFailure::Refused),
        };
        for (failure, expected) in [
            (
                unresolved("Name or service not known"),
                Evidence::NoOtherAgent,
            ),
            (
                unresolved("Temporary failure in name resolution"),
                Evidence::Unknown,
            ),
            (refused("10.0.0.2:7946"), Evidence::OtherAgents),
        ] {
            let failures = [refused(own), failure];
            assert_eq!(of_lone_join(&failures, own.parse().unwrap()), expected);
        }
    }
}
