//! `slander`: forges dead or suspect messages.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Case, Course, Kind};
use crate::Op;
use crate::network::Forgery;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::{Node, Nodes};
use crate::scenario::format::values::units::Span;

/// Repeatedly forges dead messages about members, at their current incarnations.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Slander {
    /// The apparent sender.
    pub by: Node,
    /// The recipients.
    pub nodes: Nodes,
    /// The members.
    pub about: Nodes,
    /// Whether to forge suspect messages instead.
    #[serde(default, skip_serializing_if = "is_default")]
    pub suspect: bool,
    /// The interval between messages, which cycle through recipients and members.
    pub every: Span,
}

impl Kind for Slander {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &["forged_datagrams"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes, &mut self.about]
    }

    fn singles_mut(&mut self) -> Vec<(&'static str, &mut Node)> {
        vec![("by", &mut self.by)]
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        let accepted = "a time of 1ms or more, with a `for`";
        match self.every.0 < Duration::from_millis(1) || case.lasts().is_none() {
            true => case.refuse(".every", self.every, accepted),
            false => Ok(()),
        }
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let recipients = plan.pick(&self.nodes);
        let about = plan.pick(&self.about);
        let forgery = match self.suspect {
            true => Forgery::Suspect,
            false => Forgery::Dead,
        };
        let Some(by) = plan.index(self.by) else {
            return;
        };
        let mut at = plan.at;
        let until = plan.end.unwrap_or(plan.at);
        let mut nth = 0;
        while at < until && !recipients.is_empty() && !about.is_empty() {
            // Cycle through all pairs of recipient and subject.
            let to = recipients[nth % recipients.len()];
            let subject = about[(nth / recipients.len()) % about.len()];
            let forgery = forgery(subject);
            plan.world.schedule(at, Op::Forge { by, to, forgery });
            at += self.every.0;
            nth += 1;
        }
    }
}
