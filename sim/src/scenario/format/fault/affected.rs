//! The kinds of fault whose only key is a selection of nodes.

use super::{Affected, Case, Course, Kind};
use crate::Op;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::Nodes;

/// A [`Kind`] that does the same to each selected node.
pub(in crate::scenario) trait PerNode {
    const COURSE: Course;
    const COUNTED: &'static [&'static str];
    /// Whether the fault has no effect on a node that is down.
    const NEEDS_PROCESS: bool = false;

    fn plan(plan: &mut Plan<'_>, node: usize);
}

impl<Of: PerNode> Kind<Of> for Affected {
    const COURSE: Course = Of::COURSE;
    const COUNTED: &'static [&'static str] = Of::COUNTED;

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        match Of::COURSE {
            Course::Away => case.may_go(&self.nodes),
            _ if Of::NEEDS_PROCESS => case.runs(&self.nodes),
            _ => Ok(()),
        }
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        for node in plan.pick(&self.nodes) {
            Of::plan(plan, node);
        }
    }
}

/// `block`: delays the messages of nodes in both directions, while their timers keep running.
pub(super) enum Block {}

impl PerNode for Block {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &["blocks"];
    const NEEDS_PROCESS: bool = true;

    fn plan(plan: &mut Plan<'_>, node: usize) {
        plan.during(Op::Block(node), Op::Unblock(node));
    }
}

/// `pause`: suspends nodes while their inputs queue up.
pub(super) enum Pause {}

impl PerNode for Pause {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &["pauses"];
    const NEEDS_PROCESS: bool = true;

    fn plan(plan: &mut Plan<'_>, node: usize) {
        plan.during(Op::Pause(node), Op::Resume(node));
    }
}

/// `translate`: a NAT changes the source port of a node's datagrams.
pub(super) enum Translate {}

impl PerNode for Translate {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &["translations"];

    fn plan(plan: &mut Plan<'_>, node: usize) {
        let behind = |translated| Op::SetTranslated { node, translated };
        plan.during(behind(true), behind(false));
    }
}

/// `leave`: nodes leave gracefully, and rejoin when the fault ends.
pub(super) enum Leave {}

impl PerNode for Leave {
    const COURSE: Course = Course::Away;
    const COUNTED: &'static [&'static str] = &[];

    fn plan(plan: &mut Plan<'_>, node: usize) {
        let away = plan.begin(Op::Leave(node));
        let replay = false;
        plan.finish(away, Op::ComeBack { node, replay });
    }
}

/// `power_off`: stops hosts, so that connections time out instead of being refused. They restart
/// when the fault ends.
pub(super) enum PowerOff {}

impl PerNode for PowerOff {
    const COURSE: Course = Course::Away;
    const COUNTED: &'static [&'static str] = &["crashes"];

    fn plan(plan: &mut Plan<'_>, node: usize) {
        let away = plan.begin(Op::PowerOff(node));
        plan.finish(away, Op::Restore(node));
    }
}

/// `rename`: nodes crash, and restart at the same addresses under new names.
pub(super) enum Rename {}

impl PerNode for Rename {
    const COURSE: Course = Course::Replaced;
    const COUNTED: &'static [&'static str] = &["renames"];

    fn plan(plan: &mut Plan<'_>, node: usize) {
        plan.replace(node, Op::Rename(node));
    }
}

/// `move`: nodes crash, and restart under the same names at new addresses.
pub(super) enum Move {}

impl PerNode for Move {
    const COURSE: Course = Course::Replaced;
    const COUNTED: &'static [&'static str] = &["moves"];

    fn plan(plan: &mut Plan<'_>, node: usize) {
        plan.replace(node, Op::Relocate(node));
    }
}

/// `full_queue`: the application stops taking direct messages.
pub(super) enum FullQueue {}

impl PerNode for FullQueue {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &["full_queues"];
    const NEEDS_PROCESS: bool = true;

    fn plan(plan: &mut Plan<'_>, node: usize) {
        let full = |full| Op::SetQueueFull { node, full };
        plan.during(full(true), full(false));
    }
}

/// `full_disk`: writes to the disk fail.
pub(super) enum FullDisk {}

impl PerNode for FullDisk {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &["full_disks"];
    const NEEDS_PROCESS: bool = true;

    fn plan(plan: &mut Plan<'_>, node: usize) {
        let full = |full| Op::SetDiskFull { node, full };
        plan.during(full(true), full(false));
    }
}
