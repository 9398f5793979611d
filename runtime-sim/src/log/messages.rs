//! The lines for what a service sends and receives.

use std::fmt;

use serf_runtime::Event;
use serf_runtime::hosted::Accepted;
use serf_runtime::serf_core::{CommandId, Outcome};
use serf_runtime::testing::record_step;
use serf_sim::Action;

use super::timeline::{self, Place};

/// The bytes of a payload that a line shows.
const SHOWN: usize = 60;

/// Shows the beginning of a payload.
pub(crate) struct Quoted<'a>(pub(crate) &'a [u8]);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let len = self.0.len();
        write!(f, "\"{}\"", self.0[..len.min(SHOWN)].escape_ascii())?;
        if len > SHOWN {
            write!(f, "... ({len} bytes)")?;
        }
        Ok(())
    }
}

/// Records something that the service did, and must do again when its seed is repeated.
fn did(what: fmt::Arguments<'_>, payload: &[u8]) {
    if timeline::is_kept()
        && let Place {
            at,
            node: Some(node),
        } = Place::current()
    {
        let what = what.to_string();
        timeline::add(&what);
        record_step(at, &node, what, payload);
    }
}

pub(crate) fn command(command: Accepted<'_>) {
    match command {
        Accepted::Send { id, to, payload } => {
            let id = id.as_u64();
            did(
                format_args!("sent message {id} to {to}: {}", Quoted(payload)),
                payload,
            );
        }
        Accepted::UserEvent { name, payload, .. } => {
            did(
                format_args!("sent the event {name:?}: {}", Quoted(payload)),
                payload,
            );
        }
        Accepted::Query { name, payload, .. } => {
            did(
                format_args!("sent the query {name:?}: {}", Quoted(payload)),
                payload,
            );
        }
        Accepted::WriteState { writes, .. } => {
            for (key, value, _) in writes.iter() {
                match value.map(str::as_bytes) {
                    Some(value) => did(format_args!("set {key:?} to {}", Quoted(value)), value),
                    None => did(format_args!("removed {key:?}"), &[]),
                }
            }
        }
        Accepted::Respond { bytes } => {
            did(format_args!("answered a query with {bytes} bytes"), &[])
        }
        Accepted::SetTags { .. } => did(format_args!("changed its tags"), &[]),
        Accepted::Join { .. } => did(format_args!("began to join"), &[]),
        Accepted::JoinWithoutAddress => did(format_args!("found no address for its seeds"), &[]),
        Accepted::Leave => did(format_args!("began to leave"), &[]),
        Accepted::ForceLeave { member } => did(format_args!("forced {member} to leave"), &[]),
        _ => {}
    }
}

pub(crate) fn request(id: CommandId, to: &str, payload: &[u8]) {
    let id = id.as_u64();
    did(
        format_args!("sent request {id} to {to}: {}", Quoted(payload)),
        payload,
    );
}

pub(crate) fn reply(to: &str, payload: &[u8]) {
    did(
        format_args!("replied to {to}: {}", Quoted(payload)),
        payload,
    );
}

/// Records what a node passes to its service. A broadcast is left out, since it would take a line for each node.
pub(crate) fn delivery(action: &Action) {
    match action {
        Action::Event(Event::Message { from, payload }) => {
            timeline::add(format_args!(
                "got a message from {from}: {}",
                Quoted(payload)
            ));
        }
        Action::Event(Event::Request(request)) => {
            let payload = Quoted(&request.payload);
            timeline::add(format_args!(
                "got a request from {}: {payload}",
                request.from
            ));
        }
        Action::Done { id, outcome } => end_of_call(id.as_u64(), outcome),
        _ => {}
    }
}

fn end_of_call(id: u64, outcome: &Outcome) {
    match outcome {
        Outcome::Replied(Ok(reply)) => {
            timeline::add(format_args!(
                "got the reply to request {id}: {}",
                Quoted(reply)
            ));
        }
        Outcome::Replied(Err(failure)) => {
            timeline::add(format_args!("got no reply to request {id}: {failure}"));
        }
        Outcome::Sent(Err(failure)) => {
            timeline::add(format_args!(
                "got no acknowledgement of message {id}: {failure}"
            ));
        }
        _ => {}
    }
}
