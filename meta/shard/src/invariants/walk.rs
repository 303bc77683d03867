//! Reads the tables of a shard for fsck.

use std::ops::ControlFlow;

use eggs_machine::{Fault, Table};
use eggs_proto::InodeId;
use eggs_proto::fsck::{Finding, FsckPage};

use super::cursor::{FsckPosition, FsckStage};
use crate::keys;
use crate::records::ShardCounters;
use crate::state::{KeyRange, StateReader, visit_range};

/// The work left for a page.
#[derive(Clone, Copy)]
pub(super) struct PageBudget {
    pub(super) records: usize,
    pub(super) bytes: usize,
}

impl PageBudget {
    pub(super) const fn unbounded() -> Self {
        Self {
            records: usize::MAX,
            bytes: usize::MAX,
        }
    }
}

/// A page in progress.
pub(super) struct FsckWalk<'a> {
    pub(super) read: StateReader<'a>,
    pub(super) page: FsckPage,
    pub(super) sums: ShardCounters,
    budget: PageBudget,
}

impl<'a> FsckWalk<'a> {
    pub(super) fn new(read: StateReader<'a>, budget: PageBudget) -> Self {
        Self {
            read,
            page: FsckPage::default(),
            sums: ShardCounters::default(),
            budget,
        }
    }

    /// Continues fsck until the budget is spent.
    pub(super) fn run(
        mut self,
        cursor: FsckPosition,
    ) -> Result<(FsckPage, Option<FsckPosition>), Fault> {
        self.sums = cursor.sums;
        let mut at = cursor.at;
        loop {
            at = match at {
                FsckStage::Inodes { from } => self.next_inode(from)?,
                FsckStage::LargeInode(within) => self.continue_inode(*within)?,
                FsckStage::Deadlines { from } => self.check_deadlines(from)?,
                FsckStage::Garbage { from } => self.check_garbage(from)?,
                FsckStage::Disks { from } => self.check_disks(from)?,
                FsckStage::Sharers { from } => self.check_sharers(from)?,
                FsckStage::Drafts { from } => self.check_drafts(from)?,
                FsckStage::Names { from } => self.check_name_index(from)?,
                FsckStage::Snapshots { from, unclaimed } => {
                    self.check_snapshots(from, unclaimed, cursor.began)?
                }
                FsckStage::End => {
                    self.compare_sums(cursor.began)?;
                    return Ok((self.page, None));
                }
            };
            if self.is_spent() && !matches!(at, FsckStage::End) {
                let sums = self.sums;
                let began = cursor.began;
                return Ok((self.page, Some(FsckPosition { began, sums, at })));
            }
        }
    }

    /// Counts one record and its approximate size on the page, in bytes.
    pub(super) fn spend_budget(&mut self, bytes: usize) {
        self.budget.records = self.budget.records.saturating_sub(1);
        self.budget.bytes = self.budget.bytes.saturating_sub(bytes);
    }

    pub(super) const fn is_spent(&self) -> bool {
        self.budget.records == 0 || self.budget.bytes == 0
    }

    pub(super) fn add_finding(&mut self, finding: Finding) {
        self.budget.bytes = self.budget.bytes.saturating_sub(200);
        self.page.findings.push(finding);
    }

    fn next_inode(&mut self, from: u64) -> Result<FsckStage, Fault> {
        let root = InodeId::ROOT;
        // Root exists before its first write.
        let mut first =
            (self.read.shard == root.shard() && from <= root.get()).then_some(root.get());
        let tables = [
            keys::INODES,
            keys::DENTRIES,
            keys::VERSIONS,
            keys::EXTENTS,
            keys::TREES,
            keys::TREE_CHILDREN,
            keys::XATTRS,
            keys::REFERENCES,
        ];
        for table in tables {
            if let Some(found) = self.first_inode(table, from)? {
                first = Some(first.map_or(found, |known: u64| known.min(found)));
            }
        }
        match first {
            Some(inode) => self.begin_inode(inode),
            None => Ok(FsckStage::Deadlines { from: Vec::new() }),
        }
    }

    /// The smallest inode number from `from` on with a key in the table.
    fn first_inode(&self, table: Table, from: u64) -> Result<Option<u64>, Fault> {
        let mut found = None;
        let range = KeyRange::starting_at(table, from.to_be_bytes().to_vec());
        visit_range(self.read.store, &range, |key, _| {
            let first = key.first_chunk::<8>();
            let first = first.ok_or_else(|| Fault::Damaged("a key is too short".into()))?;
            found = Some(u64::from_be_bytes(*first));
            Ok::<_, Fault>(ControlFlow::Break(()))
        })?;
        Ok(found)
    }

    /// Passes each entry of a range to `look` until the budget is spent. Returns the key to
    /// continue from.
    pub(super) fn scan_range(
        &mut self,
        range: &KeyRange,
        mut look: impl FnMut(&mut Self, &[u8], &[u8]) -> Result<(), Fault>,
    ) -> Result<Option<Vec<u8>>, Fault> {
        let mut rest = None;
        let store = self.read.store;
        visit_range(store, range, |key, value| {
            if self.is_spent() {
                rest = Some(key.to_vec());
                return Ok::<_, Fault>(ControlFlow::Break(()));
            }
            look(self, key, value)?;
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(rest)
    }
}
