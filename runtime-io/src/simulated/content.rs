//! The bytes of one file: those that a reader sees, and those that would survive a power loss.

use std::collections::VecDeque;
use std::mem;

use super::host::Random;
use super::pages::Pages;

/// The unit that a disk writes whole or not at all.
const SECTOR: usize = 512;

/// The number of unsynced changes from which the oldest are written back.
const MOST_PENDING: usize = 4_096;

#[derive(Debug)]
pub(super) enum Change {
    Write { offset: usize, bytes: Vec<u8> },
    Resize(usize),
}

impl Change {
    fn apply(&self, file: &mut Pages) {
        match self {
            Self::Write { offset, bytes } => file.write(*offset, bytes),
            Self::Resize(len) => file.resize(*len),
        }
    }

    /// Applies a beginning of it, of at least `least` bytes if it has more. Inside of the file, that ends between two
    /// sectors.
    fn apply_torn(&self, file: &mut Pages, least: usize, random: &mut Random) {
        if let Self::Write { offset, bytes } = self
            && bytes.len() > least
        {
            let mut end = offset + least + random.below(bytes.len() - least);
            if end < file.len() {
                end -= end % SECTOR;
            }
            file.write(*offset, &bytes[..end.saturating_sub(*offset)]);
        }
    }

    /// Applies it to some of its sectors. Where the file grows, the others read as zeros.
    fn apply_scattered(&self, file: &mut Pages, is_written: impl Fn(usize) -> bool) {
        let Self::Write { offset, bytes } = self else {
            return self.apply(file);
        };
        let end = offset + bytes.len();
        file.resize(file.len().max(end));
        for sector in (offset / SECTOR..end.div_ceil(SECTOR)).filter(|&it| is_written(it)) {
            let from = (sector * SECTOR).max(*offset);
            let until = ((sector + 1) * SECTOR).min(end);
            file.write(from, &bytes[from - offset..until - offset]);
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Content {
    current: Pages,
    durable: Pages,
    /// What leads from the one to the other, each with its number among the changes of the volume.
    pending: VecDeque<(u64, Change)>,
    /// Whether `current` has bytes that will never reach the disk, because their sync has failed.
    has_failed_sync: bool,
    /// Set once it has no name.
    pub(super) is_removed: bool,
}

impl Content {
    pub(super) fn bytes(&self) -> &Pages {
        &self.current
    }

    pub(super) fn change(&mut self, number: u64, change: Change) {
        change.apply(&mut self.current);
        self.pending.push_back((number, change));
        if self.pending.len() > MOST_PENDING {
            self.sync(self.pending[0].0);
        }
    }

    /// Makes the changes up to this number durable.
    pub(super) fn sync(&mut self, through: u64) {
        let count = self
            .pending
            .partition_point(|(number, _)| *number <= through);
        for (_, change) in self.pending.drain(..count) {
            change.apply(&mut self.durable);
        }
    }

    /// Gives up the writes up to this number. Linux marks their pages as clean, so readers see them for as long as they
    /// are cached, and no later sync writes them.
    pub(super) fn fail_sync(&mut self, through: u64) {
        self.has_failed_sync = true;
        self.pending
            .retain(|(number, change)| *number > through || matches!(change, Change::Resize(_)));
    }

    /// Drops from the cache what a failed sync has given up. Returns the former bytes, unless no sync has failed.
    pub(super) fn evict(&mut self) -> Option<Pages> {
        if !mem::take(&mut self.has_failed_sync) {
            return None;
        }
        let mut file = self.durable.clone();
        for (_, change) in &self.pending {
            change.apply(&mut file);
        }
        Some(mem::replace(&mut self.current, file))
    }

    /// Keeps none of the pending changes, all, a beginning, or some of their sectors. If the loss `tears`, it keeps all
    /// but the end of the last. Returns the former bytes.
    pub(super) fn lose_power(&mut self, tears: bool, random: &mut Random) -> Pages {
        let file = &mut self.durable;
        let count = self.pending.len();
        let pending = mem::take(&mut self.pending);
        let changes = pending.into_iter().map(|(_, change)| change);
        match random.below(4) {
            _ if tears => apply_until_torn(changes, count.saturating_sub(1), 1, file, random),
            0 => {}
            1 => changes.for_each(|change| change.apply(file)),
            2 => apply_until_torn(changes, random.below(count), 0, file, random),
            _ => {
                let written = random.below(1 << 31);
                let is_written = |sector: usize| written >> (sector % 31) & 1 == 1;
                changes.for_each(|change| change.apply_scattered(file, is_written));
            }
        }
        self.is_removed = false;
        self.has_failed_sync = false;
        mem::replace(&mut self.current, self.durable.clone())
    }
}

/// Applies the first `whole` changes, and `least` or more bytes of the next.
fn apply_until_torn(
    mut changes: impl Iterator<Item = Change>,
    whole: usize,
    least: usize,
    file: &mut Pages,
    random: &mut Random,
) {
    for change in changes.by_ref().take(whole) {
        change.apply(file);
    }
    if let Some(last) = changes.next() {
        last.apply_torn(file, least, random);
    }
}
