//! Starting and stopping the process of a node.

use std::time::Duration;

use serf_core::snapshot::State as Snapshot;
use serf_core::{Instant, Node, StateWrites, Status};

use super::disk::Disk;
use super::{Directory, Host, Hosts, State};
use crate::rng::{Domain, derive};

/// The wall time at which every world begins: 1 January 2026.
const WALL_ORIGIN: Duration = Duration::from_secs(1_767_225_600);

/// The number of peers that a crashed node without a snapshot rejoins through.
const REMEMBERED_PEERS: usize = 8;

/// What a node knows when it starts.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Memory<'a> {
    Empty,
    /// The member table of another node, which lists this one as alive.
    Of(&'a Node),
    Snapshot(&'a Snapshot),
}

impl<'a> Memory<'a> {
    pub(crate) fn snapshot(self) -> Option<&'a Snapshot> {
        match self {
            Self::Snapshot(snapshot) => Some(snapshot),
            Self::Empty | Self::Of(_) => None,
        }
    }
}

/// What a node recovered from its snapshot.
#[derive(Debug, Default)]
pub(crate) struct Recovered {
    /// The snapshot lists no peer to rejoin through.
    pub(crate) has_no_peers: bool,
    /// The node's own keys.
    pub(crate) keys: Option<StateWrites>,
}

impl Hosts {
    /// Starts the node of a stopped host. The caller drains it.
    pub(crate) fn start(
        &mut self,
        index: usize,
        memory: Memory<'_>,
        seed: u64,
        now: Instant,
    ) -> Recovered {
        self.clusters.start(index);
        let host = &mut self.all[index];
        let seed = derive(seed, Domain::Node, index as u64, host.starts);
        host.reset(now);
        let wall_time = host.wall_time(now);
        let now = host.clock.local(now);
        let fork = match memory {
            Memory::Of(template) => template.clone_as(&host.identity.name, seed, now),
            Memory::Empty | Memory::Snapshot(_) => None,
        };
        let create = match host.journal {
            Some(_) => Node::recorded,
            None => Node::new,
        };
        let mut node = fork.unwrap_or_else(|| {
            let node = create(host.identity.clone(), host.params.clone(), seed, now)
                .expect("a world's identities are valid")
                .with_pool(self.profiles.clone());
            // Like an agent, a deployed node advertises a run id.
            match self.attended || self.has_application || host.seeds.is_some() {
                true => node.with_run_id(host.starts as u32),
                false => node,
            }
        });
        if host.predates_batches {
            node = node.without_batches();
        }
        if host.models_hashicorp {
            node = node.without_lag();
        }
        if let Some(keys) = &host.keyring {
            node = node.with_keyring(keys.clone());
        }
        if host.has_rule {
            node.enable_admission();
        }
        node.pause_messages(host.is_queue_full());
        node.set_wall_time(wall_time, now);
        let mut recovered = Recovered::default();
        if let Some(snapshot) = memory.snapshot() {
            let disk = host.disk.as_ref();
            recovered.keys = disk.and_then(|disk| disk.restore(&mut node, snapshot, now));
            recovered.has_no_peers = node.rejoin(now).is_err();
        } else if let Some(disk) = &mut host.disk {
            let full = disk.full;
            **disk = Disk::of(&node);
            disk.full = full;
        }
        host.node = Some(Box::new(node));
        recovered
    }

    /// Runs a node that was created elsewhere on a stopped host. The caller drains it.
    pub(crate) fn adopt(&mut self, index: usize, node: Node, now: Instant) {
        self.clusters.start(index);
        self[index].reset(now);
        self[index].node = Some(Box::new(node));
    }

    /// Saves what outlives the crash of a node: its incarnation and a few peers.
    pub(crate) fn prepare_crash(&mut self, index: usize, directory: &Directory) {
        let Some(node) = &self[index].node else {
            return;
        };
        let incarnation = node.local().incarnation();
        let view = (node.view_digest(), directory.version());
        if self.last_view.0 != view {
            let alive = node.members().filter(|it| it.status() == Status::Alive);
            let mut nodes =
                Vec::from_iter(alive.filter_map(|it| directory.node_at(self, it.addr())));
            nodes.sort_unstable();
            self.last_view = (view, nodes);
        }
        let peers = self.last_view.1.iter().copied().filter(|&it| it != index);
        // Otherwise all restarted nodes would contact the same few peers.
        let count = peers.clone().count();
        let peers = peers.cycle().skip(index.checked_rem(count).unwrap_or(0));
        let host = &mut self.all[index];
        host.rejoin.former_peers = peers.take(count.min(REMEMBERED_PEERS)).collect();
        host.past_incarnation = host.past_incarnation.max(incarnation);
    }
}

impl Host {
    fn reset(&mut self, now: Instant) {
        self.past_incarnation = self.highest_incarnation();
        self.starts += 1;
        self.started = now;
        self.is_founder = false;
        self.state = State::Running;
        self.tick_due = false;
        self.off = false;
        self.leaving = false;
        self.wall_jumped = false;
        self.watched = false;
        self.send_errors = 0;
        self.rejoin.reset();
        if let Some(journal) = &mut self.journal {
            journal.clear();
        }
    }

    /// Ends the process, with `State::Down` or `State::Left`. The caller closes its sockets.
    pub(crate) fn stop(&mut self, state: State, now: Instant) {
        if state == State::Left {
            self.close_files(now);
        } else if let Some(disk) = &mut self.disk {
            disk.end(false, now);
        }
        if let Some(node) = &self.node {
            self.keyring = node.keyring().cloned();
        }
        self.state = state;
        self.ended = now;
        self.holds.release(now);
        self.commands.clear();
        self.leaving = false;
    }

    /// Writes everything that a process saves on a clean stop.
    pub(crate) fn close_files(&mut self, now: Instant) {
        if let (Some(disk), Some(node)) = (&mut self.disk, &self.node) {
            disk.close(node, now);
        }
    }

    /// Returns the time since 1970 that the wall clock shows.
    pub(crate) fn wall_time(&self, now: Instant) -> Duration {
        let correct = WALL_ORIGIN + self.clock.local(now).since(Instant::ZERO);
        let offset = Duration::from_millis(self.wall_offset.unsigned_abs());
        if self.wall_offset < 0 {
            correct.saturating_sub(offset)
        } else {
            correct + offset
        }
    }

    /// Passes a jump of the wall clock on to the node, if it is running.
    pub(crate) fn sync_wall_clock(&mut self, now: Instant) {
        let jumped = self.wall_jumped;
        let wall_time = self.wall_time(now);
        let now = self.clock.local(now);
        if let Some(node) = self.running().filter(|_| jumped) {
            node.set_wall_time(wall_time, now);
            self.wall_jumped = false;
        }
    }

    /// Writes the snapshot and the journal, after the node has been drained.
    #[inline(never)]
    pub(crate) fn persist(&mut self, now: Instant) {
        if let (Some(disk), Some(node), State::Running) = (&mut self.disk, &self.node, self.state) {
            disk.settled(node, now);
        }
        if let (Some(journal), Some(node)) = (&mut self.journal, &mut self.node) {
            node.take_journal(journal);
        }
    }

    /// Returns the highest incarnation that the node has had under its current name.
    pub(crate) fn highest_incarnation(&self) -> u32 {
        let current = self.node.as_ref().map_or(0, |node| node.incarnation());
        self.past_incarnation.max(current)
    }
}
