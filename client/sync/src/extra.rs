//! Removes the entries of the target that the source lacks.
//!
//! A directory stays if one of its entries does: one that is excluded, that has a setting, or that
//! the copy fails to remove. A dry run makes the same walk, so it lists the same entries.

use std::io;
use std::ops::ControlFlow;
use std::path::PathBuf;

use eggs_client::{TREE_SCRATCH, fold_in_batches};
use eggs_collections::MergeSort;
use eggs_proto::Name;

use crate::batches::{BATCH_ENTRIES, SortedEntries};
use crate::directories::DirectoryJob;
use crate::error::EntryResult;
use crate::owners::OWNER_BITS;
use crate::top::SyncRun;
use crate::{NodeRef, SyncCause, SyncError, join_name, target};

/// An entry of the target that has to go.
struct ExtraEntry {
    dir: NodeRef,
    name: Name,
    node: NodeRef,
    path: PathBuf,
}

/// An extra entry while the copy removes what is below it.
struct OpenRemoval {
    entry: ExtraEntry,
    /// `None` after the last batch.
    rest: Option<SortedEntries>,
    /// Whether an entry below it stays, and so the entry itself.
    stays: bool,
    /// The names that are gone. They count one by one only if the entry stays.
    gone: MergeSort<Name, ()>,
}

impl SyncRun<'_> {
    /// Removes an entry with all below it. Returns false if it stays.
    pub(crate) async fn remove_extra(
        &self,
        dir: &DirectoryJob,
        name: &Name,
        live: NodeRef,
    ) -> Result<bool, SyncError> {
        if self
            .tolerate(self.open_directory(dir).await, &dir.path)?
            .is_none()
        {
            return Ok(false);
        }
        let top = ExtraEntry {
            dir: dir.target.clone(),
            name: name.clone(),
            node: live,
            path: join_name(&dir.path, name),
        };
        let enter = async |entry: ExtraEntry| {
            let _permit = self.admit_entry(0).await;
            let rest = self.tolerate(Box::pin(self.list_extra(&entry.node)).await, &entry.path)?;
            let mut open = Box::new(OpenRemoval {
                entry,
                stays: rest.is_none(),
                rest,
                gone: MergeSort::new(TREE_SCRATCH, BATCH_ENTRIES),
            });
            let below = Box::pin(self.read_extra(&mut open)).await?;
            Ok((open, below))
        };
        // Returns the name of the entry if it is gone.
        let leave = async |mut open: Box<OpenRemoval>, below: Vec<Option<Name>>| {
            open.stays |= below.contains(&None);
            let noted = (below.into_iter().flatten()).try_for_each(|it| open.gone.push(it, ()));
            self.tolerate(noted.map_err(Into::into), &open.entry.path)?;
            if open.rest.is_none() {
                return Box::pin(self.finish_removal(*open))
                    .await
                    .map(ControlFlow::Break);
            }
            let below = Box::pin(self.read_extra(&mut open)).await?;
            Ok(ControlFlow::Continue((open, below)))
        };
        let is_gone = fold_in_batches(top, enter, leave).await?.is_some();
        if is_gone {
            self.count_removal(&join_name(&dir.path, name));
        }
        Ok(is_gone)
    }

    /// Returns the next batch of the entries to remove.
    async fn read_extra(&self, open: &mut OpenRemoval) -> Result<Vec<ExtraEntry>, SyncError> {
        let Some(mut rest) = open.rest.take() else {
            return Ok(Vec::new());
        };
        let read = async {
            let batch = rest.read_batch().await?;
            open.rest = (!rest.is_finished()?).then_some(rest);
            EntryResult::Ok(batch)
        };
        let listed = self.tolerate(read.await, &open.entry.path)?;
        let count = listed.as_ref().map(|batch| batch.len());
        let below = listed.into_iter().flatten().map(|(name, node)| ExtraEntry {
            dir: open.entry.node.clone(),
            path: join_name(&open.entry.path, &name),
            name,
            node,
        });
        let below = Vec::from_iter(below.filter(|it| self.is_included(&it.path, &it.node)));
        open.stays |= count != Some(below.len());
        Ok(below)
    }

    async fn finish_removal(&self, open: OpenRemoval) -> Result<Option<Name>, SyncError> {
        let OpenRemoval { entry, gone, .. } = open;
        if !open.stays {
            let removed = self.remove_one(&entry).await;
            if self.tolerate(removed, &entry.path)?.is_some() {
                return Ok(Some(entry.name));
            }
        }
        let count = |record: io::Result<(Name, ())>| {
            record.map(|(name, ())| self.count_removal(&join_name(&entry.path, &name)))
        };
        let counted = gone.finish().and_then(|mut all| all.try_for_each(count));
        self.tolerate(counted.map_err(Into::into), &entry.path)?;
        Ok(None)
    }

    async fn remove_one(&self, entry: &ExtraEntry) -> EntryResult<()> {
        if !self.is_dry() {
            let _permit = self.admit_entry(0).await;
            target::remove_entry(&entry.dir, &entry.name, &entry.node).await?;
            self.room.note_freed();
        }
        Ok(())
    }

    /// Refuses a directory before it is emptied, if its shard would refuse to remove it.
    async fn list_extra(&self, node: &NodeRef) -> EntryResult<SortedEntries> {
        if !node.is_directory() || node.inode().is_some_and(|it| self.returning.contains(&it)) {
            return Ok(SortedEntries::empty(node)?);
        }
        if let Some(dir) = node.in_cluster() {
            let settings = dir
                .client()
                .directory_settings(dir.attributes.inode)
                .await?;
            if !settings.is_empty() {
                return Err(SyncCause::HasSettings(settings).into());
            }
        }
        let (mode, is_own) = (node.facts.mode, self.rights.may_own(node.facts.uid));
        if self.rights.is_limited() && is_own && mode | OWNER_BITS != mode && !self.is_dry() {
            target::set_access(node, mode | OWNER_BITS, None).await?;
        }
        Ok(SortedEntries::list(node, &self.sorts).await?)
    }
}
