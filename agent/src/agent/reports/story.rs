//! What happened to members and why, for `serf why`.

use std::collections::VecDeque;
use std::sync::Mutex;

use serf_core::{Cause, Event, MemberEventKind, Name};

use crate::rpc::protocol::Happening;
use crate::system::sync::lock;

/// Entries kept of all members together.
const KEPT: usize = 1024;

/// The limit on one member's entries, so that a flapping member does not evict those of the rest.
const KEPT_OF_ONE: usize = 16;

/// The latest history entries of all members. A repeated event has one entry.
#[derive(Debug, Default)]
pub(crate) struct Stories(Mutex<VecDeque<Entry>>);

#[derive(Debug)]
struct Entry {
    of: Name,
    event: &'static str,
    cause: String,
    /// What may be different each time.
    detail: String,
    /// The first and the last time, in milliseconds since 1970, and how often.
    since: i64,
    time: i64,
    count: u64,
}

impl Stories {
    /// Records an event if it concerns a member.
    pub(crate) fn note(&self, local: &Name, event: &Event) {
        let Some((of, what, cause)) = tell(local, event) else {
            return;
        };
        let detail = match event {
            Event::Refuted { incarnation, .. } => {
                format!("; refuted with incarnation {incarnation}")
            }
            _ => String::new(),
        };
        self.add(of, what, cause, detail);
    }

    /// Adds an entry to the history of a member.
    pub(in crate::agent) fn add(
        &self,
        of: Name,
        what: &'static str,
        cause: String,
        detail: String,
    ) {
        let time = jiff::Timestamp::now().as_millisecond();
        let mut entries = lock(&self.0);
        let last = entries.iter().rposition(|entry| entry.of == of);
        let again =
            last.filter(|last| entries[*last].event == what && entries[*last].cause == cause);
        if let Some(mut entry) = again.and_then(|again| entries.remove(again)) {
            entry.count += 1;
            entry.time = time;
            entry.detail = detail;
            // A repeat moves the entry to the end.
            entries.push_back(entry);
            return;
        }
        let of_it = |entry: &Entry| entry.of == of;
        if last.is_some() && entries.iter().filter(|entry| of_it(entry)).count() >= KEPT_OF_ONE {
            let oldest = entries.iter().position(of_it);
            entries.remove(oldest.unwrap_or_default());
        } else if entries.len() >= KEPT {
            entries.pop_front();
        }
        entries.push_back(Entry {
            of,
            event: what,
            cause,
            detail,
            since: time,
            time,
            count: 1,
        });
    }

    /// Returns the history of a member, or of all if the name is empty, oldest first.
    pub(crate) fn of(&self, name: &str) -> Vec<Happening> {
        let entries = lock(&self.0);
        let of_it = entries
            .iter()
            .filter(|entry| name.is_empty() || entry.of.as_str() == name);
        let told = |entry: &Entry| Happening {
            node: entry.of.to_string(),
            time: entry.time,
            event: entry.event.to_owned(),
            cause: format!("{}{}", entry.cause, entry.detail),
            count: entry.count,
            since: entry.since,
        };
        of_it.map(told).collect()
    }
}

/// Returns the member that an event concerns, its kind and its cause.
pub(crate) fn tell(local: &Name, event: &Event) -> Option<(Name, &'static str, String)> {
    Some(match event {
        Event::Member(event)
            if event.kind == MemberEventKind::Update && event.cause == Cause::Announced =>
        {
            let cause = "its tags or address changed".to_owned();
            (event.member.name().clone(), event.kind.as_str(), cause)
        }
        Event::Member(event) => (
            event.member.name().clone(),
            event.kind.as_str(),
            because(&event.cause, event.member.name()),
        ),
        Event::Suspected { member, by } if by == local => {
            let cause = "direct and indirect probes failed".to_owned();
            (member.name().clone(), "suspected", cause)
        }
        Event::Suspected { member, by } => (
            member.name().clone(),
            "suspected",
            format!("suspected by {by}"),
        ),
        Event::Refuted { accuser, .. } => {
            let accuser = accuser.as_deref().unwrap_or("an unknown member");
            (local.clone(), "refuted", format!("suspected by {accuser}"))
        }
        Event::NameConflict { holder, claimant } => {
            let cause = format!("{claimant} claims the name, which {} holds", holder.addr());
            (holder.name().clone(), "name-conflict", cause)
        }
        Event::NameVote {
            rival,
            for_me,
            for_rival,
            lost,
        } => {
            let end = if *lost {
                "this node shuts down"
            } else {
                "this node keeps the name"
            };
            let cause = format!("{for_me} votes for this node, {for_rival} for {rival}: {end}");
            (local.clone(), "name-vote", cause)
        }
        Event::Undecryptable { from, all: true } => {
            let cause = format!("cannot decrypt traffic from {from} and others");
            (local.clone(), "cannot-decrypt", cause)
        }
        Event::Decrypting => {
            let cause = "traffic can be decrypted again".to_owned();
            (local.clone(), "decrypting", cause)
        }
        Event::KeyringChanged => {
            let cause = "a key operation changed the keys of this node".to_owned();
            (local.clone(), "keyring-changed", cause)
        }
        Event::DatagramsLost { member } => {
            let cause = "responded over TCP but not UDP; a firewall may be dropping datagrams";
            (member.name().clone(), "datagrams-lost", cause.to_owned())
        }
        _ => return None,
    })
}

