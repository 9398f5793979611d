//! Reads a template's source file.

use std::path::Path;

use serf_tokio::files::{NotJson, json_text};

use super::error::Error;

/// Reads a template as UTF-8, without a byte order mark.
pub(crate) fn read(path: &Path) -> Result<String, Error> {
    let bytes = std::fs::read(path).map_err(Error::file("read", path))?;
    match json_text(&bytes) {
        Ok(text) => Ok(text.to_owned()),
        Err(NotJson::Empty) => Ok(String::new()),
        Err(cause) => Err(Error::file("read", path)(std::io::Error::other(cause))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_in_front_is_no_part_of_the_template_and_other_encodings_are_named() {
        let path = std::env::temp_dir().join(format!("serf-source-{}", std::process::id()));
        let read = |bytes: &[u8]| {
            std::fs::write(&path, bytes).unwrap();
            read(&path).map_err(|error| error.to_string())
        };
        assert_eq!(
            read("\u{feff}a {{ b }}\r\n".as_bytes()).unwrap(),
            "a {{ b }}\r\n"
        );
        assert_eq!(read(b"").unwrap(), "");
        assert!(read(b"a\n\xe4").unwrap_err().contains("line 2"));
        assert!(read(b"\xff\xfea\0").unwrap_err().contains("UTF-16"));
        std::fs::remove_file(&path).unwrap();
    }
}
