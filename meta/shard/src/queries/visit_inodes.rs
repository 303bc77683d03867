//! Lists the inodes of the shard by number.

use crate::query::{Query, QueryContext};
use eggs_proto::shard::{InodePage, VisitDirectories, VisitFiles, VisitVersionDirectories};
use eggs_proto::{InodeId, InodeKind, ShardId};

use super::page::ReplyPage;
use crate::keys;
use crate::result::{OpError, OpResult};
use crate::state::{KeyRange, StateReader, visit_range};

/// The largest size of an inode number, in bytes.
const ENTRY_BYTES: usize = 10;

const fn first_inode(kind: InodeKind) -> InodeId {
    InodeId::new(kind, ShardId(0), 0)
}

impl Query for VisitDirectories {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let Self { after, limit } = *self;
        let mut page = ReplyPage::new(limit);
        let root = InodeId::ROOT;
        let from = match after {
            None if read.shard == root.shard() => {
                // Root has the smallest number, and exists before its first write.
                let _ = page.add_entry(root, ENTRY_BYTES);
                keys::after(&keys::inode(root))
            }
            None => keys::inode(first_inode(InodeKind::Directory)).to_vec(),
            Some(last) => keys::after(&keys::inode(last)),
        };
        let end = keys::inode(first_inode(InodeKind::File)).to_vec();
        fill_page(read, page, from, Some(end))
    }
}

/// Lists the directories that have old versions. It seeks from one to the next in their table.
impl Query for VisitVersionDirectories {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let Self {
            mut after,
            limit,
            since,
        } = *self;
        let mut page = ReplyPage::new(limit);
        if let Some(since) = since
            && let Some(changed) = read.changed_directories(since)?
        {
            let mut rest = changed.into_iter().filter(|dir| Some(*dir) > after);
            let _full = rest.try_for_each(|dir| page.add_entry(dir, ENTRY_BYTES));
            let (inodes, more) = (page.entries, page.more);
            return Ok(InodePage { inodes, more });
        }
        loop {
            let from = after.take().map_or(0, |last| last.get().saturating_add(1));
            let range = KeyRange::starting_at(keys::VERSIONS, from.to_be_bytes().to_vec());
            visit_range(read.store, &range, |key, _| {
                after = Some(keys::parse_inode(
                    key.get(..size_of::<u64>()).unwrap_or(key),
                )?);
                Ok::<_, OpError>(std::ops::ControlFlow::Break(()))
            })?;
            if after.is_none_or(|dir| page.add_entry(dir, ENTRY_BYTES).is_break()) {
                return Ok(InodePage {
                    inodes: page.entries,
                    more: page.more,
                });
            }
        }
    }
}

impl Query for VisitFiles {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let Self { after, limit } = *self;
        let begin = keys::inode(first_inode(InodeKind::File)).to_vec();
        let from = match after {
            None => begin,
            Some(last) => keys::after(&keys::inode(last)).max(begin),
        };
        fill_page(read, ReplyPage::new(limit), from, None)
    }
}

fn fill_page(
    read: StateReader<'_>,
    mut page: ReplyPage<InodeId>,
    from: Vec<u8>,
    until: Option<Vec<u8>>,
) -> OpResult<InodePage> {
    let range = KeyRange {
        until,
        ..KeyRange::starting_at(keys::INODES, from)
    };
    visit_range(read.store, &range, |key, _| {
        Ok::<_, OpError>(page.add_entry(keys::parse_inode(key)?, ENTRY_BYTES))
    })?;
    Ok(InodePage {
        inodes: page.entries,
        more: page.more,
    })
}
