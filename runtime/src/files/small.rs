//! Small files that an application keeps beside the node's own. `what` names the file in errors.

use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use zeroize::Zeroizing;

use super::replace::{load, load_if_exists, save};
use super::{FileError, Subject, json_text, parse};

/// Reads a UTF-8 file, skipping a byte order mark. The text is zeroed on drop, so it may be secret.
///
/// # Errors
/// The file is missing, unreadable, blank, larger than 8 MiB or in another encoding.
pub fn load_text(what: &'static str, path: &Path) -> Result<Zeroizing<String>, FileError> {
    let subject = Subject { what, path };
    let bytes = Zeroizing::new(load(subject)?);
    let text = json_text(&bytes).map_err(|reason| subject.error("read", reason))?;
    Ok(Zeroizing::new(text.to_owned()))
}

/// Reads a file written by [`save_json`]. Returns `None` if it does not exist.
///
/// # Errors
/// The file is unreadable, larger than 8 MiB or not a `T`.
pub fn load_json<T: DeserializeOwned>(
    what: &'static str,
    path: &Path,
) -> Result<Option<T>, FileError> {
    let subject = Subject { what, path };
    let value = load_if_exists(subject)?.map(|bytes| parse(&bytes, "the JSON that was saved"));
    value
        .transpose()
        .map_err(|reason| subject.error("read", reason))
}

/// Replaces a file and syncs it to disk. A new file is readable only by its owner.
///
/// # Errors
/// The value has no JSON form, or the file cannot be written.
pub fn save_json(what: &'static str, path: &Path, value: &impl Serialize) -> Result<(), FileError> {
    let subject = Subject { what, path };
    let json = serde_json::to_vec_pretty(value).map_err(std::io::Error::from);
    save(
        subject,
        &json.map_err(|error| subject.error("write", error))?,
    )
}
