//! Commands are rejected only for a reason, and those that are accepted end.

use std::time::Duration;

use serf_core::{CommandError, Config, Instant, Node, Status};

use crate::check::{Check, Observation, Operation, Tally, Verdict, What};
use crate::world::World;

/// Probe intervals, on top of the stream timeouts, within which a command ends.
const COMPLETION_PROBES: u32 = 60;

/// Checks the commands of a scenario whose arguments are all valid.
///
/// - A node rejects a command only because of its state or its load, never for its arguments.
/// - At a healthy node, each join, force-leave, tag update, key operation and direct message has
///   exactly one outcome, and a leave ends.
#[derive(Debug, Clone, Default)]
pub struct Commands {
    /// By node.
    pending: Vec<Pending>,
    accepted: u64,
    rejected: u64,
}

#[derive(Debug, Clone, Copy, Default)]
struct Pending {
    /// The length of the host's list of outcomes once all commands have ended.
    outcomes: usize,
    /// Whether the node may also have joined the peers in its snapshot.
    may_rejoin: bool,
    last_command: Instant,
    /// The bytes of its streams when it last had no command in progress.
    streamed_before: u64,
}

/// Returns `true` if the node's state explains the error.
fn is_explained(error: &CommandError, node: Option<&Node>, leaving: bool) -> bool {
    match error {
        CommandError::NotRunning | CommandError::AlreadyLeaving => {
            leaving || node.is_none_or(Node::is_stopped)
        }
        CommandError::UnknownMember { name } => node.is_none_or(|it| it.member(name).is_none()),
        CommandError::MemberGone { status, .. } => *status != Status::Alive,
        CommandError::Overloaded => node.is_none_or(Node::is_congested),
        CommandError::NoQueries { spoken } => *spoken < 4,
        CommandError::NoMessages { .. } | CommandError::Busy { .. } | CommandError::NoSeeds => true,
        _ => false,
    }
}

impl Check for Commands {
    describe! { "valid commands are accepted and end", STARTED | OPERATIONS | SENT }

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        use Operation::*;

        let world = seen.world;
        let node = seen.node;
        self.pending.resize(world.len(), Pending::default());
        match seen.what {
            What::Started { snapshot, .. } => {
                self.pending[node].outcomes = world.hosts[node].outcomes.len();
                self.pending[node].may_rejoin = snapshot.is_some();
            }
            What::Done(Join | JoinReplaying | Leave | ForceLeave | SetTags | Send)
            | What::Done(InstallKey | UseKey | RemoveKey | ListKeys) => {
                self.accepted += 1;
                self.pending[node].outcomes += 1;
                self.pending[node].last_command = seen.at;
            }
            What::Rejected(error) => {
                self.rejected += 1;
                if !is_explained(error, world.node(node), world.hosts[node].leaving) {
                    bail!("node {node} rejected a command: {error}");
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn verify(&mut self, world: &World) -> Verdict {
        for (node, pending) in self.pending.iter_mut().enumerate() {
            let host = &world.hosts[node];
            let streamed = host.usage.stream_bytes_sent + host.usage.stream_bytes_received;
            if host.outcomes.len() >= pending.outcomes {
                pending.streamed_before = streamed;
            }
            // A transfer may be as slow as the documented minimum.
            let transfers =
                Duration::from_secs(streamed - pending.streamed_before) / Config::MIN_STREAM_RATE;
            // A join may connect and exchange state in both wire formats.
            let limit = 4 * host.params.stream_timeout
                + transfers
                + COMPLETION_PROBES * host.params.probe_interval;
            let on_time = host.is_reading() && host.cpu.is_none() && host.clock.error() == 0;
            if !on_time || world.now() <= pending.last_command.max(host.disturbed) + limit {
                continue;
            }
            if host.leaving {
                bail!("node {node} has not left after {limit:?}");
            }
            let outcomes = host.outcomes.len();
            let expected = pending.outcomes;
            if !(expected..=expected + usize::from(pending.may_rejoin)).contains(&outcomes) {
                bail!("node {node} reported {outcomes} outcomes of commands, expected {expected}");
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![
            ("commands with an outcome", self.accepted),
            ("commands rejected", self.rejected),
        ]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn world() -> World {
        let builder = World::builder(1).nodes(3).joined();
        builder.check(Commands::default()).build()
    }

    #[test]
    fn a_command_without_an_outcome_fails() {
        let mut world = world();
        world.send(0, "node-1", b"").unwrap();
        assert_eq!(world.run_for(Duration::from_secs(120)), Ok(()));
        world.hosts[0].outcomes.clear();
        let found = world.run_for(Duration::from_secs(10)).unwrap_err().found;
        assert!(found.contains("0 outcomes"), "{found}");
    }

    #[test]
    fn a_command_that_is_rejected_for_its_arguments_fails() {
        let mut world = world();
        world.send(0, "nobody", b"").unwrap_err();
        assert_eq!(world.run_for(Duration::from_secs(1)), Ok(()));
        world.set_state(0, "", "", None).unwrap_err();
        let found = world.run_for(Duration::from_secs(1)).unwrap_err().found;
        assert!(found.contains("rejected a command"), "{found}");
    }
}
