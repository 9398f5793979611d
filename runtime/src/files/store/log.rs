//! Appends commits to a store's file and compacts it.
//!
//! The committed values stay in memory, so the file can be written again whatever happens to it.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use tracing::warn;

use super::disk::Disk;
use super::format::{self, Change};
use super::transaction::{Entries, Transaction};
use crate::files::replace::forbids_rename;

/// The file is compacted when it exceeds twice its live data by this many bytes.
const SLACK: u64 = 256 * 1024;

/// What must be done to the file before the next commit.
#[derive(Debug, PartialEq, Eq)]
enum Repair {
    None,
    /// The remains of a failed write may follow the last commit.
    Truncate,
    /// The header also names more bytes than there are.
    Header,
    /// The file does not hold the values.
    Rewrite,
    /// The file was damaged when it was opened. These are its contents.
    SetAside(Vec<u8>),
}

#[derive(Debug)]
pub(super) struct Log {
    disk: Box<dyn Disk>,
    tables: BTreeMap<Vec<u8>, Entries>,
    /// The size of `tables` in a file.
    live: u64,
    /// The end of the last commit.
    end: u64,
    repair: Repair,
    /// After a failed compaction, the size at which to try again.
    retry_at: u64,
}

impl Log {
    /// Reads the file. If it is damaged the log is empty, and the first commit sets it aside.
    ///
    /// # Errors
    /// Fails if the file cannot be read, which is no evidence of damage.
    pub(super) fn open(mut disk: Box<dyn Disk>) -> io::Result<Self> {
        let bytes = disk.read()?;
        let mut log = Self {
            disk,
            tables: BTreeMap::new(),
            live: 0,
            end: 0,
            repair: Repair::Rewrite,
            retry_at: 0,
        };
        let Some(bytes) = bytes else {
            return Ok(log);
        };
        // A part of a damaged file would bring back deleted entries.
        let Some(contents) = format::parse(&bytes) else {
            log.repair = Repair::SetAside(bytes);
            return Ok(log);
        };
        for ((table, key), value) in contents.values {
            log.apply((table, key, Some(value)));
        }
        log.end = contents.end;
        log.repair = if contents.is_cut_short {
            Repair::Header
        } else if bytes.len() as u64 > log.end {
            Repair::Truncate
        } else {
            Repair::None
        };
        Ok(log)
    }

    /// Returns `true` if the file lacks its latest commits, and has not been written since.
    pub(super) fn is_cut_short(&self) -> bool {
        self.repair == Repair::Header
    }

    pub(super) fn load(&self, table: &str) -> Entries {
        let entries = self.tables.get(table.as_bytes());
        entries.cloned().unwrap_or_default()
    }

    #[cfg(feature = "internal")]
    pub(super) fn tables(&self) -> impl Iterator<Item = &str> {
        let names = self.tables.keys();
        names.filter_map(|name| str::from_utf8(name).ok())
    }

    /// Makes a transaction durable. After an error, a restart finds either all of it or none.
    pub(super) fn commit(&mut self, transaction: &Transaction) -> io::Result<()> {
        if let Repair::SetAside(bytes) = &self.repair {
            let aside = self.disk.set_aside(bytes)?;
            warn_damaged(self.disk.path(), &aside);
            self.repair = Repair::Rewrite;
        }
        if self.repair == Repair::Rewrite || !self.disk.holds(self.end) {
            self.rewrite()?;
        }
        if transaction.is_empty() {
            return Ok(());
        }
        if let Err(error) = self.append(&format::commit(changes(transaction))) {
            // On a network file system a handle can fail for good, while a new file works.
            if !is_out_of_space(&error) {
                let _ = self.replace();
            }
            return Err(error);
        }
        changes(transaction).for_each(|change| self.apply(change));
        Ok(())
    }

    /// Compacts the file if most of it is obsolete. After an error, waits for more growth.
    pub(super) fn compact_if_due(&mut self) -> io::Result<()> {
        if self.end <= self.retry_at.max(2 * self.live + SLACK) {
            return Ok(());
        }
        self.retry_at = self.end + self.end / 8;
        self.verify();
        match self.repair {
            Repair::Rewrite => self.rewrite(),
            _ => self.replace(),
        }
    }

