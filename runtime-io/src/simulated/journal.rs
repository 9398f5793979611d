//! The changes of names that are not durable yet.
//!
//! As on ext4, they are committed in order. Syncing a file or a directory commits them up to the last that concerns it.
//! A power loss keeps some beginning of the rest.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::path::PathBuf;

use super::host::Random;
use super::inode::Inode;

/// The length of the journal from which its oldest records are committed.
const MOST_RECORDS: usize = 1_024;

pub(super) type Tree = BTreeMap<PathBuf, Inode>;

/// An atomic change of names.
#[derive(Debug)]
pub(super) struct Record {
    pub(super) number: u64,
    /// A rename begins with its old and its new path.
    pub(super) names: Vec<(PathBuf, Option<Inode>)>,
    /// The inodes that it names, and the directories that it changes.
    pub(super) concerns: Vec<u64>,
}

impl Record {
    pub(super) fn apply(&self, tree: &mut Tree) {
        for (path, inode) in &self.names {
            match inode {
                Some(inode) => tree.insert(path.clone(), inode.clone()),
                None => tree.remove(path),
            };
        }
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.names[..] {
            [] => Ok(()),
            [(path, Some(_))] => write!(f, "the creation of {path:?}"),
            [(path, None)] => write!(f, "the removal of {path:?}"),
            [(from, _), (to, _), ..] => write!(f, "the rename of {from:?} to {to:?}"),
        }
    }
}

#[derive(Debug)]
pub(super) struct Journal {
    durable: Tree,
    records: VecDeque<Record>,
}

impl Journal {
    pub(super) fn new(durable: Tree) -> Self {
        let records = VecDeque::new();
        Self { durable, records }
    }

    pub(super) fn push(&mut self, record: Record) {
        self.records.push_back(record);
        self.commit(self.records.len().saturating_sub(MOST_RECORDS));
    }

    /// Commits the records that concern an inode and whose number is at most `through`, and all before them.
    pub(super) fn sync(&mut self, inode: &Inode, through: u64) {
        let is_needed = |it: &Record| it.number <= through && it.concerns.contains(&inode.number);
        let last = self.records.iter().rposition(is_needed);
        self.commit(last.map_or(0, |last| last + 1));
    }

    /// Returns the tree that survives, and the records that do not.
    pub(super) fn lose_power(&mut self, random: &mut Random) -> (Tree, Vec<Record>) {
        self.commit(random.below(self.records.len() + 1));
        (self.durable.clone(), self.records.drain(..).collect())
    }

    fn commit(&mut self, records: usize) {
        for record in self.records.drain(..records) {
            record.apply(&mut self.durable);
        }
    }
}
