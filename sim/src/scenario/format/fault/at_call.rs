//! `at_call`: a fault that waits for a call of a service, and strikes just before or after it.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use rand_chacha::rand_core::Rng as _;
use serde::{Deserialize, Serialize};
use serf_core::Instant;

use super::{Case, Course, Kind};
use crate::hosts::traps::{Call, Effect, Point, Rule};
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::units::{Share, Span, only_one};

/// Strikes services at their calls, for as long as the fault lasts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct AtCall {
    /// The affected nodes.
    pub nodes: Nodes,
    /// The call before which it strikes. Either this or `after` must be set.
    pub before: Option<Call>,
    /// The call after which it strikes.
    pub after: Option<Call>,
    /// What happens then.
    pub then: Effect,
    /// How long a node stays down, or its disk full. That ends with the fault at the latest.
    pub lasts: Option<Span>,
    /// How many calls pass first, of all its nodes together.
    #[serde(default, skip_serializing_if = "is_default")]
    pub skip: u32,
    /// The probability that it strikes a further call. Default: 1.
    pub chance: Option<Share>,
    /// How often it strikes each node at most. Default: 1.
    pub times: Option<u32>,
    /// Whether a call of one node strikes all of them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub together: bool,
    /// Whether a power loss keeps all unsynced writes of a file but the last, and tears that one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub torn: bool,
}

impl AtCall {
    /// The name of the counter in a report. It is none of a world's, because only a service makes calls.
    pub(in crate::scenario) const COUNTER: &str = "struck_calls";

    /// Creates a fault that strikes each node at its first such call.
    #[must_use]
    pub fn new(nodes: Nodes, point: Point, then: Effect) -> Self {
        let (before, after) = match point {
            Point::Before(call) => (Some(call), None),
            Point::After(call) => (None, Some(call)),
        };
        Self {
            nodes,
            before,
            after,
            then,
            lasts: None,
            skip: 0,
            chance: None,
            times: None,
            together: false,
            torn: false,
        }
    }

    fn point(&self) -> Option<Point> {
        let before = self.before.map(Point::Before);
        before.or(self.after.map(Point::After))
    }

    /// Rejects an effect that does not exist at its call, and the keys that do not apply to the effect.
    fn accept_effect(&self, case: &Case<'_>) -> Result<(), Invalid> {
        let only_fails = matches!(
            self.before.or(self.after),
            Some(Call::Lookup | Call::Accept)
        );
        let can_fail = matches!(self.before, Some(Call::Lookup | Call::Accept | Call::Sync));
        let is_error = self.then == Effect::Error;
        if is_error && !can_fail {
            let accepted = "`before` a lookup, an accept or a sync with that";
            return case.refuse(".then", "error", accepted);
        }
        if !is_error && only_fails {
            let accepted = "error, at a lookup or an accept";
            return case.refuse(".then", "another effect", accepted);
        }
        if let Some(lasts) = self.lasts.filter(|_| is_error) {
            return case.refuse(".lasts", lasts, "no value for an error: use `times`");
        }
        if self.together && is_error {
            return case.refuse(".together", true, "no value for an error");
        }
        if self.torn && self.then != Effect::PowerOff {
            return case.refuse(".torn", true, "no value, unless `then` is power_off");
        }
        Ok(())
    }
}

impl Kind for AtCall {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &[Self::COUNTER];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        let points = [
            ("before", self.before.is_some()),
            ("after", self.after.is_some()),
        ];
        only_one(&case.key, &points)?;
        self.accept_effect(case)?;
        if self.times == Some(0) {
            return case.refuse(".times", 0, "1 or more");
        }
        if self.chance == Some(Share(0.0)) {
            return case.refuse(".chance", 0, "more than 0");
        }
        if let Some(lasts) = self.lasts.filter(|lasts| lasts.0.is_zero()) {
            return case.refuse(".lasts", lasts, "a time longer than zero");
        }
        case.runs(&self.nodes)
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let nodes = plan.pick(&self.nodes);
        let Some(point) = self.point() else {
            return;
        };
        let now = plan.world.now();
        let rule = Arc::new(Rule {
            from: now + plan.at,
            until: plan.end.map_or(Instant::FAR_FUTURE, |end| now + end),
            point,
            effect: self.then,
            lasts: self.lasts.map(|lasts| lasts.0),
            skip: self.skip,
            calls: AtomicU64::new(0),
            chance: self.chance.map_or(1.0, |chance| chance.0),
            times: self.times.unwrap_or(1),
            tears: self.torn,
            together: if self.together {
                nodes.clone()
            } else {
                Vec::new()
            },
        });
        for node in nodes {
            let traps = &mut plan.world.hosts[node].tenant.traps;
            traps.add(Arc::clone(&rule), plan.rng.next_u64());
        }
    }

    fn details(&self) -> Option<String> {
        self.point().map(|point| point.to_string())
    }
}
