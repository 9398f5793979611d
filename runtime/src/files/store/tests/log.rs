//! The log under failures and power losses at every operation.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use super::super::disk::Disk;
use super::super::log::Log;
use super::super::writer::Writer;
use super::super::{Entries, Transaction, format};
use super::{TABLE, entries, put};
use crate::threads::lock;

/// A file whose unsynced changes can be lost, and whose operations can fail.
#[derive(Debug, Default)]
struct Model {
    current: Option<Vec<u8>>,
    synced: Option<Vec<u8>>,
    /// Changes since the last sync.
    unsynced: Vec<Operation>,
    operations: usize,
    failing: std::ops::Range<usize>,
    /// What a power loss after each operation could leave, since the test last looked.
    images: Vec<Option<Vec<u8>>>,
    /// Whether the handle fails until the file is replaced, as after the restart of an NFS server.
    stale: bool,
    /// Whether the file is mounted on its own, and so cannot be replaced.
    mounted: bool,
    set_aside: usize,
    written: usize,
}

#[derive(Debug, Clone)]
enum Operation {
    Write(usize, Vec<u8>),
    Truncate(usize),
    Replace(Vec<u8>),
}

impl Operation {
    fn apply(&self, file: &mut Option<Vec<u8>>) {
        match (self, file) {
            (Self::Replace(bytes), file) => *file = Some(bytes.clone()),
            (Self::Truncate(length), Some(file)) => file.truncate(*length),
            (Self::Write(offset, bytes), Some(file)) => {
                file.resize(file.len().max(offset + bytes.len()), 0);
                file[*offset..][..bytes.len()].copy_from_slice(bytes);
            }
            (_, None) => {}
        }
    }

    /// Returns the first half of a write. The synced length lies within one sector, and stays whole.
    fn torn(&self) -> Option<Self> {
        match self {
            Self::Write(offset, bytes) if *offset as u64 != format::SYNCED_AT => {
                Some(Self::Write(*offset, bytes[..bytes.len() / 2].to_vec()))
            }
            _ => None,
        }
    }
}

impl Model {
    fn check_handle(&self) -> io::Result<()> {
        if self.stale {
            Err(io::ErrorKind::StaleNetworkFileHandle.into())
        } else {
            Ok(())
        }
    }

    fn step(&mut self) -> io::Result<()> {
        self.check_handle()?;
        self.operations += 1;
        if self.failing.contains(&self.operations) {
            Err(io::ErrorKind::StorageFull.into())
        } else {
            Ok(())
        }
    }

    fn change(&mut self, operation: Operation) -> io::Result<()> {
        let outcome = self.step();
        let done = outcome
            .as_ref()
            .map_or(operation.torn(), |()| Some(operation));
        if let Some(done) = done {
            done.apply(&mut self.current);
            self.unsynced.push(done);
        }
        // Each of the latest changes may be lost, torn or whole. Writes to a new file need its name.
        let recent = &self.unsynced[self.unsynced.len().saturating_sub(3)..];
        for mut choice in 0..3_usize.pow(recent.len() as u32) {
            let mut image = self.synced.clone();
            let earlier = &self.unsynced[..self.unsynced.len() - recent.len()];
            earlier.iter().for_each(|it| it.apply(&mut image));
            for operation in recent {
                match [Some(operation.clone()), operation.torn(), None][choice % 3].take() {
                    Some(kept) => kept.apply(&mut image),
                    None if matches!(operation, Operation::Replace(_)) => break,
                    None => {}
                }
                choice /= 3;
            }
            self.images.push(image);
        }
        outcome
    }
}

#[derive(Debug, Clone, Default)]
struct FakeDisk(Arc<Mutex<Model>>);

impl FakeDisk {
    fn holding(image: Option<Vec<u8>>) -> Self {
        let disk = Self::default();
        disk.model().synced.clone_from(&image);
        disk.model().current = image;
        disk
    }

    fn model(&self) -> MutexGuard<'_, Model> {
        lock(&self.0)
    }

    fn log(&self) -> Log {
        Log::open(Box::new(self.clone())).unwrap()
    }
}

impl Disk for FakeDisk {
    fn path(&self) -> &Path {
        Path::new("store")
    }

    fn read(&mut self) -> io::Result<Option<Vec<u8>>> {
        self.model().check_handle()?;
        Ok(self.model().current.clone())
    }

    fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.model().written += bytes.len();
        self.model()
            .change(Operation::Write(offset as usize, bytes.to_vec()))
    }

    fn truncate(&mut self, length: u64) -> io::Result<()> {
        self.model().change(Operation::Truncate(length as usize))
    }

    fn sync(&mut self) -> io::Result<()> {
        let model = &mut *self.model();
        let outcome = model.step();
        // As on Linux, data whose sync has failed stays readable but is never written.
        (model.unsynced).retain(|it| outcome.is_ok() || !matches!(it, Operation::Write(..)));
        if outcome.is_ok() {
            (model.unsynced.drain(..)).for_each(|it| it.apply(&mut model.synced));
        }
        outcome
    }

    fn replace(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.model().mounted {
            return Err(io::ErrorKind::ResourceBusy.into());
        }
        self.model().stale = false;
        self.model().written += bytes.len();
        self.model().change(Operation::Replace(bytes.to_vec()))
    }

    fn set_aside(&mut self, _: &[u8]) -> io::Result<PathBuf> {
        let mut model = self.model();
        model.step()?;
        if !model.mounted {
            (model.current, model.synced) = (None, None);
        }
        model.set_aside += 1;
        Ok("aside".into())
    }

    fn holds(&self, length: u64) -> bool {
        (self.model().current.as_ref()).is_some_and(|file| file.len() as u64 >= length)
    }
}

/// Commits related changes, enough for a compaction, while the operations in `failing` fail. Checks
/// every image that a power loss could leave. Returns the number of operations.
fn run_with_failures(failing: std::ops::Range<usize>) -> usize {
    let disk = FakeDisk::default();
    disk.model().failing = failing.clone();
    let writer = Writer::new("store".into(), disk.log());
    let mut saved = Entries::new();
    // The last committed state, and those that were submitted since.
    let mut allowed = vec![Entries::new()];
    let mut round = 0_u8;
    while round < 6 || allowed.len() > 1 {
        let mut transaction = Transaction::new();
        let bulk = if round == 2 { 270_000 } else { 10 };
        let new = [
            (vec![round], vec![round]),
            (b"bulk".to_vec(), vec![round; bulk]),
        ];
        transaction.update(TABLE, &mut saved, new.into());
        allowed.push(saved.clone());
        writer.push(transaction);
        let committed = writer.commit();
        assert_eq!(writer.status().trouble.is_none(), committed);
        assert!(writer.load(TABLE) == saved);
        let mut images = std::mem::take(&mut disk.model().images);
        images.sort();
        images.dedup();
        for image in images {
            let restarted = FakeDisk::holding(image);
            let mut log = restarted.log();
            let mut found = log.load(TABLE);
            assert!(allowed.contains(&found), "{failing:?}, round {round}");
            log.commit(&put("next", "run")).unwrap();
            found.extend(entries(&[("next", "run")]));
            assert!(restarted.log().load(TABLE) == found);
            assert_eq!(restarted.model().set_aside, 0, "{failing:?}, round {round}");
        }
        if committed {
            let synced = FakeDisk::holding(disk.model().synced.clone());
            assert!(synced.log().load(TABLE) == saved, "{failing:?}");
            allowed = vec![saved.clone()];
        }
        round += 1;
    }
    disk.model().operations
}

#[test]
fn no_failure_or_power_loss_loses_a_commit_or_splits_a_transaction() {
    let operations = run_with_failures(0..0);
    assert_eq!(operations, 6 * 3 + 2, "six commits, creation, compaction");
    for first in 1..=operations {
        for count in [1, 3] {
            run_with_failures(first..first + count);
        }
    }
}

#[test]
fn damage_anywhere_is_detected_and_never_yields_an_older_state() {
    let disk = FakeDisk::default();
    let mut log = disk.log();
    for value in ["old", "new"] {
        log.commit(&put("key", value)).unwrap();
    }
    let file = disk.model().current.clone().unwrap();
    for at in 0..file.len() {
        let (mut flipped, mut zeroed) = (file.clone(), file.clone());
        flipped[at] ^= 1;
        zeroed[at..].fill(0);
        for image in [flipped, zeroed] {
            let disk = FakeDisk::holding(Some(image));
            let mut log = disk.log();
            log.commit(&Transaction::new()).unwrap();
            let expected = match disk.model().set_aside {
                0 => entries(&[("key", "new")]),
                _ => Entries::new(),
            };
            assert_eq!(log.load(TABLE), expected, "byte {at}");
        }
    }
}

