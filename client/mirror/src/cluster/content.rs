//! Writes the content of one file or symlink into the working tree.
//!
//! A large file arrives in hidden parts, which survive an interruption. The whole file then shares
//! their extents. The comparison with the source finds parts that were left over, and removes them.

use std::ops::Range;

use eggs_client::{Client, EntryName, FileWriter, OptionalResult as _, own_attributes};
use eggs_proto::shard::Replace;
use eggs_proto::{
    AttributeChange, InodeId, InodeKind, MODE_MASK, Name, NewAttributes, SYMLINK_BYTES_MAX,
    SpecialKind, XattrMode,
};
use futures::TryStreamExt as _;

use crate::error::MirrorResult;
use crate::error::MirrorSide::Target;
use crate::node::{CHUNK_BYTES, ShownPath, TreeNode};
use crate::transfer::TransferState;

/// Larger files have larger parts.
const PARTS_MAX: u64 = 100;

pub(super) struct ContentWriter<'a> {
    pub(super) client: &'a Client,
    pub(super) transfer: &'a TransferState,
    pub(super) part_bytes: u64,
}

impl ContentWriter<'_> {
    /// A file replaces another file of its name. A symlink needs a free name.
    pub(super) async fn write_node(
        &self,
        target: &EntryName,
        path: &[Name],
        node: &TreeNode,
    ) -> MirrorResult<InodeId> {
        let facts = &node.facts;
        let is_special = SpecialKind::of_mode(facts.mode).is_some();
        let attributes = NewAttributes {
            mode: if is_special {
                facts.mode
            } else {
                facts.mode & MODE_MASK
            },
            uid: facts.uid,
            gid: facts.gid,
            mtime: Some(facts.mtime),
            atime: None,
        };
        let inode = if facts.kind() == InodeKind::File {
            self.write_file(target, path, node, attributes).await?
        } else {
            self.write_symlink(target, path, node, attributes).await?
        };
        self.transfer.count_file();
        self.transfer.count_checkpoint();
        Ok(inode)
    }

    async fn write_symlink(
        &self,
        target: &EntryName,
        path: &[Name],
        node: &TreeNode,
        attributes: NewAttributes,
    ) -> MirrorResult<InodeId> {
        let failed = || Target.failed("write", ShownPath(path));
        let (mut chunks, mut text) = (
            node.stream_content(path, 0..SYMLINK_BYTES_MAX as u64),
            Vec::new(),
        );
        while let Some(chunk) = chunks.try_next().await? {
            text.extend_from_slice(&chunk.bytes);
        }
        let made = self
            .client
            .symlink(target.dir, &target.name, &text, attributes)
            .await;
        let inode = made.map_err(failed())?;
        for xattr in &node.facts.xattrs {
            let set = self
                .client
                .set_xattr(inode, xattr.clone(), XattrMode::Set)
                .await;
            set.map_err(failed())?;
        }
        Ok(inode)
    }

    async fn write_file(
        &self,
        target: &EntryName,
        path: &[Name],
        node: &TreeNode,
        attributes: NewAttributes,
    ) -> MirrorResult<InodeId> {
        let failed = || Target.failed("write", ShownPath(path));
        let parts = Box::pin(self.write_parts(target, path, node)).await?;
        let mut writer = self
            .client
            .create(target.dir, attributes, &target.name.to_string());
        for (_, part) in &parts {
            let reader = self.client.open(*part).await.map_err(failed())?;
            Box::pin(writer.append_from(&reader, 0..reader.size()))
                .await
                .map_err(failed())?;
        }
        let rest = writer.len()..node.facts.size;
        self.append_range(&mut writer, path, node, rest).await?;
        for xattr in &node.facts.xattrs {
            writer.set_xattr(xattr.clone()).await.map_err(failed())?;
        }
        let published = writer.publish_as(&target.name, Replace::Files, AttributeChange::default());
        let inode = published.await.map_err(failed())?.inode;
        for (name, part) in &parts {
            self.client
                .unlink(target.dir, name, Some(*part))
                .await
                .map_err(failed())?;
        }
        Ok(inode)
    }

    /// Writes the parts of a large file that are missing, and returns all of them.
    async fn write_parts(
        &self,
        target: &EntryName,
        path: &[Name],
        node: &TreeNode,
    ) -> MirrorResult<Vec<(Name, InodeId)>> {
        let failed = || Target.failed("write", ShownPath(path));
        let size = node.facts.size;
        if size.checked_div(self.part_bytes).unwrap_or(0) < 2 {
            return Ok(Vec::new());
        }
        let bytes = self
            .part_bytes
            .max(size / PARTS_MAX)
            .next_multiple_of(CHUNK_BYTES);
        let tag = blake3::keyed_hash(&node.facts.digest.0, target.name.as_bytes()).to_hex();
        let mut parts = Vec::new();
        for start in (0..size / bytes).map(|number| number * bytes) {
            let name = format!(".eggsmirror-{}.{start}", &tag[..32]);
            let name = Name::new(name).expect("the name is short and plain");
            let found = self
                .client
                .lookup(target.dir, &name)
                .await
                .if_found()
                .map_err(failed())?;
            let found = found.and_then(|dentry| dentry.attributes);
            let inode = if let Some(part) = found.filter(|part| part.size == bytes) {
                part.inode
            } else {
                let mut writer = self
                    .client
                    .create(target.dir, own_attributes(0o600), "mirror");
                self.append_range(&mut writer, path, node, start..start + bytes)
                    .await?;
                let published =
                    writer.publish_as(&name, Replace::Files, AttributeChange::default());
                let inode = published.await.map_err(failed())?.inode;
                self.transfer.count_checkpoint();
                inode
            };
            parts.push((name, inode));
        }
        Ok(parts)
    }

    async fn append_range(
        &self,
        writer: &mut FileWriter,
        path: &[Name],
        node: &TreeNode,
        range: Range<u64>,
    ) -> MirrorResult<()> {
        if range.is_empty() {
            return Ok(());
        }
        let failed = || Target.failed("write", ShownPath(path));
        let (mut at, end) = (range.start, range.end);
        let mut chunks = node.stream_content(path, range);
        while let Some(chunk) = chunks.try_next().await? {
            self.transfer.pace_bytes(chunk.bytes.len()).await;
            if chunk.offset > at {
                writer
                    .write_hole(chunk.offset - at)
                    .await
                    .map_err(failed())?;
            }
            writer.write(&chunk.bytes).await.map_err(failed())?;
            at = chunk.offset + chunk.bytes.len() as u64;
        }
        if at < end {
            writer.write_hole(end - at).await.map_err(failed())?;
        }
        Ok(())
    }
}
