//! The `.events` file beside a snapshot: the event cursors of a node that stopped in good order.

use std::fs;
use std::path::Path;

use serf_core::snapshot::EventCursors;

use super::replace::{load_if_there, save, with_suffix};
use super::{FileError, Subject, parse};

const WHAT: &str = "event cursors";
const SUFFIX: &str = ".events";

/// Reads the file and removes it, because it is outdated as soon as the node runs.
pub(crate) fn take_cursors(snapshot: &Path) -> Result<Option<EventCursors>, FileError> {
    let path = &with_suffix(snapshot, SUFFIX);
    let subject = Subject { what: WHAT, path };
    let Some(text) = load_if_there(subject)? else {
        return Ok(None);
    };
    fs::remove_file(path).map_err(|error| subject.error("remove", error))?;
    parse(&text, "a JSON object").map_err(|reason| subject.error("read", reason))
}

/// Writes the file, unless the snapshot is a device such as `/dev/null`.
pub(crate) fn save_cursors(snapshot: &Path, cursors: &EventCursors) -> Result<(), FileError> {
    if !snapshot.is_file() {
        return Ok(());
    }
    let path = &with_suffix(snapshot, SUFFIX);
    let json = serde_json::to_vec(cursors).expect("numbers have a JSON form");
    save(Subject { what: WHAT, path }, &json)
}
