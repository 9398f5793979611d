//! Programs that use a few paths and open files.

use std::io::{self, SeekFrom};
use std::path::{Path, PathBuf};

use serf_io::fs::{self, File, OpenOptions};
use tokio::io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt};

use super::{Choices, difference, on_tokio, seeds, shown};
use crate::{results, scenario};

const STEPS: usize = 150;

fn name(choices: &mut Choices) -> PathBuf {
    let depth = [1, 1, 1, 2, 2, 3][choices.below(6)];
    (0..depth)
        .map(|_| ["a", "b", "c"][choices.below(3)])
        .collect()
}

async fn list(path: &Path) -> io::Result<Vec<String>> {
    let mut entries = fs::read_dir(path).await?;
    let mut found = Vec::new();
    while let Some(entry) = entries.next_entry().await? {
        assert_eq!(entry.path(), path.join(entry.file_name()));
        found.push(format!(
            "{:?}",
            (entry.file_name(), entry.file_type().await?.is_dir())
        ));
    }
    found.sort();
    Ok(found)
}

async fn on_path(root: &Path, choices: &mut Choices) -> String {
    let (one, other) = (name(choices), name(choices));
    let path = &root.join(&one);
    let size = |it: fs::Metadata| it.is_file().then(|| it.len());
    let (call, seen) = match choices.below(13) {
        0 => ("create_dir", shown(fs::create_dir(path).await)),
        1 => ("create_dir_all", shown(fs::create_dir_all(path).await)),
        2 => ("write", shown(fs::write(path, choices.bytes(20)).await)),
        3 => ("read", shown(fs::read_to_string(path).await)),
        4 | 5 => ("rename", shown(fs::rename(path, root.join(&other)).await)),
        6 => ("remove_file", shown(fs::remove_file(path).await)),
        7 => ("remove_dir", shown(fs::remove_dir(path).await)),
        8 => ("remove_dir_all", shown(fs::remove_dir_all(path).await)),
        9 => ("metadata", shown(fs::metadata(path).await.map(size))),
        10 => ("try_exists", shown(fs::try_exists(path).await)),
        11 => {
            let is_same = fs::canonicalize(path).await.map(|it| it.ends_with(&one));
            ("canonicalize", shown(is_same))
        }
        _ => ("read_dir", shown(list(path).await)),
    };
    format!("{call} {one:?} {other:?}: {seen}")
}

async fn open(root: &Path, choices: &mut Choices) -> (String, Option<File>) {
    let name = name(choices);
    let flags = [3, 3, 1, 1, 3, 1].map(|quarters| choices.below(4) < quarters);
    let [read, write, append, truncate, create, create_new] = flags;
    let mut options = OpenOptions::new();
    options
        .read(read)
        .write(write)
        .append(append)
        .truncate(truncate);
    let opened = options
        .create(create)
        .create_new(create_new)
        .open(root.join(&name))
        .await;
    let seen = format!(
        "open {name:?} {flags:?}: {:?}",
        opened.as_ref().map_err(io::Error::kind).map(drop)
    );
    (seen, opened.ok())
}

async fn on_file(file: &mut File, choices: &mut Choices) -> String {
    let is_file = file.metadata().await.unwrap().is_file();
    // Some offsets are in other pages, so that files have holes.
    let number = choices.below(30) * [1, 1, 1, 300][choices.below(4)];
    match choices.below(10) {
        0..=2 => {
            let written = shown(file.write(&choices.bytes(20)).await);
            // Otherwise it would race with the next step. The sync keeps an error for later.
            format!("write: {written}, sync: {}", shown(file.sync_data().await))
        }
        3 | 4 => {
            let mut buffer = vec![0; number];
            format!("read: {} {buffer:?}", shown(file.read(&mut buffer).await))
        }
        // File systems differ in the offsets of a directory.
        5 if is_file => {
            let offset = number as i64 - 15;
            let targets = [
                SeekFrom::Start(number as u64),
                SeekFrom::Current(offset),
                SeekFrom::End(offset),
            ];
            let target = targets[choices.below(3)];
            format!("seek {target:?}: {}", shown(file.seek(target).await))
        }
        6 => format!(
            "set_len {number}: {}",
            shown(file.set_len(number as u64).await)
        ),
        7 if is_file => format!("len: {}", shown(file.metadata().await.map(|it| it.len()))),
        8 if is_file => {
            let mut clone = file.try_clone().await.unwrap();
            format!("read a clone: {}", shown(clone.read_u8().await))
        }
        _ => format!("flush: {}", shown(file.flush().await)),
    }
}

async fn program(root: &Path, seed: u64) -> Vec<String> {
    let choices = &mut Choices::new(seed);
    let mut files = [None, None, None];
    let mut seen = Vec::new();
    for _ in 0..STEPS {
        let slot = choices.below(files.len());
        let line = match (choices.below(8), &mut files[slot]) {
            (0..=2, _) => on_path(root, choices).await,
            (4.., Some(file)) => on_file(file, choices).await,
            (_, file) => {
                let (line, opened) = open(root, choices).await;
                *file = opened.or(file.take());
                line
            }
        };
        seen.push(format!("[{slot}] {line}"));
    }
    seen
}

#[test]
fn programs_observe_the_same_of_files() {
    for seed in seeds(10) {
        // A sync on a real disk would take most of the time.
        let root = tempfile::tempdir_in("/dev/shm")
            .or_else(|_| tempfile::tempdir())
            .unwrap();
        let real = on_tokio(program(root.path(), seed));
        let main = async move |_: &_| Ok(program(Path::new("/tmp"), seed).await);
        let simulated = results(&scenario(1, ""), seed, main);
        if let Some(lines) = difference(&real, &simulated[0]) {
            panic!("seed {seed}:\n{lines}");
        }
    }
}
