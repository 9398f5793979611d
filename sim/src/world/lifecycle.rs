//! Starting, stopping, suspending and slowing nodes.

use std::time::Duration;

use serf_core::snapshot::State as Snapshot;
use serf_core::{Instant, StateScope};

use super::World;
use super::hosting::Notice;
use super::{Operation, What};
use crate::engine::event::{Occurrence, Op, Planned};
use crate::hosts::{Memory, SeedList, State};
use crate::network::link::nanos;

impl World {
    /// Starts a stopped node with the same name and address, no state and a new seed.
    ///
    /// The node has no peers until it joins. Does nothing if it is already running.
    pub fn start(&mut self, node: usize) {
        self.start_with(node, Memory::Empty);
    }

    /// Starts a stopped node. Returns `false` if its snapshot lists no peer to rejoin through.
    pub(super) fn start_with(&mut self, node: usize, memory: Memory<'_>) -> bool {
        if self.hosts[node].is_up() {
            return true;
        }
        self.set_translated(node, self.hosts[node].translated.is_some());
        self.directory.claim_name(&self.hosts, node);
        let is_first = self.hosts[node].starts == 0;
        let now = self.now();
        if !is_first {
            self.network.faults.restarts += 1;
        } else if now > Instant::ZERO {
            self.network.faults.late_starts += 1;
        }
        let recovered = self.hosts.start(node, memory, self.seed, now);
        self.record_operation(node, Operation::Start);
        let params = &self.hosts[node].params.clone();
        let snapshot = memory.snapshot();
        self.observe(node, What::Started { params, snapshot });
        if let Some(batch) = &recovered.keys {
            let scope = StateScope::Local;
            self.observe(node, What::Wrote { scope, batch });
        }
        let joined = matches!(memory, Memory::Of(_));
        self.notify(node, Notice::Started { joined });
        self.drain(node, false);
        !recovered.has_no_peers
    }

    /// Crashes a node together with its host. Until it starts again, connections to it time out
    /// instead of being refused or reset.
    pub fn power_off(&mut self, node: usize) {
        self.network.faults.power_losses += u64::from(self.hosts[node].is_up());
        self.hosts[node].off = true;
        self.hosts[node].tenant.power_losses += 1;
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
        let lingers = std::mem::take(&mut self.hosts[node].tenant.lingers);
        if self.hosts[node].is_up() {
            self.network.faults.crashes += 1;
            self.kill(node);
            self.notify_end(node, Notice::Crashed);
        } else if lingers {
            self.end_grace(node);
            self.notify_end(node, Notice::Crashed);
        }
    }

    /// Stops a node without leaving, as `Handle::shutdown` does. Peers see a crash, but its
    /// [snapshot](World::keep_snapshot) is complete and includes the event cursors.
    pub fn shut_down(&mut self, node: usize) {
        if self.hosts[node].is_up() {
            self.network.faults.shutdowns += 1;
            self.hosts[node].close_files(self.engine.now());
            self.kill(node);
            self.notify_end(node, Notice::Stopped);
        }
    }

    pub(super) fn kill(&mut self, node: usize) {
        self.drop_waiting_work(node);
        self.hosts[node].commands.clear();
        self.record_operation(node, Operation::Crash);
        self.hosts.prepare_crash(node, &self.directory);
        self.stop(node, State::Down);
        self.hosts[node].node = None;
    }

    /// Ends the process of a node that has crashed or left.
    pub(super) fn stop(&mut self, node: usize, state: State) {
        // Held messages have already been handed to the operating system.
        self.sockets().release(node);
        self.hosts[node].stop(state, self.engine.now());
        for input in self.sockets().close_all(node) {
            match input {
                Occurrence::Datagram { payload, .. } => self.network.buffers.give(payload),
                // The segment arrives at a closed socket.
                segment => self.dispatch_rare(segment),
            }
        }
        self.directory.release_name(&self.hosts, node);
        self.observers.views_changed = true;
        self.observers.truth_changed = true;
        if !self.hosts[node].tenant.lingers {
            self.end_grace(node);
        }
        if let (Some(replay), State::Left) = (self.hosts[node].rejoin.after_leave.take(), state) {
            // The new process starts after the old one has ended.
            let after = Duration::from_nanos(self.network.min_latency());
            self.schedule(after, Op::ComeBack { node, replay });
        }
    }

    /// Calls [`World::crash`] and [`World::start`] in the same instant.
    pub fn restart(&mut self, node: usize) {
        self.crash(node);
        self.start(node);
    }

