//! A file or a directory apart from its name, and the ways to open one.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use super::content::Content;
use super::errno::Errno;
use super::host::lock;

/// The kind and the size of a file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Status {
    pub(crate) len: u64,
    pub(crate) is_dir: bool,
    pub(crate) is_file: bool,
}

/// How a file is opened.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Access {
    pub(crate) read: bool,
    pub(crate) write: bool,
    pub(crate) append: bool,
    pub(crate) truncate: bool,
    pub(crate) create: bool,
    pub(crate) create_new: bool,
}

impl Access {
    pub(super) fn writes(self) -> bool {
        self.write || self.append
    }

    pub(super) fn is_valid(self) -> bool {
        if self.writes() {
            !(self.append && self.truncate) || self.create_new
        } else {
            self.read && !(self.truncate || self.create || self.create_new)
        }
    }
}

impl fmt::Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let options = [
            (self.read, "read"),
            (self.write, "write"),
            (self.append, "append"),
            (self.truncate, "truncate"),
            (self.create, "create"),
            (self.create_new, "create_new"),
        ];
        let set = options.into_iter().filter(|(is_set, _)| *is_set);
        f.write_str(&Vec::from_iter(set.map(|(_, name)| name)).join(", "))
    }
}

/// A file or a directory, whatever its name.
#[derive(Debug, Clone)]
pub(super) struct Inode {
    pub(super) number: u64,
    /// A directory has none.
    file: Option<Arc<File>>,
}

#[derive(Debug, Default)]
struct File {
    content: Mutex<Content>,
    /// What its handles share.
    handles: Mutex<Weak<()>>,
}

/// Keeps a file on the disk, even after it has lost its name.
#[derive(Debug, Clone)]
pub(super) struct Opened {
    pub(super) inode: Inode,
    _handle: Arc<()>,
}

impl Inode {
    pub(super) fn new(number: u64, is_dir: bool) -> Self {
        let file = (!is_dir).then(Arc::default);
        Self { number, file }
    }

    pub(super) fn is_dir(&self) -> bool {
        self.file.is_none()
    }

    pub(super) fn content(&self) -> Option<MutexGuard<'_, Content>> {
        self.file.as_ref().map(|file| lock(&file.content))
    }

    pub(super) fn len(&self) -> usize {
        self.content().map_or(0, |content| content.bytes().len())
    }

    /// Returns the space that it takes on the disk.
    pub(super) fn stored(&self) -> u64 {
        self.content().map_or(0, |content| content.bytes().stored()) as u64
    }

    pub(super) fn status(&self) -> Status {
        Status {
            len: self.len() as u64,
            is_dir: self.is_dir(),
            is_file: !self.is_dir(),
        }
    }

    /// Returns up to `most` bytes from `offset` on.
    pub(super) fn read(&self, offset: usize, most: usize) -> Result<Vec<u8>, Errno> {
        let content = self.content().ok_or(Errno::IS_A_DIRECTORY)?;
        Ok(content.bytes().read(offset, most))
    }

    pub(super) fn open(self) -> Opened {
        let handle = self.file.as_ref().map_or_else(Arc::default, |file| {
            let mut handles = lock(&file.handles);
            let handle = handles.upgrade().unwrap_or_default();
            *handles = Arc::downgrade(&handle);
            handle
        });
        Opened {
            inode: self,
            _handle: handle,
        }
    }

    pub(super) fn is_open(&self) -> bool {
        let file = self.file.as_ref();
        file.is_some_and(|file| lock(&file.handles).strong_count() > 0)
    }
}
