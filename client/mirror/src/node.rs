//! A file or directory of a snapshot, in a cluster or in a bucket.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use eggs_client::snapshot::full_mode;
use eggs_client::{Client, ClientError, FileReader, SeekTarget};
use eggs_proto::shard::FrozenInode;
use eggs_proto::snapshot::MerkleDigest;
use eggs_proto::{
    Attributes, FileTime, InodeId, InodeKind, Name, Refusal, SPECIAL_MASK, SpecialKind, Xattr,
};
use futures::stream::{self, LocalBoxStream};
use futures::{StreamExt as _, TryFutureExt as _, TryStreamExt as _};
use serde::{Deserialize, Serialize};

use crate::bucket::{BucketObjects, StoredSegment};
use crate::error::{MirrorResult, MirrorSide};

/// The extended attribute that marks a working tree. It belongs to no copy.
pub(crate) const MARKER_XATTR: &str = "user.eggsfs.mirror";
/// Content moves in chunks, which end at multiples of this size.
pub(crate) const CHUNK_BYTES: u64 = 4 << 20;

const DIRECTORY_TYPE: u32 = 0o040_000;
const FILE_TYPE: u32 = 0o100_000;

/// What a copy has to preserve. Buckets store it, so its fields are part of their format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeFacts {
    /// As `st_mode`, with the type.
    pub(crate) mode: u32,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) mtime: FileTime,
    /// Zero for all but regular files.
    pub(crate) size: u64,
    pub(crate) xattrs: Vec<Xattr>,
    pub(crate) digest: MerkleDigest,
}

impl NodeFacts {
    pub(crate) fn of_inode(
        inode: &Attributes,
        mut xattrs: Vec<Xattr>,
        digest: MerkleDigest,
    ) -> Self {
        xattrs.retain(|xattr| xattr.name.as_bytes() != MARKER_XATTR.as_bytes());
        let is_file = inode.inode.kind() == InodeKind::File;
        Self {
            mode: full_mode(inode),
            uid: inode.uid,
            gid: inode.gid,
            mtime: inode.mtime,
            size: if is_file { inode.size } else { 0 },
            xattrs,
            digest,
        }
    }

    /// Special files count as symlinks, as they do in a shard.
    pub(crate) const fn kind(&self) -> InodeKind {
        match self.mode & SPECIAL_MASK {
            DIRECTORY_TYPE => InodeKind::Directory,
            FILE_TYPE => InodeKind::File,
            _ => InodeKind::Symlink,
        }
    }

    pub(crate) fn is_directory(&self) -> bool {
        self.kind() == InodeKind::Directory
    }

    /// Compares all but the content.
    pub(crate) fn has_attributes_of(&self, other: &Self) -> bool {
        (self.mode, self.uid, self.gid, self.mtime)
            == (other.mode, other.uid, other.gid, other.mtime)
            && self.xattrs == other.xattrs
    }
}

/// Where the content of a node is.
#[derive(Clone)]
pub(crate) enum NodePlace {
    Frozen(SideClient, InodeId),
    Stored(Arc<BucketObjects>, Vec<StoredSegment>),
}

/// A client, and the side that its errors name.
#[derive(Clone)]
pub(crate) struct SideClient {
    pub(crate) client: Client,
    pub(crate) side: MirrorSide,
}

/// A file or directory of a snapshot.
#[derive(Clone)]
pub(crate) struct TreeNode {
    pub(crate) facts: NodeFacts,
    /// The names of one file have the same number. `None` if the file has one name.
    pub(crate) link_group: Option<u64>,
    pub(crate) place: NodePlace,
}

/// Bytes of a file. What lies between two chunks is a hole.
pub(crate) struct ContentChunk {
    pub(crate) offset: u64,
    pub(crate) bytes: Bytes,
}

impl SideClient {
    /// Converts an inode of a snapshot whose digest is known.
    pub(crate) fn to_node(&self, frozen: FrozenInode) -> MirrorResult<TreeNode> {
        let inode = frozen.attributes.inode;
        // Only a snapshot that is being released loses digests.
        let gone = || self.side.failed("read", "a snapshot")(Refusal::NoSnapshot.into());
        let digest = frozen.digest.ok_or_else(gone)?;
        let has_links = !inode.is_directory() && frozen.attributes.links > 1;
        Ok(TreeNode {
            facts: NodeFacts::of_inode(&frozen.attributes, frozen.xattrs, digest),
            link_group: has_links.then(|| frozen.source.get()),
            place: NodePlace::Frozen(self.clone(), inode),
        })
    }

    pub(crate) async fn describe_root(&self, root: InodeId) -> MirrorResult<FrozenInode> {
        let found = self.client.describe_frozen(&[root]).await;
        let found = found.and_then(|mut all| all.pop().ok_or(Refusal::NoSnapshot.into()));
        found.map_err(self.side.failed("read", "a snapshot"))
    }
}

