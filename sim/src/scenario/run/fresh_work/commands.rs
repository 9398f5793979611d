//! The steps that use each feature once, without a fault.

use std::time::Duration;

use serf_core::keyring::Keyring;
use serf_core::{
    Answer, Config, KeyOperation, Node, Outcome, QueryKey, QueryParams, Request, StateScope,
    StateWrites, StreamFailure,
};

use super::{FreshWork, PAUSE, Pending, Step, wait};
use crate::check::Phase;
use crate::scenario::format::values::keys::key;
use crate::{Failure, Op, World};

/// The most bytes in a burst: half of the smallest event history that is drawn.
const BURST_BYTES: usize = 32 * 1024;

/// More than a link has in flight with the largest window and packets.
const FLOOD_BYTES: usize = 2 << 20;

/// The legacy members that any gateway serves.
const GATEWAY_FOLLOWERS: usize = 4;

/// Two rounds of probes fit in the settling time.
const SMALL_CLUSTER: u32 = 32;
const FIRST_PROTOCOL_WITH_QUERIES: u8 = 4;

/// Key operations are gossiped, so an operator repeats one that has missed a member.
const KEY_ATTEMPTS: usize = 5;

impl FreshWork<'_> {
    /// Requires that a node of a small cluster probes each peer, which tells it the peer's coordinate.
    pub(super) fn probes(&mut self) -> Step {
        let node = self.any_node();
        let size = self.world.len() as u32;
        let keeps_all = self.world.params.coordinates && self.world.params.max_coordinates >= size;
        if size > SMALL_CLUSTER || !keeps_all || !self.world.is_tree_only() {
            return Ok(());
        }
        let names = Vec::from_iter(self.nodes.iter().map(|&it| self.world.name(it).clone()));
        self.until_all("each peer is probed", |index, it| {
            index != node || names.iter().all(|name| it.coordinate(name).is_some())
        })
    }

    pub(super) fn events(&mut self, is_tree: bool) -> Step {
        let large = self.world.params.user_event_size_limit.saturating_sub(170);
        let (size, count) = match is_tree {
            true => (self.pick(&[0, large / 4, large]), self.pick(&[1, 8, 60])),
            false => (0, 1),
        };
        let count = count.min(BURST_BYTES / (size + 100));
        let delivered = |node: &Node| node.counters().user_events;
        let before: Vec<_> = (0..self.world.len())
            .map(|it| self.world.node(it).map(delivered))
            .collect();
        let senders = [self.any_node(), self.any_node()];
        // A restarted node reports an event below the time of its first join, instead of delivering it.
        let clock = |&it: &usize| self.world.node(it).map(Node::event_time);
        let earliest = clock(&senders[0]).min(clock(&senders[1]));
        let mut due = self.nodes.clone();
        due.retain(|it| self.world.hosts[*it].starts == 1 || clock(it) <= earliest);
        for nth in 0..count {
            let name = format!("fresh-{nth}");
            let payload = vec![b'x'; size];
            let _ = self.world.user_event(senders[nth % 2], &name, &payload);
        }
        // Gossip with so few retransmissions is not meant to reach every node.
        let reaches_all = is_tree || self.world.params.retransmit_mult > 1;
        let legacy = self.nodes.iter().filter(|&&it| !self.world.uses_tree(it));
        let legacy = legacy.count();
        // Gateways serve a few legacy members without the help of gossip or push/pull.
        let has_gateways = (1..=GATEWAY_FOLLOWERS).contains(&legacy)
            && self.nodes.len() > legacy + 1
            && self.world.uses_tree(senders[0])
            && self.world.phase() == Phase::Steady;
        // Even the least gossip takes an event to some peer, sooner than the next probe would.
        let interval = self.world.hosts[senders[0]].params.gossip_interval;
        let round = interval + self.world.network.longest_latency();
        let soon = if due == self.nodes { 2 * round } else { PAUSE };
        let total = |world: &World| world.nodes().map(|it| delivered(it.1)).sum::<u64>();
        let own = total(self.world);
        let reached = |world: &World| total(world) > own;
        wait(self.world, soon, "a fresh event spreads at once", reached)?;
        let limit = if has_gateways { PAUSE } else { self.limit };
        let has_all = |world: &World, index: usize| {
            before[index].map(|it| it + count as u64) <= world.node(index).map(delivered)
        };
        wait(self.world, limit, "fresh events reach all nodes", |world| {
            !reaches_all || due.iter().all(|&it| has_all(world, it))
        })?;
        match has_gateways {
            true => self.query(senders[0], false),
            false => Ok(()),
        }
    }

    /// Changes tags, a node's keys and the cluster's keys, and sends a direct message.
    pub(super) fn updates(&mut self) -> Step {
        let node = self.any_node();
        let peer = self.any_node();
        let size = self.pick(&[1, 200, 2_000]);
        let name = self.world.name(node).clone();
        let value = "x".repeat(size);
        self.add_tag(node, "fresh");
        for scope in [StateScope::Local, StateScope::Cluster] {
            let batch = StateWrites::new().set("fresh", &value);
            self.world.apply(Op::WriteState { node, scope, batch });
        }
        let message = self.submit(peer, |it| it.send(peer, &name, value.as_bytes()))?;
        self.until_all("fresh tags and keys reach all nodes", |_, it| {
            let own = it.state(&name).unwrap_or_default();
            let shared = it.cluster_state().unwrap_or_default();
            let tags = it.member(&name).map(|it| it.tags()).unwrap_or_default();
            let tagged = tags.contains_key("fresh");
            tagged && [own.get("fresh"), shared.get("fresh")] == [Some(&*value); 2]
        })?;
        self.expect("a fresh message arrives", message, &Outcome::Sent(Ok(())))
    }

    pub(super) fn add_tag(&mut self, node: usize, key: &str) {
        let tags = self.world.node(node).map(|it| it.local().tags());
        let mut tags = tags.unwrap_or_default();
        tags.insert(key.to_owned(), "tag".to_owned());
        self.world.apply(Op::SetTags { node, tags });
    }

    /// Sends a query for the tag that one node has, and pauses.
    pub(super) fn filtered_query(&mut self) -> Step {
        let handled =
            |world: &World| -> u64 { world.nodes().map(|it| it.1.counters().queries).sum() };
        let node = self.any_node();
        let before = handled(self.world);
        let mut params = QueryParams::default();
        params
            .filter_tags
            .insert("fresh".to_owned(), "^t.g$".to_owned());
        let is_sent =
            self.has_queries() && self.world.query(node, "filtered", b"", &params).is_ok();
        self.world.run_for(PAUSE)?;
        let is_filtered = handled(self.world) == before + u64::from(is_sent);
        self.require("only the node with a tag handles its query", is_filtered)
    }

    /// Sends a query that outlasts the run. A tag filter keeps it from ending early.
    pub(super) fn unanswered_query(&mut self, node: usize) -> Option<QueryKey> {
        let params = QueryParams {
            filter_tags: [("absent".to_owned(), "tag".to_owned())].into(),
            timeout: Some(10 * self.limit),
            ..QueryParams::default()
        };
        self.world.query(node, "open", b"", &params).ok()
    }

    /// Sends two queries. They are not repaired, so only a retransmission makes up for `lose_first`,
    /// and only a bypass for a forwarder that has just stopped.
    pub(super) fn query(&mut self, node: usize, lose_first: bool) -> Step {
        if !self.has_queries() {
            return Ok(());
        }
        let has_silent = self.world.node(node).map(Node::alive_count) > Some(self.nodes.len());
        let is_slow = lose_first || has_silent;
        let params = QueryParams {
            request_ack: !is_slow && self.pick(&[false, true]),
            relay_factor: self.pick(&[0, 0, 2]),
            timeout: is_slow.then_some(10 * self.world.params.probe_interval),
            ..QueryParams::default()
        };
        let cut = lose_first.then(|| self.cut_off(node));
        // Concurrent queries have the same Lamport time.
        let other = Some(self.any_node()).filter(|&it| self.world.uses_tree(it));
        let senders = [node, other.unwrap_or(node)];
        let queries = senders.map(|it| (it, self.world.query(it, "fresh", b"", &params).ok()));
        cut.into_iter().for_each(|cut| self.world.heal(cut));
        let what = match lose_first {
            true => "all nodes answer a query whose first copies were lost",
            false => "all nodes answer a fresh query",
        };
        for (node, query) in queries {
            self.all_answer(node, query, what)?;
            let has_ended = query.is_some_and(|it| self.world.query_summary(node, it).is_some());
            self.require(
                "a query ends with its last response",
                has_ended || has_silent,
            )?;
        }
        Ok(())
    }

    fn all_answer(&mut self, node: usize, query: Option<QueryKey>, what: &str) -> Step {
        let answered = |world: &World| {
            let answers = query.iter().flat_map(|&query| world.answers(node, query));
            let responses = answers.filter(|it| matches!(it, Answer::Response { .. }));
            responses.count() == self.nodes.len()
        };
        wait(self.world, self.limit, what, answered)?;
        self.until_all("all query clocks pass a fresh query", |_, node| {
            query.is_some_and(|it| it.ltime < node.query_time())
        })
    }

    /// Sends events without a pause until the sender reports congestion.
    pub(super) fn backpressure(&mut self) -> Step {
        let (sender, other) = self.two_nodes();
        let size = self.world.params.user_event_size_limit.saturating_sub(170);
        let is_congested = |world: &World| world.node(sender).is_some_and(Node::is_congested);
        // Each event is copied to every node, so only small clusters can afford this.
        // A receiver holds reordered events within the size of its history, which must exceed the flood.
        if self.nodes.len() > 10 || self.world.params.event_buffer < Config::lan().event_buffer {
            return Ok(());
        }
        let before = self.delivered(other);
        let mut sent = 0;
        while !is_congested(self.world) && sent * size < FLOOD_BYTES {
            let _ = self.world.user_event(sender, "flood", &vec![b'x'; size]);
            sent += 1;
        }
        let in_time = sent > 0 && is_congested(self.world);
        self.require("a flood causes backpressure", in_time)?;
        self.until_all("congestion ends, and loses no event", |index, it| {
            let has_all = it.counters().user_events >= before + sent as u64;
            !it.is_congested() && (index != other || has_all)
        })
    }

    /// Sends a request, over a link or a stream. The reply has a payload if `is_handled`.
    pub(super) fn request(&mut self, is_handled: bool) -> Step {
        if !self.has_requests() {
            return Ok(());
        }
        let node = self.any_node();
        let peer = self.any_node();
        let payload = vec![b'x'; self.pick(&[0, 200, 20_000])];
        let reply = is_handled.then(|| self.pick(&[&payload[..], b"done"]));
        let (command, request) = self.send_request(node, peer, &payload, self.limit)?;
        let bytes = reply.map_or(0, <[u8]>::len);
        let replied = self.submit(peer, |world| {
            world.exchange(peer, bytes, |it, now| it.reply(&request, reply, now))
        })?;
        let expected = Outcome::Replied(reply.map(Into::into).ok_or(StreamFailure::NoHandler));
        self.expect("a request gets its reply", command, &expected)?;
        self.expect("a reply is acknowledged", replied, &Outcome::Sent(Ok(())))
    }

    pub(super) fn unanswered_requests(&mut self) -> Step {
        if !self.has_requests() {
            return Ok(());
        }
        self.request(false)?;
        let ((node, peer), sent) = (self.two_nodes(), self.world.now());
        let (command, _) = self.send_request(node, peer, b"", PAUSE)?;
        let expected = Outcome::Replied(Err(StreamFailure::TimedOut));
        self.expect("an unanswered request times out", command, &expected)?;
        let on_time = self.world.now().since(sent).abs_diff(PAUSE) < PAUSE / 20;
        let once = self.world.hosts.requests.is_empty();
        self.require("a request arrives once, and ends on time", once && on_time)
    }

    /// Sends a request, and runs until it has arrived.
    pub(super) fn send_request(
        &mut self,
        node: usize,
        peer: usize,
        payload: &[u8],
        timeout: Duration,
    ) -> Result<(Pending, Request), Failure> {
        let name = self.world.name(peer).clone();
        let send = |it: &mut Node, now| it.request(&name, payload, timeout, now);
        let command = self.submit(node, |world| world.exchange(node, payload.len(), send))?;
        let has_arrived = |world: &World| !world.hosts.requests.is_empty();
        wait(self.world, PAUSE, "a fresh request arrives", has_arrived)?;
        let (receiver, request) = self.world.hosts.requests.remove(0);
        let is_intact = request.from == *self.world.name(node) && *request.payload == *payload;
        self.require("a request is intact", receiver == peer && is_intact)?;
        Ok((command, request))
    }

    /// Replaces the primary key of an encrypted cluster, and then restarts a node with the old key or none.
    pub(super) fn rotate_key(&mut self) -> Step {
        let node = self.any_node();
        let before = self.world.node(node).and_then(Node::keyring).cloned();
        self.require("a node with keys encrypts", before.is_some())?;
        let can_rotate = self.has_queries() && self.world.params.retransmit_mult > 1;
        let Some(before) = before.filter(|_| can_rotate) else {
            return Ok(());
        };
        let (old, new) = (before.primary().clone(), key("fresh"));
        self.key_operation(node, &KeyOperation::Install(new.clone()))?;
        self.key_operation(node, &KeyOperation::Use(new.clone()))?;
        self.key_operation(node, &KeyOperation::Remove(old.clone()))?;
        let is_rotated = |it: &Keyring| *it.primary() == new && !it.keys().contains(&old);
        self.until_all("all nodes have rotated their keys", |_, node| {
            node.keyring().is_some_and(is_rotated)
        })?;
        self.key_operation(node, &KeyOperation::List)?;
        let peer = self.nodes[usize::from(self.nodes[0] == node)];
        self.world.crash(node);
        let list = self.submit(peer, |it| it.key_operation(peer, &KeyOperation::List))?;
        let outcome = self.outcome(list)?;
        let name = self.world.name(node);
        let is_named = matches!(outcome, Outcome::Keys(it) if it.silent.contains(name));
        self.require("a key report names a silent member", is_named)?;
        self.world.hosts[node].keyring = self.pick(&[false, true]).then(|| Keyring::new(old));
        self.world.start(node);
        self.keep_out(node, "nothing under a removed key, or none, gets in")
    }

    fn key_operation(&mut self, node: usize, operation: &KeyOperation) -> Step {
        let all = self.nodes.len();
        for _ in 0..KEY_ATTEMPTS {
            let command = self.submit(node, |it| it.key_operation(node, operation))?;
            if let Outcome::Keys(report) = self.outcome(command)?
                && report.is_complete()
            {
                let primaries = report.primary_keys.get(&*key("fresh").to_base64());
                let is_listed = *operation != KeyOperation::List || primaries == Some(&all);
                let is_right = is_listed && report.responses == all && report.silent.is_empty();
                return self.require("a key report covers all nodes", is_right);
            }
        }
        self.require("a key operation succeeds on all nodes", false)
    }

    pub(super) fn has_requests(&self) -> bool {
        self.world.hosts.iter().all(|it| !it.predates_batches)
    }

    pub(super) fn has_queries(&self) -> bool {
        let mut hosts = self.world.hosts.iter();
        hosts.all(|it| it.identity.versions.delegate_cur >= FIRST_PROTOCOL_WITH_QUERIES)
    }
}
