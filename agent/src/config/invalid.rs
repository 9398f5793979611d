//! The errors of a configuration.

use serf_core::Versions;
use serf_core::keyring::KeyringError;

use crate::handler::InvalidScript;

/// An invalid configuration. The message states what is expected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidConfig {
    /// Two settings that exclude each other.
    #[error("Failed to setup the Serf agent: {0}")]
    Conflict(&'static str),
    /// An unknown profile.
    #[error("Unknown profile: {0} (expected lan, wan or local)")]
    Profile(String),
    /// An unknown log level.
    #[error("Invalid log level: {0}. Valid log levels are: [TRACE DEBUG INFO WARN ERR]")]
    LogLevel(String),
    /// An unknown log format.
    #[error("Invalid log_format: '{0}' (expected text or json)")]
    LogFormat(String),
    /// An unknown wire format.
    #[error("Invalid wire: '{0}' (expected auto, native or memberlist)")]
    Wire(String),
    /// A runtime that is unknown, or not in this build.
    #[error("Invalid runtime: {0}")]
    Runtime(String),
    /// An unknown syslog facility.
    #[error(
        "Syslog setup failed: invalid syslog facility: {0} (expected KERN, USER, MAIL, DAEMON, \
         AUTH, SYSLOG, LPR, NEWS, UUCP, CRON, AUTHPRIV, FTP or LOCAL0 to LOCAL7)"
    )]
    SyslogFacility(String),
    /// An unsupported protocol version.
    #[error(
        "Failed to start the Serf agent: Error creating Serf: Protocol version '{version}' too \
         {how}. Must be in range: [{min}, {max}]"
    )]
    Protocol {
        /// As given.
        version: i64,
        /// Low or high.
        how: &'static str,
        /// The oldest that is accepted.
        min: u8,
        /// The newest.
        max: u8,
    },
    /// An invalid event handler.
    #[error(transparent)]
    EventHandler(#[from] InvalidScript),
    /// A number out of bounds.
    #[error("Invalid {key}: {value} (expected {min} to {max} {unit})")]
    OutOfBounds {
        /// The key.
        key: &'static str,
        /// As given.
        value: i64,
        /// The least that is accepted.
        min: i64,
        /// The most that is accepted.
        max: i64,
        /// The unit of the numbers.
        unit: &'static str,
    },
    /// A duration out of bounds.
    #[error("Invalid {key}: {value} (expected a duration up to 720h0m0s)")]
    Duration {
        /// The key.
        key: &'static str,
        /// As given.
        value: crate::text::duration::GoDuration,
    },
    /// An invalid encryption key.
    #[error("Invalid encryption key: {0} (expected 16, 24 or 32 bytes in base64)")]
    EncryptionKey(#[from] KeyringError),
    /// A label that is too long, with its length in bytes.
    #[error("Invalid label: {0} bytes long (expected at most 255)")]
    Label(usize),
    /// A cluster name that mDNS cannot carry.
    #[error("Invalid discover: '{0}' (expected a name of 1 to 25 bytes without dots)")]
    Discover(String),
    /// A malformed address.
    #[error("Invalid {what} address: '{text}' (expected ip, ip:port, [v6] or [v6]:port)")]
    Address {
        /// The setting.
        what: &'static str,
        /// As given.
        text: String,
    },
    /// No such interface.
    #[error("Invalid network interface: '{name}' does not exist or is down (available: {known})")]
    Interface {
        /// As given.
        name: String,
        /// The available interfaces.
        known: String,
    },
    /// The interface does not have the address to bind.
    #[error("Interface '{name}' has no '{ip}' address (available: {known})")]
    NotOnInterface {
        /// The interface.
        name: String,
        /// The address to bind.
        ip: String,
        /// Its addresses.
        known: String,
    },
}

impl InvalidConfig {
    pub(super) fn protocol(version: i64) -> Self {
        let min = Versions::CURRENT.delegate_min;
        let max = Versions::CURRENT.delegate_max;
        let how = if version < i64::from(min) {
            "low"
        } else {
            "high"
        };
        Self::Protocol {
            version,
            how,
            min,
            max,
        }
    }
}
