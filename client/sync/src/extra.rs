//! Removes the entries of the target that the source lacks.
//!
//! A directory stays if one of its entries does: one that is excluded, that has a setting, or that
//! the copy fails to remove. A dry run makes the same walk, so it lists the same entries.

use std::path::PathBuf;

use eggs_client::fold_tree;
use eggs_proto::Name;

use crate::directories::DirectoryJob;
use crate::error::EntryResult;
use crate::owners::OWNER_BITS;
use crate::top::SyncRun;
use crate::{
    DirectoryListing, EntryAction, NodeRef, SyncCause, SyncError, TreeNode, join_name, target,
};

/// An entry of the target that has to go.
struct ExtraEntry {
    dir: NodeRef,
    name: Name,
    node: NodeRef,
    path: PathBuf,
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
            let listed =
                self.tolerate(Box::pin(self.list_extra(&entry.node)).await, &entry.path)?;
            let count = listed.as_ref().map(DirectoryListing::len);
            let below = listed.into_iter().flatten().map(|(name, node)| ExtraEntry {
                dir: entry.node.clone(),
                path: join_name(&entry.path, &name),
                name,
                node,
            });
            let below = Vec::from_iter(below.filter(|it| self.is_included(&it.path, &it.node)));
            Ok(((entry, count), below))
        };
        // Returns the entry if it is gone. Otherwise its removed entries count one by one.
        let leave = async |(entry, count): (ExtraEntry, _), below: Vec<Option<ExtraEntry>>| {
            if count == Some(below.len()) && below.iter().all(Option::is_some) {
                let removed = Box::pin(self.remove_one(&entry)).await;
                if self.tolerate(removed, &entry.path)?.is_some() {
                    return Ok(Some(entry));
                }
            }
            let mut gone = below.into_iter().flatten();
            gone.try_for_each(|it| self.count_entry(EntryAction::Remove, &it.node, &it.path))?;
            Ok(None)
        };
        let Some(gone) = fold_tree(top, enter, leave).await? else {
            return Ok(false);
        };
        self.count_entry(EntryAction::Remove, &gone.node, &gone.path)?;
        Ok(true)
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
    async fn list_extra(&self, node: &TreeNode) -> EntryResult<DirectoryListing> {
        if !node.is_directory() || node.inode().is_some_and(|it| self.returning.contains(&it)) {
            return Ok(DirectoryListing::new());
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
        Ok(node.list_entries().await?)
    }
}
