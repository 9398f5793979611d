//! Reads small files, and replaces files atomically.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};

use zeroize::Zeroizing;

use super::{FileError, FileErrorReason, MAX_SIZE, Subject};

/// The longest chain of symbolic links that is followed, as on Linux.
const MAX_LINKS: usize = 40;

/// Reads a whole file of up to [`MAX_SIZE`] bytes.
pub(super) fn load(subject: Subject<'_>) -> Result<Vec<u8>, FileError> {
    let file = File::open(subject.path).map_err(|error| subject.error("open", error))?;
    // A buffer that grows leaves a copy behind, which may contain keys. The margin is for the read that
    // finds the end, and for files without a size, such as pipes.
    let size = file.metadata().map_or(0, |it| it.len().min(MAX_SIZE));
    let mut text = Vec::with_capacity(size as usize + 4_096);
    let read = file.take(MAX_SIZE + 1).read_to_end(&mut text);
    let len = read.map_err(|error| subject.error("read", error))?;
    if len as u64 > MAX_SIZE {
        return Err(subject.error("read", FileErrorReason::TooLarge));
    }
    Ok(text)
}

/// Like [`load`], but returns `None` if the file does not exist.
pub(super) fn load_if_exists(subject: Subject<'_>) -> Result<Option<Vec<u8>>, FileError> {
    match load(subject) {
        Err(FileError {
            reason: FileErrorReason::Io(error),
            ..
        }) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        text => text.map(Some),
    }
}

/// Replaces a small file, or creates it so that only its owner may read it.
pub(super) fn save(subject: Subject<'_>, text: &[u8]) -> Result<(), FileError> {
    let path = subject.path;
    let error = |error| subject.error("replace", error);
    if fs::metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
        return Err(error(io::Error::other("not a regular file")));
    }
    match replace(path, ".tmp", &private(), |file| file.write_all(text)) {
        Ok(_) => Ok(()),
        // The file may be writable where the directory is not, or be mounted on its own into a
        // container. HashiCorp Serf always writes in place.
        Err(refused) if forbids_rename(&refused) => {
            let file = OpenOptions::new().read(true).write(true).open(path);
            write_in_place(file.map_err(|_| error(refused))?, text).map_err(error)
        }
        Err(other) => Err(error(other)),
    }
}

/// Returns `true` for the errors of a read-only directory, and of a file that is a mount point.
pub(super) fn forbids_rename(error: &io::Error) -> bool {
    use io::ErrorKind::{PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
    matches!(
        error.kind(),
        PermissionDenied | ReadOnlyFilesystem | ResourceBusy
    )
}

/// Overwrites a JSON file. Trailing spaces reserve the space first and keep the file valid at its old
/// length, so a full disk or a size limit leaves the old contents.
fn write_in_place(mut file: File, text: &[u8]) -> io::Result<()> {
    let mut old = Zeroizing::new(Vec::new());
    file.read_to_end(&mut old)?;
    let length = old.len().max(text.len());
    let mut overwrite = |text: &[u8]| {
        let mut padded = Zeroizing::new(vec![b' '; length]);
        padded[..text.len()].copy_from_slice(text);
        file.rewind()?;
        file.write_all(&padded)?;
        file.sync_all()
    };
    let written =
        overwrite(&old).and_then(|()| overwrite(text).inspect_err(|_| drop(overwrite(&old))));
    // Spaces that remain are harmless.
    let _ = file.set_len(written.as_ref().map_or(old.len(), |()| text.len()) as u64);
    written
}

/// Appends `suffix` to the file name.
pub(super) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(suffix);
    name.into()
}

/// Follows symbolic links. The result need not exist.
pub(super) fn target(path: &Path) -> PathBuf {
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        let Ok(next) = fs::read_link(&path) else {
            break;
        };
        // An absolute target replaces the whole path.
        path = path.parent().unwrap_or(Path::new("")).join(next);
    }
    path
}

/// Returns one path for all that lead to the same file, which need not exist.
pub(super) fn resolve(path: &Path) -> PathBuf {
    let path = target(path);
    match (fs::canonicalize(directory_of(&path)), path.file_name()) {
        (Ok(directory), Some(name)) => directory.join(name),
        _ => path,
    }
}

fn directory_of(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if parent != Path::new("") => parent,
        _ => Path::new("."),
    }
}

/// Returns the options to read and write a file that, if it is created, only its owner can open.
pub(super) fn private() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options
}

/// Writes and syncs `path` + `suffix`, then renames it over `path`, following symbolic links. Returns
/// the new file, opened with `options`.
///
/// An existing file keeps its permissions and, where allowed, its owner and group.
pub(super) fn replace(
    path: &Path,
    suffix: &str,
    options: &OpenOptions,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<File> {
    let path = &target(path);
    let new = with_suffix(path, suffix);
    // A file from an earlier attempt may have other permissions.
    remove_if_exists(&new)?;
    let mut file = options.clone().create_new(true).open(&new)?;
    let written = write(&mut file)
        .and_then(|()| keep_permissions(path, &file))
        .and_then(|()| file.sync_all())
        .and_then(|()| fs::rename(&new, path));
    if let Err(error) = written {
        // The disk may be full.
        let _ = fs::remove_file(&new);
        return Err(error);
    }
    // The new file is in place even if this fails.
    let _ = sync_directory(path);
    Ok(file)
}

fn remove_if_exists(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

fn keep_permissions(old: &Path, new: &File) -> io::Result<()> {
    match fs::metadata(old) {
        Ok(old) if old.is_file() => {
            keep_owner(&old, new);
            // Mounts with fixed permissions, such as SMB and FAT, refuse even this.
            if new.metadata()?.permissions() == old.permissions() {
                Ok(())
            } else {
                new.set_permissions(old.permissions())
            }
        }
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(unix)]
fn keep_owner(old: &fs::Metadata, new: &File) {
    use std::os::unix::fs::{MetadataExt as _, fchown};
    // An unprivileged process can change only the group, and only to one of its own.
    let _ = fchown(new, None, Some(old.gid())).and_then(|()| fchown(new, Some(old.uid()), None));
}

#[cfg(not(unix))]
fn keep_owner(_: &fs::Metadata, _: &File) {}

/// Makes a rename survive a power failure, where the system can sync directories.
pub(super) fn sync_directory(path: &Path) -> io::Result<()> {
    use io::ErrorKind::{InvalidInput, PermissionDenied, Unsupported};
    if !cfg!(unix) {
        return Ok(());
    }
    match File::open(directory_of(path)).and_then(|directory| directory.sync_all()) {
        // Some network and shared file systems cannot, and a directory may not be readable.
        Err(error) if matches!(error.kind(), InvalidInput | PermissionDenied | Unsupported) => {
            Ok(())
        }
        synced => synced,
    }
}
