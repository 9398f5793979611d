//! A small number for each pair of nodes, in memory that grows with the differences between rows.

use std::mem;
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
    pages: Vec<Vec<Page>>,
    /// Whether a number has changed since the pages were last shared.
    dirty: bool,
    /// Each node's name at its last start.
    names: Vec<Option<Name>>,
}

/// The numbers of one observer in a range of columns. Unlike [`Arc::make_mut`], a write to an own page takes no
/// atomic operation.
#[derive(Debug, Clone, Default)]
enum Page {
    #[default]
    Zero,
    Own(Box<[u16; PAGE]>),
    Shared(Arc<[u16; PAGE]>),
}

impl Page {
    #[inline]
    fn numbers(&self) -> &[u16; PAGE] {
        match self {
            Self::Zero => &[0; PAGE],
            Self::Own(numbers) => numbers,
            Self::Shared(numbers) => numbers,
        }
    }

    #[inline]
    fn replace(&mut self, at: usize, value: u16) -> u16 {
        if let Self::Own(numbers) = self {
            return mem::replace(&mut numbers[at], value);
        }
        let before = self.numbers()[at];
        if before != value {
            let mut numbers = Box::new(*self.numbers());
            numbers[at] = value;
            *self = Self::Own(numbers);
        }
        before
    }
}

impl Rows {
    #[inline]
    pub(crate) fn get(&self, observer: usize, member: usize) -> u16 {
        let cell = || {
            let column = self.column(member)?;
            Some(self.pages[column / PAGE].get(observer)?.numbers()[column % PAGE])
        };
        cell().unwrap_or(0)
    }

    /// Sets a number, and returns the previous one.
    #[inline]
    pub(crate) fn replace(&mut self, observer: usize, member: usize, value: u16) -> u16 {
        let column = match self.column(member) {
            Some(column) => column,
            None if value == 0 => return 0,
            None => self.add_column(member),
        };
        let page = grown(&mut self.pages[column / PAGE], observer);
        let before = page.replace(column % PAGE, value);
        self.dirty |= before != value;
        before
    }

    #[inline]
    fn column(&self, member: usize) -> Option<usize> {
        Some((*self.columns.get(member)?)? as usize)
    }

    #[cold]
    fn add_column(&mut self, member: usize) -> usize {
        let column = self.width as usize;
        *grown(&mut self.columns, member) = Some(self.width);
        self.width += 1;
        grown(&mut self.pages, column / PAGE);
        column
    }

    /// Clears the row of a node that starts and, if it has a new name, its column.
    pub(crate) fn start(&mut self, node: usize, name: &Name) {
        for page in self.pages.iter_mut().filter_map(|it| it.get_mut(node)) {
            *page = Page::Zero;
        }
        let before = grown(&mut self.names, node).replace(name.clone());
        if before.is_some_and(|before| before != *name) {
            for observer in 0..self.pages.iter().map(Vec::len).max().unwrap_or(0) {
                self.replace(observer, node, 0);
            }
        }
    }

    /// Makes equal pages that have changed since the last call share their memory.
    pub(crate) fn share(&mut self) {
        let count: usize = self.pages.iter().map(Vec::len).sum();
        if count < MIN_PAGES_TO_SHARE || !mem::take(&mut self.dirty) {
            return;
        }
        let mut distinct = HashSet::with_hasher(FixedState::default());
        for page in self.pages.iter_mut().flatten() {
            if let Page::Own(numbers) = page {
                let shared = distinct.get_or_insert_with(&**numbers, |it| Arc::new(*it));
                *page = Page::Shared(Arc::clone(shared));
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
        let pages = rows.pages.iter().flatten().map(|it| it.numbers().as_ptr());
        assert_eq!(pages.collect::<BTreeSet<_>>().len(), 3);
        assert_eq!([6, 7, 8].map(|it| rows.get(it, 500)), [2, 0, 2]);
    }
}
