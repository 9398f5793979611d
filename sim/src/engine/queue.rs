//! The event queue, ordered by time and then by insertion.
//!
//! It is a hierarchical timing wheel over nanoseconds, with eight levels of 256 slots and a linked
//! list per slot. The cursor is a lower bound on all pending times. An entry's level is the highest
//! base-256 digit in which its time differs from the cursor, and its slot is that digit. Its bucket
//! therefore depends only on its time and the cursor, so equal times share a list, which preserves
//! their order. That gives FIFO ties without sequence numbers, and lets an entry be moved or
//! removed without a search.
//!
//! The next event is in the first occupied slot of the lowest occupied level. A lone entry is
//! popped directly. Otherwise the cursor advances to the start of the slot, and its entries cascade
//! to lower levels by relinking. A packet that is due within milliseconds rarely cascades, and a
//! timer usually does once.

/// With 256 slots per level, a delay of seconds is on the fourth level, and one of milliseconds on
/// the third.
const BITS: u32 = 8;
const SLOTS: usize = 1 << BITS;
/// The number of slots on all levels. A bucket's index is `level * 256 + slot`.
const BUCKETS: usize = SLOTS * (u64::BITS / BITS) as usize;
const WORDS: usize = BUCKETS / u64::BITS as usize;
const NONE: u32 = u32::MAX;

/// A priority queue ordered by time in nanoseconds, then by insertion.
#[derive(Debug, Clone)]
pub struct Queue<T> {
    /// No pending entry is earlier than this.
    cursor: u64,
    /// The first occupied bucket, or `BUCKETS` if there is none.
    first: usize,
    /// One bit per non-zero word of `occupied`.
    words: u32,
    /// One bit per occupied bucket.
    occupied: [u64; WORDS],
    lists: Box<[List; BUCKETS]>,
    cells: Vec<Cell<T>>,
    /// Head of the list of unused cells.
    free: u32,
    len: usize,
}

/// Identifies an entry while it is pending.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ticket(u32);

/// The entries of a bucket. Only valid while the bucket is marked as occupied.
#[derive(Debug, Clone, Copy)]
struct List {
    head: u32,
    tail: u32,
}

