//! The bytes of one file: those that a reader sees, and those that would survive a power loss.

use std::collections::VecDeque;

use super::host::Random;

/// The unit that a disk writes whole or not at all.
const SECTOR: usize = 512;

/// The number of unsynced changes from which the oldest are written back.
const MOST_PENDING: usize = 4_096;

/// The kind and the size of a file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Status {
    pub(crate) len: u64,
    pub(crate) is_dir: bool,
    pub(crate) is_file: bool,
}

#[derive(Debug)]
pub(super) enum Change {
    Write { offset: usize, bytes: Vec<u8> },
    Resize(usize),
}

impl Change {
    fn apply(&self, file: &mut Vec<u8>) {
        match self {
            Self::Write { offset, bytes } => write(file, *offset, bytes),
            Self::Resize(len) => file.resize(*len, 0),
        }
    }

    /// Applies a beginning of it. Inside of the file, that ends between two sectors.
    fn apply_torn(&self, file: &mut Vec<u8>, random: &mut Random) {
        if let Self::Write { offset, bytes } = self {
            let mut end = offset + random.below(bytes.len());
            if end < file.len() {
                end -= end % SECTOR;
            }
            write(file, *offset, &bytes[..end.saturating_sub(*offset)]);
        }
    }

    /// Applies it to some of its sectors. Where the file grows, the others read as zeros.
    fn apply_scattered(&self, file: &mut Vec<u8>, is_written: impl Fn(usize) -> bool) {
        let Self::Write { offset, bytes } = self else {
            return self.apply(file);
        };
        let end = offset + bytes.len();
        file.resize(file.len().max(end), 0);
        for sector in (offset / SECTOR..end.div_ceil(SECTOR)).filter(|&it| is_written(it)) {
            let from = (sector * SECTOR).max(*offset);
            let until = ((sector + 1) * SECTOR).min(end);
            write(file, from, &bytes[from - offset..until - offset]);
        }
    }
}

fn write(file: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    if !bytes.is_empty() {
        let end = offset + bytes.len();
        file.resize(file.len().max(end), 0);
        file[offset..end].copy_from_slice(bytes);
    }
}

#[derive(Debug, Default)]
pub(super) struct Content {
    current: Vec<u8>,
    durable: Vec<u8>,
    /// What leads from the one to the other, each with its number among the changes of the volume.
    pending: VecDeque<(u64, Change)>,
    /// Set once it has no name, and so counts no more towards the size of the volume.
    pub(super) is_removed: bool,
}

impl Content {
    pub(super) fn bytes(&self) -> &[u8] {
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

    /// Keeps none of the pending changes, all, a beginning, or some of their sectors.
    pub(super) fn lose_power(&mut self, random: &mut Random) {
        let file = &mut self.durable;
        let count = self.pending.len();
        let mut changes = std::mem::take(&mut self.pending)
            .into_iter()
            .map(|(_, change)| change);
        match random.below(4) {
            0 => {}
            1 => changes.for_each(|change| change.apply(file)),
            2 => {
                for change in changes.by_ref().take(random.below(count)) {
                    change.apply(file);
                }
                if let Some(last) = changes.next() {
                    last.apply_torn(file, random);
                }
            }
            _ => {
                let written = random.below(1 << 31);
                let is_written = |sector: usize| written >> (sector % 31) & 1 == 1;
                changes.for_each(|change| change.apply_scattered(file, is_written));
            }
        }
        self.current.clone_from(&self.durable);
        self.is_removed = false;
    }
}
