//! Makes the files of a restore.

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::Replace;
use eggs_proto::{AttributeChange, InodeId, InodeKind, Refusal, XattrMode};

use super::RunningRestore;
use super::names::FilePair;
use super::original::{attributes_for_copy, read_target};
use crate::error::ClientError;
use crate::namespace::RenameEntry;
use crate::tree::{EntryPath, OptionalResult as _};

fn entry_name(entry: &EntryPath) -> EntryName {
    let (dir, name) = (entry.dir, entry.name.clone());
    EntryName { dir, name }
}

impl RunningRestore<'_> {
    /// Makes a copy of the original under the name, and returns its inode.
    pub(super) async fn make_file(&self, pair: &FilePair) -> Result<InodeId, ClientError> {
        let (client, entry, frozen) = (self.client, &pair.entry, &pair.original.attributes);
        if frozen.inode.kind() == InodeKind::Symlink {
            return self.make_symlink(pair).await;
        }
        let inline_bytes_max = client.policies(entry.dir).await?.inline.inline_bytes_max;
        let is_inline = frozen.size <= inline_bytes_max.into();
        // Only files of one shard share extents, and a file begins on the shard of its directory.
        let (shard, mut place) = (frozen.inode.shard(), entry_name(entry));
        if !is_inline && shard != entry.dir.shard() {
            place.dir = self.scratch.provide(client, entry, shard).await?;
        }
        let attributes = attributes_for_copy(client, frozen);
        let mut writer = client.create(place.dir, attributes, &entry.name.to_string());
        for xattr in pair.original.xattrs(client).await? {
            writer.set_xattr(xattr).await?;
        }
        let reader = client.reader_for(frozen.inode, None, frozen.content());
        let mut copied = 0;
        if !is_inline {
            copied = writer.share_all(&reader).await?;
        } else if frozen.size > 0 {
            let bytes = reader.read_at(0, frozen.size as usize).await?;
            writer.write(&bytes).await?;
        }
        let published = writer.publish_as(&place.name, Replace::Files, AttributeChange::default());
        let inode = published.await?.inode;
        if place.dir != entry.dir {
            let (source, target) = (place, entry_name(entry));
            let entry = RenameEntry { source, target };
            client.rename(entry, Replace::Files).await?;
        }
        let mut counts = self.counts.lock();
        counts.copied_bytes += copied;
        counts.shared_bytes = counts.shared_bytes.saturating_add(frozen.size - copied);
        Ok(inode)
    }

    /// Makes a symlink or a special file.
    async fn make_symlink(&self, pair: &FilePair) -> Result<InodeId, ClientError> {
        let (client, entry, frozen) = (self.client, &pair.entry, &pair.original.attributes);
        let target = read_target(client, frozen).await?;
        let xattrs = pair.original.xattrs(client).await?;
        self.free_name(pair).await?;
        let attributes = attributes_for_copy(client, frozen);
        let made = client.symlink(entry.dir, &entry.name, &target, attributes);
        let inode = made.await?;
        for xattr in xattrs {
            client.set_xattr(inode, xattr, XattrMode::Set).await?;
        }
        Ok(inode)
    }

    /// Makes the name a hard link of `file`, which has the name `source`.
    pub(super) async fn link_file(
        &self,
        pair: &FilePair,
        source: &EntryPath,
        file: InodeId,
    ) -> Result<(), ClientError> {
        self.free_name(pair).await?;
        let (source, target) = (entry_name(source), entry_name(&pair.entry));
        match self.client.hard_link(source, target, file).await {
            // A policy that is newer than the link forbids it. The name still needs its content.
            Err(ClientError::Refused(Refusal::CrossesRetention)) => {
                self.make_file(pair).await.map(drop)
            }
            linked => linked,
        }
    }

    async fn free_name(&self, FilePair { entry, live, .. }: &FilePair) -> Result<(), ClientError> {
        if let Some(live) = live {
            let unlinked = self.client.unlink(entry.dir, &entry.name, Some(live.inode));
            unlinked.await.if_found()?;
        }
        Ok(())
    }
}
