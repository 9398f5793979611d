//! What can be done to a world from outside: commands, and faults of the network.

use std::net::SocketAddr;
use std::time::Duration;

use serf_core::keyring::Keyring;
use serf_core::{
    CommandError, CommandId, Instant, KeyOperation, LamportTime, Node, QueryKey, QueryParams,
    RespondError, StateBatch, StateScope, Tags,
};

use crate::check::{Deed, NetworkDeed, What};
use crate::event::{Occurrence, Op, Planned};
use crate::host::State;
use crate::link::Link;
use crate::links::{Route, RouteId};
use crate::medium::{Regions, Uplink};
use crate::network::{Cut, CutId};
use crate::trace::Entry;
use crate::world::{NOBODY, World};

/// The number by which the trace knows it.
fn number(deed: Deed) -> u64 {
    match deed {
        Deed::Start => 1,
        Deed::Crash => 2,
        Deed::Pause => 3,
        Deed::Resume => 4,
        Deed::Join => 5,
        Deed::Leave => 6,
        Deed::ForceLeave => 7,
        Deed::SetTags => 8,
        Deed::SetCpu => 9,
        Deed::SetClockRate => 10,
        Deed::UserEvent => 11,
        Deed::Query => 12,
        Deed::Respond => 13,
        Deed::SetKeyring => 14,
        Deed::Block => 15,
        Deed::Unblock => 16,
        Deed::InstallKey => 17,
        Deed::UseKey => 18,
        Deed::RemoveKey => 19,
        Deed::ListKeys => 20,
        Deed::JoinReplaying => 21,
        Deed::Send => 22,
        Deed::SetState => 23,
        Deed::RemoveState => 24,
    }
}

impl World {
    // Commands.

    /// Makes a node join through `seeds`. [`World::outcome`] reports the result.
    ///
    /// ```
    /// # use std::time::Duration;
    /// let mut world = serf_sim::World::builder(1).nodes(3).joined().build();
    /// let new = world.add();
    /// world.start(new);
    /// world.join(new, &[0])?;
    /// world.run_until_converged(Duration::from_secs(60))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::join`].
    pub fn join(&mut self, node: usize, seeds: &[usize]) -> Result<CommandId, CommandError> {
        let addresses: Vec<SocketAddr> = seeds.iter().map(|seed| self.address_of(*seed)).collect();
        self.command(node, Deed::Join, |it, now| it.join(&addresses, now))
    }

    /// Like [`World::join`], but also replays the user events that the cluster still has.
    ///
    /// # Errors
    /// See [`World::join`].
    pub fn join_replaying(
        &mut self,
        node: usize,
        seeds: &[usize],
    ) -> Result<CommandId, CommandError> {
        let addresses: Vec<SocketAddr> = seeds.iter().map(|seed| self.address_of(*seed)).collect();
        self.command(node, Deed::JoinReplaying, |it, now| {
            it.join_replaying(&addresses, now)
        })
    }

