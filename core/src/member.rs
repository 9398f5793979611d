//! A member as applications see it.

mod description;
mod encode;
pub(crate) mod release;

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::intent::Intent;
use crate::name::RawName;
pub use crate::name::{InvalidName, Name};
pub use crate::status::Status;
use crate::tags::{FORGET_AFTER, Tags};
pub use crate::versions::{VersionRange, Versions};
use crate::wire::native::Announcement;
use crate::wire::{BATCHES, EXTENSIONS, TREE, Wire, advertises, run_id, understands_native};
use description::Description;

/// The immutable, shared data that a member advertises.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "ProfileParts", into = "ProfileParts")]
// The alignment is part of the released layout.
#[repr(align(64))]
pub struct Profile {
    /// Its name.
    pub name: Name,
    /// The address exactly as advertised. HashiCorp's agents require that an IPv4-mapped IPv6
    /// address keeps that form.
    pub addr: SocketAddr,
    /// Its protocol versions.
    pub versions: Versions,
    /// True if it supports the native wire format.
    pub(crate) native: bool,
    /// True if it supports the native messages added after the first release: digests, direct
    /// messages and event offers.
    pub(crate) extended: bool,
    /// True if it supports the broadcast tree and delta repair. All others are legacy members.
    pub(crate) tree: bool,
    /// True if it supports batches, requests, and direct messages on links.
    pub(crate) batches: bool,
    /// True if it has the tag [`FORGET_AFTER`].
    pub(crate) has_own_timeout: bool,
    /// The hash of its name.
    pub(crate) id: u64,
    /// The hash of its name and address, which is its part of the view digest.
    pub(crate) view_share: u64,
    /// Its position on the ring.
    pub(crate) position: u64,
    /// A 13-bit hash of its metadata, for repair. A restart can change tags without a new incarnation.
    pub(crate) meta_hash: u16,
    /// The encoded name, address, versions and metadata.
    pub(crate) announced: Announcement,
}

impl Profile {
    /// Returns `true` if two members have the same `region` tag, or none.
    pub(crate) const fn shares_region(&self, other: &Self) -> bool {
        (self.position ^ other.position) >> ADDRESS_BITS == 0
    }

    pub(crate) fn new(name: Name, addr: SocketAddr, versions: Versions, meta: &[u8]) -> Self {
        let id = name_hash((&name).into());
        Self {
            announced: Announcement::new((&name).into(), addr, versions, meta),
            native: understands_native(meta),
            extended: understands_native(meta) && advertises(meta, EXTENSIONS),
            tree: understands_native(meta) && advertises(meta, TREE),
            batches: understands_native(meta)
                && advertises(meta, TREE)
                && advertises(meta, BATCHES),
            has_own_timeout: crate::tags::find(meta, FORGET_AFTER).is_some(),
            id,
            view_share: view_share(id, addr),
            position: ring_position(addr, meta),
            meta_hash: (xxh3_64(meta) >> 51) as u16,
            name,
            addr,
            versions,
        }
    }

    /// Returns the metadata: the encoded tags and the native wire format marker.
    #[must_use]
    pub fn meta(&self) -> &[u8] {
        self.announced.meta()
    }
}

/// The serialised form of a profile: name, address, versions and metadata.
type ProfileParts = (Name, SocketAddr, Versions, Vec<u8>);

impl From<ProfileParts> for Profile {
    fn from((name, addr, versions, meta): ProfileParts) -> Self {
        Self::new(name, addr, versions, &meta)
    }
}

impl From<Profile> for ProfileParts {
    fn from(profile: Profile) -> Self {
        let meta = profile.meta().to_vec();
        (profile.name, profile.addr, profile.versions, meta)
    }
}

impl fmt::Debug for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Profile")
            .field("name", &self.name)
            .field("addr", &self.addr)
            .field("tags", &crate::tags::decode(self.meta()))
            .field("versions", &self.versions)
            .finish()
    }
}

/// An immutable snapshot of a member. Cheap to clone.
///
/// It serialises as the values of its accessors. Only the name and address are required to
/// deserialise it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Description", into = "Description")]
pub struct Member {
    pub(crate) profile: Arc<Profile>,
    pub(crate) incarnation: u32,
    pub(crate) intent: Intent,
    pub(crate) status: Status,
    pub(crate) suspected: bool,
    pub(crate) wire: Wire,
}

