//! The tags file: a JSON object in the order of its keys.

use std::path::Path;

use serf_core::Tags;

use super::replace::{load_if_exists, save};
use super::{FileError, Subject, parse};

const WHAT: &str = "tags file";

/// Reads a tags file; `None` if there is no such file.
///
/// # Errors
/// See [`FileErrorReason`](super::FileErrorReason).
pub fn load_tags(path: &Path) -> Result<Option<Tags>, FileError> {
    let subject = Subject { what: WHAT, path };
    let Some(text) = load_if_exists(subject)? else {
        return Ok(None);
    };
    // HashiCorp Serf writes `null` for tags that were never set.
    let tags: Option<Tags> =
        parse(&text, "a JSON object of strings").map_err(|reason| subject.error("read", reason))?;
    Ok(Some(tags.unwrap_or_default()))
}

/// Atomically replaces a tags file. A new file is readable only by its owner.
///
/// # Errors
/// Fails on an I/O error, leaving the old file intact.
pub fn save_tags(path: &Path, tags: &Tags) -> Result<(), FileError> {
    let subject = Subject { what: WHAT, path };
    let json = serde_json::to_vec_pretty(tags).expect("texts are always JSON");
    save(subject, &json)
}
