//! Messages that list and change the membership.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

use crate::rpc::codec::{Bytes, records};

records! {
    /// One member.
    pub struct Member {
        /// Its name.
        "Name" => name: String,
        /// Its IP address: 4 or 16 bytes.
        "Addr" => addr: Bytes,
        /// Its port.
        "Port" => port: u16,
        /// Its tags.
        "Tags" => tags: BTreeMap<String, String>,
        /// `alive`, `leaving`, `left`, `failed` or `none`.
        "Status" => status: String,
        /// Oldest gossip protocol understood.
        "ProtocolMin" => protocol_min: u8,
        /// Newest gossip protocol understood.
        "ProtocolMax" => protocol_max: u8,
        /// Gossip protocol spoken.
        "ProtocolCur" => protocol_cur: u8,
        /// Oldest Serf protocol understood.
        "DelegateMin" => delegate_min: u8,
        /// Newest Serf protocol understood.
        "DelegateMax" => delegate_max: u8,
        /// Serf protocol spoken.
        "DelegateCur" => delegate_cur: u8,
    }

    /// Body of `members-filtered`. Patterns match whole values; an empty one matches all.
    pub struct MembersFilteredRequest {
        /// Pattern for each tag.
        "Tags" => tags: BTreeMap<String, String>,
        /// Pattern for the status.
        "Status" => status: String,
        /// Pattern for the name.
        "Name" => name: String,
    }

    /// Response to `members` and `members-filtered`.
    pub struct MembersResponse {
        /// In no meaningful order.
        "Members" => members: Vec<Member>,
    }

    /// Body of `join`.
    pub struct JoinRequest {
        /// Addresses of members.
        "Existing" => existing: Vec<String>,
        /// Whether to deliver recent user events.
        "Replay" => replay: bool,
    }

    /// Response to `join`, also sent after an error.
    pub struct JoinResponse {
        /// How many of the addresses were reached.
        "Num" => num: i32,
    }

    /// Body of `force-leave`.
    pub struct ForceLeaveRequest {
        /// Name of the member.
        "Node" => node: String,
        /// Whether to remove it from the member list immediately.
        "Prune" => prune: bool,
    }

    /// Body of `tags`. Deletion comes first.
    pub struct TagsRequest {
        /// Tags to set.
        "Tags" => tags: BTreeMap<String, String>,
        /// Tags to remove.
        "DeleteTags" => delete_tags: Option<Vec<String>>,
    }

    /// Body of `ban`.
    pub struct BanRequest {
        /// Names of the members.
        "Nodes" => nodes: Vec<String>,
        /// Whether to lift their bans instead.
        "Lift" => lift: bool,
    }

    /// Response to `bans`.
    pub struct BansResponse {
        /// The banned names, each with the time of its ban in milliseconds since 1970.
        "Bans" => bans: BTreeMap<String, i64>,
    }
}

impl Member {
    /// Its IP address, if the bytes are one; IPv4-mapped IPv6 is shown as IPv4.
    #[must_use]
    pub fn ip(&self) -> Option<IpAddr> {
        let bytes = &self.addr.0;
        if let Ok(v4) = <[u8; 4]>::try_from(bytes.as_slice()) {
            return Some(IpAddr::from(v4));
        }
        let v6 = <[u8; 16]>::try_from(bytes.as_slice()).ok()?;
        Some(Ipv6Addr::from(v6).to_canonical())
    }
}

impl From<&serf_core::Member> for Member {
    fn from(member: &serf_core::Member) -> Self {
        let addr = member.addr();
        let versions = member.versions();
        Self {
            name: member.name().to_string(),
            addr: Bytes(match addr.ip() {
                IpAddr::V4(ip) => ip.octets().to_vec(),
                IpAddr::V6(ip) => ip.octets().to_vec(),
            }),
            port: addr.port(),
            tags: member.tags(),
            status: member.status().to_string(),
            protocol_min: versions.protocol_min,
            protocol_max: versions.protocol_max,
            protocol_cur: versions.protocol_cur,
            delegate_min: versions.delegate_min,
            delegate_max: versions.delegate_max,
            delegate_cur: versions.delegate_cur,
        }
    }
}
