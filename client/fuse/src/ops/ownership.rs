//! Open files follow the owner, group and mode that other hosts set (ADR 103).
//!
//! The kernel checks permissions by the attributes that the mount shows. So these must come from
//! the cluster, also while the content comes from this host.
//!
//! The mount also clears set-id bits that the writer of its content has not seen. If it learns of
//! them only from the reply to a commit, they stay until its next request.

use eggs_client::ClientError;
use eggs_proto::{AttributeChange, Attributes, MODE_MASK, Ownership, Refusal};

use crate::file_system::FileSystem;
use crate::files::node::{FileNode, FileState};
use crate::kernel::caller::SET_IDS;
use crate::kernel::errno::FsResult;

impl FileSystem {
    /// Lets an open file follow attributes that the mount has got without locking it.
    pub(super) async fn follow_ownership(
        &self,
        node: &FileNode,
        seen: &Attributes,
    ) -> FsResult<()> {
        let own = node.view.lock().attributes;
        if own.is_none_or(|own| Ownership::from(&own) == Ownership::from(seen)) {
            return Ok(());
        }
        // `seen` may be older than a `chmod` on this host.
        self.reload_ownership(node, &mut *node.lock().await?).await
    }

    /// Asks the cluster for the owner, group and mode of a locked file.
    pub(super) async fn reload_ownership(
        &self,
        node: &FileNode,
        file: &mut FileState,
    ) -> FsResult<()> {
        if !file.core.is_shown() {
            return Ok(());
        }
        let mut current = self.stat_inode(file.attributes.inode).await?;
        if file.core.differs_from_cluster() {
            self.clear_unseen_set_ids(&file.attributes, &mut current)
                .await?;
        }
        file.attributes = Attributes {
            ctime: file.attributes.ctime.max(current.ctime),
            ..with_ownership(file.attributes, &current)
        };
        node.update_view(file);
        Ok(())
    }

    /// Clears the set-id bits of a file that gets content from this host, unless the bits, the
    /// owner and the group are those that its writer has `known`.
    pub(crate) async fn clear_unseen_set_ids(
        &self,
        known: &Attributes,
        current: &mut Attributes,
    ) -> Result<(), ClientError> {
        let privileges = |of: &Attributes| (of.mode & SET_IDS, of.uid, of.gid);
        if current.mode & SET_IDS == 0 || privileges(current) == privileges(known) {
            return Ok(());
        }
        let change = AttributeChange {
            mode: Some(current.mode & MODE_MASK & !SET_IDS),
            ..AttributeChange::default()
        };
        match self.client.set_attributes(current.inode, change).await {
            Ok(changed) => (current.mode, current.ctime) = (changed.mode, changed.ctime),
            // Then the shard also refuses the content, because the identity is not the owner.
            Err(ClientError::Refused(Refusal::Denied(_))) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

/// Returns `attributes` with the owner, group and mode of `other`.
pub(super) const fn with_ownership(attributes: Attributes, other: &Attributes) -> Attributes {
    Attributes {
        uid: other.uid,
        gid: other.gid,
        mode: other.mode,
        ..attributes
    }
}