fn because(cause: &Cause, subject: &Name) -> String {
    match cause {
        Cause::Announced => "alive message received".to_owned(),
        Cause::Departed => "graceful or forced leave".to_owned(),
        Cause::LeaveWithdrawn => "rejoined after a leave".to_owned(),
        Cause::SuspicionExpired { accusers } => {
            let accusers: Vec<&str> = accusers.iter().map(Name::as_str).collect();
            let accusers = accusers.join(", ");
            format!("suspicion timed out (suspected by {accusers})")
        }
        Cause::Declared { by } if by == subject => "graceful leave".to_owned(),
        Cause::Declared { by } => format!("suspicion timed out at {by}"),
        Cause::ForceLeft { by } => format!("forced to leave by an operator at {by}"),
        Cause::Restarted => "restarted".to_owned(),
        Cause::Expired => "retention period expired".to_owned(),
        Cause::Banned => "banned by an operator".to_owned(),
        Cause::Evicted => {
            "evicted from the full member table as the longest-departed member".to_owned()
        }
        other => format!("{other:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refuted(accuser: &str, incarnation: u32) -> Event {
        Event::Refuted {
            accuser: Some(Name::new(accuser).unwrap()),
            incarnation,
        }
    }

    #[test]
    fn only_the_latest_of_a_member_and_of_all_is_kept() {
        let stories = Stories::default();
        let busy = Name::new("busy").unwrap();
        for n in 0..20 {
            stories.note(&busy, &refuted(&format!("b{n}"), n));
        }
        let story = stories.of("busy");
        assert_eq!(story.len(), KEPT_OF_ONE);
        assert!(story[0].cause.ends_with("incarnation 4"), "{story:?}");
        assert_eq!(stories.of("other"), []);
        assert_eq!(stories.of(""), story);

        for n in 0..KEPT {
            stories.note(&Name::new(&format!("n{n}")).unwrap(), &refuted("a", 0));
        }
        assert_eq!(stories.of("busy"), []);
        assert_eq!(stories.of("n0").len(), 1);
    }

    #[test]
    fn a_repeated_event_is_counted_and_listed_last() {
        let stories = Stories::default();
        let [a, b] = ["a", "b"].map(|name| Name::new(name).unwrap());
        for n in 0..40 {
            stories.note(&a, &refuted("x", n));
        }
        stories.note(&b, &refuted("x", 0));
        stories.note(&a, &refuted("x", 40));
        stories.note(&a, &refuted("y", 41));
        stories.note(&a, &refuted("x", 42));
        let told: Vec<_> = stories.of("").into_iter().collect();
        let shown: Vec<_> = told
            .iter()
            .map(|it| (it.node.as_str(), it.count, it.cause.as_str()))
            .collect();
        assert_eq!(
            shown,
            [
                ("b", 1, "suspected by x; refuted with incarnation 0"),
                ("a", 41, "suspected by x; refuted with incarnation 40"),
                ("a", 1, "suspected by y; refuted with incarnation 41"),
                ("a", 1, "suspected by x; refuted with incarnation 42"),
            ]
        );
        assert!(told[1].since <= told[1].time);
    }

    #[test]
    fn every_cause_names_the_responsible_member() {
        let (a, b) = (Name::new("a").unwrap(), Name::new("b").unwrap());
        let accusers = vec![a.clone(), b.clone()];
        let text = because(&Cause::SuspicionExpired { accusers }, &b);
        assert!(text.ends_with("by a, b)"), "{text}");
        let text = because(&Cause::Declared { by: a.clone() }, &b);
        assert!(text.ends_with("timed out at a"), "{text}");
        let text = because(&Cause::ForceLeft { by: a }, &b);
        assert!(text.contains("operator at a"), "{text}");
    }
}
