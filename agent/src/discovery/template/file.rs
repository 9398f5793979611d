//! The file that a template is written to.
//!
//! Until the check and the command have succeeded, the previous content is kept, in memory and, if
//! the directory is writable, in `.NAME.serf-old`. It is restored if the check fails, and tells a
//! restarted agent that the command is still due. The leading dot hides it from `include dir/*`.

use std::ffi::OsString;
use std::fs::{self, File, Metadata, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{
    FileExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown,
};
use std::path::{Path, PathBuf};

const NEW_SUFFIX: &str = ".serf-new";
const OLD_SUFFIX: &str = ".serf-old";

/// The permissions of a file that did not exist.
const DEFAULT_PERMS: u32 = 0o644;

#[derive(Debug, Clone, Default)]
pub(super) struct Destination {
    pub(super) path: PathBuf,
    /// By default, the file keeps its permissions.
    pub(super) perms: Option<u32>,
    /// Overwrite the file even where it could be replaced.
    pub(super) in_place: bool,
    /// The content that was last in use, while an update is unfinished.
    pub(super) previous: Option<Vec<u8>>,
}

impl Destination {
    /// Writes `text`. Returns whether the check and command are due: the text differs, or an earlier
    /// update is unfinished. With `keep`, the update ends with [`restore`](Self::restore) or
    /// [`commit`](Self::commit).
    pub(super) fn put(&mut self, text: &[u8], keep: bool) -> io::Result<bool> {
        let path = self.resolved();
        let current = self.content()?;
        let backup = hidden(&path, OLD_SUFFIX);
        // Earlier releases left a visible backup.
        let mut visible = OsString::from(&path);
        visible.push(OLD_SUFFIX);
        let _ = fs::rename(visible, &backup);
        if keep && self.previous.is_none() {
            self.previous = optional(fs::read(&backup))?;
        }
        if current.as_deref() == Some(text) {
            return Ok(self.previous.is_some());
        }
        if keep && self.previous.is_none() {
            let current = current.unwrap_or_default();
            let saved = Draft::create(hidden(&path, NEW_SUFFIX), &current);
            match saved.and_then(|draft| fs::rename(&draft.path, &backup)) {
                Err(error) if !is_forbidden(&error) => return Err(error),
                _ => self.previous = Some(current),
            }
        }
        self.write(&path, text).map(|()| true)
    }

    /// Writes `text` to a temporary file for a check. Returns `None` if it is the current content.
    pub(super) fn draft(&self, text: &[u8]) -> io::Result<Option<Draft>> {
        if self.content()?.as_deref() == Some(text) {
            return Ok(None);
        }
        let path = self.resolved();
        match Draft::create(hidden(&path, NEW_SUFFIX), text) {
            Err(error) if is_forbidden(&error) => {
                let name = format!("serf-{:016x}", fastrand::u64(..));
                Draft::create(std::env::temp_dir().join(name), text).map(Some)
            }
            draft => {
                let draft = draft?;
                draft.inherit(optional(fs::metadata(&path))?.as_ref(), self.perms)?;
                Ok(Some(draft))
            }
        }
    }

    /// Brings back the previous content. If there was no file, an empty one remains.
    pub(super) fn restore(&mut self) -> io::Result<()> {
        if let Some(previous) = &self.previous {
            self.write(&self.resolved(), previous)?;
        }
        self.commit()
    }

    /// Discards the previous content.
    pub(super) fn commit(&mut self) -> io::Result<()> {
        self.previous = None;
        let backup = hidden(&self.resolved(), OLD_SUFFIX);
        // On a read-only file system, even removing a missing file fails.
        if fs::exists(&backup)? {
            fs::remove_file(backup)?;
        }
        Ok(())
    }

    /// Replaces the file atomically if that is possible and keeps its owner, or else overwrites it.
    fn write(&self, path: &Path, text: &[u8]) -> io::Result<()> {
        let old = optional(fs::metadata(path))?;
        if self.in_place && old.is_some() {
            return self.overwrite(path, text);
        }
        let replace = || {
            let draft = Draft::create(hidden(path, NEW_SUFFIX), text)?;
            match draft.inherit(old.as_ref(), self.perms)? {
                Inherited::Owner => {}
                // If only the directory is writable, the file has to change hands.
                Inherited::Readers if OpenOptions::new().write(true).open(path).is_err() => {}
                _ => return Err(ErrorKind::PermissionDenied.into()),
            }
            fs::rename(&draft.path, path)
        };
        match replace() {
            Err(error) if old.is_some() && is_forbidden(&error) => self.overwrite(path, text),
            result => result,
        }
    }

    fn overwrite(&self, path: &Path, text: &[u8]) -> io::Result<()> {
        let file = OpenOptions::new().write(true).open(path)?;
        let old = file.metadata()?;
        if let Some(perms) = self.perms.filter(|perms| *perms != old.mode() & 0o7777) {
            file.set_permissions(Permissions::from_mode(perms))?;
        }
        // Growing comes first and truncating last: a full disk leaves the old text intact, and no
        // reader sees an empty file.
        let (head, tail) = text.split_at(text.len().min(old.len() as usize));
        file.write_all_at(tail, old.len())
            .inspect_err(|_| drop(file.set_len(old.len())))?;
        file.write_all_at(head, 0)?;
        file.set_len(text.len() as u64)?;
        file.sync_all()
    }

    fn content(&self) -> io::Result<Option<Vec<u8>>> {
        if fs::metadata(&self.path).is_ok_and(|it| !it.is_file()) {
            return Err(io::Error::other("it is not a regular file"));
        }
        optional(fs::read(&self.path))
    }

    /// Follows symbolic links, so that they survive.
    fn resolved(&self) -> PathBuf {
        fs::canonicalize(&self.path).unwrap_or_else(|_| self.path.clone())
    }
}

/// A temporary file, which is removed on drop.
#[derive(Debug)]
pub(super) struct Draft {
    pub(super) path: PathBuf,
    file: File,
}

/// How much of a file's ownership its replacement has.
enum Inherited {
    /// The same owner and group.
    Owner,
    /// The same group, or everyone may read it.
    Readers,
    Nothing,
}

impl Draft {
    fn create(path: PathBuf, text: &[u8]) -> io::Result<Self> {
        optional(fs::remove_file(&path))?;
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path)?;
        let mut draft = Self { path, file };
        draft.file.write_all(text)?;
        draft.file.sync_all()?;
        Ok(draft)
    }

    /// Takes over the ownership of `old` as far as allowed, and its permissions unless `perms` is set.
    fn inherit(&self, old: Option<&Metadata>, perms: Option<u32>) -> io::Result<Inherited> {
        let perms = perms.unwrap_or(old.map_or(DEFAULT_PERMS, |old| old.mode() & 0o7777));
        let own = self.file.metadata()?;
        let old = old.unwrap_or(&own);
        let group = own.gid() == old.gid() || fchown(&self.file, None, Some(old.gid())).is_ok();
        let user = own.uid() == old.uid() || fchown(&self.file, Some(old.uid()), None).is_ok();
        self.file.set_permissions(Permissions::from_mode(perms))?;
        Ok(if user && group {
            Inherited::Owner
        } else if group || perms & 0o004 != 0 {
            Inherited::Readers
        } else {
            Inherited::Nothing
        })
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// Returns whether `error` means that the directory is closed to us, or the file is a mount point.
fn is_forbidden(error: &io::Error) -> bool {
    use ErrorKind::{CrossesDevices, PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
    matches!(
        error.kind(),
        CrossesDevices | PermissionDenied | ReadOnlyFilesystem | ResourceBusy
    )
}

fn hidden(path: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(path.file_name().unwrap_or_default());
    name.push(suffix);
    path.with_file_name(name)
}

/// Turns "not found" into `None`.
fn optional<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Scratch(PathBuf);

    impl Scratch {
        fn new(name: &str) -> Self {
            let name = format!("serf-file-{name}-{}", std::process::id());
            let path = std::env::temp_dir().join(name);
            fs::create_dir_all(&path).unwrap();
            Self(path)
        }

        fn destination(&self) -> Destination {
            Destination {
                path: self.0.join("list.conf"),
                ..Destination::default()
            }
        }

        /// Returns the names and contents of the files.
        fn files(&self) -> Vec<(String, String)> {
            let entries = fs::read_dir(&self.0)
                .unwrap()
                .map(|entry| entry.unwrap().path());
            let name = |path: &Path| path.file_name().unwrap().to_str().unwrap().to_owned();
            let mut files: Vec<_> = entries
                .map(|path| (name(&path), fs::read_to_string(&path).unwrap()))
                .collect();
            files.sort();
            files
        }
    }

    impl Drop for Scratch {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(&self.0);
        }
    }

    fn owned(files: &[(&str, &str)]) -> Vec<(String, String)> {
        let own = |(name, text): &(&str, &str)| ((*name).to_owned(), (*text).to_owned());
        files.iter().map(own).collect()
    }

    #[test]
    fn a_file_keeps_its_rights_and_comes_back_until_the_new_one_is_settled() {
        let scratch = Scratch::new("rights");
        let mut file = scratch.destination();
        fs::write(&file.path, "one").unwrap();
        fs::set_permissions(&file.path, Permissions::from_mode(0o640)).unwrap();
        let mode = || fs::metadata(scratch.destination().path).unwrap().mode() & 0o7777;

        assert!(file.put(b"two", true).unwrap());
        assert_eq!(mode(), 0o640);
        let both = owned(&[(".list.conf.serf-old", "one"), ("list.conf", "two")]);
        assert_eq!(scratch.files(), both);
        file.restore().unwrap();
        assert_eq!(scratch.files(), owned(&[("list.conf", "one")]));

        assert!(file.put(b"two", true).unwrap());
        assert!(file.put(b"two", true).unwrap(), "nobody has taken it up");
        assert!(file.put(b"three", true).unwrap());
        assert_eq!(scratch.files()[0].1, "one", "the last that was in use");
        file.commit().unwrap();
        assert!(!file.put(b"three", true).unwrap());
        assert_eq!(scratch.files(), owned(&[("list.conf", "three")]));
    }

    #[test]
    fn a_draft_stands_beside_the_file_until_it_is_put_there_or_discarded() {
        let scratch = Scratch::new("draft");
        let mut file = scratch.destination();
        fs::write(&file.path, "one").unwrap();
        assert!(file.draft(b"one").unwrap().is_none());
        let draft = file.draft(b"two").unwrap().unwrap();
        assert_eq!(fs::read_to_string(&draft.path).unwrap(), "two");
        assert_eq!(fs::read_to_string(&file.path).unwrap(), "one");
        drop(draft);
        assert_eq!(scratch.files(), owned(&[("list.conf", "one")]));
        file.draft(b"two").unwrap();
        assert!(file.put(b"two", false).unwrap());
        assert_eq!(scratch.files(), owned(&[("list.conf", "two")]));
    }

    #[test]
    fn a_first_file_can_be_read_by_all_and_a_failed_one_leaves_an_empty_one() {
        let scratch = Scratch::new("first");
        let mut file = scratch.destination();
        assert!(file.put(b"one", false).unwrap());
        assert_eq!(fs::metadata(&file.path).unwrap().mode() & 0o7777, 0o644);
        assert_eq!(scratch.files(), owned(&[("list.conf", "one")]));
        fs::remove_file(&file.path).unwrap();
        file.put(b"one", true).unwrap();
        file.restore().unwrap();
        assert_eq!(scratch.files(), owned(&[("list.conf", "")]));
    }

    #[test]
    fn the_file_behind_a_link_is_replaced_and_a_missing_directory_is_an_error() {
        let scratch = Scratch::new("link");
        let mut file = scratch.destination();
        let real = scratch.0.join("real");
        fs::write(&real, "one").unwrap();
        std::os::unix::fs::symlink(&real, &file.path).unwrap();
        file.put(b"two", true).unwrap();
        file.commit().unwrap();
        assert_eq!(fs::read_to_string(&real).unwrap(), "two");
        assert!(fs::symlink_metadata(&file.path).unwrap().is_symlink());
        file.path = scratch.0.join("none/list");
        let error = file.put(b"x", true).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NotFound);
    }

    #[test]
    fn an_unfinished_update_survives_a_restart_and_an_upgrade() {
        let scratch = Scratch::new("restart");
        for backup in [".list.conf.serf-old", "list.conf.serf-old"] {
            let mut file = scratch.destination();
            fs::write(&file.path, "two").unwrap();
            fs::write(scratch.0.join(backup), "one").unwrap();
            assert!(file.put(b"two", true).unwrap());
            file.restore().unwrap();
            assert_eq!(scratch.files(), owned(&[("list.conf", "one")]));
        }
    }

    #[test]
    fn writing_in_place_keeps_the_inode() {
        let scratch = Scratch::new("in-place");
        let mut file = scratch.destination();
        let link = scratch.0.join("link");
        file.in_place = true;
        file.put(b"one", false).unwrap();
        fs::hard_link(&file.path, &link).unwrap();
        for text in ["longer", "x"] {
            file.put(text.as_bytes(), true).unwrap();
            assert_eq!(fs::read_to_string(&link).unwrap(), text);
        }
        file.restore().unwrap();
        assert_eq!(fs::read_to_string(&link).unwrap(), "one");
    }
}
