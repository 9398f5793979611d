//! The options for starting a node.

use std::net::SocketAddr;
use std::path::PathBuf;

use serf_core::keyring::Keyring;
use serf_core::wire::label::Label;
use serf_core::{Config, Identity, Member, Name, Params, Tags, Versions};

use super::address::{Address, AddressError, Host};
use super::admission::Admission;
use super::error::BindError;
use crate::files::JournalLimits;

/// The default gossip port.
pub const DEFAULT_PORT: u16 = 7946;

/// The upper limit of [`Options::event_capacity`].
const MAX_EVENT_CAPACITY: usize = 1 << 20;

/// Options for starting a node. [`Options::new`] sets the defaults, and the adapter's `bind`
/// validates them.
///
/// ```
/// use serf_runtime::{Config, Options};
///
/// let options = Options::new("web-1").bind("127.0.0.1:0").config(Config::local());
/// assert_eq!(options.event_capacity, 1024);
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// The node's name, unique in the cluster; 1 to [`Name::MAX_LEN`] bytes.
    pub name: String,
    /// The UDP and TCP listen address: an IP address or host name, with an optional port. Defaults
    /// to `0.0.0.0:7946`.
    ///
    /// `0.0.0.0` binds all interfaces, including IPv6. The port defaults to [`DEFAULT_PORT`], and
    /// port 0 selects one that is free for both protocols.
    pub bind: String,
    /// The IP address to advertise, with an optional port that defaults to the bound one.
    ///
    /// Defaults to the bind address or, for a wildcard, the host's first private address. IPv6 is
    /// used if there is no routable IPv4 address.
    pub advertise: Option<String>,
    /// The settings of the protocol; [`Config::lan`] by default.
    pub config: Config,
    /// The node's tags; none by default.
    pub tags: Tags,
    /// The seed of the node's random number generator. Defaults to system entropy. Set it to make
    /// random choices reproducible.
    pub seed: Option<[u8; 32]>,
    /// The keys to encrypt with; none by default, unless they come from
    /// [`keyring_file`](Self::keyring_file).
    ///
    /// A cluster may encrypt at most 2^32 messages with one key, because the nonces are random. At 10,000 requests per
    /// second that takes two and a half days. The node does not enforce it, so add up the members'
    /// [`encryptions`](serf_core::Counters::encryptions), and rotate the key in time.
    pub keyring: Option<Keyring>,
    /// The keyring file. It is read at startup unless a keyring is given, and rewritten whenever
    /// the keys change. Defaults to none.
    pub keyring_file: Option<PathBuf>,
    /// The file that persists known members and event clocks, so that the node rejoins after a
    /// restart. Defaults to none.
    pub snapshot: Option<PathBuf>,
    /// Whether to rejoin from the snapshot even after a graceful leave. Defaults to `false`.
    pub rejoin_after_leave: bool,
    /// The cluster label. Traffic with a different label is ignored. Defaults to no label.
    pub label: Label,
    /// The path and limits of the journal for `serf-sim replay`. Defaults to none.
    pub record: Option<(PathBuf, JournalLimits)>,
    /// The Serf protocol version, from 2 to 5 (the default). Lower it for clusters with old
    /// members; see [`Versions::speaking`](serf_core::Versions::speaking).
    pub protocol: u8,
    /// The number of events buffered for the slowest subscriber, from 1 to 1,048,576. Defaults to
    /// 1024. The buffer grows to fit a larger burst of simultaneous events.
    pub event_capacity: usize,
    /// This node's admission rule. By default all nodes are admitted. See [`admit`](Self::admit).
    pub admission: Option<Admission>,
}

