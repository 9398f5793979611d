//! An ordered map, an ordered set and a sort that compile quickly.
//!
//! The compiler generates over a hundred functions for each `BTreeMap<K, V>`, and a node has dozens of
//! such types. These collections have the same methods and the same order, with a fraction of the code.
//! Use them for private state, and the standard ones in public interfaces.
//!
//! Entries are kept in short sorted vectors. A search takes logarithmic time, and a change moves
//! a few dozen entries. Now and then it also moves the list of those vectors, which is negligible up to
//! some hundred thousand entries.

mod entry;
mod iter;
mod map;
mod runs;
mod set;
mod sort;
#[cfg(test)]
mod tests;
mod traits;

pub use map::SortedMap;
pub use set::SortedSet;
pub use sort::SharedSort;
