//! The catalogue, reduced to what a roll-out decides by.

use std::collections::BTreeMap;

use serf_core::Status;

use crate::cluster::catalogue::{Directory, Host, State};
use crate::discovery::service::ROLLOUT_DRAIN;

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
    /// Why discovery does not list the member.
    pub(super) absence: Option<String>,
    pub(super) down: Vec<Down>,
    pub(super) rank: Rank,
}

/// An instance that is down.
#[derive(Debug, Clone)]
pub(super) struct Down {
    pub(super) id: String,
    pub(super) service: String,
    /// A sentence that names it, with the cause.
    pub(super) text: String,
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
            State::Out if instance.reason.starts_with(ROLLOUT_DRAIN) => sight.rank = Rank::Broken,
            State::Out => {}
            State::Down | State::Failed => {
                let reason = match instance.reason.as_str() {
                    "" => String::new(),
                    reason => format!(": {reason}"),
                };
                sight.down.push(Down {
                    id: instance.id.clone(),
                    service: instance.service.clone(),
                    text: format!("'{}' is down{reason}", instance.id),
                });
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
        sight.absence = Some(match is_alive {
            true => "it keeps failing and returning".to_owned(),
            false => "it has failed or is cut off".to_owned(),
        });
    }
    sight
}
