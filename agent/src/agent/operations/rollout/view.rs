//! The catalogue, reduced to what a roll-out decides by.

use std::collections::BTreeMap;

use serf_core::Status;

use crate::cluster::catalogue::{Directory, Host, State};

/// Starts the reason of each drain that a roll-out has made. Any other drain is an operator's, so this is
/// nothing that a person would write.
pub(super) const DRAIN_PREFIX: &str = "[serf:rollout] ";

/// The members that have not left, by name.
pub(super) type View = BTreeMap<String, Sight>;

/// Which hosts go first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// Its turn costs no capacity, and may repair it, as a rollback does.
    Broken,
    Normal,
    /// It has failed or an operator has drained it, so it would prove nothing as a canary.
    #[default]
    Idle,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Sight {
    /// The number of its instances of each service, in any state.
    pub(super) offered: BTreeMap<String, usize>,
    /// Those that are up. A service without any is left out.
    pub(super) serving: BTreeMap<String, usize>,
    /// Whether it is alive and not suspected.
    pub(super) is_reliable: bool,
    /// Why it is not well.
    pub(super) trouble: Option<String>,
    pub(super) rank: Rank,
}

pub(super) fn of(directory: &Directory) -> View {
    let hosts = directory.hosts.iter();
    hosts
        .filter(|host| matches!(host.status, Status::Alive | Status::Failed))
        .map(|host| (host.name.clone(), sight(host)))
        .collect()
}

fn sight(host: &Host) -> Sight {
    let is_alive = host.status == Status::Alive;
    let mut sight = Sight {
        is_reliable: is_alive && !host.suspected,
        rank: Rank::Normal,
        ..Sight::default()
    };
    // A member that is listed as failed may only be cut off from this one.
    let instances = match host.present {
        true => &host.instances,
        false => &host.last_announced,
    };
    for instance in instances {
        *sight.offered.entry(instance.service.clone()).or_default() += 1;
        match instance.state {
            State::Up => *sight.serving.entry(instance.service.clone()).or_default() += 1,
            State::Out if instance.reason.starts_with(DRAIN_PREFIX) => sight.rank = Rank::Broken,
            State::Out => {}
            State::Down | State::Failed => {
                let reason = match instance.reason.as_str() {
                    "" => String::new(),
                    reason => format!(": {reason}"),
                };
                sight.trouble = Some(format!("'{}' is down{reason}", instance.id));
                sight.rank = Rank::Broken;
            }
        }
    }
    if sight.rank == Rank::Normal && sight.serving.is_empty() && !sight.offered.is_empty() {
        sight.rank = Rank::Idle;
    }
    if !is_alive || !host.present {
        sight.is_reliable = false;
        sight.rank = Rank::Idle;
        sight.trouble = Some(match is_alive {
            true => "it keeps failing and returning".to_owned(),
            false => "it has failed or is cut off".to_owned(),
        });
    }
    sight
}
