//! The tree of a simulated disk.
//!
//! As on ext4, changes of names go through a journal, in order. Syncing a file or a directory commits the journal up
//! to the last change that concerns it. A power loss keeps some beginning of the rest.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Bound;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, Mutex};

use super::content::{Change, Content, Status};
use super::errno::Errno;
use super::host::{Random, lock};

/// The length of the journal from which its oldest records are committed.
const MOST_RECORDS: usize = 1_024;

/// The directories of a new disk. The first is also the working directory.
const ROOT: &str = "/";
const TEMPORARY: &str = "/tmp";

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

    fn is_valid(self) -> bool {
        if self.writes() {
            !(self.append && self.truncate) || self.create_new
        } else {
            self.read && !(self.truncate || self.create || self.create_new)
        }
    }
}

/// A file or a directory, whatever its name.
#[derive(Debug, Clone)]
pub(super) struct Inode {
    number: u64,
    /// A directory has none.
    content: Option<Arc<Mutex<Content>>>,
}

impl Inode {
    fn is_dir(&self) -> bool {
        self.content.is_none()
    }

    pub(super) fn len(&self) -> usize {
        self.content.as_ref().map_or(0, |it| lock(it).bytes().len())
    }

    pub(super) fn status(&self) -> Status {
        Status {
            len: self.len() as u64,
            is_dir: self.is_dir(),
            is_file: !self.is_dir(),
        }
    }

    /// Passes the bytes from `offset` on to `reader`.
    pub(super) fn read<T>(
        &self,
        offset: usize,
        reader: impl FnOnce(&[u8]) -> T,
    ) -> Result<T, Errno> {
        let content = lock(self.content.as_ref().ok_or(Errno::IS_A_DIRECTORY)?);
        Ok(reader(content.bytes().get(offset..).unwrap_or_default()))
    }
}

type Tree = BTreeMap<PathBuf, Inode>;

/// An atomic change of names.
#[derive(Debug)]
struct Record {
    number: u64,
    names: Vec<(PathBuf, Option<Inode>)>,
    /// The inodes that it names, and the directories that it changes.
    concerns: Vec<u64>,
}

impl Record {
    fn apply(&self, tree: &mut Tree) {
        for (path, inode) in &self.names {
            match inode {
                Some(inode) => tree.insert(path.clone(), inode.clone()),
                None => tree.remove(path),
            };
        }
    }
}

#[derive(Debug)]
pub(crate) struct Volume {
    current: Tree,
    durable: Tree,
    journal: VecDeque<Record>,
    /// The number of the last change or inode.
    pub(super) latest: u64,
    size: u64,
    used: u64,
    /// Whether something else has taken all free space.
    pub(super) is_full: bool,
    random: Random,
}

impl Volume {
    pub(super) fn new(size: u64, random: Random) -> Self {
        let directory = |number| Inode {
            number,
            content: None,
        };
        let tree = Tree::from([
            (ROOT.into(), directory(0)),
            (TEMPORARY.into(), directory(1)),
        ]);
        Self {
            current: tree.clone(),
            durable: tree,
            journal: VecDeque::new(),
            latest: 1,
            size,
            used: 0,
            is_full: false,
            random,
        }
    }

    pub(crate) fn status(&self, path: &Path) -> io::Result<Status> {
        Ok(self.find(path)?.1.status())
    }

    pub(crate) fn canonicalize(&self, path: &Path) -> io::Result<PathBuf> {
        Ok(self.find(path)?.0)
    }

    pub(crate) fn try_exists(&self, path: &Path) -> io::Result<bool> {
        match self.find(path) {
            Err(Errno::NOT_FOUND) => Ok(false),
            found => Ok(found.map(|_| true)?),
        }
    }