impl Options {
    /// Returns the default options for a node with this name.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            bind: format!("0.0.0.0:{DEFAULT_PORT}"),
            advertise: None,
            config: Config::lan(),
            tags: Tags::new(),
            seed: None,
            keyring: None,
            keyring_file: None,
            snapshot: None,
            rejoin_after_leave: false,
            label: Label::none(),
            record: None,
            protocol: Versions::CURRENT.delegate_cur,
            event_capacity: 1024,
            admission: None,
        }
    }

    /// Sets [`Options::bind`].
    #[must_use]
    pub fn bind(mut self, address: impl Into<String>) -> Self {
        self.bind = address.into();
        self
    }

    /// Sets [`Options::advertise`].
    #[must_use]
    pub fn advertise(mut self, address: impl Into<String>) -> Self {
        self.advertise = Some(address.into());
        self
    }

    /// Sets [`Options::config`].
    #[must_use]
    pub fn config(mut self, config: Config) -> Self {
        self.config = config;
        self
    }

    /// Sets [`Options::tags`]. [`tags::of`](crate::tags::of) builds tags from an array.
    #[must_use]
    pub fn tags(mut self, tags: Tags) -> Self {
        self.tags = tags;
        self
    }

    /// Adds one tag.
    #[must_use]
    pub fn tag(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.tags.insert(key.into(), value.into());
        self
    }

    /// Sets [`Options::seed`].
    #[must_use]
    pub fn seed(mut self, seed: [u8; 32]) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Sets [`Options::keyring`], which has a limit on the use of one key.
    #[must_use]
    pub fn keyring(mut self, keys: Keyring) -> Self {
        self.keyring = Some(keys);
        self
    }

    /// Sets [`Options::keyring_file`].
    #[must_use]
    pub fn keyring_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.keyring_file = Some(path.into());
        self
    }

    /// Sets [`Options::snapshot`].
    #[must_use]
    pub fn snapshot(mut self, path: impl Into<PathBuf>) -> Self {
        self.snapshot = Some(path.into());
        self
    }

    /// Sets [`Options::rejoin_after_leave`].
    #[must_use]
    pub fn rejoin_after_leave(mut self, rejoin: bool) -> Self {
        self.rejoin_after_leave = rejoin;
        self
    }

    /// Sets [`Options::label`].
    #[must_use]
    pub fn label(mut self, label: Label) -> Self {
        self.label = label;
        self
    }

    /// Records the node's inputs and hashes of its outputs for `serf-sim replay`.
    ///
    /// Keys are omitted. Names, addresses, tags, events and queries are stored as received. An
    /// existing journal is renamed to `PATH.1`. If the disk is full or slow, recording stops and
    /// this is logged; the node is never blocked.
    #[must_use]
    pub fn record(mut self, path: impl Into<PathBuf>, limits: JournalLimits) -> Self {
        self.record = Some((path.into(), limits));
        self
    }

    /// Sets [`Options::protocol`].
    #[must_use]
    pub fn protocol(mut self, version: u8) -> Self {
        self.protocol = version;
        self
    }

    /// Sets [`Options::event_capacity`].
    #[must_use]
    pub fn event_capacity(mut self, capacity: usize) -> Self {
        self.event_capacity = capacity;
        self
    }

    /// Sets an admission rule, which is called with each unknown node's name, address, tags and
    /// versions.
    ///
    /// If the rule returns an error, this node ignores the other, rejects its join with that
    /// reason, and emits [`Event::Excluded`](serf_core::Event::Excluded).
    ///
    /// The rule is local, so configure it on every member. It runs on the event loop and must not
    /// block. A rejected node may be checked again after a minute. Admitted members are not checked
    /// again, even if their tags change.
    ///
    /// This guards against misconfiguration, not attackers. Anyone with the key, or with access to
    /// an unencrypted cluster, can choose any name and tags, and send events and queries.
    ///
    /// ```
    /// use serf_runtime::Options;
    ///
    /// let options = Options::new("web-1").admit(|newcomer| match newcomer.tag("env").as_deref() {
    ///     Some("production") => Ok(()),
    ///     _ => Err("this is the production cluster".to_owned()),
    /// });
    /// assert!(options.admission.is_some());
    /// ```
    #[must_use]
    pub fn admit(
        mut self,
        rule: impl Fn(&Member) -> Result<(), String> + Send + Sync + 'static,
    ) -> Self {
        self.admission = Some(Admission::new(rule));
        self
    }

    /// Validates the options without any I/O.
    pub(crate) fn check(self) -> Result<Checked, BindError> {
        if !(1..=MAX_EVENT_CAPACITY).contains(&self.event_capacity) {
            return Err(BindError::EventCapacity {
                capacity: self.event_capacity,
                limit: MAX_EVENT_CAPACITY,
            });
        }
        let bind = self.bind.parse().map_err(|reason| BindError::BindAddress {
            address: self.bind.clone(),
            reason,
        })?;
        let advertise = self.advertise.clone().map(parse_advertise).transpose()?;
        Ok(Checked {
            name: Name::new(&self.name)?,
            bind,
            advertise,
            params: Params::new(self.config.clone())?,
            versions: Versions::speaking(self.protocol)
                .ok_or(BindError::Protocol(self.protocol))?,
            given: self,
        })
    }
}

fn parse_advertise(text: String) -> Result<Address, BindError> {
    let parsed = text
        .parse()
        .and_then(|address: Address| match address.host {
            Host::Ip(_) => Ok(address),
            Host::Name(_) => Err(AddressError::NotIp),
        });
    parsed.map_err(|reason| BindError::AdvertiseAddress {
        address: text,
        reason,
    })
}

/// Validated options.
#[derive(Debug)]
pub(crate) struct Checked {
    pub(crate) name: Name,
    pub(crate) bind: Address,

    /// Its host is an IP address.
    pub(crate) advertise: Option<Address>,
    pub(crate) params: Params,
    pub(crate) versions: Versions,
    /// All options, as they were given.
    pub(crate) given: Options,
}

impl Checked {
    pub(crate) fn identity(&self, advertised: SocketAddr) -> Identity {
        Identity {
            tags: self.given.tags.clone(),
            label: self.given.label.clone(),
            versions: self.versions,
            ..Identity::new(self.name.clone(), advertised)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(options: Options) -> String {
        options.check().unwrap_err().to_string()
    }

    #[test]
    fn the_defaults_pass_the_checks() {
        let checked = Options::new("a").check().unwrap();
        let bind = checked.bind.literal(0);
        assert_eq!(bind, "0.0.0.0:7946".parse().ok());
    }

    #[test]
    fn an_invalid_option_is_named_with_its_value() {
        let ok = || Options::new("a");
        for (options, words) in [
            (Options::new(""), &["name"][..]),
            (ok().bind("host:x"), &["bind address", "host:x", "'x'"]),
            (ok().advertise("host"), &["advertise address", "'host'"]),
            (ok().advertise("1.2.3.4:x"), &["advertise", "1.2.3.4:x"]),
            (ok().protocol(6), &["protocol", "6", "2 to 5"]),
            (ok().event_capacity(0), &["event_capacity", "0", "1 to"]),
            (
                ok().config(Config {
                    gossip_nodes: 0,
                    ..Config::lan()
                }),
                &["gossip_nodes", "0"],
            ),
        ] {
            let error = error(options);
            for word in words {
                assert!(error.contains(word), "{error:?} should mention {word:?}");
            }
        }
    }
}