/// A list node. The outward links of a list's head and tail are undefined.
#[derive(Debug, Clone)]
struct Cell<T> {
    at: u64,
    previous: u32,
    next: u32,
    item: Option<T>,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> Queue<T> {
    /// Creates an empty queue at time zero.
    #[must_use]
    pub fn new() -> Self {
        let empty = List { head: 0, tail: 0 };
        Self {
            cursor: 0,
            first: BUCKETS,
            words: 0,
            occupied: [0; WORDS],
            lists: Box::new([empty; BUCKETS]),
            cells: Vec::new(),
            free: NONE,
            len: 0,
        }
    }

    /// Returns the number of pending entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns `true` if no entry is pending.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Adds an entry for `at` nanoseconds. A time that the queue has already passed may be treated
    /// as the current time.
    ///
    /// # Panics
    /// Panics at four billion pending entries.
    #[inline(always)]
    pub fn push(&mut self, at: u64, item: T) -> Ticket {
        let at = at.max(self.cursor);
        let item = Some(item);
        let index = self.free;
        if let Some(cell) = self.cells.get_mut(index as usize) {
            self.free = cell.next;
            cell.at = at;
            cell.item = item;
            self.link(index, at);
            self.len += 1;
            return Ticket(index);
        }
        self.grow(at, item)
    }

    /// Adds an entry when no cell is free.
    #[cold]
    fn grow(&mut self, at: u64, item: Option<T>) -> Ticket {
        let index = u32::try_from(self.cells.len()).expect("fewer than 2^32 entries fit in memory");
        self.cells.push(Cell {
            at,
            previous: NONE,
            next: NONE,
            item,
        });
        self.link(index, at);
        self.len += 1;
        Ticket(index)
    }

    /// Reschedules an entry, as if it were removed and added again.
    ///
    /// Tickets are reused, so the entry must still be pending, here and in
    /// [`remove`](Self::remove).
    ///
    /// # Panics
    /// Panics if the ticket has no pending entry.
    #[inline]
    pub fn move_to(&mut self, ticket: Ticket, at: u64) {
        let at = at.max(self.cursor);
        self.unlink(ticket.0);
        self.cells[ticket.0 as usize].at = at;
        self.link(ticket.0, at);
    }

    /// Removes a pending entry.
    ///
    /// # Panics
    /// Panics if the ticket has no pending entry.
    pub fn remove(&mut self, ticket: Ticket) -> T {
        self.unlink(ticket.0);
        self.take(ticket.0).1
    }

    /// Removes the earliest entry if it is due at or before `limit`, and returns it with its time.
    // Hot path: called once per event.
    #[inline(always)]
    pub fn pop_until(&mut self, limit: u64) -> Option<(u64, T)> {
        loop {
            let bucket = self.first;
            let List { head, tail } = *self.lists.get(bucket)?;
            // On the lowest level, all entries of a list have the same time.
            if bucket < SLOTS || head == tail {
                let cell = &self.cells[head as usize];
                if cell.at > limit {
                    return None;
                }
                self.cursor = cell.at;
                if head == tail {
                    self.vacate(bucket);
                } else {
                    self.lists[bucket].head = cell.next;
                }
                return Some(self.take(head));
            }
            let start = self.start_of(bucket);
            if start > limit {
                return None;
            }
            self.cursor = start;
            self.spill(bucket);
        }
    }

    /// Returns the earliest entry, or one that is due at about the same time.
    #[inline]
    #[must_use]
    pub fn likely_next(&self) -> Option<&T> {
        let head = self.lists.get(self.first)?.head;
        self.cells[head as usize].item.as_ref()
    }

    /// Frees an unlinked cell and returns its contents.
    #[inline]
    fn take(&mut self, index: u32) -> (u64, T) {
        let cell = &mut self.cells[index as usize];
        let item = cell.item.take().expect("a pending entry has an item");
        cell.next = self.free;
        self.free = index;
        self.len -= 1;
        (cell.at, item)
    }

    /// Returns the start of a bucket's time range, which is after the cursor.
    fn start_of(&self, bucket: usize) -> u64 {
        let shift = (bucket / SLOTS) as u32 * BITS;
        let above = u64::MAX.checked_shl(shift + BITS).unwrap_or(0);
        self.cursor & above | ((bucket % SLOTS) as u64) << shift
    }

    /// Returns the bucket for a time.
    #[inline]
    fn bucket_of(&self, at: u64) -> usize {
        // `| 1` puts a time equal to the cursor on level 0 without a branch.
        let level = (u64::BITS - 1 - ((at ^ self.cursor) | 1).leading_zeros()) / BITS;
        level as usize * SLOTS + (at >> (level * BITS)) as usize % SLOTS
    }

    /// Redistributes a bucket's entries relative to the new cursor, preserving their order.
    fn spill(&mut self, bucket: usize) {
        let List { head, tail } = self.lists[bucket];
        self.vacate(bucket);
        let mut index = head;
        loop {
            let Cell { at, next, .. } = self.cells[index as usize];
            self.link(index, at);
            if index == tail {
                return;
            }
            index = next;
        }
    }

    /// Marks a bucket as empty.
    #[inline]
    fn vacate(&mut self, bucket: usize) {
        let word = bucket / u64::BITS as usize;
        self.occupied[word] &= !(1 << (bucket % 64));
        if self.occupied[word] == 0 {
            self.words &= !(1 << word);
        }
        if bucket == self.first {
            let word = self.words.trailing_zeros() as usize;
            self.first = match self.occupied.get(word) {
                Some(bits) => word * u64::BITS as usize + bits.trailing_zeros() as usize,
                None => BUCKETS,
            };
        }
    }

    #[inline]
    fn link(&mut self, index: u32, at: u64) {
        let bucket = self.bucket_of(at);
        let word = bucket / u64::BITS as usize;
        let bit = 1 << (bucket % 64);
        let list = &mut self.lists[bucket];
        if self.occupied[word] & bit == 0 {
            self.occupied[word] |= bit;
            self.words |= 1 << word;
            self.first = self.first.min(bucket);
            list.head = index;
        } else {
            self.cells[list.tail as usize].next = index;
            self.cells[index as usize].previous = list.tail;
        }
        list.tail = index;
    }

    /// Removes a cell from its list.
    #[inline]
    fn unlink(&mut self, index: u32) {
        let Cell {
            at,
            previous,
            next,
            ref item,
        } = self.cells[index as usize];
        assert!(item.is_some(), "the ticket has no pending entry");
        let bucket = self.bucket_of(at);
        let list = &mut self.lists[bucket];
        match (list.head == index, list.tail == index) {
            (true, true) => self.vacate(bucket),
            (true, false) => list.head = next,
            (false, true) => list.tail = previous,
            (false, false) => {
                self.cells[previous as usize].next = next;
                self.cells[next as usize].previous = previous;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn simultaneous_entries_come_out_in_the_order_they_went_in() {
        let mut queue = Queue::new();
        queue.push(1_000_000, 'a');
        queue.push(5, 'x');
        queue.push(1_000_000, 'b');
        assert_eq!(queue.pop_until(u64::MAX), Some((5, 'x')));
        queue.push(1_000_000, 'c');
        let rest: String = std::iter::from_fn(|| queue.pop_until(u64::MAX))
            .map(|(_, c)| c)
            .collect();
        assert_eq!(rest, "abc");
    }

    #[test]
    fn nothing_comes_out_before_it_is_due() {
        let mut queue = Queue::new();
        queue.push(100, ());
        queue.push(u64::MAX, ());
        assert_eq!(queue.pop_until(99), None);
        assert_eq!(queue.pop_until(100), Some((100, ())));
        assert_eq!(queue.pop_until(u64::MAX - 1), None);
        assert_eq!(queue.pop_until(u64::MAX), Some((u64::MAX, ())));
        assert!(queue.is_empty());
    }

    #[test]
    fn an_overdue_entry_comes_next() {
        let mut queue = Queue::new();
        queue.push(50, 1);
        queue.pop_until(50);
        queue.push(51, 2);
        queue.push(10, 3);
        assert_eq!(queue.pop_until(60), Some((50, 3)));
        assert_eq!(queue.pop_until(60), Some((51, 2)));
    }

    #[test]
    fn moved_entries_go_last_among_equals_and_removed_ones_never_come() {
        let mut queue = Queue::new();
        let late = queue.push(9_000_000, 'b');
        queue.push(70_000, 'a');
        let gone = queue.push(70_000, 'x');
        queue.push(70_000, 'c');
        queue.move_to(late, 70_000);
        assert_eq!(queue.remove(gone), 'x');
        let rest: Vec<_> = std::iter::from_fn(|| queue.pop_until(u64::MAX)).collect();
        assert_eq!(rest, [(70_000, 'a'), (70_000, 'c'), (70_000, 'b')]);
    }

    /// An operation on a queue.
    #[derive(Debug, Clone, Copy)]
    enum Act {
        Push,
        Pop,
        Move(usize),
        Remove(usize),
    }

    fn acts() -> impl Strategy<Value = Act> {
        prop_oneof![
            3 => Just(Act::Push),
            3 => Just(Act::Pop),
            1 => any::<usize>().prop_map(Act::Move),
            1 => any::<usize>().prop_map(Act::Remove),
        ]
    }

    proptest! {
        /// Compares the wheel with a reference model: a map keyed by time and sequence number.
        #[test]
        fn agrees_with_a_map_of_times_and_sequence_numbers(
            ops in prop::collection::vec((acts(), 0u32..63, any::<u64>()), 1..400)
        ) {
            let mut wheel = Queue::new();
            let mut map = BTreeMap::new();
            let mut now = 0u64;
            for (seq, (act, magnitude, noise)) in ops.into_iter().enumerate() {
                let ahead = noise & ((1 << magnitude) - 1);
                let at = now.saturating_add(ahead);
                let nth = |n: usize| map.keys().nth(n % map.len().max(1)).copied();
                match act {
                    Act::Push => drop(map.insert((at, seq), (seq, wheel.push(at, seq)))),
                    Act::Pop => {
                        let first = map.first_entry().filter(|entry| entry.key().0 <= at);
                        let expected = first.map(|entry| (entry.key().0, entry.remove().0));
                        prop_assert_eq!(wheel.pop_until(at), expected);
                        now = expected.map_or(at, |(at, _)| at);
                    }
                    Act::Move(n) => if let Some(key) = nth(n) {
                        let (item, ticket) = map.remove(&key).expect("it is there");
                        wheel.move_to(ticket, at);
                        map.insert((at, seq), (item, ticket));
                    }
                    Act::Remove(n) => if let Some(key) = nth(n) {
                        let (item, ticket) = map.remove(&key).expect("it is there");
                        prop_assert_eq!(wheel.remove(ticket), item);
                    }
                }
                prop_assert_eq!(wheel.len(), map.len());
                prop_assert_eq!(wheel.likely_next().is_some(), !map.is_empty());
            }
        }
    }
}