impl Member {
    /// Returns the member's name.
    #[must_use]
    pub fn name(&self) -> &Name {
        &self.profile.name
    }

    /// Returns the advertised address, with IPv4-mapped IPv6 converted to IPv4.
    #[must_use]
    pub fn addr(&self) -> SocketAddr {
        SocketAddr::new(
            self.profile.addr.ip().to_canonical(),
            self.profile.addr.port(),
        )
    }

    /// Decodes and returns the member's tags.
    #[must_use]
    pub fn tags(&self) -> Tags {
        crate::tags::decode(self.profile.meta())
    }

    /// Returns the value of a tag.
    #[must_use]
    pub fn tag(&self, key: &str) -> Option<String> {
        self.tags().remove(key)
    }

    /// Returns a number that differs after each restart of the member. It has no order.
    ///
    /// `None` for HashiCorp's agents, for version 0.1.2 and older, for a node that has not
    /// [set one](crate::Node::with_run_id), and if the encoded tags exceed 502 bytes.
    #[must_use]
    pub fn run_id(&self) -> Option<u32> {
        run_id(self.profile.meta())
    }

    /// Returns the member's protocol versions.
    #[must_use]
    pub fn versions(&self) -> Versions {
        self.profile.versions
    }

    /// Returns the data that the member advertises.
    #[must_use]
    pub fn profile(&self) -> &Arc<Profile> {
        &self.profile
    }

    /// Returns the member's status.
    #[must_use]
    pub fn status(&self) -> Status {
        self.status
    }

    /// Returns the incarnation number, which increases with each refutation and tag update.
    #[must_use]
    pub fn incarnation(&self) -> u32 {
        self.incarnation
    }

    /// Returns the member's latest join or leave intent.
    #[must_use]
    pub fn intent(&self) -> Intent {
        self.intent
    }

    /// Returns the wire format used for this member. For the local node, returns its preferred
    /// format.
    #[must_use]
    pub fn wire(&self) -> Wire {
        self.wire
    }

    /// Returns `true` if the member does not advertise the broadcast tree: it runs HashiCorp's Serf
    /// or an early release, or is restricted to memberlist's wire format.
    #[must_use]
    pub fn is_legacy(&self) -> bool {
        !self.profile.tree
    }

    /// Returns `true` if the member is suspected of having failed.
    #[must_use]
    pub fn suspected(&self) -> bool {
        self.suspected
    }
}

/// Returns the hash that identifies a member in hops and in repair. It is part of the wire format.
pub(crate) fn name_hash(name: RawName<'_>) -> u64 {
    xxh3_64(name.as_bytes())
}

/// Hashes a member's id and address. Unlike `Hash`, this gives the same result on every platform,
/// so that any two nodes can compare their views.
fn view_share(id: u64, addr: SocketAddr) -> u64 {
    let ip = match addr.ip() {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    };
    xxh3_64_with_seed(&ip.octets(), id ^ u64::from(addr.port()))
}

/// A member's index in the table. It is stable while the member is known, and reused afterwards.
pub(crate) type Slot = u32;

/// The bits of a position below those of the region.
pub(crate) const ADDRESS_BITS: u32 = 48;

/// The bits of a position below those of the subnet: a /16 in IPv4, a /48 in IPv6.
pub(crate) const HOST_BITS: u32 = 32;

/// The region of the members that have no `region` tag.
pub(crate) const UNTAGGED: u16 = region_at(0);

/// Returns the hash of the `region` tag in a position.
pub(crate) const fn region_at(position: u64) -> u16 {
    (position >> ADDRESS_BITS) as u16
}

/// Returns a member's position on the ring. This function is part of the wire format.
pub(crate) fn ring_position(addr: SocketAddr, meta: &[u8]) -> u64 {
    let region = crate::tags::find(meta, "region").map_or(0, xxh3_64);
    let port = u64::from(addr.port());
    let address = match addr.ip().to_canonical() {
        IpAddr::V4(ip) => u64::from(ip.to_bits()) << 16 | port,

        IpAddr::V6(ip) => {
            xxh3_64(&ip.octets()[..6]) >> ADDRESS_BITS << HOST_BITS
                | xxh3_64_with_seed(&ip.octets(), port) >> HOST_BITS
        }
    };
    region << ADDRESS_BITS | address
}
