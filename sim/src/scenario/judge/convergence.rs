//! `expect.converged_within`: a fault that changes no view does not restart the deadline.
//!
//! The phases of a run judge the time after the very last fault. This check judges the time after the last one
//! that stopped or started a node, or had a running node marked as failed. Which one that is shows only afterwards.

use std::time::Duration;

use serf_core::{Event, Instant, Member, MemberEventKind};

use crate::check::{Account, Check, Observation, Verdict, What, describe};
use crate::node_set::NodeSet;
use crate::rows::grown;
use crate::scenario::format::fault::Fault;
use crate::scenario::format::model::Model;
use crate::world::{Truth, World};

/// For how long after its end a fault may still have a node marked as failed.
const AFTERMATH: Duration = Duration::from_secs(60);

/// The interval at which the phases ask whether leaves have ended and queues have drained.
const STEP: Duration = Duration::from_secs(1);

/// A fault that leaves all nodes running.
#[derive(Debug)]
struct Hindrance {
    from: Instant,
    until: Option<Instant>,
    /// The nodes whose deadline stands still while it lasts.
    delayed: NodeSet,
}

impl Hindrance {
    fn new(fault: &Fault, world: &World) -> Self {
        let count = world.len();
        let mut copy = fault.clone();
        let sides = copy.nodes_mut();
        let faces_all = sides.len() < 2 || sides.iter().any(|side| side.is_all());
        let delayed = match fault.kind() {
            // The hosts measure what these really cost.
            "pause" | "block" | "stutter" | "slow" => Vec::new(),
            "partition" | "link" | "firewall" if faces_all => Vec::from_iter(0..count),
            _ => fault.touched(count, world.seed()),
        };
        Self {
            from: world.now() + fault.at.0,
            until: fault.end(count).map(|end| world.now() + end),
            delayed: delayed.into_iter().collect(),
        }
    }

    /// Returns when the deadline begins if this fault changes a view.
    fn restart(&self) -> Instant {
        self.until.unwrap_or(self.from)
    }

    /// Returns `true` if it may have had a node marked as failed at this time.
    fn explains(&self, at: Instant, probe_interval: Duration) -> bool {
        let is_outage = |until: Instant| until.since(self.from) >= probe_interval;
        self.from <= at
            && self
                .until
                .is_none_or(|until| is_outage(until) && at <= until + AFTERMATH)
    }
}

/// Finds the first view that is corrected late, although the faults since its deadline began have changed none.
#[derive(Debug, Default)]
pub(super) struct Convergence {
    bound: Duration,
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
    /// By node: when it was last marked as failed while it ran, unless that has been taken back.
    marked: Vec<Option<Instant>>,
    pub(super) account: Account,
}

impl Model {
    /// Starts the check, if a fault could hide how long the views took after an earlier one. An audit draws its faults
    /// and its deadline independently.
    pub(in crate::scenario) fn watch_convergence(&self, world: &mut World) {
        let Some(bound) = self.expect.converged_within else {
            return;
        };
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
                bound: bound.0,
                changed,
                later,
                ..Convergence::default()
            });
        }
    }
}

impl Convergence {
    /// Restarts the deadline at the end of the later faults that have changed a view.
    fn restart_after(&mut self, has_changed: impl Fn(&Hindrance) -> bool) {
        let causes = self.later.iter().filter(|fault| has_changed(fault));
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
        let since = self.changed.max(self.lingered);
        // What follows an agreement after all faults, such as the crashes of fresh work, is for the phases to judge.
        let is_over = self
            .later
            .iter()
            .all(|fault| fault.restart() < self.agreed_if_awake);
        if is_over || self.agreed > since || seen.at <= since + self.bound {
            return;
        }
        // The former name of a node has no index.
        let nodes = [seen.node, seen.index_of(member).unwrap_or(seen.node)];
        let delay = self.delay(seen.world, nodes, is_alive, since);
        let due = since + self.bound + delay;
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
        let probe = seen.world.params.probe_interval;
        let is_alive = match change.kind {
            MemberEventKind::Failed => {
                if let Some(member) = member.filter(|&it| seen.world.hosts[it].is_up()) {
                    *grown(&mut self.marked, member) = Some(seen.at);
                    // A fault that ends is to blame only if this is taken back.
                    self.restart_after(|it| it.until.is_none() && it.explains(seen.at, probe));
                }
                false
            }
            MemberEventKind::Join => {
                if let Some(at) = member.and_then(|it| grown(&mut self.marked, it).take()) {
                    self.restart_after(|fault| fault.explains(at, probe));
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
            // The truth leaves out the views of paused nodes, which may yet be wrong.
            let mut hosts = world.hosts.iter();
            if hosts.all(|host| host.is_responsive() || !host.is_up()) {
                self.agreed = world.now();
            }
        }
    }
}
