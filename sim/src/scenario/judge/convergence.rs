//! `expect.converged_within` and the time to converge: a fault that changes no view restarts neither.
//!
//! The phases of a run judge the time after the very last fault. This check judges the time after the last one
//! that stopped or started a node, or had a running node marked as failed. Which one that is shows only afterwards.

use std::time::Duration;

use serf_core::{Event, Instant, Member, MemberEventKind};

use super::hindrance::{AFTERMATH, Hindrance};
use crate::check::{Account, Check, Observation, Verdict, What, describe};
use crate::rows::grown;
use crate::scenario::format::model::Model;
use crate::world::{Truth, World};

/// The interval at which the phases ask whether leaves have ended and queues have drained.
const STEP: Duration = Duration::from_secs(1);

/// Finds the first view that is corrected late, although the faults since its deadline began have changed none.
#[derive(Debug, Default)]
pub(in crate::scenario) struct Convergence {
    bound: Option<Duration>,
    /// The origin of the scenario's times.
    began: Instant,
    /// The end of the last fault that is known to have changed a view.
    changed: Instant,
    /// The faults that end later, in the order in which they begin.
    later: Vec<Hindrance>,
    /// Until when nodes have left, stopped or started, or uplinks have had a backlog.
    lingered: Instant,
    /// The last sample at which all views were correct.
    agreed: Instant,
    /// The same for the views of the nodes that were not held.
    agreed_if_awake: Instant,
    /// When a view last changed.
    last_change: Instant,
    /// The origin for which the views were first correct, and how long after it they had last changed.
    converged: Option<(Instant, Duration)>,
    /// By node: when it was last marked as failed while it ran, unless that has been taken back.
    marked: Vec<Option<Instant>>,
    pub(super) account: Account,
}

impl Model {
    /// Starts the check, if a fault could hide how long the views took after an earlier one. An audit draws its faults
    /// and its deadline independently.
    pub(in crate::scenario) fn watch_convergence(&self, world: &mut World) {
        let has_earlier =
            self.faults.len() > 1 || self.cluster.cold || !self.changing_until().is_zero();
        if self.expect.audit || !has_earlier {
            return;
        }
        let changed = world.now() + self.changing_until();
        let mut later = Vec::from_iter(self.hindrances().map(|it| Hindrance::new(it, world)));
        later.retain(|fault| fault.restart() > changed);
        later.sort_by_key(|fault| fault.from);
        if !later.is_empty() {
            world.check(Convergence {
                bound: self.expect.converged_within.map(|bound| bound.0),
                began: world.now(),
                changed,
                later,
                ..Convergence::default()
            });
        }
    }
}

impl Convergence {
    /// Returns the time from which convergence counts, if the last faults of a run have changed no view.
    pub(in crate::scenario) fn origin(world: &World) -> Option<Instant> {
        Self::in_effect(world).map(Self::since)
    }

    /// Returns how long the views took from that origin. Call it when they agree.
    pub(in crate::scenario) fn time(world: &World) -> Option<Duration> {
        Self::in_effect(world).map(Self::took)
    }

    fn in_effect(world: &World) -> Option<&Self> {
        world
            .find_check::<Self>()
            .filter(|check| !check.later.is_empty())
    }

    fn since(&self) -> Instant {
        self.changed.max(self.lingered)
    }

    fn took(&self) -> Duration {
        match self.converged {
            Some((since, took)) if since == self.since() => took,
            _ => self.last_change.since(self.since()),
        }
    }

    /// Restarts the deadline at the end of the faults that had a running node marked as failed at this time, as
    /// far as `counts` accepts them.
    fn blame(&mut self, world: &World, at: Instant, counts: impl Fn(&Hindrance) -> bool) {
        // A mild fault beside an outage is not its cause, or it would hide how long the outage took to heal.
        let is_recovering = self.agreed_if_awake <= self.changed
            && self.changed > self.began
            && at <= self.changed + AFTERMATH;
        let has_outage = is_recovering || self.later.iter().any(|fault| fault.suffices(world, at));
        let is_cause = |fault: &&Hindrance| {
            if has_outage {
                fault.suffices(world, at)
            } else {
                fault.explains(at, world.params.probe_interval)
            }
        };
        let causes = self
            .later
            .iter()
            .filter(|fault| counts(fault))
            .filter(is_cause);
        if let Some(changed) = causes.map(Hindrance::restart).max() {
            self.changed = changed;
            self.later.retain(|fault| fault.restart() > changed);
            self.account = Account::default();
        }
    }

