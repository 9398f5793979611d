//! Forged datagrams.

/// The content of a forged datagram.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Forgery {
    /// A user event, a query, and the forger's own join and leave intents, all at this Lamport
    /// time.
    Time(u64),
    /// A dead message about this node, at its current incarnation.
    Dead(usize),
    /// A suspect message about this node.
    Suspect(usize),
}
