//! A roll-out's options and hosts, from a client's request.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_core::{Member, Status};

use super::messages::{Minimums, Step, Terms, TurnOptions};
use super::view::View;
use crate::rpc::protocol::RolloutRequest;
use crate::system::secrets;
use crate::text;

const MAX_ID_BYTES: usize = 32;
const MAX_NAME_BYTES: usize = 256;
const MAX_PAYLOAD_BYTES: usize = 8 << 10;

/// The limit of every duration. An enrolment lasts no longer.
pub(super) const MAX_DURATION: Duration = Duration::from_secs(24 * 3600);

/// The default limit of each wait if the step restarts its agent. A server can take minutes to boot.
pub(crate) const RESTART_WAIT: Duration = Duration::from_secs(300);

/// The size of the batches after the canary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum BatchSize {
    Count(usize),
    Percent(usize),
}

impl BatchSize {
    fn parse(text: &str) -> Result<Self, String> {
        let size = match text.strip_suffix('%') {
            Some(number) => number.parse().map(Self::Percent),
            None => text.parse().map(Self::Count),
        };
        match size {
            Ok(size @ (Self::Count(1..) | Self::Percent(1..=100))) => Ok(size),
            _ => Err(format!(
                "invalid batch '{text}': expected a count or a percentage, such as 5 or 25%"
            )),
        }
    }

    /// Returns the number of hosts. A percentage is rounded down, to at least one. A stored size may be
    /// out of range.
    pub(super) fn of(self, members: usize) -> usize {
        match self {
            Self::Count(count) => count.max(1),
            Self::Percent(percent) => (members * percent.min(100) / 100).max(1),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Options {
    /// The hosts that must succeed before batches grow.
    pub(super) canary: usize,
    pub(super) batch: BatchSize,
    /// The number of failures that stops the roll-out.
    pub(super) stop_after: usize,
    pub(super) pause: Duration,
    pub(super) turn: TurnOptions,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            canary: 1,
            batch: BatchSize::Count(1),
            stop_after: 1,
            pause: Duration::ZERO,
            turn: TurnOptions {
                grace: Duration::from_secs(5),
                wait: Duration::from_secs(60),
                ..TurnOptions::default()
            },
        }
    }
}

impl Options {
    /// Returns the defaults for a new roll-out.
    pub(super) fn new(terms: &Terms) -> Self {
        let mut options = Self::default();
        if terms.restart {
            options.turn.wait = RESTART_WAIT;
        }
        options
    }

    /// Replaces the options that a request has. `offered` are the services of the roll-out's hosts.
    pub(super) fn apply(
        &mut self,
        request: &RolloutRequest,
        offered: &BTreeSet<String>,
        terms: &Terms,
    ) -> Result<(), String> {
        let count = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
        let time = |millis: u64| Duration::from_millis(millis).min(MAX_DURATION);
        self.canary = request.canary.map_or(self.canary, count);
        self.stop_after = request.stop_after.map_or(self.stop_after, count);
        if self.stop_after == 0 {
            return Err("invalid stop-after 0: expected at least 1".to_owned());
        }
        if let Some(batch) = &request.batch {
            self.batch = BatchSize::parse(batch)?;
        }
        self.pause = request.pause_ms.map_or(self.pause, time);
        let turn = &mut self.turn;
        turn.watch = self.pause;
        turn.drain |= request.drain;
        turn.grace = request.grace_ms.map_or(turn.grace, time);
        turn.wait = request.wait_ms.map_or(turn.wait, time);
        turn.timeout = request.timeout_ms.map(time).or(turn.timeout);
        if turn.wait.is_zero() || turn.timeout.is_some_and(|it| it.is_zero()) {
            return Err("the wait and the timeout must be longer than zero".to_owned());
        }
        turn.minimums
            .extend(minimums(&request.minimums, offered, terms)?);
        Ok(())
    }
}

/// Reads `COUNT` for all services that matter, and `SERVICE=COUNT`, which overrides it.
fn minimums(
    texts: &[String],
    offered: &BTreeSet<String>,
    terms: &Terms,
) -> Result<Minimums, String> {
    let mut minimums = Minimums::new();
    for text in texts {
        let (service, count) = text.rsplit_once('=').unwrap_or(("", text));
        let count = count.parse().map_err(|_| {
            format!("invalid minimum '{text}': expected COUNT or SERVICE=COUNT, such as web=2")
        })?;
        if service.is_empty() && !offered.is_empty() {
            for service in offered.iter().filter(|it| terms.covers(it)) {
                minimums.entry(service.clone()).or_insert(count);
            }
        } else if offered.contains(service) {
            minimums.insert(service.to_owned(), count);
        } else {
            return Err(format!(
                "the minimum '{text}' protects nothing: no selected member offers such a service"
            ));
        }
    }
    Ok(minimums)
}

/// The part of a roll-out that never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Plan {
    pub(super) step: Step,
    /// The name and the zone of each host, in the order of their turns.
    pub(super) hosts: Vec<(String, String)>,
    #[serde(default)]
    pub(super) terms: Terms,
    /// When it was first started, in milliseconds since 1970. Version 0.1.6 does not store that.
    #[serde(default)]
    pub(super) started: Option<i64>,
    #[serde(default)]
    pub(super) is_signed: bool,
}