    /// Returns for how long the later faults have held up either node. If the two have to meet, that can depend on any
    /// other, such as a seed.
    fn delay(&self, world: &World, nodes: [usize; 2], must_meet: bool, since: Instant) -> Duration {
        let mut total = Duration::ZERO;
        let mut reached = since;
        for fault in &self.later {
            if nodes.iter().any(|&node| fault.delayed.contains(node)) {
                let until = fault.until.unwrap_or(world.now()).min(world.now());
                total += until.since(fault.from.max(reached));
                reached = reached.max(until);
            }
        }
        let holds = (0..world.len())
            .filter(|node| must_meet || nodes.contains(node))
            .flat_map(|node| world.hosts[node].holds.after(since, world.now()));
        let longest = holds.map(|gap| gap.until.since(gap.from.max(since))).max();
        total + longest.unwrap_or_default()
    }

    /// Judges that a node has only now changed its mind about a member.
    fn judge(&mut self, seen: &Observation<'_>, member: &Member, is_alive: bool) {
        let Some(bound) = self.bound else {
            return;
        };
        let since = self.since();
        // What follows an agreement after all faults, such as the crashes of fresh work, is for the phases to judge.
        let is_over = self
            .later
            .iter()
            .all(|fault| fault.restart() < self.agreed_if_awake);
        if is_over || self.agreed > since || seen.at <= since + bound {
            return;
        }
        // The former name of a node has no index.
        let nodes = [seen.node, seen.index_of(member).unwrap_or(seen.node)];
        let delay = self.delay(seen.world, nodes, is_alive, since);
        let due = since + bound + delay;
        if due < seen.at && self.account.would_keep(due, seen.at) {
            let status = if is_alive { "alive" } else { "failed" };
            let found = format!(
                "{} listed {} as {status} only {:.3} s after the last fault that changed a view, which was over \
                 at {:.3} s; later faults had held these two up for {:.3} s",
                seen.world.name(seen.node),
                member.name(),
                seen.at.since(since).as_secs_f64(),
                since.since(Instant::ZERO).as_secs_f64(),
                delay.as_secs_f64(),
            );
            self.account.add_unmet(due, seen.at, found, None);
        }
    }
}

impl Check for Convergence {
    describe!("harmless faults restart no deadline", MEMBER_EVENTS);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let What::Event(Event::Member(change)) = seen.what else {
            return Ok(());
        };
        let member = seen.index_of(&change.member);
        if !matches!(change.kind, MemberEventKind::Update | MemberEventKind::Reap) {
            self.last_change = seen.at;
        }
        let is_alive = match change.kind {
            MemberEventKind::Failed => {
                if let Some(member) = member.filter(|&it| seen.world.hosts[it].is_up()) {
                    *grown(&mut self.marked, member) = Some(seen.at);
                    // A fault that ends is to blame only if this is taken back.
                    self.blame(seen.world, seen.at, |fault| fault.until.is_none());
                }
                false
            }
            MemberEventKind::Join => {
                if let Some(at) = member.and_then(|it| grown(&mut self.marked, it).take()) {
                    self.blame(seen.world, at, |_| true);
                }
                true
            }
            _ => return Ok(()),
        };
        self.judge(seen, &change.member, is_alive);
        Ok(())
    }

    fn sample(&mut self, world: &World) {
        if self.later.is_empty() {
            return;
        }
        let next = world.now() + STEP;
        let is_leaving = world.awaits_a_stop() || world.hosts.iter().any(|host| host.leaving);
        if is_leaving || world.network.busy_until() > next {
            self.lingered = next;
        }
        for host in world.hosts.iter() {
            self.lingered = self.lingered.max(host.ended).max(host.started);
        }
        if Truth::of(world).is_shared(world) {
            self.agreed_if_awake = world.now();
            if self.since() < world.now() {
                self.converged = Some((self.since(), self.took()));
            }
            // The truth leaves out the views of paused nodes, which may yet be wrong.
            let mut hosts = world.hosts.iter();
            if hosts.all(|host| host.is_responsive() || !host.is_up()) {
                self.agreed = world.now();
            }
        }
    }
}
