//! The bytes of a sparse file. A hole takes neither memory nor space on the disk.

use std::collections::BTreeMap;
use std::ops::Range;

const PAGE: usize = 4_096;

#[derive(Debug, Clone, Default)]
pub(super) struct Pages {
    /// By their numbers. Each ends with its last written byte, and the rest of it reads as zeros.
    written: BTreeMap<usize, Vec<u8>>,
    len: usize,
    /// The bytes of all pages.
    stored: usize,
}

/// Splits a range of a file into the numbers of its pages, each with the range inside of it.
fn split(range: Range<usize>) -> impl Iterator<Item = (usize, Range<usize>)> {
    let parts = (range.start / PAGE..range.end.div_ceil(PAGE)).map(move |number| {
        let start = number * PAGE;
        let end = PAGE.min(range.end - start);
        (number, range.start.saturating_sub(start)..end)
    });
    parts.filter(|(_, part)| !part.is_empty())
}

impl Pages {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Returns the space that it takes on the disk.
    pub(super) fn stored(&self) -> usize {
        self.stored
    }

    /// Returns up to `most` bytes from `offset` on.
    pub(super) fn read(&self, offset: usize, most: usize) -> Vec<u8> {
        let end = self.len.min(offset.saturating_add(most));
        let mut bytes = Vec::with_capacity(end.saturating_sub(offset));
        for (number, part) in split(offset.min(end)..end) {
            let filled = bytes.len() + part.len();
            let written = self.page(number).get(part.start..).unwrap_or_default();
            bytes.extend_from_slice(&written[..written.len().min(part.len())]);
            bytes.resize(filled, 0);
        }
        bytes
    }

    pub(super) fn write(&mut self, offset: usize, bytes: &[u8]) {
        let mut rest = bytes;
        for (number, part) in split(offset..offset + bytes.len()) {
            let page = self.written.entry(number).or_default();
            self.stored += part.end.saturating_sub(page.len());
            self.len = self.len.max(number * PAGE + part.end);
            page.resize(page.len().max(part.end), 0);
            let (first, later) = rest.split_at(part.len());
            page[part].copy_from_slice(first);
            rest = later;
        }
    }

    pub(super) fn resize(&mut self, len: usize) {
        let beyond = self.written.split_off(&len.div_ceil(PAGE));
        self.stored -= beyond.values().map(Vec::len).sum::<usize>();
        if let Some(last) = self.written.get_mut(&(len / PAGE)) {
            self.stored -= last.len().saturating_sub(len % PAGE);
            last.truncate(len % PAGE);
        }
        self.len = len;
    }

    /// Returns how many bytes of a write to this range fit into `free` further bytes of the disk.
    pub(super) fn fitting(&self, range: Range<usize>, mut free: usize) -> usize {
        let mut fitting = 0;
        for (number, part) in split(range) {
            let stored = self.page(number).len();
            let growth = part.end.saturating_sub(stored);
            if growth > free {
                return fitting + (stored + free).saturating_sub(part.start);
            }
            free -= growth;
            fitting += part.len();
        }
        fitting
    }

    /// Returns the first offset at which two files differ, if they do.
    pub(super) fn first_difference(&self, other: &Self) -> Option<usize> {
        let numbers = self.written.keys().chain(other.written.keys());
        let unequal = numbers.filter(|&&number| self.page(number) != other.page(number));
        let in_pages = unequal.filter_map(|number| {
            let [own, others] = [self, other].map(|file| file.read(number * PAGE, PAGE));
            let index = own.iter().zip(others).position(|(own, its)| *own != its)?;
            Some(number * PAGE + index)
        });
        let at_end = (self.len != other.len).then(|| self.len.min(other.len));
        in_pages.chain(at_end).min()
    }

    fn page(&self, number: usize) -> &[u8] {
        self.written.get(&number).map_or(&[], Vec::as_slice)
    }
}