    /// Makes a node leave gracefully and then stop.
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::leave`].
    pub fn leave(&mut self, node: usize) -> Result<CommandId, CommandError> {
        // Set before the command is drained: a node that knows nobody ends at once.
        let before = std::mem::replace(&mut self.hosts[node].leaving, true);
        let accepted = self.command(node, Deed::Leave, Node::leave);
        if accepted.is_err() {
            self.hosts[node].leaving = before;
        }
        accepted
    }

    /// Makes a node mark a failed member as left or, with `prune`, remove it.
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::force_leave`].
    pub fn force_leave(
        &mut self,
        node: usize,
        member: &str,
        prune: bool,
    ) -> Result<CommandId, CommandError> {
        self.command(node, Deed::ForceLeave, |it, now| {
            it.force_leave(member, prune, now)
        })
    }

    /// Replaces a node's tags until it restarts.
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::set_tags`].
    pub fn set_tags(&mut self, node: usize, tags: &Tags) -> Result<CommandId, CommandError> {
        let bytes = tags
            .iter()
            .map(|(key, value)| key.len() + value.len())
            .sum();
        self.observe(
            node,
            What::Submitted {
                bytes,
                stored: true,
            },
        );
        self.command(node, Deed::SetTags, |it, now| it.set_tags(tags, now))
    }

    /// Sets a key in a node's state, optionally with a TTL, and returns its version.
    ///
    /// ```
    /// # use std::time::Duration;
    /// let mut world = serf_sim::World::builder(1).nodes(3).joined().build();
    /// world.set_state(0, "shard", "7", None)?;
    /// world.run_for(Duration::from_secs(1))?;
    /// let copy = world.node(2).and_then(|node| node.state("node-0"));
    /// assert_eq!(copy.unwrap().get("shard"), Some("7"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::set_state`].
    pub fn set_state(
        &mut self,
        node: usize,
        key: &str,
        value: &str,
        ttl: Option<Duration>,
    ) -> Result<LamportTime, CommandError> {
        self.write_state(
            node,
            StateScope::Local,
            &StateBatch::new().set(key, value).ttl(ttl),
        )
    }

    /// Writes a batch to a node's keys or the cluster's, and returns its version.
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::write_state`].
    pub fn write_state(
        &mut self,
        node: usize,
        scope: StateScope,
        batch: &StateBatch,
    ) -> Result<LamportTime, CommandError> {
        let now = self.local(node);
        let running = self.hosts[node].running().ok_or(CommandError::NotRunning)?;
        let version = running.write_state(scope, batch, now)?;
        self.observe(node, What::Wrote { scope, batch });
        self.note_op(node, Deed::SetState);
        self.drain(node, false);
        Ok(version)
    }

    /// Removes a key from a node's state. Returns `false` if it was not set.
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::remove_state`].
    pub fn remove_state(&mut self, node: usize, key: &str) -> Result<bool, CommandError> {
        let now = self.local(node);
        let running = self.hosts[node].running().ok_or(CommandError::NotRunning)?;
        let removed = running.remove_state(key, now)?;
        if removed {
            let (scope, batch) = (StateScope::Local, &StateBatch::new().remove(key));
            self.observe(node, What::Wrote { scope, batch });
        }
        self.note_op(node, Deed::RemoveState);
        self.drain(node, false);
        Ok(removed)
    }

    /// Broadcasts a user event from a node, and returns its Lamport time.
    ///
    /// ```
    /// # use std::time::Duration;
    /// let mut world = serf_sim::World::builder(1).nodes(3).joined().build();
    /// world.log_events();
    /// world.user_event(0, "deploy", b"v2")?;
    /// world.run_for(Duration::from_secs(1))?;
    /// assert_eq!(world.events().len(), 3);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::user_event`].
    pub fn user_event(
        &mut self,
        node: usize,
        name: &str,
        payload: &[u8],
    ) -> Result<LamportTime, CommandError> {
        let now = self.local(node);
        let running = self.hosts[node].running().ok_or(CommandError::NotRunning)?;
        let ltime = running
            .user_event(name, payload, false, now)
            .inspect_err(|error| {
                if !matches!(error, CommandError::NotRunning | CommandError::TooLarge(_)) {
                    self.observe(node, What::Refused);
                }
            })?;
        let sent = What::Sent {
            ltime,
            name,
            payload,
        };
        self.observe(node, sent);
        let number = number(Deed::UserEvent);
        self.trace.add(Entry::Op, self.now.as_nanos(), node, number);
        self.drain(node, false);
        Ok(ltime)
    }

    /// Sends a direct message. It appears in [`World::events`] at the receiver, and
    /// [`World::outcome`] reports whether it arrived.
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::send`].
    pub fn send(
        &mut self,
        node: usize,
        member: &str,
        payload: &[u8],
    ) -> Result<CommandId, CommandError> {
        self.note_message(node, payload.len());
        let now = self.local(node);
        let running = self.hosts[node].running().ok_or(CommandError::NotRunning)?;
        let (id, to) = (running.send(member, payload, now)?, member);
        self.observe(node, What::MessageSent { id, to, payload });
        self.note_op(node, Deed::Send);
        self.drain(node, false);
        Ok(id)
    }

    /// Replaces a node's keyring, immediately if it is running. Keyrings survive crashes.
    pub fn set_keyring(&mut self, node: usize, keys: Keyring) {
        let now = self.local(node);
        self.hosts[node].keyring = Some(keys.clone());
        if let Some(running) = self.hosts[node].running() {
            running.set_keyring(keys, now);
            self.note_op(node, Deed::SetKeyring);
            self.drain(node, false);
        }
    }

    /// Starts a cluster-wide key operation at a node.
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::key_operation`].
    pub fn key_operation(
        &mut self,
        node: usize,
        operation: &KeyOperation,
    ) -> Result<CommandId, CommandError> {
        let deed = match operation {
            KeyOperation::Install(_) => Deed::InstallKey,
            KeyOperation::Use(_) => Deed::UseKey,
            KeyOperation::Remove(_) => Deed::RemoveKey,
            KeyOperation::List => Deed::ListKeys,
        };
        self.command(node, deed, |it, now| it.key_operation(operation, now))
    }

    /// Makes every node respond to each query with its own name.
    pub fn answer_queries(&mut self) {
        self.answering = true;
    }

    /// Sends a query from a node, and returns the key for [`World::answers`].
    ///
    /// ```
    /// # use std::time::Duration;
    /// let mut world = serf_sim::World::builder(1).nodes(3).joined().build();
    /// world.answer_queries();
    /// let query = world.query(0, "load", b"", &Default::default())?;
    /// world.run_for(Duration::from_secs(1))?;
    /// assert_eq!(world.answers(0, query).count(), 3);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::query`].
    pub fn query(
        &mut self,
        node: usize,
        name: &str,
        payload: &[u8],
        params: &QueryParams,
    ) -> Result<QueryKey, CommandError> {
        let now = self.local(node);
        let running = self.hosts[node].running().ok_or(CommandError::NotRunning)?;
        let query = running.query(name, payload, params, now)?;
        self.note_message(node, name.len() + payload.len());
        self.note_op(node, Deed::Query);
        // The node's own answer comes at once.
        self.observe(node, What::Asked { query, name });
        self.observe(node, What::Addressed { query, params });
        self.drain(node, false);
        Ok(query)
    }

    /// Sends a node's response to a query.
    ///
    /// # Errors
    /// Returns [`RespondError::PastDeadline`] if the node is not running, or any error of
    /// [`Node::respond`].
    pub fn respond(
        &mut self,
        node: usize,
        query: QueryKey,
        payload: &[u8],
    ) -> Result<(), RespondError> {
        self.note_message(node, payload.len());
        let mut result = Err(RespondError::PastDeadline);
        let _ = self.command(node, Deed::Respond, |it, now| {
            result = it.respond(query, payload, now);
            Ok(())
        });
        result
    }

    // The network.

    /// Limits a node's outgoing bandwidth. `None` removes the limit.
    pub fn set_uplink(&mut self, node: usize, uplink: Option<Uplink>) {
        self.network.set_uplink(node, uplink);
        self.note_network(NetworkDeed::SetUplink);
    }

    /// Assigns nodes to regions. `None` removes the regions.
    pub fn set_regions(&mut self, regions: Option<Regions>) {
        self.network.set_regions(regions);
        self.note_network(NetworkDeed::SetRegions);
    }

    /// Changes the size of stream reads; see
    /// [`Builder::stream_chunk`](crate::Builder::stream_chunk).
    pub fn set_stream_chunk(&mut self, bytes: usize) {
        self.stream_chunk = bytes.max(1);
    }

    /// Replaces all links except those set by [`World::set_link`].
    pub fn set_links(&mut self, link: Link) {
        self.network.set_default(link);
        self.note_network(NetworkDeed::SetLinks);
    }

    /// Replaces the link from one node to another, in this direction.
    pub fn set_link(&mut self, from: usize, to: usize, link: Link) {
        self.network.set_link(from, to, link);
        self.note_network(NetworkDeed::SetLink);
    }

    /// Overrides the links between two sets of nodes. Routes take precedence over
    /// [`World::set_links`], and later routes over earlier ones.
    pub fn add_route(&mut self, route: Route) -> RouteId {
        let id = self.network.add_route(route);
        self.note_network(NetworkDeed::SetLinks);
        id
    }

    /// Removes a route.
    pub fn remove_route(&mut self, route: RouteId) {
        self.network.remove_route(route);
        self.note_network(NetworkDeed::SetLinks);
    }

    /// Partitions the network until [`World::heal`]. Partitions can overlap.
    ///
    /// ```
    /// # use std::time::Duration;
    /// let mut world = serf_sim::World::builder(1).nodes(3).joined().build();
    /// let cut = world.cut(serf_sim::Cut::between([0], [1, 2]));
    /// world.run_for(Duration::from_secs(60))?;
    /// assert_eq!(world.holders(0, serf_core::Status::Failed), 2);
    /// world.heal(cut);
    /// world.run_until_converged(Duration::from_secs(150))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn cut(&mut self, cut: Cut) -> CutId {
        self.views_changed = true;
        let id = self.network.cut(cut);
        self.note_network(NetworkDeed::Cut);
        id
    }

    /// Partitions the network, and heals it after `time`.
    pub fn cut_for(&mut self, cut: Cut, time: Duration) -> CutId {
        let id = self.cut(cut);
        self.schedule(time, Op::Heal(id));
        id
    }

    /// Heals a partition. Does nothing if it is already healed.
    pub fn heal(&mut self, cut: CutId) {
        self.views_changed = true;
        self.network.heal(cut);
        self.note_network(NetworkDeed::Heal);
    }

    /// Heals all partitions.
    pub fn heal_all(&mut self) {
        self.views_changed = true;
        self.network.heal_all();
        self.note_network(NetworkDeed::Heal);
    }

    // Later.

    /// Schedules an operation after a delay.
    ///
    /// ```
    /// # use std::time::Duration;
    /// let mut world = serf_sim::World::builder(1).nodes(3).joined().build();
    /// world.schedule(Duration::from_secs(5), serf_sim::Op::Crash(1));
    /// world.run_for(Duration::from_secs(6))?;
    /// assert_eq!(world.running().count(), 2);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn schedule(&mut self, after: Duration, op: Op) {
        self.schedule_planned(after, Planned::Once(op));
    }

    pub(crate) fn schedule_planned(&mut self, after: Duration, planned: Planned) {
        let (at, planned) = (self.now + after, Box::new(planned));
        let planned = Occurrence::Planned(planned);
        self.agenda.push(at.as_nanos(), NOBODY, planned);
    }

    /// Applies an operation now, ignoring any error from the node.
    pub fn apply(&mut self, op: Op) {
        match op {
            Op::Start(node) => self.start(node),
            Op::Crash(node) => self.crash(node),
            Op::PowerOff(node) => self.power_off(node),
            Op::Pause(node) => self.pause(node),
            Op::Resume(node) => self.resume(node),
            Op::Block(node) => self.block(node),
            Op::Unblock(node) => self.unblock(node),
            Op::Join {
                node,
                seeds,
                retry,
                replay,
            } => {
                if retry {
                    self.hosts[node].seeds.clone_from(&seeds);
                    self.hosts[node].seeds_replay = replay;
                }
                let joins = match replay {
                    true => self.join_replaying(node, &seeds),
                    false => self.join(node, &seeds),
                };
                if joins.is_err() && self.state(node) == State::Paused {
                    self.retry_join(node, false);
                }
            }
            Op::ComeBack { node, replay } => self.come_back(node, replay),
            Op::Leave(node) => drop(self.leave(node)),
            Op::ForceLeave {
                node,
                member,
                prune,
            } => {
                drop(self.force_leave(node, &member, prune));
            }
            Op::SetTags { node, tags } => drop(self.set_tags(node, &tags)),
            Op::UserEvent {
                node,
                name,
                payload,
            } => drop(self.user_event(node, &name, &payload)),
            Op::Query {
                node,
                name,
                payload,
                params,
            } => drop(self.query(node, &name, &payload, &params)),
            Op::SetKeyring { node, keys } => self.set_keyring(node, keys),
            Op::Keys { node, operation } => drop(self.key_operation(node, &operation)),
            Op::ShareName { node, with } => self.share_name(node, with),
            Op::TakeAddress { node, from } => self.take_address(node, from),
            Op::Forge { by, to, forgery } => self.forge(by, to, forgery),
            Op::Restore(node) => self.restore(node),
            Op::Relocate(node) => self.relocate(node),
            Op::Rename(node) => self.rename(node),
            Op::SetCpu { node, per_input } => self.set_cpu(node, per_input),
            Op::SetClockRate { node, ppm } => self.set_clock_rate(node, ppm),
            Op::SetTranslated { node, translated } => self.set_translated(node, translated),
            Op::SetUplink { node, uplink } => self.set_uplink(node, uplink),
            Op::SetLinks(link) => self.set_links(link),
            Op::SetRegions(regions) => self.set_regions(regions),
            Op::SetStreamChunk(bytes) => self.set_stream_chunk(bytes),
            Op::Cut(cut) => drop(self.cut(cut)),
            Op::CutFor(cut, time) => drop(self.cut_for(cut, time)),
            Op::Heal(id) => self.heal(id),
            Op::HealAll => self.heal_all(),
            Op::AddRoute(route) => drop(self.add_route(route)),
            Op::RouteFor(route, time) => {
                let id = self.add_route(route);
                self.schedule(time, Op::RemoveRoute(id));
            }
            Op::RemoveRoute(id) => self.remove_route(id),
            Op::ConfigureTags { node, tags } => self.configure_tags(node, tags),
            Op::WriteState { node, scope, batch } => drop(self.write_state(node, scope, &batch)),
            Op::Send { node, to, payload } => {
                drop(self.send(node, &self.name(to).clone(), &payload))
            }
        }
    }

    fn command<T>(
        &mut self,
        node: usize,
        deed: Deed,
        run: impl FnOnce(&mut Node, Instant) -> Result<T, CommandError>,
    ) -> Result<T, CommandError> {
        let now = self.local(node);
        let running = self.hosts[node].running().ok_or(CommandError::NotRunning)?;
        let id = run(running, now)?;
        self.note_op(node, deed);
        self.drain(node, false);
        Ok(id)
    }

    fn note_message(&mut self, node: usize, bytes: usize) {
        let stored = false;
        self.observe(node, What::Submitted { bytes, stored });
    }

    pub(crate) fn note_op(&mut self, node: usize, deed: Deed) {
        self.views_changed = true;
        // Keys are no fault, but nodes that have none in common do not hear each other.
        let harmless = matches!(
            deed,
            Deed::SetTags
                | Deed::SetState
                | Deed::RemoveState
                | Deed::Query
                | Deed::Respond
                | Deed::Send
        );
        if !harmless {
            self.hosts[node].disturbed = self.now;
        }
        let host = &mut self.hosts[node];
        if let (Deed::Leave, Some(disk), Some(it)) = (deed, &mut host.disk, &host.node) {
            disk.leaves(it, self.now);
        }
        self.trace
            .add(Entry::Op, self.now.as_nanos(), node, number(deed));
        self.observe(node, What::Done(deed));
    }

    pub(crate) fn note_network(&mut self, deed: NetworkDeed) {
        self.network_disturbed = self.now;
        self.observe(self.len(), What::Network(deed));
    }
}
