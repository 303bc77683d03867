//! Changes of names and of directories under a delegation (ADR 85).
//!
//! Only changes that the shard cannot refuse happen in memory. All others go to the cluster.

use std::sync::Arc;

use eggs_client::RenameEntry;
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{DelegatedAction, Replace};
use eggs_proto::{AttributeChange, InodeId, NewAttributes, NewTime, QuotaCharge};

use crate::delegations::{DELEGATED_OPEN_MAX, DelegationScope, DelegationUse};
use crate::file_system::FileSystem;
use crate::files::node::FileNode;
use crate::files::quota_claims::QuotaClaim;
use crate::kernel::attr::to_node;
use crate::kernel::errno::Errno;

impl FileSystem {
    /// Acquires the directory of a name that is free.
    pub(super) async fn acquire_name(self: &Arc<Self>, place: &EntryName) -> Option<DelegationUse> {
        (self.files.nodes.new_count(place.dir) < DELEGATED_OPEN_MAX).then_some(())?;
        let used = self
            .delegations
            .acquire_directory(place.dir, DelegationScope::Directory)
            .await?;
        self.plain_name(place).await?.is_none().then_some(used)
    }

    /// Removes a file in memory. Returns `None` if the cluster has to.
    pub(super) async fn unlink_delegated(self: &Arc<Self>, place: &EntryName) -> Option<()> {
        let used = self
            .delegations
            .acquire_directory(place.dir, DelegationScope::Directory)
            .await?;
        self.plain_name(place).await??;
        let name = place.name.clone();
        self.delegations
            .queue_change(
                &used.delegation,
                place.dir,
                DelegatedAction::Unlink { name },
            )
            .map(drop)
    }

    /// Makes a directory in memory. Returns `None` if the cluster has to.
    pub(super) async fn mkdir_delegated(
        self: &Arc<Self>,
        place: &EntryName,
        attributes: NewAttributes,
    ) -> Option<InodeId> {
        let reserved = self
            .mount
            .client
            .reserve_subdirectory(place.dir)
            .await
            .ok()??;
        let (mut claim, charge) = (QuotaClaim::default(), QuotaCharge::of_file(0, None));
        self.files
            .raise_claim(place.dir, &mut claim, charge)
            .await
            .ok()?;
        let used = self
            .acquire_name(place)
            .await
            .filter(|it| !it.directory.has_reservations)?;
        let action = DelegatedAction::MakeDirectory {
            name: place.name.clone(),
            reserved,
            attributes,
        };
        self.delegations
            .queue_change(&used.delegation, place.dir, action)?;
        Some(reserved.file.to_subdirectory())
    }

    /// Removes a directory in memory. Returns `None` if the cluster has to.
    pub(super) async fn rmdir_delegated(
        self: &Arc<Self>,
        place: &EntryName,
        inode: InodeId,
    ) -> Option<()> {
        let is_removable = || {
            self.delegations
                .acquired(inode)
                .is_some_and(|it| it.is_removable)
        };
        (is_removable() && inode.shard() == place.dir.shard()).then_some(())?;
        let used = self
            .delegations
            .acquire_directory(place.dir, DelegationScope::Subtree)
            .await?;
        let found = self.stat_name(place).await.ok()?;
        // A writer may be saving a draft there, even of a file that has no name.
        let is_written = |node: &Arc<FileNode>| {
            let view = node.view.lock();
            view.dir == Some(inode) && view.writers > 0 && !view.is_queued
        };
        let is_empty = (found.inode, found.size) == (inode, 0)
            && !self.files.nodes.all_nodes().iter().any(is_written);
        (is_empty && is_removable()).then_some(())?;
        let name = place.name.clone();
        self.delegations
            .queue_change(
                &used.delegation,
                place.dir,
                DelegatedAction::RemoveDirectory { name, inode },
            )
            .map(drop)
    }

    /// Changes the attributes of a directory in memory, if the mount has acquired it.
    pub(super) async fn setattr_delegated(
        self: &Arc<Self>,
        dir: InodeId,
        mut change: AttributeChange,
    ) -> Option<()> {
        self.delegations.acquired(dir)?;
        // A removed directory can still be open, but its delegation has ended.
        let is_removed = self.mount.names.lock().is_removed(to_node(dir));
        (!is_removed && self.delegations.may_acquire(dir).await.ok()?).then_some(())?;
        let used = self
            .delegations
            .acquire_directory(dir, DelegationScope::Directory)
            .await?;
        let now = NewTime::At(crate::kernel::attr::now());
        for time in [&mut change.mtime, &mut change.atime] {
            *time = time.map(|it| if it == NewTime::Now { now } else { it });
        }
        self.delegations
            .queue_change(
                &used.delegation,
                dir,
                DelegatedAction::SetAttributes(change),
            )
            .map(drop)
    }

    /// Renames a file within its directory, in memory. Returns `None` if the cluster has to.
    pub(super) async fn rename_delegated(
        self: &Arc<Self>,
        of: &RenameEntry,
        how: Replace,
    ) -> Option<()> {
        let (source, target) = (&of.source, &of.target);
        let used = self
            .delegations
            .acquire_directory(source.dir, DelegationScope::Directory)
            .await?;
        let inode = self.plain_name(source).await??;
        let replaced = self.plain_name(target).await?;
        let is_certain = match how {
            Replace::Files => true,
            Replace::Never => replaced.is_none() && !used.directory.has_reservations,
            Replace::Exchange => false,
        };
        let (source, target) = (source.name.clone(), target.name.clone());
        let rename = DelegatedAction::Rename {
            source,
            target,
            inode,
        };
        is_certain
            .then(|| {
                self.delegations
                    .queue_change(&used.delegation, of.source.dir, rename)
            })?
            .map(drop)
    }

    /// What a name refers to: nothing, or a file with one name that no program here writes.
    /// Returns `None` for anything else.
    async fn plain_name(&self, place: &EntryName) -> Option<Option<InodeId>> {
        // Another client may take the name `.snapshots` in spite of the delegation.
        (!place.name.is_catalog()).then_some(())?;
        self.check_name_free(place).ok()?;
        let found = match self.delegations.lookup_name(place).await {
            Some(None) => return Some(None),
            Some(Some(inode)) if self.queued_file(inode).is_some() => return Some(Some(inode)),
            Some(Some(inode)) => self.stat_inode(inode).await.ok()?,
            None => {
                // A lookup would recall the draft of such a writer.
                let known = self.mount.names.lock().inode_at(place);
                self.written_nodes(known).is_empty().then_some(())?;
                match self.stat_name(place).await {
                    Err(Errno::NOENT) => return Some(None),
                    found => found.ok()?,
                }
            }
        };
        let is_plain = !found.inode.is_directory() && found.links == 1;
        (is_plain && self.written_nodes(Some(found.inode)).is_empty()).then_some(Some(found.inode))
    }

    /// The attributes of a closed file that waits for its batch.
    pub(super) fn queued_file(&self, inode: InodeId) -> Option<eggs_proto::Attributes> {
        let node = self.files.nodes.get(to_node(inode))?;
        let view = node.view.lock();
        view.attributes().filter(|_| view.is_queued)
    }
}
