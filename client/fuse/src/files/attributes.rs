//! Asks the cluster about the attributes of open files, and changes them there (ADR 121).
//!
//! The kernel checks permissions by the attributes that the mount shows. So they follow other hosts
//! without the lock of the file, which a long store may hold.

use std::sync::Arc;

use eggs_client::ClientError;
use eggs_open_file::SetIdRule;
use eggs_proto::{AttributeChange, Attributes, MODE_MASK, Ownership};

use super::OpenFiles;
use super::node::{FileNode, FileState, LockedFile};
use crate::kernel::attr::now;
use crate::kernel::caller::{Caller, SET_IDS};
use crate::kernel::errno::{Errno, FsResult};

impl OpenFiles {
    /// Lets an open file follow attributes that the mount has got for another reason.
    pub(super) async fn follow_status(&self, node: &FileNode, seen: &Attributes) -> FsResult<()> {
        if node
            .shared_attributes()
            .is_some_and(|own| own.lock().is_behind(seen))
        {
            self.refresh_status(node).await?; // `seen` may be older than a `chmod` on this host
        }
        Ok(())
    }

    /// Asks the cluster for the owner, group, mode and number of names of an open file.
    pub(crate) async fn refresh_status(&self, node: &FileNode) -> FsResult<()> {
        let Some(own) = node
            .shared_attributes()
            .filter(|own| own.lock().is_published())
        else {
            return Ok(());
        };
        // An answer that overtakes the second attempt was asked for after the first one.
        for _ in 0..2 {
            let (inode, asked) = {
                let own = own.lock();
                (own.inode(), own.revision())
            };
            let current = self.mount.client.stat(inode).await?;
            if own.lock().follow_status(asked, &current) {
                break;
            }
        }
        Ok(())
    }

    /// `chmod`, `chown` and `utimensat` of an open file. Returns false if it is not loaded.
    pub(crate) async fn set_attributes(
        self: &Arc<Self>,
        who: Caller,
        node: &Arc<FileNode>,
        change: AttributeChange,
    ) -> FsResult<bool> {
        let sets_privileges = change
            .mode
            .is_some_and(|it| Ownership::privileged_bits(it) != 0);
        if sets_privileges {
            self.fetch_dirty_pages(node).await;
        }
        let Ok(mut file) = node.lock().await else {
            return Ok(false);
        };
        if change.mode.or(change.uid).or(change.gid).is_some() && file.core.differs_from_cluster() {
            self.confirm_owner(who, node, &file).await?;
        }
        // A commit clears these bits, so earlier writes have to arrive before them.
        if sets_privileges && file.core.is_published() && !file.core.is_replacement() {
            file.core.make_durable();
            file = self.run_due_steps(node, file).await?;
        }
        self.change_attributes(&file, change).await?;
        node.update_view(&mut file);
        Ok(true)
    }

    /// The kernel has checked the caller against an owner that may be a second old.
    async fn confirm_owner(&self, who: Caller, node: &FileNode, file: &LockedFile) -> FsResult<()> {
        let checked = file.attributes().uid;
        self.refresh_status(node).await?;
        let owner = file.attributes().uid;
        let is_allowed = owner == checked || [0, owner].contains(&who.identified().uid);
        is_allowed.then_some(()).ok_or(Errno::PERM)
    }

    /// The time of unsaved content is stored with it, and that of a draft is published with it.
    pub(crate) async fn change_attributes(
        &self,
        file: &FileState,
        change: AttributeChange,
    ) -> FsResult<()> {
        let client = &self.mount.client;
        let draft = file.draft.as_ref().filter(|_| !file.core.is_new());
        let mut of_draft = AttributeChange {
            atime: None,
            ..change
        };
        if file.core.unsaved().is_some() {
            of_draft.mtime = None;
        }
        let of_file = AttributeChange {
            mtime: of_draft.mtime.filter(|_| draft.is_none()),
            ..change
        };
        let mut answer = None;
        if file.keeps_attributes() {
            self.check_identity(&file.attributes().with_change(change, now()))?;
        } else if of_file != AttributeChange::default() {
            answer = Some(client.set_attributes(file.inode(), of_file).await?);
        }
        file.attributes.lock().on_change(change, answer, now());
        if let Some(draft) = draft.filter(|_| of_draft != AttributeChange::default()) {
            match client.set_attributes(draft.saved.file, of_draft).await {
                // If the draft has ended, the next one gets the attributes from the start.
                Ok(_) | Err(ClientError::Refused(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Refuses the attributes of a new file if the shard is going to refuse them at its `close`.
    pub(crate) fn check_identity(&self, new: &Attributes) -> FsResult<()> {
        let Some(identity) = self.mount.client.identity().filter(|it| it.obeys_modes()) else {
            return Ok(());
        };
        let has_foreign_group =
            Ownership::sets_group(new.mode) && !identity.gids.contains(&new.gid);
        (identity.may_own(new.uid) && !has_foreign_group)
            .then_some(())
            .ok_or(Errno::ACCES)
    }

    /// Clears the set-id bits of a file whose content is about to change. The kernel leaves this to
    /// the file system when it writes without its page cache. It does not say `who` has changed a
    /// mapped page.
    pub(crate) async fn drop_privileges(
        &self,
        who: Option<Caller>,
        node: &FileNode,
        file: &FileState,
    ) -> FsResult<SetIdRule> {
        let mode = file.attributes.lock().stored_mode();
        if mode & SET_IDS == 0 {
            return Ok(SetIdRule::Clear);
        }
        let who = who.map(|who| who.identified());
        // As on a local disk, root keeps them. But only a hidden file can tell that to the shard.
        if who.is_some_and(|who| who.uid == 0) && file.core.is_replacement() {
            return Ok(SetIdRule::Keep);
        }
        let bits = match who.is_none_or(|who| who.may_keep_setgid(file.attributes().gid)) {
            true => Ownership::privileged_bits(mode),
            false => mode & SET_IDS,
        };
        if bits != 0 {
            self.refresh_status(node).await?; // or the change could undo a recent `chmod`
            let change = AttributeChange {
                mode: Some(file.attributes.lock().stored_mode() & MODE_MASK & !bits),
                ..AttributeChange::default()
            };
            self.change_attributes(file, change).await?;
            self.mount.kernel.drop_attributes(node.id);
        }
        Ok(SetIdRule::Clear)
    }
}
