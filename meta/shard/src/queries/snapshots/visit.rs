//! Lists what a shard keeps for snapshots: catalogs, parts of snapshots, and held content.

use crate::query::{Query, QueryContext};
use eggs_machine::{Fault, from_bytes};
use eggs_proto::InodeId;
use eggs_proto::shard::{
    HeldSpacePage, HoldingFile, InodePage, ListHoldingFiles, SumHeldSpace, VisitCatalogs,
    VisitSnapshots,
};
use eggs_proto::snapshot::FROZEN_BATCH_MAX;
use eggs_proto::tree::TreeSums;

use super::listing::continue_if;
use crate::keys::snapshot::{SnapshotSection, parse_inodes};
use crate::keys::{self, SNAPSHOTS};
use crate::queries::page::ReplyPage;
use crate::records::snapshot::HeldSums;
use crate::result::OpResult;
use crate::state::{KeyRange, StateReader, visit_range};

/// Most held files that one page adds up.
const HELD_FILES_MAX: usize = if cfg!(test) { 2 } else { 16 * FROZEN_BATCH_MAX };

/// The keys of a section after the one that consists of these inodes.
fn range_after(section: SnapshotSection, after: Option<&[InodeId]>) -> KeyRange {
    let prefix = section.key(&[]);
    let from = after.map_or_else(|| prefix.clone(), |last| keys::after(&section.key(last)));
    KeyRange::with_prefix(SNAPSHOTS, &prefix, from)
}

impl Query for VisitCatalogs {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let Self { after, limit } = *self;
        let after = after.as_ref().map(std::slice::from_ref);
        let (mut page, range) = (
            ReplyPage::new(limit),
            range_after(SnapshotSection::Catalogs, after),
        );
        visit_range::<Fault>(read.store, &range, |key, _| {
            let ([tree], _) = parse_inodes(key)?;
            Ok(page.add_entry(tree, key.len()))
        })?;
        let (inodes, more) = (page.entries, page.more);
        Ok(InodePage { inodes, more })
    }
}

impl Query for VisitSnapshots {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let mut found = Vec::new();
        while found.len() < FROZEN_BATCH_MAX
            && let Some(next) = read.next_range(found.last().copied().or(self.after))?
        {
            found.push(next);
        }
        Ok(found)
    }
}

impl Query for SumHeldSpace {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let after = self.after.map(<[InodeId; 2]>::from);
        let range = range_after(SnapshotSection::Space, after.as_ref().map(|it| &it[..]));
        let (mut trees, mut files, mut next) = (Vec::<(InodeId, TreeSums)>::new(), 0, None);
        visit_range::<Fault>(read.store, &range, |key, value| {
            let (([tree, file], _), HeldSums(sums)) = (parse_inodes(key)?, from_bytes(value)?);
            match trees.last_mut() {
                Some((last, total)) if *last == tree => *total = total.plus(sums),
                Some(_) | None => trees.push((tree, sums)),
            }
            files += 1;
            next = (files == HELD_FILES_MAX).then_some((tree, file));
            Ok(continue_if(next.is_none()))
        })?;
        Ok(HeldSpacePage { trees, next })
    }
}

impl Query for ListHoldingFiles {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let file = self.file;
        read.check_shard(file)?;
        let holds = read.holds(file)?.into_iter().map(|hold| HoldingFile {
            tree: hold.tree,
            frozen: hold.frozen,
        });
        Ok(holds.collect())
    }
}
