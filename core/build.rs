//! Fingerprints the sources for `serf_core::BUILD`.
//!
//! A commit id would rebuild this crate at every commit. The fingerprint changes only when the crate
//! must be rebuilt anyway, and needs no repository.

#![allow(clippy::disallowed_methods, reason = "only the library is free of I/O")]

use std::path::Path;
use std::{fs, io};

use xxhash_rust::xxh3::Xxh3;

fn main() -> io::Result<()> {
    let mut hash = Xxh3::new();
    add_directory(Path::new("src"), &mut hash)?;
    println!(
        "cargo::rustc-env=SERF_CORE_FINGERPRINT={:016x}",
        hash.digest()
    );
    Ok(())
}

fn add_directory(directory: &Path, hash: &mut Xxh3) -> io::Result<()> {
    let mut entries = fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);
    for path in entries.iter().map(fs::DirEntry::path) {
        if path.file_stem().is_some_and(|stem| stem == "tests") {
            continue;
        }
        if path.is_dir() {
            add_directory(&path, hash)?;
        } else if path.is_file() && path.extension().is_some_and(|extension| extension == "rs") {
            // Directories need no watching: a new module also changes the file that declares it.
            println!("cargo::rerun-if-changed={}", path.display());
            hash.update(fs::read_to_string(&path)?.replace("\r\n", "\n").as_bytes());
        }
    }
    Ok(())
}
