//! The steps that cut a path or a node off, and require that the cluster copes or recovers.

use std::time::Duration;

use serf_core::{Config, Node, Status};

use super::{FreshWork, PAUSE, Step, wait};
use crate::{Cut, CutId, Latency, Link, Traffic, World};

/// A latency at which a fault can be placed between two segments of a stream.
const SLOW_LINK: Duration = Duration::from_millis(20);

impl FreshWork<'_> {
    /// Cuts the path between two nodes, until one of them has probed the other through a helper.
    pub(super) fn broken_path(&mut self) -> Step {
        let (one, other) = self.two_nodes();
        if self.nodes.len() < 3 || self.world.params.indirect_checks == 0 || self.is_too_far() {
            return Ok(());
        }
        let count = |node: &Node| node.counters().probes_saved_by_helpers;
        let saved = |world: &World| [one, other].map(|it| world.node(it).map(count));
        let before = saved(self.world);
        let cut = Cut::between([one], [other]);
        let cut = self.world.cut(cut);
        let limit = self.limit + self.world.params.probe_interval * 2 * self.nodes.len() as u32;
        let is_saved = |world: &World| saved(world) != before;
        wait(self.world, limit, "a helper forwards a probe", is_saved)?;
        self.world.heal(cut);
        Ok(())
    }

    /// Drops all datagrams to and from a node, until a ping over a stream has saved a probe of it.
    pub(super) fn lost_datagrams(&mut self) -> Step {
        let node = self.any_node();
        if !self.world.params.stream_ping || self.is_too_far() {
            return Ok(());
        }
        let counters = |world: &World| world.node(node).map(|it| *it.counters());
        let before = counters(self.world).unwrap_or_default();
        let cut = Cut::between([node], self.nodes.iter().copied().filter(|&it| it != node));
        let cut = self.world.cut(cut.only(Traffic::Datagrams));
        wait(self.world, self.limit, "a stream saves a probe", |world| {
            let now = counters(world).unwrap_or_default();
            now.probes_saved_by_stream > before.probes_saved_by_stream
                && now.failed_probes == before.failed_probes
        })?;
        self.world.heal(cut);
        Ok(())
    }

    /// Joins through a node that freezes before or after it has accepted the connection.
    pub(super) fn frozen_peer(&mut self) -> Step {
        let ((node, peer), began) = (self.two_nodes(), self.world.now());
        let latency = Latency::Constant(SLOW_LINK);
        self.world.set_link(
            node,
            peer,
            Link {
                latency,
                ..Link::lan()
            },
        );
        let written = |world: &World| {
            let running = world.node(node);
            running.map_or(0, |node| node.counters().stream_bytes_sent)
        };
        let written_before = written(self.world);
        let join = self.submit(node, |it| it.join(node, &[peer]))?;
        let freezes_after = self.pick(&[SLOW_LINK / 2, SLOW_LINK * 3 / 2]);
        self.world.run_for(freezes_after)?;
        self.world.pause(peer);
        // The deadline depends on the size of the request, which is written only after a round trip.
        self.world.run_for(SLOW_LINK * 2)?;
        // Connecting, sending and receiving each have the full timeout. A sender cannot tell a frozen peer from a
        // slow link, on which its bytes would still be on their way.
        let deadline = |world: &World| {
            let bytes = written(world) - written_before;
            let sending = Duration::from_secs(bytes.div_ceil(Config::MIN_STREAM_RATE.into()));
            began + 3 * world.params.stream_timeout + sending
        };
        let limit = self.limit + deadline(self.world).since(began);
        self.outcome_within(limit, join)?;
        self.world.resume(peer);
        let on_time = self.world.now() <= deadline(self.world);
        self.require("a stream to a frozen peer times out", on_time)
    }

    /// Cuts a node off, briefly or for long, while both sides change. No seed helps it to return.
    pub(super) fn isolation(&mut self) -> Step {
        let (node, peer) = self.two_nodes();
        let name = self.world.name(node).clone();
        let absence = self.limit;
        // Once the sides have reaped each other, only the address of a join connects them.
        let reaps = self.world.params.reconnect_timeout < 4 * absence;
        if reaps {
            let join = self.submit(node, |it| it.join(node, &[peer]))?;
            self.outcome(join)?;
        }
        self.world.set_seeds(node, &[node], false);
        let cut = self.cut_off(node);
        let suspects = |it: &Node| it.member(&name).is_some_and(|it| it.suspected());
        let is_suspected = |world: &World| world.nodes().any(|it| suspects(it.1));
        wait(self.world, self.limit, "a suspicion begins", is_suspected)?;
        // The other side's next event is older than the second of these.
        for event in ["first", "second"] {
            let _ = self.world.user_event(node, event, b"");
        }
        if reaps || self.pick(&[false, true]) {
            self.world.run_for(absence)?;
            // Afterwards, only the snapshot connects the two sides.
            if !reaps && self.world.hosts[node].disk.is_some() && self.pick(&[false, true]) {
                let _ = self.world.force_leave(peer, &name, true);
                self.world.shut_down(node);
                self.world.restore(node);
                self.world.run_for(PAUSE)?;
            }
        }
        let before = self.delivered(node);
        self.add_tag(node, "isolated");
        let _ = self.world.user_event(peer, "isolated", b"");
        self.world.heal(cut);
        self.until_all("an isolated node returns and catches up", |index, it| {
            let tags = it.member(&name).map(|it| it.tags()).unwrap_or_default();
            tags.contains_key("isolated") && (index != node || it.counters().user_events > before)
        })
    }

    /// Freezes a node that has just begun to suspect a peer, for longer than any suspicion.
    pub(super) fn stall(&mut self) -> Step {
        let node = self.any_node();
        let params = self.world.hosts[node].params.clone();
        // The suspicion must outlast the next probe interval, and no member may be reaped during the stall.
        if params.suspicion_mult < 3 || params.reconnect_timeout < 4 * self.limit {
            return Ok(());
        }
        let cut = self.cut_off(node);
        self.until_all("a suspicion begins", |index, it| {
            index != node || it.members().any(|it| it.suspected())
        })?;
        self.world.pause(node);
        self.world.run_for(self.limit)?;
        self.world.resume(node);
        self.world.run_for(params.probe_interval)?;
        self.world.heal(cut);
        let is_extended = self.world.node(node).map(Node::alive_count) == Some(self.nodes.len());
        self.require("a stall extends a suspicion", is_extended)
    }

    /// Gives the address of a crashed member to a node of another cluster: before the member has
    /// failed, or afterwards and along with its name.
    pub(super) fn foreign_successor(&mut self) -> Step {
        // Use new nodes. Any other may have been a seed, and a node merges with whatever answers at a seed's address.
        let seed = self.any_node();
        let node = self.world.add();
        let foreigner = self.world.add();
        for new in [node, foreigner] {
            self.world.hosts[new].keyring = self.world.node(seed).and_then(Node::keyring).cloned();
        }
        let name = self.world.name(node).clone();
        self.start_and_join(node, seed, false);
        self.world.run_until_converged(self.limit)?;
        self.world.crash(node);
        // An ack does not name its receiver, so the member's last probe has to end first.
        let mut cut = None;
        let mut pause = self.world.params.probe_interval;
        if self.pick(&[false, true]) {
            self.world.rename(node);
        } else {
            self.until_all("all nodes notice a crash", |_, it| {
                it.member(&name)
                    .is_none_or(|it| it.status() == Status::Failed)
            })?;
            // The successor looks like the restarted member while pings to that are in flight, or while it has no peer.
            cut = Some(self.cut_off(node));
            pause = PAUSE.max(pause * self.world.params.awareness_max.into());
        }
        self.world.run_for(pause)?;
        self.world.set_apart([node, foreigner]);
        self.world.start(foreigner);
        self.start_and_join(node, foreigner, false);
        self.world.run_for(PAUSE)?;
        cut.into_iter().for_each(|cut| self.world.heal(cut));
        self.world.run_for(self.world.params.reconnect_interval)?;
        let is_apart = self.world.node(node).map(Node::member_count) == Some(2);
        self.require("two clusters stay apart", is_apart)
    }

    /// Returns `true` if two round trips may not fit in the second stage of a probe.
    pub(super) fn is_too_far(&self) -> bool {
        let params = &self.world.params;
        params.probe_timeout + 5 * self.world.network.longest_latency() > params.probe_interval
    }

    pub(super) fn cut_off(&mut self, node: usize) -> CutId {
        let others = self.nodes.iter().copied().filter(|&it| it != node);
        self.world.cut(Cut::between([node], others))
    }
}
