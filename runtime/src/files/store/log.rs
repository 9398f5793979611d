//! Appends commits to a store's file and compacts it. No value is kept in memory.

use std::io;

use super::batch::{Batch, Entries};
use super::disk::Disk;
use super::format::{self, Values};

/// The file is compacted when it exceeds twice its live data by this many bytes.
const SLACK: u64 = 256 * 1024;

#[derive(Debug)]
pub(super) struct Log {
    disk: Box<dyn Disk>,
    /// The end of the last commit.
    end: u64,
    /// Whether the remains of a failed write may follow `end`.
    torn: bool,
    /// Whether the file has yet to be set aside.
    damaged: bool,
    compact_at: u64,
}

impl Log {
    /// Verifies the file. If it is damaged the log is empty, and the first commit sets it aside.
    pub(super) fn open(mut disk: Box<dyn Disk>) -> Self {
        let read = disk.read();
        let bytes = read.as_ref().ok().and_then(Option::as_deref);
        let parsed = bytes.and_then(|bytes| format::parse(bytes, None));
        let damaged = parsed.is_none() && !matches!(read, Ok(None));
        let (values, end) = parsed.unwrap_or_default();
        let sizes = values.iter().map(|((table, key), value)| {
            (table.len() + key.len() + value.len() + 3 * size_of::<u32>()) as u64
        });
        Self {
            disk,
            end,
            torn: bytes.is_some_and(|bytes| bytes.len() as u64 > end),
            damaged,
            compact_at: 2 * sizes.sum::<u64>() + SLACK,
        }
    }

    pub(super) fn load(&mut self, table: &str) -> io::Result<Entries> {
        let bytes = self.read()?;
        let values = self.parse(&bytes, Some(table)).into_iter();
        let owned = values.map(|((_, key), value)| (key.to_vec(), value.to_vec()));
        Ok(owned.collect())
    }

    /// Makes a batch durable. After an error, a restart finds either all of it or none.
    pub(super) fn commit(&mut self, batch: &Batch) -> io::Result<()> {
        if self.damaged || !self.disk.exists() {
            self.compact()?;
        }
        if batch.is_empty() {
            return Ok(());
        }
        if self.torn {
            self.disk.truncate(self.end)?;
        }
        let changes = batch.changes.iter();
        let bytes = format::commit(
            changes.map(|((table, key), value)| (table.as_bytes(), &key[..], value.as_deref())),
        );
        // A failed sync may discard the data, so a retry writes all of it again.
        self.torn = true;
        self.disk.write(self.end, &bytes)?;
        self.disk.sync()?;
        self.torn = false;
        self.end += bytes.len() as u64;
        // The commit is durable without this, which serves only to detect later damage.
        let _ = self
            .disk
            .write(format::SYNCED_AT, &format::synced(self.end));
        Ok(())
    }

    /// Compacts the file if it has grown enough. After an error, waits for more growth.
    pub(super) fn compact_if_due(&mut self) -> io::Result<()> {
        if self.end <= self.compact_at {
            return Ok(());
        }
        self.compact_at = self.end + self.end / 8;
        self.compact()
    }

    /// Removes deletions of keys that are not stored, which would pile up while commits fail.
    pub(super) fn prune(&mut self, batch: &mut Batch) {
        // A failed commit may have stored any of the keys.
        if self.torn
            && (self.disk.truncate(self.end))
                .and_then(|()| self.disk.sync())
                .is_err()
        {
            return;
        }
        if let Ok(bytes) = self.read() {
            let stored = self.parse(&bytes, None);
            batch.changes.retain(|(table, key), value| {
                value.is_some() || stored.contains_key(&(table.as_bytes(), &key[..]))
            });
        }
    }

    fn compact(&mut self) -> io::Result<()> {
        let old = self.read()?;
        let new = format::file(&self.parse(&old, None));
        if self.damaged {
            self.disk.set_aside()?;
            (self.damaged, self.end) = (false, 0);
        }
        self.disk.replace(&new)?;
        (self.end, self.torn) = (new.len() as u64, false);
        self.compact_at = 2 * self.end + SLACK;
        Ok(())
    }

    /// Returns the committed part of the file.
    fn read(&mut self) -> io::Result<Vec<u8>> {
        if self.damaged {
            return Ok(Vec::new());
        }
        let mut bytes = self.disk.read()?.unwrap_or_default();
        bytes.truncate(self.end as usize);
        Ok(bytes)
    }

    /// Returns nothing from a damaged file, because a part of it would bring back deleted entries.
    fn parse<'a>(&mut self, bytes: &'a [u8], only: Option<&str>) -> Values<'a> {
        let parsed = format::parse(bytes, only).filter(|(_, end)| *end == self.end);
        self.damaged |= parsed.is_none() && self.end > 0;
        parsed.unwrap_or_default().0
    }
}
