//! The lives of nodes: how they start, crash, come back, move, stop for a while, and end.

use std::time::Duration;

use serf_core::snapshot::State as Snapshot;
use serf_core::{Instant, Name, Node, Params, StateScope, Status};

use crate::check::{Deed, What};
use crate::disk::Disk;
use crate::event::{Occurrence, Op};
use crate::host::State;
use crate::rng::{Domain, derive};
use crate::stream::Segment;
use crate::world::{World, new_home};

/// The wall time at which every world begins: 1 January 2026.
const WALL_ORIGIN: Duration = Duration::from_secs(1_767_225_600);

/// What a node knows when it starts.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Memory<'a> {
    Empty,
    /// All that another node knows, which holds it as alive.
    Of(&'a Node),
    Snapshot(&'a Snapshot),
}

impl World {
    /// Adds a node with the settings of the world. It is down until it is started.
    pub fn add(&mut self) -> usize {
        self.push_host(self.params.clone())
    }

    /// Sets a node's settings for its next start.
    pub fn set_params(&mut self, node: usize, params: Params) {
        self.hosts[node].params = params;
    }

    /// Starts a stopped node with the same name and address, no state and a new seed.
    ///
    /// The node has no peers until it joins. Does nothing if it is already running.
    pub fn start(&mut self, node: usize) {
        self.start_with(node, Memory::Empty);
    }

    /// The same, with what the node knows from elsewhere. False if it knows somebody from a
    /// snapshot, but nobody to find back to.
    pub(crate) fn start_with(&mut self, node: usize, memory: Memory<'_>) -> bool {
        if !matches!(self.state(node), State::Down | State::Left) {
            return true;
        }
        let last_word = self.highest_incarnation(node);
        self.set_translated(node, self.hosts[node].translated.is_some());
        self.clusters.start(node);
        self.take_up_name(node);
        let host = &mut self.hosts[node];
        host.last_word = last_word;
        let seed = derive(self.seed, Domain::Node, node as u64, host.starts);
        let faults = &mut self.network.faults;
        faults.restarts += u64::from(host.starts > 0);
        faults.late_starts += u64::from(host.starts == 0 && self.now > Instant::ZERO);
        host.starts += 1;
        host.tick_due = false;
        host.state = State::Running;
        host.off = false;
        host.leaving = false;
        host.seeds.clear();
        host.seeks = false;
        host.returns = None;
        host.started = self.now;
        let identity = host.identity.clone();
        let params = host.params.clone();
        let now = host.clock.local(self.now);
        let make = match &mut host.journal {
            Some(journal) => {
                journal.clear();
                Node::recorded
            }
            None => Node::new,
        };
        let twin = match memory {
            Memory::Of(known) => known.twin(&identity.name, seed, now),
            Memory::Empty | Memory::Snapshot(_) => None,
        };
        let mut node_itself = twin.unwrap_or_else(|| {
            make(identity, params.clone(), seed, now)
                .expect("the identities of a world are in order")
                .with_pool(self.profiles.clone())
        });
        if let Some(keys) = &host.keyring {
            node_itself = node_itself.with_keyring(keys.clone());
        }
        let snapshot = match memory {
            Memory::Snapshot(snapshot) => Some(snapshot),
            Memory::Empty | Memory::Of(_) => None,
        };
        node_itself.set_wall_time(WALL_ORIGIN + now.since(Instant::ZERO), now);
        let (mut finds_back, mut restored) = (true, None);
        if let Some(snapshot) = snapshot {
            node_itself.restore(snapshot);
            restored = host
                .disk
                .as_ref()
                .and_then(|it| it.restore_key_values(&mut node_itself, now));
            finds_back = node_itself.rejoin(now).is_ok();
        } else if let Some(disk) = &mut host.disk {
            **disk = Disk::of(&node_itself);
        }
        host.node = Some(Box::new(node_itself));
        self.note_op(node, Deed::Start);
        let params = &params;
        self.observe(node, What::Started { params, snapshot });
        if let Some(batch) = &restored {
            let scope = StateScope::Local;
            self.observe(node, What::Wrote { scope, batch });
        }
        self.drain(node, false);
        finds_back
    }

    /// Makes a node write a snapshot from its next start, for [`World::restore`]. A crash can lose
    /// the last half second of it.
    pub fn keep_snapshot(&mut self, node: usize) {
        let disk = &mut self.hosts[node].disk;
        disk.get_or_insert_with(|| Box::new(Disk::empty()));
    }

    /// Makes a node record a [journal](World::journal) from its next start.
    pub fn record(&mut self, node: usize) {
        self.hosts[node].journal.get_or_insert_default();
    }

    /// Returns a node's journal since its last start, for a [replay](crate::replay::Replay), or
    /// `None` if it is not recording.
    #[must_use]
    pub fn journal(&self, node: usize) -> Option<&[u8]> {
        self.hosts[node].journal.as_deref()
    }

    /// Crashes a node together with its host. Until it starts again, connections to it time out
    /// instead of being refused or reset.
    pub fn power_off(&mut self, node: usize) {
        self.hosts[node].off = true;
        self.crash(node);
    }

    /// Kills a node's process. Its state is lost and its streams are reset. Datagrams in flight
    /// still arrive.
    ///
    /// ```
    /// # use std::time::Duration;
    /// let mut world = serf_sim::World::builder(1).nodes(3).joined().build();
    /// world.crash(2);
    /// world.run_until_converged(Duration::from_secs(60))?;
    /// assert_eq!(world.holders(2, serf_core::Status::Failed), 2);
    /// world.restore(2);
    /// world.run_until_converged(Duration::from_secs(60))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn crash(&mut self, node: usize) {
        if matches!(self.state(node), State::Running | State::Paused) {
            self.note_op(node, Deed::Crash);
            self.network.faults.crashes += 1;
            self.remember(node);
            self.end(node, State::Down);
            self.hosts[node].node = None;
            self.hosts[node].said = 0;
        }
    }

    /// What a crashed node's disk would tell: whom it knew, and its own last word.
    fn remember(&mut self, node: usize) {
        const REMEMBERED: usize = 8;
        let Some(it) = self.node(node) else {
            return;
        };
        let last_word = it.local().incarnation();
        let keyring = it.keyring().cloned();
        let alive = |member: &serf_core::Member| member.status() == Status::Alive;
        let mut known: Vec<usize> = it
            .members()
            .filter(alive)
            .filter_map(|member| self.node_at(member.addr()))
            .filter(|known| *known != node)
            .collect();
        known.sort_unstable();
        // Not the first ones: all nodes that come back would ask the same few.
        let turn = if known.is_empty() {
            0
        } else {
            node % known.len()
        };
        known.rotate_left(turn);
        known.truncate(REMEMBERED);
        known.shrink_to_fit();
        let host = &mut self.hosts[node];
        host.remembered = known;
        host.keyring = keyring;
        host.last_word = host.last_word.max(last_word);
    }

    /// Restarts a stopped node and rejoins its cluster, retrying until a peer answers.
    ///
    /// A node that [keeps a snapshot](World::keep_snapshot) restores its clocks and peers from it.
    /// Any other node [starts](World::start) empty, and joins through some of its former peers and
    /// a node that stayed up.
    pub fn restore(&mut self, node: usize) {
        if !matches!(self.state(node), State::Down | State::Left) {
            return;
        }
        if let Some(disk) = &mut self.hosts[node].disk {
            let snapshot = disk.open();
            return self.restore_from(node, &snapshot);
        }
        self.start(node);
        let mut seeds = std::mem::take(&mut self.hosts[node].remembered);
        self.network.faults.restores += u64::from(!seeds.is_empty());
        let door = self.stayer(node);
        if door != node && !seeds.contains(&door) {
            seeds.push(door);
        }
        self.ask_to_join(node, seeds, false);
    }

    fn restore_from(&mut self, node: usize, snapshot: &Snapshot) {
        self.network.faults.snapshots += 1;
        let door = vec![self.stayer(node)];
        if self.start_with(node, Memory::Snapshot(snapshot)) {
            // Those that it knew may all be away.
            self.hosts[node].seeds = door;
            self.hosts[node].seeks = true;
        } else if self.len() > 1 {
            self.ask_to_join(node, door, false);
        }
    }

    /// Moves a stopped node to a new address. The old one becomes unreachable.
    pub fn relocate(&mut self, node: usize) {
        if matches!(self.state(node), State::Down | State::Left) {
            let home = new_home(self.homes.len());
            self.homes.insert(home, node);
            self.hosts[node].identity.addr = home;
            self.hosts[node].moved = true;
            self.network.faults.moves += 1;
        }
    }

    /// Gives a stopped node a new name, such as `node-3-b1`.
    pub fn rename(&mut self, node: usize) {
        if matches!(self.state(node), State::Down | State::Left) {
            let name = format!("node-{node}-b{}", self.hosts[node].starts);
            let name = Name::new(&name).expect("short enough");
            if *self.name(node) == name {
                // It has not been up since it took that name.
                return;
            }
            self.index_of.insert(name.clone(), node);
            let old = std::mem::replace(&mut self.hosts[node].identity.name, name);
            self.give_up_name(node, &old);
            self.hosts[node].last_word = 0;
            self.network.faults.renames += 1;
        }
    }

    /// Sets a node's clock drift in parts per million, from -900,000 (slow) to 1,000,000 (fast).
    pub fn set_clock_rate(&mut self, node: usize, ppm: i32) {
        self.note_op(node, Deed::SetClockRate);
        self.network.faults.clock_drifts += u64::from(ppm != 0);
        let now = self.now;
        self.hosts[node].clock.set_rate(now, ppm);
        // Its deadline is another one now.
        self.drain(node, false);
    }

    /// Calls [`World::crash`] and [`World::start`] in the same instant.
    pub fn restart(&mut self, node: usize) {
        self.crash(node);
        self.start(node);
    }

    /// Suspends a node, as a debugger or hypervisor would. Datagrams queue up to the size of a
    /// socket buffer.
    pub fn pause(&mut self, node: usize) {
        if self.state(node) == State::Running {
            self.note_op(node, Deed::Pause);
            self.network.faults.pauses += 1;
            self.hosts[node].state = State::Paused;
        }
    }

    /// Resumes a paused node. Like an adapter, it reads a batch of queued inputs before it runs its
    /// timers.
    pub fn resume(&mut self, node: usize) {
        if self.state(node) != State::Paused {
            return;
        }
        self.note_op(node, Deed::Resume);
        self.hosts[node].state = State::Running;
        if self.hosts[node].blocked {
            // Messages wait on, but deadlines do not.
            if self.hosts[node].alarm.deadline() <= self.now {
                self.tick(node);
            }
            return;
        }
        self.work_off_backlog(node);
    }

    /// Takes the machine's side of the end of a process: its sockets close.
    pub(crate) fn end(&mut self, node: usize, state: State) {
        // What it has sent is with its machine already.
        self.release(node);
        let host = &mut self.hosts[node];
        if let Some(disk) = &mut host.disk {
            disk.end(state == State::Left, self.now);
        }
        host.state = state;
        host.ended = self.now;
        host.leaving = false;
        let returns = host.returns.take().filter(|_| state == State::Left);
        host.backlog_datagrams = 0;
        let backlog = std::mem::take(&mut host.backlog);
        let streams = std::mem::take(&mut host.streams);
        for (connection, side) in streams.into_values() {
            self.abort_stream(connection, side);
            if !self.hosts[node].off {
                self.send_segment(connection, side.other(), Segment::Reset);
            }
        }
        // Segments that waited in the backlog are dealt with as those that find nobody.
        for occurrence in backlog {
            match occurrence {
                Occurrence::Datagram { payload, .. } => self.pool.give(payload),
                other => self.happen(other),
            }
        }
        self.pass_on_name(node);
        self.views_changed = true;
        if let Some(replay) = returns {
            // Others may be ahead by as much.
            let after = Duration::from_nanos(self.reach());
            self.schedule(after, Op::ComeBack { node, replay });
        }
    }
}