    /// Reads the file. If it is damaged, the next commit writes it again.
    pub(super) fn verify(&mut self) {
        if matches!(self.repair, Repair::Rewrite | Repair::SetAside(_)) {
            return;
        }
        let Ok(Some(bytes)) = self.disk.read() else {
            return;
        };
        if format::parse(&bytes).is_some_and(|it| it.end >= self.end) {
            return;
        }
        self.repair = Repair::Rewrite;
        // The old file serves only to find the cause.
        let aside = self.disk.set_aside(&bytes);
        let aside = aside.map(|it| format!("; the damaged file is '{}'", it.display()));
        warn!(
            "'{}' was damaged while in use, and is written again from memory{}",
            self.disk.path().display(),
            aside.unwrap_or_default()
        );
    }

    /// Removes deletions of keys that are not stored, which would pile up while commits fail.
    pub(super) fn prune(&mut self, transaction: &mut Transaction) {
        // A failed commit may have stored any of the keys.
        if self.repair == Repair::Truncate {
            let undone = self.disk.truncate(self.end).and_then(|()| self.disk.sync());
            if undone.is_err() {
                return;
            }
        }
        transaction.changes.retain(|(table, key), value| {
            let entries = self.tables.get(table.as_bytes());
            value.is_some() || entries.is_some_and(|it| it.contains_key(key))
        });
    }

    fn append(&mut self, commit: &[u8]) -> io::Result<()> {
        if self.repair != Repair::None {
            self.disk.truncate(self.end)?;
        }
        if self.repair == Repair::Header {
            // Under the old header, a torn commit would look like damage.
            self.write_header()?;
            self.disk.sync()?;
        }
        // A failed sync may discard the data, so a retry writes all of it again.
        self.repair = Repair::Truncate;
        self.disk.write(self.end, commit)?;
        self.disk.sync()?;
        self.repair = Repair::None;
        self.end += commit.len() as u64;
        // The commit is durable without this, which serves only to detect later damage.
        let _ = self.write_header();
        Ok(())
    }

    fn write_header(&mut self) -> io::Result<()> {
        let header = format::synced(self.end);
        self.disk.write(format::SYNCED_AT, &header)
    }

    /// Replaces a file that is missing or useless.
    fn rewrite(&mut self) -> io::Result<()> {
        self.repair = Repair::Rewrite;
        match self.replace() {
            // A file that is mounted on its own cannot be replaced. There is nothing to lose in it.
            Err(refused) if forbids_rename(&refused) && self.disk.holds(0) => {
                let bytes = self.file();
                self.disk.truncate(0)?;
                self.disk.write(0, &bytes)?;
                self.disk.sync()?;
                self.written(&bytes);
                Ok(())
            }
            replaced => replaced,
        }
    }

    fn replace(&mut self) -> io::Result<()> {
        // A failed attempt opens whichever file has the name now, and commits must not go there.
        if !self.disk.holds(self.end) {
            self.repair = Repair::Rewrite;
        }
        let bytes = self.file();
        self.disk.replace(&bytes)?;
        self.written(&bytes);
        Ok(())
    }

    fn file(&self) -> Vec<u8> {
        format::file(self.tables.iter().flat_map(|(table, entries)| {
            let entries = entries.iter();
            entries.map(|(key, value)| (&table[..], &key[..], Some(&value[..])))
        }))
    }

    fn written(&mut self, file: &[u8]) {
        self.end = file.len() as u64;
        self.repair = Repair::None;
        self.retry_at = 0;
    }

    fn apply(&mut self, (table, key, value): Change<'_>) {
        let entries = self.tables.entry(table.to_vec()).or_default();
        let old = match value {
            Some(value) => entries.insert(key.to_vec(), value.to_vec()),
            None => entries.remove(key),
        };
        let size = |value: &[u8]| format::size(table, key, value);
        self.live += value.map_or(0, size);
        self.live -= old.as_deref().map_or(0, size);
    }
}

fn changes(transaction: &Transaction) -> impl Iterator<Item = Change<'_>> {
    let changes = transaction.changes.iter();
    changes.map(|((table, key), value)| (table.as_bytes(), &key[..], value.as_deref()))
}

fn is_out_of_space(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge)
}

pub(super) fn warn_damaged(path: &Path, aside: &Path) {
    warn!(
        "'{}' is damaged or from a later release: it was moved to '{}', and the node continues \
         with what its peers know",
        path.display(),
        aside.display()
    );
}
