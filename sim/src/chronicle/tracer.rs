//! A human-readable trace with one line per state change.

use std::fmt;

use serf_core::{Cause, Event, Name, Request};

use crate::world::{Check, Observation, Tally, Wants, What};

/// Emits one line per state change, with columns for time, node, change, subject and cause.
pub struct Tracer<W> {
    write: W,
    lines: u64,
}

impl<W> Tracer<W> {
    /// The header line.
    pub const HEAD: &str = "    time [s]  node              change        subject           cause";

    /// Creates a tracer that passes each line to `write`, without a newline.
    pub fn new(write: W) -> Self {
        Self { write, lines: 0 }
    }
}

impl<W: FnMut(&str) + Send + 'static> Check for Tracer<W> {
    fn name(&self) -> &'static str {
        "changes are traced"
    }

    fn wants(&self) -> Wants {
        Wants::EVENTS | Wants::SENT | Wants::OPERATIONS
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let world = seen.world;
        let (what, subject, why) = match seen.what {
            What::Event(event) => columns(event),
            What::Sent { ltime, name, .. } => {
                ("sends".to_owned(), name.to_owned(), time(ltime.get()))
            }
            What::Done(operation) => (format!("* {operation:?}"), String::new(), String::new()),
            What::Network(operation) => (format!("* {operation:?}"), String::new(), String::new()),
            _ => return Ok(()),
        };
        let node: &dyn fmt::Display = match seen.node < world.len() {
            true => world.name(seen.node),
            false => &"-",
        };
        let at = super::seconds(seen.at);
        let line = format!(
            "{at:>12.6}  {:<16}  {what:<12}  {subject:<16}  {why}",
            node.to_string()
        );
        (self.write)(line.trim_end());
        self.lines += 1;
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![("lines", self.lines)]
    }
}

fn time(ltime: u64) -> String {
    format!("Lamport time {ltime}")
}

/// Returns an event's change, subject and cause.
fn columns(event: &Event) -> (String, String, String) {
    let line = |what: &str, subject: &dyn fmt::Display, why: String| {
        (what.to_owned(), subject.to_string(), why)
    };
    match event {
        Event::Member(change) => line(
            change.kind.as_str().trim_start_matches("member-"),
            change.member.name(),
            format!(
                "{}; incarnation {}",
                cause(&change.cause),
                change.member.incarnation()
            ),
        ),
        Event::User(event) => line("receives", &event.name, time(event.ltime.get())),
        Event::Query(query) => line("gets query", &query.name, time(query.key.ltime.get())),
        Event::EventsMissed { from, until } => line(
            "missed",
            &"",
            format!("events of Lamport times {from} to {}", until.before(1)),
        ),
        Event::Suspected { member, by } => line(
            "suspects",
            member.name(),
            format!("suspected by {by}; incarnation {}", member.incarnation()),
        ),
        Event::Refuted {
            accuser,
            incarnation,
        } => {
            let accuser = accuser.as_ref().map_or("-", Name::as_str);
            line(
                "refutes",
                &accuser,
                format!("now at incarnation {incarnation}"),
            )
        }
        Event::NameConflict { holder, claimant } => {
            line("conflict", holder.name(), format!("claimed by {claimant}"))
        }
        Event::NameVote {
            rival,
            for_me,
            for_rival,
            lost,
        } => line(
            if *lost { "vote lost" } else { "vote" },
            rival,
            format!("{for_me} for it, {for_rival} for the rival"),
        ),
        Event::Undecryptable { from, all } => {
            let why = if *all {
                "no traffic can be decrypted"
            } else {
                ""
            };
            line("no key for", from, why.to_owned())
        }
        Event::Declined { peer, reason } => line("declined by", peer, reason.clone()),
        Event::DatagramsLost { member } => line(
            "no datagrams",
            member.name(),
            "it answers over streams".to_owned(),
        ),
        Event::Message { from, payload } => {
            line("message from", from, format!("{} bytes", payload.len()))
        }
        Event::Request(Request { from, payload, .. }) => {
            line("request from", from, format!("{} bytes", payload.len()))
        }
        Event::HealthChanged { score } => line("health", &"", format!("score {score}")),
        other => line("", &"", format!("{other:?}")),
    }
}

/// Describes the cause of a member's state.
pub(crate) fn cause(cause: &Cause) -> String {
    match cause {
        Cause::SuspicionExpired { accusers } => {
            let names: Vec<&str> = accusers.iter().map(Name::as_str).collect();
            format!("not refuted, suspected by {}", names.join(", "))
        }
        Cause::Declared { by } => format!("declared by {by}"),
        Cause::ForceLeft { by } => format!("forced by {by}"),
        Cause::Announced => "announced".to_owned(),
        Cause::Departed => "departed".to_owned(),
        Cause::LeaveWithdrawn => "its leave was withdrawn".to_owned(),
        Cause::Expired => "expired".to_owned(),
        Cause::Evicted => "evicted".to_owned(),
        other => format!("{other:?}"),
    }
}
