//! A small number for each pair of nodes, in memory that grows with the differences between rows.

use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashSet;
use serf_core::Name;

/// The number of columns in a page.
const PAGE: usize = 128;

/// The number of pages below which sharing costs more than it saves.
const MIN_PAGES_TO_SHARE: usize = 4_096;

/// A number for each pair of observer and member, initially zero.
///
/// A member gets a column when its first number is written, so the few members that a fault affects
/// are adjacent in any cluster. Pages are copied on write, and [`Rows::share`] merges equal ones.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rows {
    /// By member.
    columns: Vec<Option<u32>>,
    width: u32,
    /// By range of columns, then by observer.
    pages: Vec<Vec<Option<Arc<[u16; PAGE]>>>>,
    /// Whether a number has changed since the pages were last shared.
    dirty: bool,
    /// Each node's name at its last start.
    names: Vec<Option<Name>>,
}

impl Rows {
    #[inline]
    pub(crate) fn get(&self, observer: usize, member: usize) -> u16 {
        let cell = || {
            let column = (*self.columns.get(member)?)? as usize;
            Some(self.pages[column / PAGE].get(observer)?.as_ref()?[column % PAGE])
        };
        cell().unwrap_or(0)
    }

    /// Sets a number, and returns the previous one.
    #[inline]
    pub(crate) fn replace(&mut self, observer: usize, member: usize, value: u16) -> u16 {
        let before = self.get(observer, member);
        if before != value {
            self.write(observer, member, value);
        }
        before
    }

    fn write(&mut self, observer: usize, member: usize, value: u16) {
        let column = *grown(&mut self.columns, member).get_or_insert(self.width);
        self.width = self.width.max(column + 1);
        let page = grown(grown(&mut self.pages, column as usize / PAGE), observer);
        let page = page.get_or_insert_with(|| Arc::new([0; PAGE]));
        Arc::make_mut(page)[column as usize % PAGE] = value;
        self.dirty = true;
    }

    /// Clears the row of a node that starts and, if it has a new name, its column.
    pub(crate) fn start(&mut self, node: usize, name: &Name) {
        for page in self.pages.iter_mut().filter_map(|it| it.get_mut(node)) {
            *page = None;
        }
        let before = grown(&mut self.names, node).replace(name.clone());
        if before.is_some_and(|before| before != *name) {
            for observer in 0..self.pages.iter().map(Vec::len).max().unwrap_or(0) {
                self.replace(observer, node, 0);
            }
        }
    }

    /// Makes equal pages share their memory.
    pub(crate) fn share(&mut self) {
        let count: usize = self.pages.iter().map(Vec::len).sum();
        if count >= MIN_PAGES_TO_SHARE && std::mem::take(&mut self.dirty) {
            let mut distinct = HashSet::with_hasher(FixedState::default());
            for page in self.pages.iter_mut().flatten().flatten() {
                *page = Arc::clone(distinct.get_or_insert(Arc::clone(page)));
            }
        }
    }
}

/// Returns an element of a list, which is first extended with defaults if it is too short.
#[inline]
pub(crate) fn grown<T: Default>(list: &mut Vec<T>, index: usize) -> &mut T {
    if list.len() <= index {
        list.resize_with(index + 1, T::default);
    }
    &mut list[index]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn numbers_are_kept_until_their_observer_restarts_or_their_member_is_renamed() {
        let name = |text| Name::new(text).expect("short enough");
        let mut rows = Rows::default();
        rows.start(5, &name("five"));
        let numbers = [(0, 255), (1, 256), (900, u16::MAX), (2, 7), (1, 9)];
        let before = numbers.map(|(member, value)| rows.replace(5, member, value));
        assert_eq!(before, [0, 0, 0, 0, 256]);
        let known = [0, 1, 2, 3, 900, 5000].map(|member| rows.get(5, member));
        assert_eq!(known, [255, 9, 7, 0, u16::MAX, 0]);
        rows.start(2, &name("one"));
        assert_eq!(rows.get(5, 2), 7);
        rows.start(2, &name("another"));
        assert_eq!((rows.get(5, 2), rows.get(5, 0)), (0, 255));
        rows.start(5, &name("five"));
        assert_eq!((rows.get(5, 0), rows.get(99, 0)), (0, 0));
    }

    #[test]
    fn equal_rows_of_scattered_members_take_the_memory_of_one() {
        let mut rows = Rows::default();
        for observer in 0..3_000 {
            for member in 0..200 {
                rows.replace(observer, member * 500, member as u16 + 1);
            }
        }
        rows.share();
        rows.replace(7, 500, 0);
        let pages = rows.pages.iter().flatten().flatten();
        assert_eq!(pages.map(Arc::as_ptr).collect::<BTreeSet<_>>().len(), 3);
        assert_eq!([6, 7, 8].map(|it| rows.get(it, 500)), [2, 0, 2]);
    }
}
