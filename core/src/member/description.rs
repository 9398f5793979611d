//! Constructing and deserialising members outside a node.

use alloc::sync::Arc;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::release::{self, Release};
use super::{Member, Name, Profile, Status, Versions};
use crate::error::CommandError;
use crate::intent::Intent;
use crate::tags::{self, Tags};
use crate::wire::{Wire, Wires};

impl Member {
    /// Creates a live member without tags, for tests.
    ///
    /// ```
    /// use serf_core::{Member, Status, tags};
    ///
    /// let member = Member::new("web-1".parse()?, "10.0.0.1:7946".parse()?)
    ///     .with_tags(&tags::of([("zone", "a")]))?
    ///     .with_status(Status::Failed);
    /// assert_eq!(member.tag("zone").as_deref(), Some("a"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn new(name: Name, addr: SocketAddr) -> Self {
        let versions = Versions::CURRENT;
        let none = tags::announce(&Tags::new(), versions, Wires::Auto);
        let none = none.expect("empty tags fit the limit");
        Self {
            profile: Arc::new(Profile::new(name, addr, versions, &none)),
            incarnation: 1,
            intent: Intent::NONE,
            status: Status::Alive,
            suspected: false,
            wire: Wire::Native,
        }
    }

    /// Returns the member with these tags.
    ///
    /// # Errors
    /// Fails if the encoded tags exceed the metadata limit.
    pub fn with_tags(self, tags: &Tags) -> Result<Self, CommandError> {
        let run_id = self.run_id();
        let release = release::advertised(self.profile.meta());
        self.announcing(tags, Versions::CURRENT, Wires::Auto, run_id, release)
    }

    /// Returns the member with this status.
    #[must_use]
    pub fn with_status(self, status: Status) -> Self {
        Self { status, ..self }
    }

    fn announcing(
        self,
        tags: &Tags,
        versions: Versions,
        wires: Wires,
        run_id: Option<u32>,
        release: Option<Release>,
    ) -> Result<Self, CommandError> {
        let Profile { name, addr, .. } = &*self.profile;
        let mut meta = tags::announce_run(tags, versions, wires, run_id)?;
        release::append(&mut meta, release);
        let profile = Arc::new(Profile::new(name.clone(), *addr, versions, &meta));
        Ok(Self { profile, ..self })
    }
}

/// The serialised form of a member.
#[derive(Serialize, Deserialize)]
#[serde(rename = "Member")]
pub(super) struct Description {
    name: Name,
    addr: SocketAddr,
    #[serde(default = "alive")]
    status: Status,
    #[serde(default)]
    suspected: bool,
    #[serde(default)]
    tags: Tags,
    #[serde(default)]
    incarnation: u32,
    #[serde(default)]
    intent: Intent,
    #[serde(default = "current")]
    versions: Versions,
    #[serde(default = "native")]
    wire: Wire,
    #[serde(default)]
    run_id: Option<u32>,
    #[serde(default)]
    release: Option<Release>,
}

const fn alive() -> Status {
    Status::Alive
}

const fn current() -> Versions {
    Versions::CURRENT
}

const fn native() -> Wire {
    Wire::Native
}

impl From<Member> for Description {
    fn from(member: Member) -> Self {
        Self {
            name: member.name().clone(),
            addr: member.addr(),
            status: member.status,
            suspected: member.suspected,
            tags: member.tags(),
            incarnation: member.incarnation,
            intent: member.intent,
            versions: member.versions(),
            wire: member.wire,
            run_id: member.run_id(),
            release: release::advertised(member.profile.meta()),
        }
    }
}

impl TryFrom<Description> for Member {
    type Error = CommandError;

    fn try_from(it: Description) -> Result<Self, CommandError> {
        let wires = match it.wire {
            Wire::Native => Wires::Auto,
            Wire::Memberlist => Wires::Memberlist,
        };
        let member = Self {
            status: it.status,
            suspected: it.suspected,
            incarnation: it.incarnation,
            intent: it.intent,
            wire: it.wire,
            ..Self::new(it.name, it.addr)
        };
        member.announcing(&it.tags, it.versions, wires, it.run_id, it.release)
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;
    use crate::Cause;
    use crate::Event;
    use crate::LamportTime;
    use crate::MemberEvent;
    use crate::MemberEventKind;

    fn member() -> Member {
        let name = Name::new("web-1").expect("a valid name");
        let tags = tags::of([("zone", "a")]);
        let member = Member::new(name, ([10, 0, 0, 1], 7946).into()).with_tags(&tags);
        member.expect("small tags").with_status(Status::Leaving)
    }

    #[test]
    fn a_constructed_member_equals_an_announced_one() {
        let plain = Member::new(member().name().clone(), member().addr());
        assert_eq!(plain.clone().with_tags(&Tags::new()), Ok(plain));
        assert!(member().profile().native);
        assert_eq!(member().tag("zone").as_deref(), Some("a"));
        assert_eq!(member().tag("rack"), None);
    }

    #[test]
    fn members_and_events_round_trip_through_serde() {
        let event = Event::Member(MemberEvent {
            kind: MemberEventKind::Leave,
            member: Member {
                intent: Intent::leave(LamportTime::new(7)),
                incarnation: 3,
                suspected: true,
                ..member()
            },
            cause: Cause::Departed,
        });
        let text = serde_json::to_string(&event).expect("an event has a form as text");
        assert_eq!(serde_json::from_str::<Event>(&text).ok(), Some(event));
        for part in [
            r#""kind":"member-leave""#,
            r#""status":"leaving""#,
            r#""tags":{"zone":"a"}"#,
        ] {
            assert!(text.contains(part), "{part} in {text}");
        }
    }

    #[test]
    fn name_and_address_are_enough_and_tags_are_checked() {
        let read = serde_json::from_str::<Member>;
        let short = read(r#"{"name":"web-1","addr":"10.0.0.1:7946"}"#).expect("a member");
        assert_eq!((short.status(), short.tags()), (Status::Alive, Tags::new()));
        let long = serde_json::json!({
            "name": "web-1", "addr": "10.0.0.1:7946", "tags": {"k": "x".repeat(600)}
        });
        let refused = read(&long.to_string()).expect_err("tags too large");
        assert!(refused.to_string().contains("limit of 512"), "{refused}");
    }
}
