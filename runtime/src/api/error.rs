//! The errors of the application API.

use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};

use serf_core::{
    CommandError, ConfigError, InvalidName, RespondError, SizeError, StreamFailure, Versions,
};

use super::address::AddressError;
use crate::files::FileError;

/// An error from starting a node. Nothing is left running.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BindError {
    /// The node name is invalid.
    #[error(transparent)]
    Name(#[from] InvalidName),
    /// A setting is out of bounds.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The tags are too large, or the advertised address is not routable.
    #[error(transparent)]
    Refused(CommandError),
    /// The event capacity is out of bounds.
    #[error("event_capacity is {capacity}, expected 1 to {limit}")]
    EventCapacity {
        /// The requested capacity.
        capacity: usize,
        /// The maximum capacity.
        limit: usize,
    },
    /// The Serf protocol version is unsupported.
    #[error("protocol is {0}, expected {min} to {max}", min = Versions::CURRENT.delegate_min, max = Versions::CURRENT.delegate_max)]
    Protocol(u8),
    /// The bind address is malformed.
    #[error("invalid bind address '{address}': {reason}")]
    BindAddress {
        /// The configured address.
        address: String,
        /// The parse error.
        reason: AddressError,
    },
    /// The advertise address is malformed.
    #[error("invalid advertise address '{address}': {reason}")]
    AdvertiseAddress {
        /// The configured address.
        address: String,
        /// The parse error.
        reason: AddressError,
    },
    /// The host name in the bind address could not be resolved.
    #[error("cannot resolve the name in bind address '{address}': {source}")]
    Unresolved {
        /// The configured address.
        address: String,
        /// The resolver's error.
        source: io::Error,
    },
    /// The bind address is a wildcard, and the host has no address to advertise.
    #[error("no IP address found to advertise for {bound}; give an advertise address")]
    NoAddress {
        /// The bound address.
        bound: SocketAddr,
    },
    /// The bind address is a wildcard, and the host's interfaces could not be listed.
    #[error("cannot list this machine's addresses to advertise one for {bound}: {source}")]
    Interfaces {
        /// The bound address.
        bound: SocketAddr,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A socket could not be bound, for example because the port is in use or the address is not
    /// local.
    #[error("cannot bind {protocol} address {addr}: {source}")]
    Socket {
        /// `UDP` or `TCP`.
        protocol: &'static str,
        /// The address.
        addr: SocketAddr,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The snapshot or the keyring file cannot be used.
    #[error(transparent)]
    File(#[from] FileError),
    /// The operating system's random number generator failed.
    #[error("cannot generate a random seed: {0}")]
    Entropy(getrandom::Error),
    /// The `bind` of a real runtime was called on a simulated host.
    #[error("this is a simulated host, which has no real sockets: {instead}")]
    SimulatedHost {
        /// How to start a node there.
        instead: &'static str,
    },
}

/// The node has stopped: it left, was shut down, or its runtime ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the node has stopped")]
pub struct Stopped;

/// An error from a [`Handle`](crate::Handle) method.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// The node rejected the call, which had no effect.
    #[error("{}{}", .0, size_hint(.0))]
    Refused(CommandError),
    /// The node stopped before or during the call.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

impl From<CommandError> for CallError {
    fn from(error: CommandError) -> Self {
        Self::Refused(error)
    }
}

/// Returns the size and the setting, which the core's wording omits to match HashiCorp Serf's.
fn size_hint(error: &CommandError) -> String {
    use SizeError::{EncodedUserEvent, InsaneUserEvent, UserEvent};
    match error {
        CommandError::TooLarge(
            UserEvent { size, .. } | InsaneUserEvent { size, .. } | EncodedUserEvent { size, .. },
        ) => {
            format!(": it has {size} bytes; raise user_event_size_limit (up to 9216) or send less")
        }
        _ => String::new(),
    }
}

/// An error from responding to a query.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AnswerError {
    /// The query was already answered or has expired, or the response is too large.
    #[error(transparent)]
    Refused(#[from] RespondError),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

/// An error from sending a direct message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// The message was rejected locally, or the node has stopped.
    #[error(transparent)]
    Call(#[from] CallError),
    /// No acknowledgement was received. The message may still have been delivered.
    #[error("the message was not acknowledged: {0}")]
    Unacknowledged(StreamFailure),
}

/// An error from [`Handle::request`](crate::Handle::request).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The request was rejected locally, or the node has stopped.
    #[error(transparent)]
    Call(#[from] CallError),
    /// No reply was received. The request may still have been handled.
    #[error("the request got no reply: {0}")]
    Unanswered(StreamFailure),
}

/// An error from a join that reached no member.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JoinError {
    /// The node rejected the join or stopped during it.
    #[error(transparent)]
    Call(#[from] CallError),
    /// Every address failed; each is listed with its reason.
    #[error("could not join the cluster: {}", Listed(.0))]
    Unreachable(Vec<SeedFailure>),
}

impl JoinError {
    /// Returns whether the same join may succeed later: at least one well-formed seed failed.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Unreachable(seeds) if !seeds.iter().all(SeedFailure::is_malformed))
    }
}

impl From<Stopped> for JoinError {
    fn from(stopped: Stopped) -> Self {
        Self::Call(CallError::Stopped(stopped))
    }
}

/// A failed attempt to join through one address. A host name yields one per resolved address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct SeedFailure {
    /// The seed as given to `join`.
    pub seed: String,
    /// The address that was tried, or `None` if parsing or resolution failed.
    pub addr: Option<SocketAddr>,
    /// The cause of the failure.
    pub reason: SeedFailureReason,
}

impl SeedFailure {
    pub(crate) const fn is_malformed(&self) -> bool {
        matches!(self.reason, SeedFailureReason::Malformed(_))
    }
}

impl fmt::Display for SeedFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.addr {
            Some(addr) if addr.to_string() == self.seed => write!(f, "{addr}")?,
            Some(addr) => write!(f, "'{}' ({addr})", self.seed)?,
            None => write!(f, "'{}'", self.seed)?,
        }
        write!(f, ": {}", self.reason)
    }
}

