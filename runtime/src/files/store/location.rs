//! Where a store is. A snapshot is often a symbolic link to a volume, and its store belongs there too.

use std::path::{Path, PathBuf};

use tracing::warn;

use crate::files::replace::{forbids_rename, private, resolve, target, with_suffix};

const SUFFIX: &str = ".store";

/// The agent looks for this file beside the store, and version 0.1.2 has it without one.
const COMPANION: &str = ".replay";

/// Returns the path of the store. It is beside a link only if an earlier version has its data there, or
/// if the target's directory takes no new file.
pub(super) fn choose(beside: &Path) -> PathBuf {
    let at_link = with_suffix(beside, SUFFIX);
    if !beside.is_symlink() || at_link.symlink_metadata().is_ok() {
        return at_link;
    }
    let at_target = with_suffix(&target(beside), SUFFIX);
    if at_target.exists() {
        return at_target;
    }
    // This lock file is needed in either case.
    let lock = private()
        .create(true)
        .open(with_suffix(&at_target, ".lock"));
    if lock.is_err_and(|error| forbids_rename(&error)) || with_suffix(beside, COMPANION).exists() {
        at_link
    } else {
        at_target
    }
}

/// Warns if the store has stayed behind. One that is a link itself is where its operator wants it.
pub(super) fn warn_if_apart(store: &Path, beside: &Path) {
    let expected = with_suffix(&target(beside), SUFFIX);
    if !store.is_symlink() && resolve(store) != resolve(&expected) {
        warn!(
            "the store '{}' is beside a symbolic link, and not beside its target: to keep the two \
             together, stop the node and move the store to '{}'",
            store.display(),
            expected.display()
        );
    }
}
