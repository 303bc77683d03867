//! Returns the totals that directories have reported, and those that their parents know. fsck
//! compares both.
//!
//! It leaves out directories whose next report is pending.

use std::ops::ControlFlow;

use crate::query::{Query, QueryContext};
use eggs_machine::{Fault, from_bytes};
use eggs_proto::InodeId;
use eggs_proto::fsck::{ReportedTree, TreeCursor, TreeFsckPage};
use eggs_proto::shard::CheckTrees;
use eggs_proto::tree::TreeReport;

use super::page::ReplyPage;
use crate::keys;
use crate::records::InodeRecord;
use crate::result::OpResult;
use crate::state::{KeyRange, StateReader, TreeChild, visit_range};

/// Approximate size of an entry, in bytes.
const ENTRY_BYTES: usize = 80;

impl Query for CheckTrees {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let Self { after, limit } = *self;
        let mut page = TreeFsckPage::default();
        match after {
            None => list_reported(read, None, limit, &mut page)?,
            Some(TreeCursor::Directory(last)) => list_reported(read, Some(last), limit, &mut page)?,
            Some(TreeCursor::Child(dir, child)) => {
                list_children(read, dir, child, limit, &mut page)?
            }
        }
        Ok(page)
    }
}

/// Reported totals of directories. After the last directory, the page continues with child records.
fn list_reported(
    read: StateReader<'_>,
    after: Option<InodeId>,
    limit: u32,
    page: &mut TreeFsckPage,
) -> Result<(), Fault> {
    let from = after.map_or_else(Vec::new, |last| keys::after(&keys::inode(last)));
    let mut found: ReplyPage<ReportedTree> = ReplyPage::new(limit);
    let (mut looked, mut last) = (0u32, None);
    let range = KeyRange::starting_at(keys::INODES, from);
    visit_range(read.store, &range, |key, value| {
        let dir = keys::parse_inode(key)?;
        if !dir.is_directory() {
            return Ok::<_, Fault>(ControlFlow::Break(())); // directories come first
        }
        if looked == limit.max(1) {
            return Ok(found.mark_full());
        }
        looked += 1;
        if let Some(tree) = reported_tree(read, dir, &from_bytes(value)?)?
            && found.add_entry(tree, ENTRY_BYTES).is_break()
        {
            return Ok(ControlFlow::Break(()));
        }
        last = Some(dir);
        Ok(ControlFlow::Continue(()))
    })?;
    page.reported = found.entries;
    if found.more {
        page.next = last.or(after).map(TreeCursor::Directory);
        return Ok(());
    }
    let root = InodeId::ROOT; // no child record has a smaller key
    list_children(read, root, root, limit, page)
}

fn reported_tree(
    read: StateReader<'_>,
    dir: InodeId,
    record: &InodeRecord,
) -> Result<Option<ReportedTree>, Fault> {
    let InodeRecord::Directory(record) = record else {
        return Err(Fault::Damaged(format!(
            "inode {dir} is stored as another kind"
        )));
    };
    if read.dirty_since(dir)?.is_some() || dir == InodeId::ROOT {
        return Ok(None);
    }
    Ok(Some(ReportedTree {
        dir,
        parent: record.parent,
        totals: read.tree(dir)?.total(),
    }))
}

fn list_children(
    read: StateReader<'_>,
    dir: InodeId,
    child: InodeId,
    limit: u32,
    page: &mut TreeFsckPage,
) -> Result<(), Fault> {
    let from = keys::after(&keys::tree_child(dir, child));
    let mut found: ReplyPage<TreeReport> = ReplyPage::new(limit);
    let (mut looked, mut last) = (0u32, (dir, child));
    let range = KeyRange::starting_at(keys::TREE_CHILDREN, from);
    visit_range(read.store, &range, |key, value| {
        if looked == limit.max(1) {
            return Ok::<_, Fault>(found.mark_full());
        }
        looked += 1;
        let (parent, child) = keys::parse_tree_child(key)?;
        let record: TreeChild = from_bytes(value)?;
        let report = TreeReport {
            parent,
            child,
            version: record.version,
            totals: record.totals,
        };
        if child.is_directory()
            && record.is_referenced()
            && found.add_entry(report, ENTRY_BYTES).is_break()
        {
            return Ok(ControlFlow::Break(()));
        }
        last = (parent, child);
        Ok(ControlFlow::Continue(()))
    })?;
    page.known = found.entries;
    page.next = found.more.then_some(TreeCursor::Child(last.0, last.1));
    Ok(())
}