impl TreeNode {
    /// The entries of a directory.
    pub(crate) async fn list_entries(&self) -> MirrorResult<BTreeMap<Name, Self>> {
        match &self.place {
            NodePlace::Frozen(cluster, dir) => {
                let entries = cluster.client.list_frozen(*dir).await;
                let entries = entries.map_err(cluster.side.failed("list", "a snapshot"))?;
                let convert = |(name, frozen)| Ok((name, cluster.to_node(frozen)?));
                entries.into_iter().map(convert).collect()
            }
            NodePlace::Stored(objects, segments) => {
                objects.read_manifest(segments, self.facts.digest).await
            }
        }
    }

    /// The chunks of a range of a file, in order. A symlink has its target as its content.
    pub(crate) fn stream_content<'a>(
        &'a self,
        path: &'a [Name],
        range: Range<u64>,
    ) -> LocalBoxStream<'a, MirrorResult<ContentChunk>> {
        let (cluster, inode) = match &self.place {
            NodePlace::Stored(objects, segments) => {
                return objects.stream_segments(segments, range);
            }
            NodePlace::Frozen(cluster, inode) => (cluster, *inode),
        };
        let chunks = if inode.kind() == InodeKind::Symlink {
            let target = read_target(&cluster.client, inode, self.facts.mode);
            stream::once(target.map_ok(|bytes| ContentChunk { offset: 0, bytes })).boxed_local()
        } else {
            let opened = cluster.client.open(inode);
            let chunks = opened.map_ok(move |reader| stream_chunks(reader, range));
            chunks.try_flatten_stream().boxed_local()
        };
        let failed = move |error| cluster.side.failed("read", ShownPath(path))(error);
        chunks.map_err(failed).boxed_local()
    }
}

/// The target of a special file is its device number, which a shard shows as its size.
async fn read_target(client: &Client, inode: InodeId, mode: u32) -> Result<Bytes, ClientError> {
    match SpecialKind::of_mode(mode) {
        Some(_) => Ok(client.stat(inode).await?.size.to_string().into()),
        None => client.read_link(inode).await.map(Bytes::from),
    }
}

fn stream_chunks(
    reader: Arc<FileReader>,
    range: Range<u64>,
) -> LocalBoxStream<'static, Result<ContentChunk, ClientError>> {
    let end = range.end.min(reader.size());
    // The state is the rest of a run of data between two holes.
    let chunks = stream::try_unfold(range.start..range.start, move |mut run| {
        let reader = reader.clone();
        async move {
            if run.is_empty() && run.start < end {
                let start = reader
                    .seek(run.start, SeekTarget::Data)
                    .await?
                    .unwrap_or(end);
                run = start..reader.seek(start, SeekTarget::Hole).await?.unwrap_or(end);
            }
            let offset = run.start;
            if offset >= end {
                return Ok(None);
            }
            let stop = (offset + 1)
                .next_multiple_of(CHUNK_BYTES)
                .min(run.end)
                .min(end);
            let bytes = reader.read_at(offset, (stop - offset) as usize).await?;
            Ok(Some((ContentChunk { offset, bytes }, stop..run.end)))
        }
    });
    chunks.boxed_local()
}

/// Computes the digest of a file from its chunks.
#[derive(Default)]
pub(crate) struct ContentHasher(blake3::Hasher);

impl ContentHasher {
    pub(crate) fn add_chunk(&mut self, chunk: &ContentChunk) {
        self.add_zeros(chunk.offset);
        self.0.update(&chunk.bytes);
    }

    pub(crate) fn matches_node(mut self, facts: &NodeFacts) -> bool {
        self.add_zeros(facts.size);
        *self.0.finalize().as_bytes() == facts.digest.0
    }

    fn add_zeros(&mut self, end: u64) {
        static ZEROS: [u8; 1 << 16] = [0; 1 << 16];
        while let Some(rest @ 1..) = end.checked_sub(self.0.count()) {
            self.0
                .update(&ZEROS[..rest.min(ZEROS.len() as u64) as usize]);
        }
    }
}

/// Shows a path from the root of a snapshot, without control characters.
pub(crate) struct ShownPath<'a>(pub(crate) &'a [Name]);

impl fmt::Display for ShownPath<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(".")?;
        let mut names = self.0.iter();
        names.try_for_each(|name| write!(f, "/{}", name.to_string().escape_debug()))
    }
}

/// The path of an entry of a directory.
pub(crate) fn join_path(dir: &[Name], name: &Name) -> Vec<Name> {
    dir.iter().chain([name]).cloned().collect()
}