impl Plan {
    /// Selects the members that have not left, and those that the request names. The coordinator and its zone
    /// come last, because a step may restart its agent.
    pub(super) fn new(
        request: &RolloutRequest,
        members: &[Member],
        coordinator: &str,
        now: i64,
    ) -> Result<Self, String> {
        let step = step(request)?;
        let selects = step.selector()?;
        let mut zones = BTreeMap::from_iter(step.nodes.iter().map(|it| (it.clone(), None)));
        for member in members {
            let name = member.name().as_str();
            let tags = member.tags();
            if !selects(name, &tags) {
                zones.remove(name);
            } else if matches!(member.status(), Status::Alive | Status::Failed) {
                zones.insert(name.to_owned(), tags.get(&request.by).cloned());
            }
        }
        drop(selects);
        if zones.is_empty() {
            return Err("no member matches the filters".to_owned());
        }
        if !request.by.is_empty() && zones.values().all(Option::is_none) {
            return Err(format!("no selected member has the tag '{}'", request.by));
        }
        let own_zone = zones.get(coordinator).cloned();
        let mut hosts = Vec::from_iter(zones);
        hosts.sort_by_cached_key(|(name, zone)| {
            let is_own_zone = Some(zone) == own_zone.as_ref();
            (is_own_zone, zone.clone(), name == coordinator)
        });
        let labelled = |(name, zone): (String, Option<String>)| match zone {
            Some(zone) => (name, format!("{}={zone}", request.by)),
            None => (name, String::new()),
        };
        let hosts = hosts.into_iter().map(labelled).collect();
        Ok(Self {
            step,
            hosts,
            terms: terms(request),
            started: Some(now),
            is_signed: !request.signature.is_empty(),
        })
    }

    /// Fails if a request names a service that no host offers, or would change the terms of a stored roll-out.
    pub(super) fn check_terms(
        &self,
        request: &RolloutRequest,
        offered: &BTreeSet<String>,
    ) -> Result<(), String> {
        let given = terms(request);
        if (given.restart && !self.terms.restart)
            || !(given.services.is_empty() || given.services == self.terms.services)
        {
            return Err("-service and -restart cannot change when it is resumed".to_owned());
        }
        match given.services.difference(offered).next() {
            Some(service) => Err(format!("no selected member offers the service '{service}'")),
            None => Ok(()),
        }
    }

    /// Returns the members that match the filters and for which `takes_part` is false. Those that have left come last.
    pub(super) fn missed<'m>(
        &self,
        members: &'m [Member],
        takes_part: impl Fn(&str) -> bool,
    ) -> Vec<&'m Member> {
        let Ok(selects) = self.step.selector() else {
            return Vec::new();
        };
        let is_missed = |member: &&Member| {
            let name = member.name().as_str();
            selects(name, &member.tags()) && !takes_part(name)
        };
        let mut missed = Vec::from_iter(members.iter().filter(is_missed));
        missed.sort_by_key(|member| (member.status() == Status::Left, member.name()));
        missed
    }

    /// Returns the services that its hosts offer.
    pub(super) fn services(&self, view: &View) -> BTreeSet<String> {
        let sights = self.hosts.iter().filter_map(|(name, _)| view.get(name));
        sights.flat_map(|it| it.offered.keys().cloned()).collect()
    }

    /// Fails if some host could not go even if all other instances were up.
    pub(super) fn check_minimums(&self, minimums: &Minimums, view: &View) -> Result<(), String> {
        for (service, &minimum) in minimums {
            let offered = |name: &String| view.get(name)?.offered.get(service).copied();
            let total: usize = view.keys().filter_map(offered).sum();
            for (name, _) in &self.hosts {
                if let Some(own) = offered(name)
                    && total - own < minimum
                {
                    return Err(format!(
                        "'{service}' has {}, and cannot keep {minimum} during the turn of {name}",
                        text::count(total, "instance")
                    ));
                }
            }
        }
        Ok(())
    }
}

fn terms(request: &RolloutRequest) -> Terms {
    Terms {
        services: request.services.iter().cloned().collect(),
        restart: request.restart,
    }
}

fn step(request: &RolloutRequest) -> Result<Step, String> {
    let step = Step {
        id: request.id.clone(),
        name: request.name.clone(),
        payload: request.payload.clone(),
        nodes: request.nodes.clone(),
        tags: request.tags.clone(),
    };
    validate(&step)?;
    // The payload is kept in a cluster key, which any client may read.
    if secrets::redact_data(step.payload.as_bytes()) != step.payload.as_bytes() {
        return Err("the payload contains a key or token of this agent".to_owned());
    }
    Ok(step)
}

/// Checks the limits of a step, which a host also applies to what it receives.
pub(super) fn validate(step: &Step) -> Result<(), String> {
    let id = &step.id;
    if !(1..=MAX_ID_BYTES).contains(&id.len()) || !id.bytes().all(|it| it.is_ascii_alphanumeric()) {
        return Err(format!(
            "invalid id: expected 1 to {MAX_ID_BYTES} letters and digits"
        ));
    }
    if !(1..=MAX_NAME_BYTES).contains(&step.name.len()) {
        return Err(format!(
            "invalid name: expected 1 to {MAX_NAME_BYTES} bytes"
        ));
    }
    for (what, bytes) in [
        ("payload", step.payload.len()),
        ("list of names and tags", step.scope().len()),
    ] {
        if bytes > MAX_PAYLOAD_BYTES {
            return Err(format!(
                "the {what} has {bytes} bytes, and the limit is {MAX_PAYLOAD_BYTES}"
            ));
        }
    }
    Ok(())
}
