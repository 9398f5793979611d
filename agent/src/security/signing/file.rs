//! Reads OpenSSH's files, whose comments may be in any encoding.

use std::path::Path;

use serf_tokio::files::{FileError, FileErrorReason, NotJson, load_text};
use zeroize::Zeroizing;

/// Like [`load_text`], but replaces bytes that are not UTF-8.
pub(super) fn read(what: &'static str, path: &Path) -> Result<Zeroizing<String>, FileError> {
    load_text(what, path).or_else(|error| match error.reason {
        // `load_text` has checked the size, and a regular file can be read a second time.
        FileErrorReason::NotJson(NotJson::CodePage { .. }) if path.is_file() => {
            let bytes = Zeroizing::new(std::fs::read(path).map_err(|_| error)?);
            let text = String::from_utf8_lossy(bytes.strip_prefix(BOM).unwrap_or(&bytes));
            Ok(Zeroizing::new(text.into_owned()))
        }
        _ => Err(error),
    })
}

const BOM: &[u8] = "\u{feff}".as_bytes();
