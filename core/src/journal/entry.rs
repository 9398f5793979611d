//! The entries of a journal.

use alloc::borrow::{Cow, ToOwned};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::Checkpoint;
use crate::action::{CommandId, StreamFailure, StreamId, StreamInput};
use crate::config::{Config, ConfigError, Identity, Params};
use crate::error::CommandError;
use crate::event::MessageIntake;
use crate::keyring::report::KeyOperation;
use crate::keyring::{Key, Keyring};
use crate::kv::data::{ClusterState, NodeState, StateScope, StateWrites};
use crate::member::{InvalidName, Name, Versions};
use crate::push_pull::redial::Seeds;
use crate::query::{NoAnswer, QueryParams};
use crate::snapshot::{EventCursors, State};
use crate::tags::Tags;
use crate::time::Instant;
use crate::wire::label::LabelTooLong;
use crate::wire::message::DirectKind;
use crate::wire::query::QueryKey;
use crate::wire::seal;

/// One entry of a journal.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Entry<'a> {
    /// The node's construction parameters. Valid only as the first entry.
    Start(Box<Start>),
    /// The node's state at a rotation. Valid only as the first entry.
    Checkpoint(#[serde(borrow)] Checkpoint<'a>),
    /// An input, with the nanoseconds since the previous input or the start. The offset is negative
    /// if the clock went backwards.
    Input(i64, #[serde(borrow)] Input<'a>),
    /// The actions that were polled since the last input, a hash of [`HASH_LEN`](super::HASH_LEN)
    /// bytes each.
    Actions(#[serde(borrow)] &'a [u8]),
}

/// The arguments of [`Node::new`](crate::Node::new).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    /// Its name.
    pub name: String,
    /// The address it announced.
    pub addr: SocketAddr,
    /// Its tags.
    pub tags: Tags,
    /// The protocol versions it announced.
    pub versions: Versions,
    /// The label of its cluster.
    pub label: String,
    /// Its settings.
    pub config: Config,
    /// The seed of its random number generators.
    pub seed: [u8; 32],
    /// The creation time in nanoseconds, on the node's clock.
    pub at: u64,
}

impl Start {
    pub(crate) fn new(identity: &Identity, params: &Params, seed: [u8; 32], now: Instant) -> Self {
        Self {
            name: identity.name.as_str().to_owned(),
            addr: identity.addr,
            tags: identity.tags.clone(),
            versions: identity.versions,
            label: String::from_utf8_lossy(identity.label.as_bytes()).into_owned(),
            config: Config::clone(params),
            seed,
            at: now.as_nanos(),
        }
    }

    /// Returns the creation time.
    #[must_use]
    pub const fn at(&self) -> Instant {
        Instant::from_nanos(self.at)
    }
}

/// The reason why a node cannot be recreated from a journal.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    /// The name is invalid.
    #[error(transparent)]
    Name(InvalidName),
    /// The label is too long.
    #[error(transparent)]
    Label(LabelTooLong),
    /// A setting is out of bounds.
    #[error(transparent)]
    Config(ConfigError),
    /// The tags are too large, or the address is unspecified.
    #[error(transparent)]
    Refused(CommandError),
}