    /// Configures a node's seeds, like the agent's `retry_join`. A running node joins through them at
    /// once. An empty list removes them.
    ///
    /// With `by_name`, a seed stands for that node's address at the time of each dial; otherwise for
    /// its present address. After [`World::restore`] and [`World::come_back`], a node with seeds has
    /// only these and its snapshot to find its cluster.
    ///
    /// ```
    /// # use std::time::Duration;
    /// let mut world = serf_sim::World::builder(1).nodes(3).joined().build();
    /// (0..3).for_each(|node| world.set_seeds(node, &[0], false));
    /// world.leave(0)?;
    /// world.run_for(Duration::from_secs(60))?;
    /// world.restore(0);
    /// world.run_until_converged(Duration::from_secs(10))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_seeds(&mut self, node: usize, seeds: &[usize], by_name: bool) {
        self.configure_seeds(node, seeds, by_name);
        self.join_seeds(node, false);
    }

    /// Like [`World::set_seeds`], for a node that has already joined.
    pub(crate) fn configure_seeds(&mut self, node: usize, seeds: &[usize], by_name: bool) {
        let list = match by_name {
            true => SeedList::Names(seeds.to_vec()),
            false => SeedList::Addresses(seeds.iter().map(|it| self.address_of(*it)).collect()),
        };
        if let Some(running) = &mut self.hosts[node].node {
            running.set_seeds(list.config(false));
        }
        self.hosts[node].seeds = (!seeds.is_empty()).then(|| Box::new(list));
    }

    /// Joins through a node's configured seeds. Returns `false` if it has none and needs help.
    fn join_seeds(&mut self, node: usize, replay: bool) -> bool {
        let Some(seeds) = self.hosts[node].seeds.as_ref().map(|it| it.config(replay)) else {
            return self.hosts[node].joins_itself;
        };
        let addrs = self.hosts.seed_addresses(node);
        let operation = if replay {
            Operation::JoinReplaying
        } else {
            Operation::Join
        };
        // If this attempt fails, the node redials automatically.
        let _ = self.command(node, operation, |it, now| {
            it.set_seeds(seeds);
            it.join_any(&addrs, replay, now)
        });
        true
    }

    /// Restarts a stopped node and rejoins its cluster, retrying until a peer answers.
    ///
    /// A node that [keeps a snapshot](World::keep_snapshot) restores its clocks and peers from it.
    /// Any other node [starts](World::start) empty. Without [seeds](World::set_seeds), it joins through
    /// some of its former peers and a node that stayed up.
    pub fn restore(&mut self, node: usize) {
        if self.hosts[node].is_up() {
            return;
        }
        if let Some(disk) = &mut self.hosts[node].disk {
            let snapshot = disk.open();
            return self.restore_from(node, &snapshot);
        }
        self.start(node);
        if self.join_seeds(node, false) {
            self.network.faults.restores += 1;
            return;
        }
        let mut seeds = std::mem::take(&mut self.hosts[node].rejoin.former_peers);
        self.network.faults.restores += u64::from(!seeds.is_empty());
        self.hosts.add_live_peer(node, &mut seeds, &self.network);
        self.rejoin(node, seeds, false);
    }

    fn restore_from(&mut self, node: usize, snapshot: &Snapshot) {
        self.network.faults.snapshots += 1;
        let seeds = vec![self.hosts.live_peer(node, &self.network)];
        let outcomes = self.hosts[node].outcomes.len();
        let has_peers = self.start_with(node, Memory::Snapshot(snapshot));
        if self.join_seeds(node, false) {
            return;
        }
        if has_peers {
            // The peers in the snapshot may all be gone.
            let rejoin = &mut self.hosts[node].rejoin;
            rejoin.seeds = seeds;
            rejoin.any_peer = true;
            // If none of their addresses exists any more, the join has already failed.
            if self.hosts[node].outcomes.len() > outcomes {
                self.retry_join(node);
            }
        } else if self.len() > 1 {
            self.rejoin(node, seeds, false);
        }
    }

    /// Starts a stopped node without state, and joins through its [seeds](World::set_seeds) or, if it
    /// has none, through a node that stayed up.
    ///
    /// `replay` requests earlier user events. A leaving node restarts once it has left, and a
    /// running node only joins.
    pub fn come_back(&mut self, node: usize, replay: bool) {
        if self.hosts[node].leaving {
            self.hosts[node].rejoin.after_leave = Some(replay);
            return;
        }
        let host = &mut self.hosts[node];
        host.tenant.lost_disks += u64::from(!host.is_up());
        self.start(node);
        if self.join_seeds(node, replay) {
            return;
        }
        let mut seeds = vec![self.hosts.live_peer(node, &self.network)];
        self.hosts.add_live_peer(node, &mut seeds, &self.network);
        self.rejoin(node, seeds, replay);
    }

    /// Joins through `seeds`, or through any live peer if none of them answers.
    fn rejoin(&mut self, node: usize, seeds: Vec<usize>, replay: bool) {
        self.hosts[node].rejoin.any_peer = true;
        let join = Op::join(node, seeds, replay);
        if self.hosts.has_application {
            // The application runs first, and may turn out to join by itself.
            self.schedule(Duration::ZERO, join);
        } else {
            self.apply(join);
        }
    }

    /// Schedules the retry of a join that reached no seed, if one is planned.
    pub(super) fn retry_join(&mut self, node: usize) {
        if let Some((after, join)) = self.hosts.retry_join(node, self.seed, &self.network) {
            self.schedule(after, join);
        }
    }

    /// Suspends a node, as a debugger or hypervisor would. Datagrams queue up to the size of a
    /// socket buffer.
    pub fn pause(&mut self, node: usize) {
        let host = &mut self.hosts[node];
        host.negligible.pause = self.is_negligible && host.is_awake();
        if self.state(node) == State::Running {
            self.record_operation(node, Operation::Pause);
            self.network.faults.pauses += 1;
            self.hosts[node].state = State::Paused;
            self.hosts[node].update_holds(self.engine.now());
        }
    }

    /// Resumes a paused node. Like an adapter, it reads several queued inputs before it runs its
    /// timers.
    pub fn resume(&mut self, node: usize) {
        if self.state(node) != State::Paused {
            return;
        }
        self.drop_work_in_outage(node);
        self.record_operation(node, Operation::Resume);
        self.hosts[node].state = State::Running;
        self.hosts[node].update_holds(self.engine.now());
        self.hosts[node].sync_wall_clock(self.engine.now());
        for op in std::mem::take(&mut self.hosts[node].commands) {
            self.engine.schedule(Duration::ZERO, Planned::Once(op));
        }
        self.notify(node, Notice::Ready);
        if self.hosts[node].blocked {
            self.tick_if_due(node);
        } else {
            self.read_backlog(node);
        }
    }

    /// Delays all messages to and from a node until [`World::unblock`].
    ///
    /// Incoming datagrams queue up to the size of a socket buffer. Unlike a paused node, a blocked
    /// node keeps running its timers, so it suspects its peers.
    pub fn block(&mut self, node: usize) {
        let host = &mut self.hosts[node];
        host.negligible.block = self.is_negligible && (!host.blocked || host.negligible.block);
        let up = host.is_up();
        if up && !self.hosts[node].blocked {
            self.record_operation(node, Operation::Block);
            self.network.faults.blocks += 1;
            self.hosts[node].blocked = true;
            self.hosts[node].update_holds(self.engine.now());
        }
    }

    /// Releases a blocked node's messages, outgoing ones first.
    pub fn unblock(&mut self, node: usize) {
        if !self.hosts[node].blocked {
            return;
        }
        self.record_operation(node, Operation::Unblock);
        self.sockets().release(node);
        self.hosts[node].update_holds(self.engine.now());
        if self.state(node) == State::Running {
            self.read_backlog(node);
        }
    }

    /// Sets a node's processing time per input. `None` removes the delay.
    ///
    /// Datagrams queue up to the size of a socket buffer. Timers run when the queue is empty, or
    /// after 128 inputs.
    pub fn set_cpu(&mut self, node: usize, per_input: Option<Duration>) {
        self.record_operation(node, Operation::SetCpu);
        self.network.faults.slow_downs += u64::from(per_input.is_some());
        let host = &mut self.hosts[node];
        host.slow_down(per_input.map(nanos));
        host.negligible.slowness = self.is_negligible;
        host.update_holds(self.engine.now());
        if per_input.is_none() && self.hosts[node].is_reading() {
            self.read_backlog(node);
        }
    }

    /// Sets a host's wall clock ahead by `millis`, or behind if that is negative. The offset
    /// persists across restarts. Timers are unaffected.
    pub fn set_wall_clock_offset(&mut self, node: usize, millis: i64) {
        self.network.faults.wrong_wall_clocks += u64::from(millis != 0);
        let host = &mut self.hosts[node];
        host.wall_offset = millis;
        host.wall_jumped = true;
        host.sync_wall_clock(self.engine.now());
    }

    /// Sets whether a node's queue of direct messages is full. This persists across restarts.
    /// Senders retry, and then fail with [`QueueFull`](serf_core::StreamFailure::QueueFull).
    pub fn set_queue_full(&mut self, node: usize, full: bool) {
        let now = self.engine.now();
        let host = &mut self.hosts[node];
        if full == host.is_queue_full() {
            return;
        }
        self.network.faults.full_queues += u64::from(full);
        host.queue_full_until = Some(if full { Instant::FAR_FUTURE } else { now });
        if let Some(node) = &mut host.node {
            node.pause_messages(full);
        }
    }

    /// Sets a node's clock drift in parts per million, from -900,000 (slow) to 1,000,000 (fast).
    pub fn set_clock_rate(&mut self, node: usize, ppm: i32) {
        self.record_operation(node, Operation::SetClockRate);
        self.network.faults.clock_drifts += u64::from(ppm != 0);
        let now = self.engine.now();
        self.hosts[node].clock.set_rate(now, ppm);
        // The new rate moves the deadlines of the node and its application in simulated time.
        self.notify(node, Notice::Ready);
        self.drain(node, false);
    }
}
