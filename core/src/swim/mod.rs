//! The pieces of SWIM with Lifeguard, each of which can be read alone.
//!
//! None of them knows time sources, bytes or the network; [`node`](crate::node) puts them together.
//!
//! - `table`, `record`, `index`, `pool`: the members that a node knows
//! - `ring`: their order for broadcast trees
//! - `order`: a random order of visiting slots that takes no memory
//! - `updates`, `broadcasts`: queues of what is still to be told: about members; of Serf's layer
//!   (intents, queries, events)
//! - `tiers`, `row`, `waiting`: below these queues: in which order entries are sent, how they are
//!   stored, where each one stands and how old it is
//! - `recent`, `bloom`: the news of the last seconds; saying in few bytes which that is
//! - `suspicion`, `suspicions`, `awareness`: Lifeguard: a suspect's time to refute; all running
//!   suspicions; local health
//! - `tournament`: which suspicion ends first
//! - `accuser`: who accuses, in four bytes
//! - `scaling`, `census`: how limits grow with the cluster; which protocol versions its members
//!   speak
//!
//! # How members are stored
//!
//! In a cluster of n, n nodes keep n members. So the memory per member limits the size of a
//! cluster, above all in a simulation.
//!
//! - **`Record`**, the small mutable part that each node keeps: at most 24 bytes, and no more for a
//!   free slot. On 64 bits: a pointer to the profile (8), the latest intent (8), the incarnation
//!   (4), and 4 bytes with the state and the time of the last change. That time is in steps of 0.27
//!   s and wraps after 52 days, so no timeout may exceed 30 days.
//! - **`Profile`**, what a member announced: name, address, metadata (encoded tags) and versions,
//!   immutable behind an `Arc`. A `ProfilePool` lets the nodes of one process share them, and the
//!   intents that they pass on: equal content, one copy.
//! - **Pages** of 63 records: each behind an `Arc`, so that clones of a node share them until one
//!   of them writes. A member keeps its slot. Freed slots are reused, so the order of slots depends
//!   on the order of arrival alone.
//! - **The index**: a hash table from name to slot, keyed per node, since names come from the
//!   network. It holds only slots, as the names are in the profiles, and beside each slot seven
//!   bits of the hash, so that one look at the table finds a member. It is our own: with 10,000
//!   nodes it takes 5 or 6 bytes per pair, where hashbrown's, which grows by doubling, takes 8 and
//!   two looks.
//! - **No stored order**: probe rounds, gossip targets and helpers come from `Order`, a keyed
//!   permutation of the slot numbers (a Feistel network): nothing to insert into, search or copy.
//!
//! After a partition into halves, a node has an update and a suspicion about every second member. So
//! these are small, too: 12 and 40 bytes, in pages of 1 kB, so that a page that one of them gives
//! back can be used by the other. An update has no content of its own: that is in the table, and is
//! encoded anew for each packet. Accusers are slots; the few who are no members are `Strangers`,
//! with a number each.
//!
//! What is told next (`Tiers`) and which suspicion ends first (`Suspicions`) are kept in rows, not
//! linked by pointers. With thousands of nodes in a process each step through a list waits for
//! memory, while a row comes at once.

pub(crate) mod accuser;
pub(crate) mod awareness;
pub(crate) mod bloom;
pub(crate) mod broadcasts;
pub(crate) mod census;
pub(crate) mod index;
pub(crate) mod order;
pub(crate) mod pool;
pub(crate) mod recent;
pub(crate) mod record;
pub(crate) mod ring;
mod row;
pub(crate) mod scaling;
pub(crate) mod suspicion;
pub(crate) mod suspicions;
pub(crate) mod table;
mod tiers;
mod tournament;
pub(crate) mod updates;
mod waiting;