/// The reason a seed could not be joined.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SeedFailureReason {
    /// The seed is not a valid address.
    #[error("{0}")]
    Malformed(#[from] AddressError),
    /// Name resolution failed with this message.
    #[error("cannot resolve the name: {0}")]
    Unresolved(String),
    /// The push/pull failed.
    #[error("{0}")]
    Exchange(StreamFailure),
    /// The seed's [admission rule](crate::Options::admit) rejected this node. The reason is
    /// truncated to 200 bytes.
    #[error("the peer does not admit this node: {0:?}")]
    NotAdmitted(String),
    /// This node's own [rule](crate::Options::admit) refused it for this reason, and the join added no
    /// other member either.
    #[error("this node's admission rule rejects the peer: {0}")]
    Rejected(String),
    /// The seed was skipped because it is on another host, which cannot reach this node's
    /// advertised address.
    #[error(
        "this node advertises {announced}, which other hosts cannot reach: set a different bind \
         or advertise address, or restart the node if it started before the network was up"
    )]
    OutOfReach {
        /// The advertised address.
        announced: IpAddr,
    },
}

struct Listed<'a>(&'a [SeedFailure]);

impl fmt::Display for Listed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (i, failure) in self.0.iter().enumerate() {
            let separator = if i == 0 { "" } else { "; " };
            write!(f, "{separator}{failure}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_join_lists_each_address_with_its_reason() {
        let failures = vec![
            SeedFailure {
                seed: "10.0.0.1:7946".into(),
                addr: "10.0.0.1:7946".parse().ok(),
                reason: SeedFailureReason::Exchange(StreamFailure::Refused),
            },
            SeedFailure {
                seed: "db".into(),
                addr: "10.0.0.2:7946".parse().ok(),
                reason: SeedFailureReason::Exchange(StreamFailure::TimedOut),
            },
            SeedFailure {
                seed: "nowhere.invalid".into(),
                addr: None,
                reason: SeedFailureReason::Unresolved("unknown name".into()),
            },
        ];
        assert_eq!(
            JoinError::Unreachable(failures).to_string(),
            "could not join the cluster: 10.0.0.1:7946: connection refused; \
             'db' (10.0.0.2:7946): timed out; \
             'nowhere.invalid': cannot resolve the name: unknown name"
        );
    }
}
