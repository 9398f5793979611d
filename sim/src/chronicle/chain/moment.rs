//! The check that records all packets of one short time.

use std::ops::RangeInclusive;

use serf_core::Instant;
use serf_core::message::Message;

use super::dissect::{self, Content};
use super::{Chain, MAX_STEPS, Obstacle, Step};
use crate::chronicle::seconds;
use crate::faults::FaultCounts;
use crate::world::{Check, Observation, Wants, What, World};

/// Records the packets that are sent in a time, and what the network does to them. It never fails.
#[derive(Debug)]
pub(crate) struct Moment {
    time: RangeInclusive<Instant>,
    steps: Vec<Step>,
    /// The counters before the network handled the last step, and the datagrams that its sender had lost.
    before: Option<(FaultCounts, u64)>,
}

impl Moment {
    pub(crate) fn new(time: RangeInclusive<Instant>) -> Self {
        Self {
            time,
            steps: Vec::new(),
            before: None,
        }
    }

    /// Returns the packets. If they are too many, those that were hindered have priority.
    pub(crate) fn chain(&self, world: &World) -> Chain {
        let mut steps = self.steps.clone();
        steps.sort_by_key(|step| !step.is_hindered());
        steps.truncate(MAX_STEPS);
        steps.sort_by(|one, other| one.at.total_cmp(&other.at));
        let nodes = steps
            .iter()
            .flat_map(|step| step.to.into_iter().chain([step.node]));
        let names = nodes
            .map(|node| (node, world.name(node).to_string()))
            .collect();
        Chain {
            title: "the packets of that moment".to_owned(),
            omitted: self.steps.len() - steps.len(),
            steps,
            names,
            faults: Vec::new(),
        }
    }

    fn add(&mut self, seen: &Observation<'_>, to: Option<usize>, what: String) {
        let world = seen.world;
        if to.is_some() {
            self.before = Some((*world.faults(), world.usage(seen.node).datagrams_lost));
            let step = Step::note(seconds(seen.at), seen.node, what);
            self.steps.push(Step { to, ..step });
        }
    }
}

impl Check for Moment {
    fn name(&self) -> &'static str {
        "the packets of a moment are recorded"
    }

    fn wants(&self) -> Wants {
        Wants::ALL | Wants::TRANSIT
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let world = seen.world;
        if let Some(((faults, lost), step)) = self.before.take().zip(self.steps.last_mut()) {
            step.is_lost = world.usage(step.node).datagrams_lost > lost;
            let unknown = step.is_lost.then_some(Obstacle::Network);
            step.obstacle = Obstacle::counted(&faults, world.faults()).or(unknown);
            step.is_lost |= step.obstacle.is_some_and(Obstacle::is_fatal);
        }
        match seen.what {
            _ if !self.time.contains(&seen.at) => {}
            What::Datagram { to, bytes } => {
                let mut names = Vec::new();
                dissect::datagram(world, seen.node, bytes, &mut |content, _| {
                    names.extend(name(content).filter(|name| !names.contains(name)));
                });
                let what = if names.is_empty() {
                    "datagram".to_owned()
                } else {
                    names.join(" and ")
                };
                self.add(seen, world.node_at(to), what);
            }
            What::Streamed { to, bytes } => {
                self.add(seen, Some(to), format!("{} bytes on a stream", bytes.len()));
            }
            _ => {}
        }
        Ok(())
    }
}

fn name(content: Content<'_>) -> Option<&'static str> {
    Some(match content {
        Content::Message(Message::Ping(_)) => "ping",
        Content::Message(Message::IndirectPing(_) | Message::IndirectDial(_)) => "probe request",
        Content::Message(Message::Ack(_)) => "ack",
        Content::Message(Message::Nack(_) | Message::Refused(_)) => "nack",
        Content::Message(Message::Suspect(_)) => "suspicion",
        Content::Message(Message::Alive(_)) => "announcement",
        Content::Message(Message::Dead(_)) => "dead message",
        Content::Message(Message::Direct(_)) | Content::Direct => "direct message",
        Content::Message(Message::HopAck(_)) => "ack of a broadcast",
        Content::Event(..) => "event",
        Content::Query(_) => "query",
        Content::Response(_) => "response",
        Content::Fragment(..) => "fragment",
        Content::Repair(_) => "repair",
        Content::Keys => "write",
        Content::Tags => "tags",
        Content::Batch => "batch of updates",
        Content::Message(_) | Content::Opaque(_) => return None,
    })
}
