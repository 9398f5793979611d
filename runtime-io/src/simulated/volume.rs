//! The tree of a simulated disk, and its space.

use std::io;
use std::ops::Bound;
use std::path::{Component, Path, PathBuf};

use super::content::Change;
use super::errno::Errno;
use super::host::Random;
use super::inode::{Access, Inode, Status};
use super::journal::{Journal, Record, Tree};
use super::notes::difference;

/// The directories of a new disk. The first is also the working directory.
const ROOT: &str = "/";
const TEMPORARY: &str = "/tmp";

/// The limits of ext4, in bytes.
const LONGEST_NAME: usize = 255;
const LONGEST_PATH: usize = 4_095;
const LARGEST_FILE: u64 = (1 << 44) - 4_096;

#[derive(Debug)]
pub(crate) struct Volume {
    current: Tree,
    journal: Journal,
    /// The number of the last change or inode.
    pub(super) latest: u64,
    size: u64,
    /// The space of the files that have a name.
    used: u64,
    /// The files that have lost their names. Each keeps its space for as long as it is open.
    orphans: Vec<Inode>,
    /// Whether something else has taken all free space.
    pub(super) is_full: bool,
    random: Random,
}

impl Volume {
    pub(super) fn new(size: u64, random: Random) -> Self {
        let tree = Tree::from([
            (ROOT.into(), Inode::new(0, true)),
            (TEMPORARY.into(), Inode::new(1, true)),
        ]);
        Self {
            current: tree.clone(),
            journal: Journal::new(tree),
            latest: 1,
            size,
            used: 0,
            orphans: Vec::new(),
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

    pub(super) fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        Ok(self.find(path)?.1.read(0, usize::MAX)?)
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
        self.add(path, true);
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

    pub(super) fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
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
            None if access.create || access.create_new => Ok(self.add(path, false)),
            None => Err(Errno::NOT_FOUND),
        }
    }

    /// Writes as many bytes as there is space for, and returns their number.
    pub(super) fn write(&mut self, inode: &Inode, offset: usize, bytes: &[u8]) -> usize {
        let mut free = usize::try_from(self.free()).unwrap_or(usize::MAX);
        if self.is_full {
            // The last block of a file usually has some room.
            free += self.random.below(bytes.len());
        }
        let range = offset..offset.saturating_add(bytes.len());
        let fitting = inode.content().map(|it| it.bytes().fitting(range, free));
        let len = fitting.unwrap_or(0);
        if len > 0 {
            let bytes = bytes[..len].to_vec();
            self.change(inode, Change::Write { offset, bytes });
        }
        len
    }

    /// Cuts a file, or extends it with a hole, which needs no space.
    pub(super) fn resize(&mut self, inode: &Inode, len: u64) -> Result<(), Errno> {
        let len = usize::try_from(len).ok().filter(|_| len <= LARGEST_FILE);
        self.change(inode, Change::Resize(len.ok_or(Errno::FILE_TOO_LARGE)?));
        Ok(())
    }

    /// Makes those changes of an inode durable whose number is at most `through`.
    pub(super) fn sync(&mut self, inode: &Inode, through: u64) {
        if let Some(mut content) = inode.content() {
            content.sync(through);
        }
        self.journal.sync(inode, through);
    }

    /// Drops from the cache what failed syncs have given up, and describes that.
    pub(super) fn evict(&mut self) -> Vec<String> {
        let files = self.current.iter();
        let losses = Vec::from_iter(files.filter_map(|(path, inode)| {
            let mut content = inode.content()?;
            difference(path, &content.evict()?, content.bytes())
        }));
        self.recount();
        losses
    }

    /// Loses or tears what has not been synced, and describes that.
    pub(super) fn lose_power(&mut self, tears: bool) -> Vec<String> {
        let (tree, lost) = self.journal.lose_power(&mut self.random);
        self.current = tree;
        let mut losses = Vec::from_iter(lost.iter().map(Record::to_string));
        for (path, inode) in &self.current {
            if let Some(mut content) = inode.content() {
                let before = content.lose_power(tears, &mut self.random);
                losses.extend(difference(path, &before, content.bytes()));
            }
        }
        self.recount();
        losses
    }

    /// Counts the space between two processes, when no file is open.
    fn recount(&mut self) {
        self.orphans.clear();
        self.used = self.current.values().map(Inode::stored).sum();
    }

    fn free(&self) -> u64 {
        if self.is_full {
            return 0;
        }
        let open = self.orphans.iter().filter(|inode| inode.is_open());
        let used = self.used + open.map(Inode::stored).sum::<u64>();
        self.size.saturating_sub(used)
    }

    /// Returns the absolute path, whose parent is an existing directory.
    fn resolve(&self, path: &Path) -> Result<PathBuf, Errno> {
        if path.as_os_str().is_empty() {
            return Err(Errno::NOT_FOUND);
        }
        if path.as_os_str().len() > LONGEST_PATH {
            return Err(Errno::NAME_TOO_LONG);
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
                Component::Normal(name) if name.len() > LONGEST_NAME => {
                    return Err(Errno::NAME_TOO_LONG);
                }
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

    fn add(&mut self, path: PathBuf, is_dir: bool) -> Inode {
        let inode = Inode::new(self.next_number(), is_dir);
        self.record(vec![(path, Some(inode.clone()))]);
        inode
    }

    fn remove(&mut self, path: PathBuf) {
        self.release(&path);
        self.record(vec![(path, None)]);
    }

    /// Makes an orphan of a file that is about to lose its name.
    fn release(&mut self, path: &Path) {
        let Some(inode) = self.current.get(path) else {
            return;
        };
        self.used -= inode.stored();
        if let Some(mut content) = inode.content() {
            content.is_removed = true;
        }
        self.orphans.push(inode.clone());
        self.orphans.retain(Inode::is_open);
    }

    fn change(&mut self, inode: &Inode, change: Change) {
        let number = self.next_number();
        let Some(mut content) = inode.content() else {
            return;
        };
        let before = content.bytes().stored() as u64;
        content.change(number, change);
        if !content.is_removed {
            self.used = self.used + content.bytes().stored() as u64 - before;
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
        self.journal.push(record);
    }
}