/// A recorded call to one of the node's input methods.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Input<'a> {
    /// [`Node::handle_datagram`](crate::Node::handle_datagram).
    Datagram {
        /// The source address.
        from: SocketAddr,
        /// The datagram as received, before decryption.
        #[serde(serialize_with = "crate::wire::native::field::bytes")]
        bytes: &'a [u8],
    },
    /// [`Node::handle_tick`](crate::Node::handle_tick).
    Tick,
    /// [`Node::accept_stream`](crate::Node::accept_stream).
    Accept {
        /// The peer's address.
        from: SocketAddr,
    },
    /// [`Node::handle_stream`](crate::Node::handle_stream) with [`StreamInput::Opened`].
    Opened(u64),
    /// [`Node::handle_stream`](crate::Node::handle_stream) with [`StreamInput::Data`], as received.
    Data(
        u64,
        #[serde(serialize_with = "crate::wire::native::field::bytes")] &'a [u8],
    ),
    /// [`Node::handle_stream`](crate::Node::handle_stream) with [`StreamInput::Finished`].
    Finished(u64),
    /// [`Node::handle_stream`](crate::Node::handle_stream) with [`StreamInput::Failed`].
    Failed(u64, StreamFailure),
    /// [`Node::join`](crate::Node::join), or [`Node::join_replaying`](crate::Node::join_replaying).
    Join {
        /// The seed addresses.
        seeds: Cow<'a, [SocketAddr]>,
        /// Whether past events are delivered.
        replay: bool,
    },
    /// [`Node::rejoin`](crate::Node::rejoin).
    Rejoin,
    /// [`Node::restore`](crate::Node::restore).
    Restore(Cow<'a, State>),
    /// [`Node::leave`](crate::Node::leave).
    Leave,
    /// [`Node::force_leave`](crate::Node::force_leave).
    ForceLeave {
        /// The member to mark as left.
        name: &'a str,
        /// Whether to remove it from the member table.
        prune: bool,
    },
    /// [`Node::set_tags`](crate::Node::set_tags).
    SetTags(Cow<'a, Tags>),
    /// [`Node::user_event`](crate::Node::user_event).
    UserEvent {
        /// Its name.
        name: &'a str,
        /// Its payload.
        payload: &'a [u8],
        /// Whether it may be coalesced.
        coalesce: bool,
    },
    /// [`Node::query`](crate::Node::query).
    Query {
        /// Its name.
        name: &'a str,
        /// Its payload.
        payload: &'a [u8],
        /// The query's options.
        params: Cow<'a, QueryParams>,
    },
    /// [`Node::end_query`](crate::Node::end_query).
    EndQuery(QueryKey),
    /// [`Node::decline`](crate::Node::decline).
    Decline {
        /// The query that is not answered.
        query: QueryKey,
        /// The reason.
        why: NoAnswer,
    },
    /// [`Node::respond`](crate::Node::respond).
    Respond {
        /// The query's key.
        query: QueryKey,
        /// The answer.
        payload: &'a [u8],
    },
    /// [`Node::with_keyring`](crate::Node::with_keyring), with fingerprints instead of keys.
    WithKeyring(Vec<KeyMark>),
    /// [`Node::set_keyring`](crate::Node::set_keyring), with fingerprints instead of keys.
    SetKeyring(Vec<KeyMark>),
    /// [`Node::key_operation`](crate::Node::key_operation) with [`KeyOperation::Install`].
    InstallKey(KeyMark),
    /// [`Node::key_operation`](crate::Node::key_operation) with [`KeyOperation::Use`].
    UseKey(KeyMark),
    /// [`Node::key_operation`](crate::Node::key_operation) with [`KeyOperation::Remove`].
    RemoveKey(KeyMark),
    /// [`Node::key_operation`](crate::Node::key_operation) with [`KeyOperation::List`].
    ListKeys,
    /// [`Node::with_saved_keyring`](crate::Node::with_saved_keyring).
    WithSavedKeyring,
    /// [`Node::keyring_saved`](crate::Node::keyring_saved).
    KeyringSaved {
        /// The number of changes that the save covers.
        changes: u64,
        /// The error, if saving failed.
        #[serde(borrow)]
        failure: Option<&'a str>,
    },
    /// [`Node::enable_admission`](crate::Node::enable_admission).
    AskOfNewcomers,
    /// [`Node::admit`](crate::Node::admit).
    Admit {
        /// The member's name.
        member: &'a str,
        /// The reason, if the member was rejected.
        #[serde(borrow)]
        refusal: Option<&'a str>,
    },
    /// [`Node::send`](crate::Node::send).
    Send {
        /// The receiver's name.
        member: &'a str,
        /// The payload.
        payload: &'a [u8],
    },
    /// [`Node::set_state`](crate::Node::set_state).
    SetState {
        /// The key.
        key: &'a str,
        /// Its new value.
        value: &'a str,
        /// The time to live.
        ttl: Option<Duration>,
    },
    /// [`Node::remove_state`](crate::Node::remove_state).
    RemoveState {
        /// The key.
        key: &'a str,
    },
    /// [`Node::restore_state`](crate::Node::restore_state).
    RestoreState(Cow<'a, NodeState>),
    /// [`Node::restore_event_cursors`](crate::Node::restore_event_cursors).
    RestoreEventCursors(Cow<'a, EventCursors>),
    /// [`Node::set_bans`](crate::Node::set_bans).
    SetBans(Cow<'a, [Name]>),
    /// [`Node::cancel_send`](crate::Node::cancel_send).
    CancelSend(CommandId),
    /// [`Node::pause_messages`](crate::Node::pause_messages).
    PauseMessages(bool),
    /// [`Node::set_wall_time`](crate::Node::set_wall_time).
    WallTime(Duration),
    /// [`Node::write_state`](crate::Node::write_state).
    WriteState(StateScope, Cow<'a, StateWrites>),
    /// [`Node::set_state_defaults`](crate::Node::set_state_defaults).
    StateDefaults(Cow<'a, BTreeMap<String, String>>),
    /// [`Node::restore_cluster_state`](crate::Node::restore_cluster_state).
    RestoreClusterState(Cow<'a, ClusterState>),
    /// [`Node::join_any`](crate::Node::join_any).
    JoinAny {
        /// The seed addresses.
        seeds: Cow<'a, [SocketAddr]>,
        /// Whether past events are delivered.
        replay: bool,
    },
    /// [`Node::set_seeds`](crate::Node::set_seeds).
    SetSeeds(Seeds),
    /// [`Node::set_bans_since`](crate::Node::set_bans_since).
    SetBansSince(Cow<'a, BTreeMap<Name, Duration>>),
    /// [`Node::dial_seeds`](crate::Node::dial_seeds).
    DialSeeds(Cow<'a, [SocketAddr]>),
    /// [`Node::request`](crate::Node::request) or [`Node::reply`](crate::Node::reply): the receiver's name, the payload and the kind.
    Call(&'a str, &'a [u8], DirectKind),
    /// [`Node::with_run_id`](crate::Node::with_run_id).
    WithRunId(u32),
    /// [`Node::with_release`](crate::Node::with_release): the major, minor and patch number.
    WithRelease([u8; 3]),
    /// [`Node::set_message_intake`](crate::Node::set_message_intake).
    MessageIntake(MessageIntake),
    /// [`Node::refuse_request`](crate::Node::refuse_request): the requester's name, and the request's id.
    RefuseRequest(&'a str, u64),
}

impl<'a> Input<'a> {
    pub(crate) fn stream(id: StreamId, input: StreamInput<'a>) -> Self {
        match input {
            StreamInput::Opened => Self::Opened(id.0),
            StreamInput::Data(bytes) => Self::Data(id.0, bytes),
            StreamInput::Finished => Self::Finished(id.0),
            StreamInput::Failed(why) => Self::Failed(id.0, why),
        }
    }

    pub(crate) fn key_operation(operation: &KeyOperation) -> Self {
        match operation {
            KeyOperation::Install(key) => Self::InstallKey(KeyMark::of(key)),
            KeyOperation::Use(key) => Self::UseKey(KeyMark::of(key)),
            KeyOperation::Remove(key) => Self::RemoveKey(KeyMark::of(key)),
            KeyOperation::List => Self::ListKeys,
        }
    }

    /// Returns the name of the input's kind, such as `datagram`.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Datagram { .. } => "datagram",
            Self::Tick => "tick",
            Self::Accept { .. } => "stream accepted",
            Self::Opened(_) => "stream opened",
            Self::Data(..) => "stream data",
            Self::Finished(_) => "stream finished",
            Self::Failed(..) => "stream failed",
            Self::Join { .. } | Self::JoinAny { .. } => "join",

            Self::SetSeeds(_) | Self::DialSeeds(_) => "seeds",
            Self::Rejoin => "rejoin",
            Self::Restore(_) | Self::RestoreEventCursors(_) => "snapshot restored",
            Self::Leave => "leave",
            Self::ForceLeave { .. } => "force-leave",
            Self::SetTags(_) => "tags",
            Self::SetState { .. } | Self::RemoveState { .. } | Self::RestoreState(_) => "state",
            Self::WriteState(..) | Self::StateDefaults(_) | Self::RestoreClusterState(_) => "state",
            Self::CancelSend(_) | Self::PauseMessages(_) => "message",
            Self::MessageIntake(_) | Self::RefuseRequest(..) => "message",
            Self::WallTime(_) => "wall time",
            Self::UserEvent { .. } => "user event",
            Self::Query { .. } => "query",
            Self::EndQuery(_) => "query ended",
            Self::Respond { .. } => "response",
            Self::Decline { .. } => "no answer",
            Self::WithKeyring(_) | Self::SetKeyring(_) | Self::WithSavedKeyring => "keyring",
            Self::KeyringSaved { .. } => "keyring saved",
            Self::Send { .. } | Self::Call(..) => "message",
            Self::WithRunId(_) => "run id",
            Self::WithRelease(_) => "release",
            Self::AskOfNewcomers | Self::Admit { .. } => "admission",
            Self::SetBans(_) | Self::SetBansSince(_) => "admission",
            Self::InstallKey(_) | Self::UseKey(_) | Self::RemoveKey(_) | Self::ListKeys => {
                "key operation"
            }
        }
    }
}

/// A key's fingerprint: four bytes of ciphertext that identify the key without revealing it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyMark([u8; 4]);

impl KeyMark {
    /// Returns the fingerprint of a key.
    #[must_use]
    pub fn of(key: &Key) -> Self {
        Self(seal::key_check_value(key))
    }

    /// Returns the fingerprints of a keyring, starting with the primary key's.
    pub(crate) fn all(ring: &Keyring) -> Vec<Self> {
        ring.keys().iter().map(Self::of).collect()
    }

    pub(crate) fn find(self, keys: &[Key]) -> Result<Key, MissingKey> {
        let found = keys.iter().find(|key| Self::of(key) == self);
        found.cloned().ok_or(MissingKey(self))
    }
}

impl fmt::Debug for KeyMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", u32::from_be_bytes(self.0))
    }
}

/// A key that replay requires was not supplied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the key with the mark {0:?} is needed")]
pub struct MissingKey(pub KeyMark);
