//! The log under failures and power losses at every operation, and the store on real files.

use std::sync::MutexGuard;
use std::thread;

use futures_lite::future::block_on;

use super::disk::Disk;
use super::*;

const TABLE: &str = "t";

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
    fn step(&mut self) -> io::Result<()> {
        self.operations += 1;
        match self.failing.contains(&self.operations) {
            true => Err(io::ErrorKind::StorageFull.into()),
            false => Ok(()),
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
        Log::open(Box::new(self.clone()))
    }
}

impl Disk for FakeDisk {
    fn read(&mut self) -> io::Result<Option<Vec<u8>>> {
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
        self.model().written += bytes.len();
        self.model().change(Operation::Replace(bytes.to_vec()))
    }

    fn set_aside(&mut self) -> io::Result<()> {
        let mut model = self.model();
        model.step()?;
        (model.current, model.synced) = (None, None);
        model.set_aside += 1;
        Ok(())
    }

    fn exists(&self) -> bool {
        self.model().current.is_some()
    }
}

fn put(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Batch {
    let mut batch = Batch::new();
    batch.put(TABLE, key, value);
    batch
}

fn entries(pairs: &[(&str, &str)]) -> Entries {
    let pairs = pairs.iter();
    pairs
        .map(|&(key, value)| (key.into(), value.into()))
        .collect()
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
        let mut batch = Batch::new();
        let bulk = if round == 2 { 270_000 } else { 10 };
        let new = [
            (vec![round], vec![round]),
            (b"bulk".to_vec(), vec![round; bulk]),
        ];
        batch.update(TABLE, &mut saved, new.into());
        allowed.push(saved.clone());
        writer.push(batch);
        let committed = writer.commit();
        assert_eq!(writer.status().trouble.is_none(), committed);
        assert!(writer.load(TABLE) == saved);
        let mut images = std::mem::take(&mut disk.model().images);
        images.sort();
        images.dedup();
        for image in images {
            let restarted = FakeDisk::holding(image);
            let mut log = restarted.log();
            let mut found = log.load(TABLE).unwrap();
            assert!(allowed.contains(&found), "{failing:?}, round {round}");
            log.commit(&put("next", "run")).unwrap();
            found.extend(entries(&[("next", "run")]));
            assert!(restarted.log().load(TABLE).unwrap() == found);
            assert_eq!(restarted.model().set_aside, 0, "{failing:?}, round {round}");
        }
        if committed {
            let synced = FakeDisk::holding(disk.model().synced.clone());
            assert!(synced.log().load(TABLE).unwrap() == saved, "{failing:?}");
            allowed = vec![saved.clone()];
        }
        round += 1;
    }
    disk.model().operations
}

#[test]
fn no_failure_or_power_loss_loses_a_commit_or_splits_a_batch() {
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
        for image in [flipped, zeroed, file[..at].to_vec()] {
            let disk = FakeDisk::holding(Some(image));
            let mut log = disk.log();
            log.commit(&Batch::new()).unwrap();
            let expected = match disk.model().set_aside {
                0 => entries(&[("key", "new")]),
                _ => Entries::new(),
            };
            assert_eq!(log.load(TABLE).unwrap(), expected, "byte {at}");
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
    let mut batch = put("new", "");
    batch.delete(TABLE, "stored");
    batch.delete(TABLE, "never stored");
    log.prune(&mut batch);
    assert_eq!(batch.changes.len(), 2);
    log.commit(&batch).unwrap();
    assert_eq!(log.load(TABLE).unwrap(), entries(&[("new", "")]));
}

fn open(directory: &Path) -> Store {
    Store::open(&directory.join("s")).unwrap().unwrap()
}

#[test]
fn a_store_is_shared_within_a_process_and_saved_when_dropped() {
    let directory = tempfile::tempdir().unwrap();
    let (one, two) = (open(directory.path()), open(directory.path()));
    one.write(put("a", "1"));
    assert_eq!(two.load(TABLE), entries(&[("a", "1")]));
    drop((one, two));
    assert_eq!(open(directory.path()).load(TABLE), entries(&[("a", "1")]));
    assert!(Store::open(Path::new("/dev/null")).unwrap().is_none());
}

#[test]
fn a_failed_write_is_reported_and_retried_without_another_change() {
    let directory = tempfile::tempdir().unwrap();
    let inner = directory.path().join("inner");
    fs::create_dir(&inner).unwrap();
    let store = open(&inner);
    store.write(put("a", "1"));
    block_on(store.flush()).unwrap();
    fs::remove_dir_all(&inner).unwrap();
    store.write(put("b", "2"));
    let error = block_on(store.flush()).unwrap_err().to_string();
    assert!(error.starts_with("cannot write store '/"), "{error}");
    assert!(store.status().failures > 0 && store.status().trouble == Some(error));
    fs::create_dir(&inner).unwrap();
    while store.status().trouble.is_some() {
        thread::sleep(std::time::Duration::from_millis(10));
    }
    drop(store);
    assert_eq!(open(&inner).load(TABLE), entries(&[("a", "1"), ("b", "2")]));
}

#[test]
fn damaged_files_are_kept_under_other_names() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    for (content, aside) in [("one", "s.store.damaged"), ("", "s.store.damaged.1")] {
        fs::write(path("s.store"), content).unwrap();
        assert_eq!(open(directory.path()).status().trouble, None);
        assert_eq!(fs::read_to_string(path(aside)).unwrap(), content);
    }
    fs::write(path("s.old"), "").unwrap();
    open(directory.path()).import(".old", |_| None);
    assert!(path("s.old.damaged").exists() && !path("s.old").exists());
}

#[test]
fn a_file_is_imported_once_even_if_its_removal_was_interrupted() {
    let directory = tempfile::tempdir().unwrap();
    let old = directory.path().join("s.old");
    let import = |content: &str| {
        fs::write(&old, content).unwrap();
        let store = open(directory.path());
        store.import(".old", |bytes| Some(put("a", bytes)));
        assert!(!old.exists());
        store
    };
    import("imported").write(put("a", "changed"));
    assert_eq!(import("imported").load(TABLE), entries(&[("a", "changed")]));
    let expected = entries(&[("a", "after a rollback")]);
    assert_eq!(import("after a rollback").load(TABLE), expected);
}