#[test]
fn the_cost_of_a_write_and_the_size_of_the_file_are_bounded() {
    let disk = FakeDisk::default();
    let mut log = disk.log();
    log.commit(&put("bulk", vec![0; 100_000])).unwrap();
    let mut changed = 0;
    for _ in 0..100 {
        disk.model().images.clear();
        log.commit(&put("key", vec![1; 10_000])).unwrap();
        log.compact_if_due().unwrap();
        changed += 10_000;
        assert!(disk.model().current.as_ref().unwrap().len() < 500_000);
    }
    assert!(disk.model().written < 2 * changed);
}

#[test]
fn short_lived_keys_do_not_pile_up_while_the_disk_is_full() {
    let disk = FakeDisk::default();
    let mut log = disk.log();
    log.commit(&put("stored", "")).unwrap();
    let mut transaction = put("new", "");
    transaction.delete(TABLE, "stored");
    transaction.delete(TABLE, "never stored");
    log.prune(&mut transaction);
    assert_eq!(transaction.changes.len(), 2);
    log.commit(&transaction).unwrap();
    assert_eq!(log.load(TABLE), entries(&[("new", "")]));
}

/// Returns a log that has committed `a` and then `b`.
fn two_commits() -> (FakeDisk, Log) {
    let disk = FakeDisk::default();
    let mut log = disk.log();
    for key in ["a", "b"] {
        log.commit(&put(key, "")).unwrap();
    }
    (disk, log)
}

#[test]
fn a_copy_that_ends_early_restores_its_last_complete_commit() {
    let disk = FakeDisk::default();
    let mut log = disk.log();
    let mut states = Vec::new();
    for transaction in [
        Transaction::new(),
        put("a", "1"),
        put("b", "2"),
        put("a", "3"),
    ] {
        log.commit(&transaction).unwrap();
        let length = disk.model().current.as_ref().unwrap().len();
        states.push((length, log.load(TABLE)));
    }
    let file = disk.model().current.clone().unwrap();
    for length in 0..file.len() {
        let copy = FakeDisk::holding(Some(file[..length].to_vec()));
        let mut log = copy.log();
        let complete = states.iter().rfind(|it| it.0 <= length);
        assert_eq!(log.is_cut_short(), complete.is_some(), "{length}");
        let Some((_, before)) = complete else {
            continue;
        };
        assert_eq!(log.load(TABLE), *before, "{length}");
        // No power loss during the next commit makes it look damaged.
        log.commit(&put("next", [1; 200])).unwrap();
        let images = copy.model().images.clone();
        for image in images {
            let restarted = FakeDisk::holding(image);
            let mut found = restarted.log();
            found.commit(&Transaction::new()).unwrap();
            assert!([before, &log.load(TABLE)].contains(&&found.load(TABLE)));
            assert_eq!(restarted.model().set_aside, 0, "{length}");
        }
        assert!(!copy.log().is_cut_short());
    }
}

#[test]
fn a_failed_read_is_not_damage() {
    let (disk, mut log) = two_commits();
    disk.model().stale = true;
    assert!(Log::open(Box::new(disk.clone())).is_err());
    log.verify();
    assert_eq!(log.load(TABLE), entries(&[("a", ""), ("b", "")]));
    assert_eq!(disk.model().set_aside, 0);
}

#[test]
fn a_stale_handle_costs_one_commit_and_no_value() {
    let (disk, mut log) = two_commits();
    disk.model().stale = true;
    log.commit(&put("c", "")).unwrap_err();
    log.commit(&put("c", "")).unwrap();
    let expected = entries(&[("a", ""), ("b", ""), ("c", "")]);
    assert_eq!(disk.log().load(TABLE), expected);
}

#[test]
fn damage_that_compaction_finds_loses_nothing_even_in_a_mounted_file() {
    for mounted in [false, true] {
        let (disk, mut log) = two_commits();
        disk.model().mounted = mounted;
        disk.model().current.as_mut().unwrap()[50] ^= 1;
        log.commit(&put("bulk", vec![0; 300_000])).unwrap();
        log.commit(&put("bulk", "")).unwrap();
        log.compact_if_due().unwrap();
        let expected = entries(&[("a", ""), ("b", ""), ("bulk", "")]);
        assert_eq!(disk.log().load(TABLE), expected);
        assert_eq!(disk.model().set_aside, 1);
        // Deleting the data was enough to shrink the file.
        assert!(disk.model().current.as_ref().unwrap().len() < 100);
    }
}
