//! What a world reports to its checks.

use std::net::SocketAddr;
use std::ops::BitOr;
use std::ptr;

use serf_core::snapshot::State;
use serf_core::{
    Answer, CommandError, CommandId, Event, Instant, LamportTime, Member, MemberEvent, Params,
    QueryKey, QueryParams, StateScope, StateWrites, StreamFailure,
};

use crate::world::World;

/// Something that happened at one node, as passed to a [`Check`](super::Check).
#[derive(Clone, Copy)]
pub struct Observation<'a> {
    /// The simulated time.
    pub at: Instant,
    /// The index of the node.
    pub node: usize,
    /// What happened.
    pub what: What<'a>,
    /// The world immediately afterwards.
    pub world: &'a World,
}

impl Observation<'_> {
    /// Returns the [index](World::index_of) of the member that an event is about.
    #[inline]
    pub(crate) fn index_of(&self, member: &Member) -> Option<usize> {
        match self.world.observers.subject {
            Some(subject) if subject.is(member) => subject.index,
            _ => self.world.index_of(member.name()),
        }
    }
}

/// The member in the event that the checks are observing. Most of them need its index, so the world looks it
/// up once.
#[derive(Debug, Clone, Copy)]
pub(super) struct Subject {
    /// Where the member is in memory.
    address: usize,
    index: Option<usize>,
}

impl Subject {
    #[inline]
    pub(super) fn of(event: &Event, world: &World) -> Option<Self> {
        let (Event::Member(MemberEvent { member, .. }) | Event::Suspected { member, .. }) = event
        else {
            return None;
        };
        Some(Self {
            address: ptr::from_ref(member).addr(),
            index: world.index_of(member.name()),
        })
    }

    #[inline]
    fn is(self, member: &Member) -> bool {
        self.address == ptr::from_ref(member).addr()
    }
}

/// What was observed.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum What<'a> {
    /// The node started.
    Started {
        /// Its settings.
        params: &'a Params,
        /// The snapshot that it restored, if any.
        snapshot: Option<&'a State>,
    },
    /// The node emitted an event to its application.
    Event(&'a Event),
    /// The node accepted a user event for sending.
    Sent {
        /// The event's Lamport time.
        ltime: LamportTime,
        /// Its name.
        name: &'a str,
        /// Its payload.
        payload: &'a [u8],
    },
    /// The node accepted a query for sending.
    Asked {
        /// The query's key.
        query: QueryKey,
        /// Its name.
        name: &'a str,
    },
    /// The node received an answer to its query.
    Answered {
        /// The query's key.
        query: QueryKey,
        /// The answer and its sender.
        answer: &'a Answer,
    },
    /// The node sent a datagram.
    Datagram {
        /// The destination.
        to: SocketAddr,
        /// Its content.
        bytes: &'a [u8],
    },
    /// The node has no more actions and waits.
    Waits {
        /// Its next deadline, or `None` if it has stopped.
        until: Option<Instant>,
        /// Whether it has just handled a tick. If not, the deadline may already be due.
        ticked: bool,
    },
    /// A command or fault was applied to the node.
    Done(Operation),
    /// The network changed. The observation's node index is out of range.
    Network(NetworkChange),
    /// The node refused a user event because of backpressure.
    Refused,
    /// The node accepted a key-value write, or restored its own keys from its snapshot.
    Wrote {
        /// Whose keys.
        scope: StateScope,
        /// The writes.
        batch: &'a StateWrites,
    },
    /// The node began to send a direct message.
    MessageSent {
        /// The command.
        id: CommandId,
        /// The receiver's name.
        to: &'a str,
        /// The payload.
        payload: &'a [u8],
    },
    /// A direct message of the node has ended.
    MessageEnded {
        /// The command.
        id: CommandId,
        /// Whether it was acknowledged.
        result: Result<(), StreamFailure>,
    },
    /// The application submitted tags, a query, a response or a direct message.
    Submitted {
        /// The size of the application's data.
        bytes: usize,
        /// Whether other nodes keep the data, as they do with tags.
        stored: bool,
    },
    /// The parameters of the query that was just [asked](Self::Asked).
    Addressed {
        /// The query's key.
        query: QueryKey,
        /// Its filters and options.
        params: &'a QueryParams,
    },
    /// The node wrote to a stream.
    Streamed {
        /// The index of the peer.
        to: usize,
        /// The bytes written.
        bytes: &'a [u8],
    },
    /// The node rejected a command.
    Rejected(&'a CommandError),
    /// A datagram reaches the node's host, which has yet to queue, drop or read it.
    Arrived {
        /// The index of the sender.
        from: usize,
        /// Its content.
        bytes: &'a [u8],
    },
    /// The node begins to open a stream.
    Dialled {
        /// The destination.
        to: SocketAddr,
    },
    /// Time has advanced to something other than a datagram, which has yet to take effect. The observation's node
    /// index is out of range.
    Due,
    /// The running node refused a user event, a query, a write or a direct message, for any reason.
    Unsent {
        /// [`Operation::UserEvent`], [`Operation::Query`], [`Operation::SetState`] or [`Operation::Send`].
        operation: Operation,
        /// The index of the receiver of a message, if there is such a node.
        to: Option<usize>,
        /// The reason.
        error: &'a CommandError,
    },
    /// The node has stopped, and reports that its leave is complete.
    LeftCompletely,
    /// The node was given work while it was paused, and will never send it. The operations are those of
    /// [`Unsent`](Self::Unsent).
    Dropped(Operation),
}

/// A command or fault applied to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[allow(missing_docs, reason = "named after the methods of `World`")]
pub enum Operation {
    Start,
    Crash,
    Pause,
    Resume,
    Join,
    JoinReplaying,
    Leave,
    ForceLeave,
    SetTags,
    SetState,
    RemoveState,
    SetCpu,
    SetClockRate,
    UserEvent,
    Query,
    Respond,
    SetKeyring,
    InstallKey,
    UseKey,
    RemoveKey,
    ListKeys,
    Block,
    Unblock,
    Send,
    SetBans,
}

/// A change to the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[allow(missing_docs, reason = "each is the method of `World` of that name")]
pub enum NetworkChange {
    Cut,
    Heal,
    SetLinks,
    SetLink,
    SetUplink,
    SetRegions,
    Forge,
}

impl What<'_> {
    #[inline]
    pub(super) fn kind(&self) -> Wants {
        match self {
            Self::Started { .. } => Wants::STARTED,
            Self::Event(Event::Member(_)) => Wants::MEMBER_EVENTS,
            Self::Event(Event::Suspected { .. }) => Wants::SUSPICIONS,
            Self::Event(_) => Wants::OTHER_EVENTS,
            Self::Sent { .. } | Self::Refused | Self::Wrote { .. } | Self::Submitted { .. } => {
                Wants::SENT
            }
            Self::MessageSent { .. } | Self::MessageEnded { .. } | Self::Rejected(_) => Wants::SENT,
            Self::Unsent { .. } | Self::LeftCompletely | Self::Dropped(_) => Wants::SENT,
            Self::Streamed { .. } => Wants::STREAMS,
            Self::Asked { .. } | Self::Addressed { .. } | Self::Answered { .. } => Wants::QUERIES,
            Self::Datagram { .. } => Wants::DATAGRAMS,
            Self::Arrived { .. } | Self::Dialled { .. } | Self::Due => Wants::TRANSIT,
            Self::Waits { .. } => Wants::WAITS,
            Self::Done(_) | Self::Network(_) => Wants::OPERATIONS,
        }
    }
}