    pub(crate) fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        Ok(self.find(path)?.1.read(0, <[u8]>::to_vec)?)
    }

    /// Returns the paths in a directory. They are shuffled, since no file system promises an order.
    pub(crate) fn list(&mut self, path: &Path) -> io::Result<Vec<PathBuf>> {
        let directory = self.find_directory(path)?;
        let children = self
            .below(&directory)
            .filter(|(it, _)| it.parent() == Some(&directory));
        let mut paths =
            Vec::from_iter(children.filter_map(|(it, _)| Some(path.join(it.file_name()?))));
        for last in 1..paths.len() {
            paths.swap(last, self.random.below(last + 1));
        }
        Ok(paths)
    }

    pub(crate) fn create_dir(&mut self, path: &Path) -> io::Result<()> {
        let path = self.resolve(path)?;
        if self.current.contains_key(&path) {
            return Err(Errno::EXISTS.into());
        }
        if self.free() == 0 {
            return Err(Errno::NO_SPACE.into());
        }
        self.add(path, None);
        Ok(())
    }

    pub(crate) fn create_dir_all(&mut self, path: &Path) -> io::Result<()> {
        if path.as_os_str().is_empty() || self.find_directory(path).is_ok() {
            return Ok(());
        }
        if let (Err(Errno::NOT_FOUND), Some(parent)) = (self.resolve(path), path.parent()) {
            self.create_dir_all(parent)?;
        }
        self.create_dir(path)
    }

    pub(crate) fn remove_file(&mut self, path: &Path) -> io::Result<()> {
        let (path, inode) = self.find(path)?;
        if inode.is_dir() {
            return Err(Errno::IS_A_DIRECTORY.into());
        }
        self.remove(path);
        Ok(())
    }

    pub(crate) fn remove_dir(&mut self, path: &Path) -> io::Result<()> {
        let path = self.find_directory(path)?;
        if self.below(&path).next().is_some() || path.parent().is_none() {
            return Err(Errno::NOT_EMPTY.into());
        }
        self.remove(path);
        Ok(())
    }

    pub(crate) fn remove_dir_all(&mut self, path: &Path) -> io::Result<()> {
        let path = self.find_directory(path)?;
        let inner = Vec::from_iter(self.below(&path).map(|(path, _)| path.clone()));
        for path in inner.into_iter().rev() {
            self.remove(path);
        }
        self.remove_dir(&path)
    }

    pub(crate) fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let (from, to) = (self.resolve(from)?, self.resolve(to)?);
        let (from, inode) = self.find(&from)?;
        let replaces_dir = self.current.get(&to).map(Inode::is_dir);
        let refusal = match (inode.is_dir(), replaces_dir) {
            _ if from == to => return Ok(()),
            _ if to.starts_with(&from) => Some(Errno::INVALID),
            _ if from.starts_with(&to) => Some(Errno::NOT_EMPTY),
            (false, Some(true)) => Some(Errno::IS_A_DIRECTORY),
            (true, Some(false)) => Some(Errno::NOT_A_DIRECTORY),
            _ => self.below(&to).next().map(|_| Errno::NOT_EMPTY),
        };
        refusal.map_or(Ok(()), Err)?;
        self.release(&to);
        let mut names = vec![(from.clone(), None), (to.clone(), Some(inode))];
        for (path, inode) in self.below(&from) {
            let rest = path.components().skip(from.components().count());
            names.push((path.clone(), None));
            names.push((to.components().chain(rest).collect(), Some(inode.clone())));
        }
        self.record(names);
        Ok(())
    }

    pub(super) fn open(&mut self, path: &Path, access: Access) -> Result<Inode, Errno> {
        if !access.is_valid() {
            return Err(Errno::INVALID);
        }
        let path = self.resolve(path)?;
        match self.current.get(&path).cloned() {
            Some(_) if access.create_new => Err(Errno::EXISTS),
            Some(inode) if inode.is_dir() && access.writes() => Err(Errno::IS_A_DIRECTORY),
            Some(inode) if access.truncate => self.resize(&inode, 0).map(|()| inode),
            Some(inode) => Ok(inode),
            // An empty file needs no block.
            None if access.create || access.create_new => Ok(self.add(path, Some(Arc::default()))),
            None => Err(Errno::NOT_FOUND),
        }
    }

    /// Writes as many bytes as there is space for, and returns their number.
    pub(super) fn write(&mut self, inode: &Inode, offset: usize, mut bytes: Vec<u8>) -> usize {
        let mut limit = usize::try_from(self.free())
            .unwrap_or(usize::MAX)
            .saturating_add(inode.len());
        if self.is_full {
            // The last block of a file usually has some room.
            limit += self.random.below(bytes.len());
        }
        bytes.truncate(limit.saturating_sub(offset));
        let len = bytes.len();
        if len > 0 {
            self.change(inode, Change::Write { offset, bytes });
        }
        len
    }

    pub(super) fn resize(&mut self, inode: &Inode, len: u64) -> Result<(), Errno> {
        if len.saturating_sub(inode.len() as u64) > self.free() {
            return Err(Errno::NO_SPACE);
        }
        self.change(inode, Change::Resize(len as usize));
        Ok(())
    }

    /// Makes those changes of an inode durable whose number is at most `through`.
    pub(super) fn sync(&mut self, inode: &Inode, through: u64) {
        if let Some(content) = &inode.content {
            lock(content).sync(through);
        }
        let is_needed = |it: &Record| it.number <= through && it.concerns.contains(&inode.number);
        self.commit(
            self.journal
                .iter()
                .rposition(is_needed)
                .map_or(0, |last| last + 1),
        );
    }

    pub(super) fn lose_power(&mut self) {
        let survivors = self.random.below(self.journal.len() + 1);
        self.commit(survivors);
        self.journal.clear();
        self.current.clone_from(&self.durable);
        for content in self.current.values().flat_map(|inode| &inode.content) {
            lock(content).lose_power(&mut self.random);
        }
        self.used = self.current.values().map(|inode| inode.len() as u64).sum();
    }

    fn free(&self) -> u64 {
        if self.is_full {
            0
        } else {
            self.size.saturating_sub(self.used)
        }
    }

    /// Returns the absolute path, whose parent is an existing directory.
    fn resolve(&self, path: &Path) -> Result<PathBuf, Errno> {
        if path.as_os_str().is_empty() {
            return Err(Errno::NOT_FOUND);
        }
        let mut resolved = PathBuf::from(ROOT);
        for component in path.components() {
            if !self
                .current
                .get(&resolved)
                .ok_or(Errno::NOT_FOUND)?
                .is_dir()
            {
                return Err(Errno::NOT_A_DIRECTORY);
            }
            match component {
                Component::Normal(name) => resolved.push(name),
                Component::ParentDir => drop(resolved.pop()),
                Component::Prefix(_) | Component::RootDir | Component::CurDir => {}
            }
        }
        Ok(resolved)
    }

    fn find(&self, path: &Path) -> Result<(PathBuf, Inode), Errno> {
        let path = self.resolve(path)?;
        let inode = self.current.get(&path).ok_or(Errno::NOT_FOUND)?;
        Ok((path, inode.clone()))
    }

    fn find_directory(&self, path: &Path) -> Result<PathBuf, Errno> {
        let (path, inode) = self.find(path)?;
        inode.is_dir().then_some(path).ok_or(Errno::NOT_A_DIRECTORY)
    }

    /// Returns all that is in a directory, at any depth. A parent comes before its children.
    fn below<'a>(&'a self, directory: &'a Path) -> impl Iterator<Item = (&'a PathBuf, &'a Inode)> {
        let later = self
            .current
            .range::<Path, _>((Bound::Excluded(directory), Bound::Unbounded));
        later.take_while(move |(path, _)| path.starts_with(directory))
    }

    fn next_number(&mut self) -> u64 {
        self.latest += 1;
        self.latest
    }

    fn add(&mut self, path: PathBuf, content: Option<Arc<Mutex<Content>>>) -> Inode {
        let number = self.next_number();
        let inode = Inode { number, content };
        self.record(vec![(path, Some(inode.clone()))]);
        inode
    }

    fn remove(&mut self, path: PathBuf) {
        self.release(&path);
        self.record(vec![(path, None)]);
    }

    /// Frees the space of a file that is about to lose its name.
    fn release(&mut self, path: &Path) {
        if let Some(content) = self.current.get(path).and_then(|it| it.content.as_ref()) {
            let mut content = lock(content);
            content.is_removed = true;
            self.used -= content.bytes().len() as u64;
        }
    }

    fn change(&mut self, inode: &Inode, change: Change) {
        let number = self.next_number();
        let Some(mut content) = inode.content.as_deref().map(lock) else {
            return;
        };
        let before = content.bytes().len() as u64;
        content.change(number, change);
        if !content.is_removed {
            self.used = self.used + content.bytes().len() as u64 - before;
        }
    }

    fn record(&mut self, names: Vec<(PathBuf, Option<Inode>)>) {
        let named = names.iter().filter_map(|(_, inode)| inode.as_ref());
        let parents = names
            .iter()
            .filter_map(|(path, _)| self.current.get(path.parent()?));
        let concerns = named.chain(parents).map(|inode| inode.number).collect();
        let number = self.next_number();
        let record = Record {
            number,
            names,
            concerns,
        };
        record.apply(&mut self.current);
        self.journal.push_back(record);
        self.commit(self.journal.len().saturating_sub(MOST_RECORDS));
    }

    fn commit(&mut self, records: usize) {
        for record in self.journal.drain(..records) {
            record.apply(&mut self.durable);
        }
    }
}
