//! Extracts events from the log of our agent or HashiCorp's. A log has the messages of memberlist
//! and Serf, but no datagrams.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use serf_core::{Cause, Config, Event, Member, MemberEvent, MemberEventKind, Name};

use super::witness::{Log, Nanos, Witness};

/// The message that an agent logs at startup.
const STARTING: &str = "Serf agent starting";

impl Witness {
    /// Reads the log of the agent `name`: its messages in order, with wall-clock times, and without
    /// level or component prefixes. Returns `None` if no message is about a member.
    #[must_use]
    pub fn read_log<'a>(
        name: Name,
        config: Config,
        messages: impl IntoIterator<Item = (Duration, &'a str)>,
    ) -> Option<Self> {
        let mut log = Log::default();
        let mut events = Vec::new();
        let mut reader = Reader {
            name,
            declared: None,
            ip: Ipv4Addr::UNSPECIFIED.into(),
            members: BTreeSet::new(),
        };
        for (at, message) in messages {
            let at = Nanos::try_from(at.as_nanos()).unwrap_or(Nanos::MAX);
            log.lines.push((at, message == STARTING));
            if let Some((ticked, event)) = reader.read(message) {
                events.push((at, ticked, event));
            }
        }
        log.lines.sort_unstable();
        let (began, ended) = (log.lines.first()?.0, log.lines.last()?.0);
        (!events.is_empty()).then(|| Self {
            members: reader.members,
            ended,
            events,
            log: Some(log),
            ..Self::new(reader.name, SocketAddr::new(reader.ip, 7946), config, began)
        })
    }
}

struct Reader {
    name: Name,
    /// The member whose suspicion timeout was just logged.
    declared: Option<Name>,
    ip: IpAddr,
    members: BTreeSet<Name>,
}

impl Reader {
    /// Parses a message into an event, and whether this node detected it itself.
    fn read(&mut self, message: &str) -> Option<(bool, Event)> {
        if let Some((kind, subject)) = message.split_once(": ")
            && let Some(kind) = kind.strip_prefix("EventMember")
        {
            return self.changed(kind.trim_end_matches(" (forced)"), subject);
        }
        if let Some(rest) = message.strip_prefix("Suspect ") {
            let (suspect, rest) = rest.split_once(" has failed, no acks received")?;
            let accuser = rest.strip_prefix(" (accused by ");
            let by = match accuser.and_then(|it| it.strip_suffix(')')) {
                Some(by) => Name::new(by).ok()?,
                None => self.name.clone(),
            };
            let member = self.member(suspect, None)?;
            return Some((by == self.name, Event::Suspected { member, by }));
        }
        if let Some(rest) = message.strip_prefix("Marking ") {
            let (name, _) = rest.split_once(" as failed, suspect timeout reached")?;
            self.declared = Name::new(name).ok();
            return None;
        }
        let rest = message.strip_prefix("Refuting a ")?;
        let (_, from) = rest.split_once(" message (from: ")?;
        let accuser = Name::new(from.strip_suffix(')')?).ok();
        let refuted = Event::Refuted {
            accuser,
            incarnation: 0,
        };
        Some((false, refuted))
    }

    fn changed(&mut self, kind: &str, subject: &str) -> Option<(bool, Event)> {
        let kind = match kind {
            "Join" => MemberEventKind::Join,
            "Leave" => MemberEventKind::Leave,
            "Failed" => MemberEventKind::Failed,
            "Reap" => MemberEventKind::Reap,
            _ => return None,
        };
        let (name, ip) = match subject.rsplit_once(' ') {
            Some((name, ip)) => (name, ip.parse().ok()),
            None => (subject, None),
        };
        let member = self.member(name, ip)?;
        if *member.name() == self.name {
            self.ip = ip.unwrap_or(self.ip);
        }
        let own = self.declared.take().as_ref() == Some(member.name());
        let cause = match kind {
            MemberEventKind::Failed if own => Cause::SuspicionExpired {
                accusers: Vec::new(),
            },
            _ => Cause::Announced,
        };
        let change = MemberEvent {
            kind,
            member,
            cause,
        };
        Some((own, Event::Member(change)))
    }

    fn member(&mut self, name: &str, ip: Option<IpAddr>) -> Option<Member> {
        let name = Name::new(name).ok()?;
        self.members.insert(name.clone());
        let ip = ip.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        Some(Member::new(name, SocketAddr::new(ip, 7946)))
    }
}