/// The kinds of observations that a check subscribes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wants(u16);

impl Wants {
    /// Nothing.
    pub const NOTHING: Self = Self(0);
    /// [`What::Started`].
    pub const STARTED: Self = Self(1);
    /// [`What::Event`].
    pub const EVENTS: Self =
        Self(Self::MEMBER_EVENTS.0 | Self::SUSPICIONS.0 | Self::OTHER_EVENTS.0);
    /// [`Event::Member`], of which a fault can cause one for each pair of nodes.
    pub(crate) const MEMBER_EVENTS: Self = Self(256);
    /// [`Event::Suspected`], which is as frequent.
    pub(crate) const SUSPICIONS: Self = Self(512);
    /// All other events.
    pub(crate) const OTHER_EVENTS: Self = Self(2);
    /// [`What::Datagram`].
    pub const DATAGRAMS: Self = Self(4);
    /// [`What::Waits`].
    pub const WAITS: Self = Self(8);
    /// [`What::Sent`], [`What::Refused`], [`What::Rejected`], [`What::Unsent`], [`What::Wrote`],
    /// [`What::Submitted`], [`What::LeftCompletely`], [`What::Dropped`] and direct messages.
    pub const SENT: Self = Self(16);
    /// [`What::Done`] and [`What::Network`].
    pub const OPERATIONS: Self = Self(32);
    #[doc(hidden)]
    pub const DEEDS: Self = Self::OPERATIONS;
    /// [`What::Asked`], [`What::Addressed`] and [`What::Answered`].
    pub const QUERIES: Self = Self(64);
    /// [`What::Streamed`].
    pub const STREAMS: Self = Self(128);
    /// [`What::Arrived`], [`What::Dialled`] and [`What::Due`].
    pub const TRANSIT: Self = Self(1024);
    /// Everything but [`TRANSIT`](Self::TRANSIT).
    pub const ALL: Self = Self(Self::TRANSIT.0 - 1);
    /// No observation. It makes the world's record keep queries, writes and messages, besides events.
    pub(super) const OTHER_WORK: Self = Self(2048);
    /// All work in the world's record, and the observations that add to it.
    pub(crate) const WORK: Self = Self(
        Self::OTHER_WORK.0
            | Self::STARTED.0
            | Self::SENT.0
            | Self::QUERIES.0
            | Self::OTHER_EVENTS.0
            | Self::OPERATIONS.0,
    );

    /// The number of kinds, each of which has one bit.
    pub(super) const KINDS: usize = 12;

    /// Returns the number of a single kind.
    #[inline]
    pub(super) const fn number(self) -> usize {
        self.0.trailing_zeros() as usize
    }

    /// Returns the numbers of all kinds in this set.
    pub(super) fn numbers(self) -> impl Iterator<Item = usize> {
        (0..Self::KINDS).filter(move |number| self.0 >> number & 1 == 1)
    }
}

impl BitOr for Wants {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}
