//! The bytes that a signature covers, and the trailer that carries it behind the payload.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ssh_key::HashAlg;
use ssh_key::public::Ed25519PublicKey;

/// Starts the trailer. As a line of text it leaves the payload readable where no agent removes it.
const TRAILER_MARKER: &[u8] = b"\nserf-sig1:";

/// Bytes that signing adds to a payload.
pub(crate) const TRAILER_LEN: usize = TRAILER_MARKER.len() + (8 + 8 + 4 + 64) / 3 * 4;

/// The hash that `ssh-keygen -Y sign` uses.
pub(super) const HASH: HashAlg = HashAlg::Sha512;

/// An event or query, as far as it is signed.
#[derive(Debug, Clone)]
pub(crate) struct Message<'a> {
    pub(crate) kind: Kind<'a>,
    pub(crate) name: &'a str,
    pub(crate) payload: &'a [u8],
}

/// The signed fields that differ between the kinds of message.
#[derive(Debug, Clone)]
pub(crate) enum Kind<'a> {
    Event {
        coalesce: bool,
    },
    Query {
        nodes: Vec<&'a str>,
        tags: &'a BTreeMap<String, String>,
    },
    /// The step of a roll-out, which runs the handlers of a user event. `scope` has its id and filters.
    Rollout {
        scope: &'a str,
    },
}

impl<'a> Kind<'a> {
    /// Returns the kind of a query with these filters.
    pub(crate) fn of_filters(filters: &'a serf_core::QueryFilters) -> Self {
        Self::Query {
            nodes: filters.nodes.iter().map(serf_core::Name::as_str).collect(),
            tags: &filters.tags,
        }
    }
}

/// Identifies one act of signing. Ordered by time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Stamp {
    /// Microseconds since 1970, by the signer's clock.
    pub(super) time: i64,
    pub(super) nonce: [u8; 8],
}

/// A signature as it travels.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Trailer {
    pub(super) stamp: Stamp,
    /// Spares the verifier from trying every allowed key.
    pub(super) key_hint: [u8; 4],
    pub(super) signature: [u8; 64],
}

/// Returns the prefix of a public key by which a trailer refers to it.
pub(super) const fn key_hint(key: &Ed25519PublicKey) -> [u8; 4] {
    let [a, b, c, d, ..] = key.0;
    [a, b, c, d]
}

impl Message<'_> {
    /// Returns kind and name as a handler filter writes them: `user:deploy`.
    pub(super) fn subject(&self) -> String {
        match self.kind {
            Kind::Event { .. } | Kind::Rollout { .. } => format!("user:{}", self.name),
            Kind::Query { .. } => format!("query:{}", self.name),
        }
    }

    /// Returns the SSH signature namespace, through which kind and name are signed.
    pub(super) fn namespace(&self) -> String {
        format!("serf:{}", self.subject())
    }

    /// Returns the other signed fields. Length prefixes keep the encoding unambiguous.
    pub(super) fn signed_bytes(&self, cluster: &str, stamp: Stamp) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut field = |value: &[u8]| {
            bytes.extend((value.len() as u64).to_be_bytes());
            bytes.extend(value);
        };
        field(cluster.as_bytes());
        field(&stamp.time.to_be_bytes());
        field(&stamp.nonce);
        field(self.payload);
        match &self.kind {
            Kind::Event { coalesce } => field(&[u8::from(*coalesce)]),
            // The length of this marker distinguishes it from the first field of the other kinds.
            Kind::Rollout { scope } => {
                field(b"rollout");
                field(scope.as_bytes());
            }
            Kind::Query { nodes, tags } => {
                field(&(nodes.len() as u64).to_be_bytes());
                nodes.iter().for_each(|node| field(node.as_bytes()));
                for (key, pattern) in *tags {
                    field(key.as_bytes());
                    field(pattern.as_bytes());
                }
            }
        }
        bytes
    }
}

impl Trailer {
    /// Returns `payload` followed by this trailer.
    pub(super) fn append_to(&self, payload: &[u8]) -> Vec<u8> {
        let time = self.stamp.time.to_be_bytes();
        let fields = [
            &time[..],
            &self.stamp.nonce,
            &self.key_hint,
            &self.signature,
        ];
        let text = STANDARD.encode(fields.concat());
        [payload, TRAILER_MARKER, text.as_bytes()].concat()
    }

    /// Returns the plain payload and its trailer, or `None` if there is no trailer.
    pub(super) fn split(payload: &[u8]) -> Option<(&[u8], Self)> {
        let (plain, trailer) = payload.split_last_chunk::<TRAILER_LEN>()?;
        let fields = STANDARD
            .decode(trailer.strip_prefix(TRAILER_MARKER)?)
            .ok()?;
        let (&time, rest) = fields.split_first_chunk()?;
        let (&nonce, rest) = rest.split_first_chunk()?;
        let (&key_hint, signature) = rest.split_first_chunk()?;
        let time = i64::from_be_bytes(time);
        let trailer = Self {
            stamp: Stamp { time, nonce },
            key_hint,
            signature: signature.try_into().ok()?,
        };
        Some((plain, trailer))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_trailer_comes_off_any_payload(payload: Vec<u8>, time: i64, nonce: [u8; 8]) {
            let stamp = Stamp { time, nonce };
            let trailer = Trailer { stamp, key_hint: [1; 4], signature: [2; 64] };
            let signed = trailer.append_to(&payload);
            prop_assert_eq!(Trailer::split(&signed), Some((&payload[..], trailer)));
            prop_assert_eq!(Trailer::split(&signed[..signed.len() - 1]), None);
            prop_assert_eq!(Trailer::split(&payload), None);
        }
    }
}
