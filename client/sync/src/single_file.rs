//! Copies one file. The copy has its mode, its ACL and its time, and belongs to the user of this
//! process.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use eggs_client::snapshot::CHUNK_BYTES;
use eggs_client::{Client, EntryPath, Replace};
use eggs_proto::{
    AclKind, AttributeChange, Attributes, InodeId, InodeKind, MODE_MASK, Name, NewAttributes,
    PosixAcl,
};

use crate::SyncSide::{Source, Target};
use crate::node::to_name;
use crate::owners::{OwnerRights, SET_ID_BITS, is_acl};
use crate::source::run_blocking;
use crate::target::{NewFile, ScratchDirectories};
use crate::top::SyncRun;
use crate::{SyncError, SyncEvent, Synchronizer, TreeNode};

/// Bytes of each read from a stream.
const STREAM_BYTES: usize = 1 << 20;

/// The result of copying one file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopiedFile {
    /// The copy, if it is in a cluster.
    pub inode: Option<InodeId>,
    /// Its size in bytes.
    pub size: u64,
    /// Bytes that an earlier, interrupted copy had already stored.
    pub resumed_bytes: u64,
    pub(crate) shared_bytes: u64,
}

impl Synchronizer<'_> {
    /// Uploads a local file, a device or a pipe. A retry resumes a large file.
    pub async fn upload_file(
        &self,
        client: &Client,
        local: &Path,
        target: &EntryPath,
    ) -> Result<CopiedFile, SyncError> {
        let source = TreeNode::open_local(local).map_err(Source.failed_at(local))?;
        // Files of `/proc` and `/sys` have no blocks, and do not tell their size.
        let is_virtual = local
            .metadata()
            .is_ok_and(|it| it.blocks() == 0 && it.len() <= 1 << 16);
        if source.facts.kind() == InodeKind::File
            && (!is_virtual || source.facts.xattrs.iter().any(is_acl))
        {
            return self.copy_to_cluster(client, &source, local, target).await;
        }
        let mut attributes = OwnerRights::only_own()
            .choose_facts(&source.facts, None)
            .to_attributes();
        (attributes.mode, attributes.umask) = (attributes.mode & MODE_MASK, Some(0));
        attributes
            .mtime
            .take_if(|_| source.facts.kind() != InodeKind::File);
        let stream = tokio::fs::File::open(local)
            .await
            .map_err(Source.failed_at(local))?;
        self.upload_stream(client, (stream.into_std().await, local), attributes, target)
            .await
    }

    /// Uploads an open stream, which errors name by its path. Such an upload cannot resume.
    pub async fn upload_stream(
        &self,
        client: &Client,
        (mut stream, path): (File, &Path),
        attributes: NewAttributes,
        target: &EntryPath,
    ) -> Result<CopiedFile, SyncError> {
        let mut writer = client.create(target.dir, attributes, &target.name.to_string());
        let upload = async {
            let (mut buffer, mut count) = (vec![0; STREAM_BYTES], 1);
            while count > 0 {
                let read = run_blocking(move || Ok((stream.read(&mut buffer)?, stream, buffer)));
                (count, stream, buffer) = read.await.map_err(Source.failed_at(path))?;
                writer
                    .write(&buffer[..count])
                    .await
                    .map_err(Target.failed_at(&target.path))?;
                (self.on_event)(SyncEvent::Transferred(count as u64));
            }
            let published =
                writer.publish_as(&target.name, Replace::Files, AttributeChange::default());
            published.await.map_err(Target.failed_at(&target.path))
        };
        let (published, size) = (Box::pin(upload).await, writer.len());
        if published.is_err() {
            let _or_it_expires = Box::pin(writer.abort()).await;
        }
        Ok(CopiedFile {
            inode: Some(published?.inode),
            size,
            ..CopiedFile::default()
        })
    }

    /// Copies a regular file within a cluster. Errors call it `path`.
    pub async fn copy_file(
        &self,
        client: &Client,
        source: Attributes,
        path: &Path,
        target: &EntryPath,
    ) -> Result<CopiedFile, SyncError> {
        self.copy_to_cluster(
            client,
            &TreeNode::of_attributes(client, source),
            path,
            target,
        )
        .await
    }

    async fn copy_to_cluster(
        &self,
        client: &Client,
        source: &TreeNode,
        path: &Path,
        target: &EntryPath,
    ) -> Result<CopiedFile, SyncError> {
        let dir = Box::pin(client.stat(target.dir))
            .await
            .map_err(Target.failed_at(&target.path))?;
        self.write_single(
            source,
            (&TreeNode::of_attributes(client, dir), &target.name),
            [path, &target.path],
        )
        .await
    }

    /// Downloads a file, which errors call `path`. If `local` is a symlink, its target is replaced.
    /// A device or a pipe is written to. A retry resumes a large file.
    pub async fn download_file(
        &self,
        client: &Client,
        source: Attributes,
        path: &Path,
        local: &Path,
    ) -> Result<CopiedFile, SyncError> {
        if !is_written_in_place(local) {
            let real = local.canonicalize().unwrap_or_else(|_| local.to_owned());
            let dir =
                TreeNode::open_local(&real.with_file_name(".")).map_err(Target.failed_at(local))?;
            let name =
                to_name(real.file_name().unwrap_or_default()).map_err(Target.failed_at(local))?;
            // The content of the cluster must not gain the rights of the local user.
            let mode = source.mode & !SET_ID_BITS;
            return self
                .write_single(
                    &TreeNode::of_attributes(client, Attributes { mode, ..source }),
                    (&dir, &name),
                    [path, local],
                )
                .await;
        }
        let reader = Box::pin(client.open(source.inode))
            .await
            .map_err(Source.failed_at(path))?;
        // A regular file in `/dev/fd` is one that a shell writes to, perhaps with content.
        let mut stream = File::options()
            .append(true)
            .open(local)
            .map_err(Target.failed_at(local))?;
        for offset in (0..reader.size()).step_by(CHUNK_BYTES as usize) {
            let bytes = Box::pin(reader.read_at(offset, CHUNK_BYTES as usize))
                .await
                .map_err(Source.failed_at(path))?;
            stream.write_all(&bytes).map_err(Target.failed_at(local))?;
            (self.on_event)(SyncEvent::Transferred(bytes.len() as u64));
        }
        Ok(CopiedFile {
            size: reader.size(),
            ..CopiedFile::default()
        })
    }

    async fn write_single(
        &self,
        source: &TreeNode,
        (dir, name): (&TreeNode, &Name),
        paths: [&Path; 2],
    ) -> Result<CopiedFile, SyncError> {
        if source.facts.kind() != InodeKind::File {
            return Err(Source.failed_at(paths[0])(std::io::Error::other(
                "it is a pipe, a socket or a device",
            )));
        }
        let run = SyncRun::new(self, OwnerRights::only_own(), paths);
        let mut wanted = run.choose_facts(source, None);
        // Without the ACL, the group would get the rights of the mask.
        wanted.facts.xattrs.retain(is_acl);
        if let Some(place) = source.in_cluster() {
            let acl = place
                .client()
                .fetch_acl(&place.attributes, AclKind::Access)
                .await
                .map_err(Source.failed_at(paths[0]))?;
            wanted
                .facts
                .xattrs
                .extend(PosixAcl::decode(&acl.0).and_then(|it| it.to_xattr(AclKind::Access)));
        }
        (wanted.kept_uid, wanted.kept_gid, wanted.inherits) = (None, None, true);
        let new = NewFile {
            dir,
            name,
            source,
            wanted,
            scratch: &ScratchDirectories::default(),
        };
        Box::pin(run.write_file(&new))
            .await
            .map_err(|fault| run.locate_fault(fault, Path::new("")))
    }
}

/// Returns true for what a rename would destroy: devices, pipes, and names of open files.
fn is_written_in_place(target: &Path) -> bool {
    let open = ["/dev/fd", "/dev/stdout", "/dev/stderr", "/proc"];
    target
        .metadata()
        .is_ok_and(|it| !it.is_file() && !it.is_dir())
        || open.iter().any(|name| target.starts_with(name))
}
