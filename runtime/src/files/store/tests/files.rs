//! The store on real files.

use std::path::Path;
use std::sync::Barrier;
use std::{fs, thread};

#[cfg(unix)]
use futures_lite::future::block_on;

use super::super::Store;
use super::super::disk::LockedFile;
use super::{TABLE, entries, put};

fn open(directory: &Path) -> Store {
    Store::open(&directory.join("s")).unwrap().unwrap()
}

#[test]
fn a_store_is_shared_within_a_process_and_saved_when_dropped() {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir(directory.path().join("inner")).unwrap();
    let one = open(directory.path());
    let two = open(&directory.path().join("inner").join(".."));
    one.write(put("a", "1"));
    assert_eq!(two.load(TABLE), entries(&[("a", "1")]));
    drop((one, two));
    assert_eq!(open(directory.path()).load(TABLE), entries(&[("a", "1")]));
    #[cfg(unix)]
    assert!(Store::open(Path::new("/dev/null")).unwrap().is_none());
}

#[test]
#[cfg(unix)]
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

/// Opens a store as another process would.
fn lock(snapshot: &Path) -> std::io::Result<LockedFile> {
    LockedFile::open(&snapshot.with_extension("store"), snapshot)
}

#[test]
fn only_one_of_two_that_start_together_gets_a_new_store() {
    let directory = tempfile::tempdir().unwrap();
    let together = Barrier::new(2);
    let start = || {
        together.wait();
        lock(&directory.path().join("s"))
    };
    let both = thread::scope(|scope| [scope.spawn(start), scope.spawn(start)].map(|it| it.join()));
    let both = both.map(Result::unwrap);
    let refusals: Vec<_> = both.iter().filter_map(|it| it.as_ref().err()).collect();
    assert_eq!(refusals.len(), 1);
    assert!(refusals[0].to_string().contains("another process"));
}

#[test]
#[cfg(unix)]
fn symbolic_links_stay_and_their_targets_are_locked() {
    use std::os::unix::fs::symlink;
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    symlink("real", path("s")).unwrap();
    symlink("other.store", path("s.store")).unwrap();
    let store = open(directory.path());
    for value in [vec![0; 300_000], Vec::new(), Vec::new()] {
        store.write(put("a", value));
        block_on(store.flush()).unwrap();
    }
    assert!(path("s.store").is_symlink());
    assert!(fs::metadata(path("other.store")).unwrap().len() < 1_000);
    thread::scope(|scope| {
        for snapshot in [path("real"), path("other")] {
            scope.spawn(move || lock(&snapshot).unwrap_err());
        }
    });
}

#[test]
#[cfg(unix)]
fn nothing_is_lost_if_the_file_is_deleted_replaced_emptied_or_damaged_while_open() {
    let accidents: [fn(&Path); 4] = [
        |path| fs::remove_file(path).unwrap(),
        |path| {
            fs::write(path.with_extension("new"), [0; 1_000]).unwrap();
            fs::rename(path.with_extension("new"), path).unwrap();
        },
        |path| fs::write(path, "").unwrap(),
        |path| fs::write(path, [0; 1_000]).unwrap(),
    ];
    for accident in accidents {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path());
        store.write(put("a", "1"));
        block_on(store.flush()).unwrap();
        accident(store.path());
        store.write(put("b", "2"));
        block_on(store.verify_and_flush()).unwrap();
        drop(store);
        let expected = entries(&[("a", "1"), ("b", "2")]);
        assert_eq!(open(directory.path()).load(TABLE), expected);
    }
}

#[test]
fn a_store_that_is_no_regular_file_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir(directory.path().join("s.store")).unwrap();
    let error = Store::open(&directory.path().join("s")).unwrap_err();
    assert!(error.to_string().ends_with("it is not a regular file"));
}

#[cfg(unix)]
#[test]
fn a_new_store_follows_the_link_of_its_snapshot_and_an_existing_one_stays() {
    for (exists, expected) in [(false, "real.store"), (true, "s.store")] {
        let directory = tempfile::tempdir().unwrap();
        let path = |name| directory.path().join(name);
        if exists {
            let earlier = Store::open(&path("earlier")).unwrap().unwrap();
            earlier.write(put("a", b"1"));
            block_on(earlier.flush()).unwrap();
            fs::copy(earlier.path(), path("s.store")).unwrap();
        }
        std::os::unix::fs::symlink("real", path("s")).unwrap();
        let store = open(directory.path());
        assert_eq!(store.path(), path(expected));
        assert_eq!(store.load(TABLE).len(), usize::from(exists));
    }
}
