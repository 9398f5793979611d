//! The steps that cause one fault, and require the cluster's exact reaction.

use serf_core::snapshot::Record;
use serf_core::{Answer, Member, Name, Node, QueryParams, StateScope, StateWrites, Status};

use super::{FreshWork, PAUSE, Step, wait};
use crate::check::Operation;
use crate::{Cut, Failure, Op, State, World};

fn has_key(node: &Node, key: &str) -> bool {
    node.cluster_state().is_some_and(|it| it.get(key).is_some())
}

impl FreshWork<'_> {
    /// Stops one node, and removes it once all have detected that. Returns the node.
    pub(super) fn lone_failure(&mut self) -> Result<usize, Failure> {
        let victim = self.any_node();
        let stop = self.pick::<fn(usize) -> Op>(&[Op::Crash, Op::PowerOff, Op::Leave]);
        let name = self.world.name(victim).clone();
        self.nodes.retain(|&it| it != victim);
        let node = self.any_node();
        let prune = self.pick(&[false, true]);
        let leaves = matches!(stop(victim), Op::Leave(_));
        let open_query = leaves.then(|| self.unanswered_query(victim)).flatten();
        self.world.apply(stop(victim));
        if self.world.is_tree_only() && !leaves {
            self.query(node, false)?;
            self.quick_verdict(victim)?;
        }
        self.until_all("all nodes notice that a node has stopped", |_, node| {
            node.member(&name)
                .is_none_or(|it| matches!(it.status(), Status::Failed | Status::Left))
        })?;
        self.world.run_for(PAUSE)?;
        let accepted = self.world.force_leave(node, &name, prune).is_ok();
        let is_gone = |world: &World, node: usize| {
            let member = world.node(node).and_then(|it| it.member(&name));
            member.is_none_or(|it| !prune && it.status() == Status::Left)
        };
        let others = self.nodes.iter().filter(|&&it| it != node);
        wait(self.world, PAUSE, "a forced leave spreads", |world| {
            let has_spread = self.nodes.len() == 1 || others.clone().any(|&it| is_gone(world, it));
            accepted && is_gone(world, node) && has_spread
        })?;
        let is_down = |world: &World| !world.hosts[victim].is_up();
        wait(self.world, self.limit, "a leave ends", is_down)?;
        let has_ended = open_query.is_none_or(|it| self.world.query_summary(victim, it).is_some());
        self.require("a leave ends the open queries", has_ended)?;
        Ok(victim)
    }

    /// Requires that a process whose host refuses connections fails after `refusal_timeout`.
    fn quick_verdict(&mut self, victim: usize) -> Step {
        let params = &self.world.params;
        let name = self.world.name(victim).clone();
        let has_helpers = self.nodes.len() > 2 && params.indirect_checks > 1 && !self.is_too_far();
        if self.world.hosts[victim].off || !params.stream_ping || !has_helpers {
            return Ok(());
        }
        let limit = params.refusal_timeout + params.probe_interval;
        let any = |world: &World, is: fn(Member) -> bool| {
            world.nodes().any(|it| it.1.member(&name).is_none_or(is))
        };
        let is_suspected =
            |world: &World| any(world, |it| it.suspected() || it.status() == Status::Failed);
        wait(self.world, self.limit, "a suspicion begins", is_suspected)?;
        // A prober whose operator has turned this off asks no helper to connect, and the others have to wait for their own probes.
        let has_opted_out = self.world.nodes().any(|(index, node)| {
            let is_off = self.world.hosts[index].params.refusal_timeout.is_zero();
            is_off && node.member(&name).is_some_and(|it| it.suspected())
        });
        if has_opted_out {
            return Ok(());
        }
        let has_failed = |world: &World| any(world, |it| it.status() == Status::Failed);
        wait(self.world, limit, "a refusal ends a suspicion", has_failed)
    }

    /// Removes a node in the instant of its crash, which no peer has noticed yet.
    pub(super) fn early_prune(&mut self) -> Step {
        let (node, victim) = self.two_nodes();
        let name = self.world.name(victim).clone();
        // A forced leave supersedes only the joins that its sender has heard of.
        let joined = self.world.node(victim).map(Node::member_time);
        self.until_all("member clocks converge", |index, it| {
            index != node || Some(it.member_time()) >= joined
        })?;
        self.nodes.retain(|&it| it != victim);
        self.world.crash(victim);
        let _ = self.world.force_leave(node, &name, true);
        self.until_all("a prune waits for the failure", |index, it| {
            let status = it.member(&name).map(|it| it.status());
            status.is_none() || index != node && status != Some(Status::Alive)
        })
    }

    /// Restarts a node from its snapshot, and sends an event while it is down. The snapshot lists a
    /// member at the address of `stopped`, which the cluster has reaped.
    pub(super) fn restart(&mut self, stopped: usize) -> Step {
        let ((node, sender), now) = (self.two_nodes(), self.world.now());
        let reaped = Name::new("reaped").expect("the name is valid");
        let failure = Record::failure(reaped.clone(), self.world.address_of(stopped));
        let Some(disk) = &mut self.world.hosts[node].disk else {
            return Ok(());
        };
        disk.append(&failure, now);
        self.world.set_disk_full(node, false);
        let clocks = |it: &Node| [it.member_time(), it.event_time(), it.query_time()];
        // The two events have the same Lamport time, so only the cursors tell them apart.
        let _ = self.world.user_event(node, "last", b"");
        let before = self.world.node(node).map(clocks);
        let members = self.world.node(node).into_iter().flat_map(Node::members);
        let members = Vec::from_iter(members.filter(|it| it.status() != Status::Left));
        let owns_key = |it: &Node| it.own_state().is_some_and(|it| it.get("fresh").is_some());
        let owned_key = self.world.node(node).is_some_and(owns_key);
        self.world.shut_down(node);
        let sent = self.world.user_event(sender, "missed", b"").is_ok();
        self.world.run_for(PAUSE)?;
        self.world.restore(node);
        // No time passes before the check, so the members and keys can only have come from the snapshot.
        let is_full = |node: &Node| node.member_count() >= node.params().max_members as usize;
        let lists_all = |node: &Node| members.iter().all(|it| node.member(it.name()).is_some());
        let has_keys = |it: &&Node| has_key(it, "fresh") && owns_key(it) == owned_key;
        let restored = self.world.node(node).filter(has_keys);
        let restored = restored.is_some_and(|it| lists_all(it) || is_full(it));
        self.require("a snapshot restores the members and keys", restored)?;
        let after = self.world.node(node).map(clocks).into_iter().flatten();
        let continued = after
            .zip(before.into_iter().flatten())
            .all(|(it, before)| it >= before);
        self.require("a snapshot restores the clocks", continued)?;
        self.until_all(
            "a restarted node delivers the event that it missed",
            |index, it| sent && (index != node || it.counters().user_events > 0),
        )?;
        // A node keeps its members if its peer knows at most half as many.
        let outnumbered = members.len() + 1 >= 2 * self.nodes.len();
        self.until_all("a reaped member does not return", |_, it| {
            outnumbered || it.member(&reaped).is_none()
        })
    }

    /// Sends a query to a node whose direct path back is cut.
    pub(super) fn relayed_response(&mut self) -> Step {
        let (node, peer) = self.two_nodes();
        if self.nodes.len() < 3 || !self.has_queries() {
            return Ok(());
        }
        let params = QueryParams {
            filter_nodes: vec![self.world.name(peer).clone()],
            relay_factor: self.pick(&[1, 2]),
            ..QueryParams::default()
        };
        let cut = self.world.cut(Cut::one_way([peer], [node]));
        let query = self.world.query(node, "relayed", b"", &params);
        wait(self.world, PAUSE, "a relay delivers a response", |world| {
            let mut answers = query.iter().flat_map(|&query| world.answers(node, query));
            answers.any(|it| matches!(it, Answer::Response { .. }))
        })?;
        self.world.heal(cut);
        Ok(())
    }

    /// Starts a stopped node under the name of a running one.
    pub(super) fn namesake(&mut self, node: usize) -> Step {
        let (holder, seed) = self.two_nodes();
        if !self.world.params.resolve_conflicts || !self.has_queries() {
            return Ok(());
        }
        self.world.share_name(node, holder);
        self.start_and_join(node, seed, false);
        // A higher incarnation must not win the name.
        for nth in 0..self.pick(&[0, 8]) {
            self.add_tag(node, &nth.to_string());
        }
        wait(self.world, self.limit, "a namesake gives way", |world| {
            world.state(node) == State::Left && world.state(holder) == State::Running
        })
    }

    /// Starts a stopped node without state, at its old address or a new one.
    pub(super) fn newcomer(&mut self, node: usize) -> Step {
        let seed = self.any_node();
        let replay = self.pick(&[false, true]);
        let has_left = self.world.state(node) == State::Left;
        let disk = self.world.hosts[node].disk.as_mut().filter(|it| !it.full);
        let remembers = disk.is_some_and(|it| has_left && !it.open().alive().is_empty());
        self.require("a leave clears the snapshot", !remembers)?;
        if self.pick(&[false, true]) {
            self.world.relocate(node);
        }
        let _ = self.world.user_event(seed, "before", b"");
        self.world.run_for(PAUSE)?;
        self.start_and_join(node, seed, replay);
        self.nodes.push(node);
        self.world.run_until_converged(self.limit)?;
        self.until_all("a newcomer gets the keys, and replays", |index, it| {
            has_key(it, "fresh") && (index != node || !replay || it.counters().user_events > 0)
        })?;
        let is_skipped = replay || self.delivered(node) == 0;
        self.require("a plain join skips earlier events", is_skipped)
    }

    /// Bans a running node everywhere else.
    pub(super) fn ban(&mut self) -> Step {
        let banned = self.any_node();
        let names = [self.world.name(banned).clone()];
        self.nodes.retain(|&it| it != banned);
        for node in self.nodes.clone() {
            self.set_bans(node, &names);
        }
        self.world.hosts[banned].refused = true;
        if self.pick(&[false, true]) {
            self.world.crash(banned);
            self.world.relocate(banned);
            self.world.start(banned);
        }
        self.keep_out(banned, "nothing of a banned member gets in")?;
        self.until_all("a ban removes the member", |_, it| {
            it.member(&names[0]).is_none()
        })
    }

    pub(super) fn set_bans(&mut self, node: usize, names: &[Name]) {
        let _ = self.world.command(node, Operation::SetBans, |it, now| {
            it.set_bans(names, now);
            Ok(())
        });
    }

    /// Lets a node send an event, write a key and join, which must reach no other node. Then stops it.
    pub(super) fn keep_out(&mut self, node: usize, what: &str) -> Step {
        self.nodes.retain(|&it| it != node);
        let before: Vec<u64> = (0..self.world.len()).map(|it| self.delivered(it)).collect();
        let batch = StateWrites::new().set("refused", "write");
        let _ = self.world.user_event(node, "refused", b"");
        let _ = self.world.write_state(node, StateScope::Cluster, &batch);
        let _ = self.world.join(node, &self.nodes[..1]);
        self.world.run_for(PAUSE)?;
        self.world.crash(node);
        let is_kept_out = self.world.nodes().all(|(index, it)| {
            it.counters().user_events == before[index] && !has_key(it, "refused")
        });
        self.require(what, is_kept_out)
    }

    pub(super) fn start_and_join(&mut self, node: usize, seed: usize, replay: bool) {
        self.world.start(node);
        self.world.apply(Op::join(node, vec![seed], replay));
    }
}
