//! Writes a tree into a bucket: the files of each changed directory, and then its manifest.

use std::cell::RefCell;
use std::collections::HashMap;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use eggs_client::fold_tree;
use eggs_client::snapshot::{
    CHUNK_BYTES, ContentHasher, DigestDetail, MerkleDigest, TreeFingerprint, hash_bytes,
};
use eggs_proto::{DEPTH_MAX, InodeKind, Name};
use eggs_sync::{
    ContentReader, FormerContent, NodeRef, SyncCause, SyncError, SyncSide, TreeNode, join_name,
};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::format::{
    BlobAddress, DirectoryManifest, MANIFEST_BYTES_MAX, PendingChunk, StoredBody, StoredNode,
    digest_manifest, encode_value,
};
use super::objects::stored_body;
use super::packs::{KnownBlobs, PackWriter};
use crate::error::{MirrorResult, is_lost_entry};
use crate::{MissingEntries, TransferState};

const FILES_IN_FLIGHT: usize = 64;
/// For each file. Several of its chunks must be able to wait for uploads.
const CHUNKS_IN_FLIGHT: usize = 4;

/// Nodes with the same one can have the same body.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum BodyKey {
    File(MerkleDigest, u64),
    Symlink(MerkleDigest),
    Directory(TreeFingerprint),
}

impl BodyKey {
    const fn new(
        facts: &eggs_sync::NodeFacts,
        digest: MerkleDigest,
        detail: DigestDetail,
    ) -> Option<Self> {
        match (facts.kind(), detail) {
            (InodeKind::File, _) => Some(Self::File(digest, facts.size)),
            (InodeKind::Symlink, _) => Some(Self::Symlink(digest)),
            (InodeKind::Directory, DigestDetail::Tree(tree)) => Some(Self::Directory(tree)),
            (InodeKind::Directory, DigestDetail::None | DigestDetail::Prefix(_)) => None,
        }
    }

    fn of_node(node: &TreeNode) -> Option<Self> {
        Self::new(&node.facts, node.digest?, node.detail)
    }
}

/// Intact content of the bucket that the mirror has come across.
#[derive(Default)]
pub(super) struct KnownContent {
    bodies: RefCell<HashMap<BodyKey, StoredBody>>,
    chunks: RefCell<HashMap<(Option<MerkleDigest>, u64), PendingChunk>>,
    /// For first copies, and for spares.
    pub(super) blobs: [KnownBlobs; 2],
}

impl KnownContent {
    pub(super) fn learn_node(&self, StoredNode { facts, body, .. }: &StoredNode) {
        self.bodies
            .borrow_mut()
            .extend(BodyKey::new(facts, body.digest, body.detail).map(|key| (key, body.clone())));
    }

    pub(super) fn learn_blobs(&self, body: &StoredBody, is_intact: impl Fn(&BlobAddress) -> bool) {
        for (known, segments) in self.blobs.iter().zip([&body.segments, &body.spare]) {
            known.borrow_mut().extend(
                segments
                    .iter()
                    .filter(|it| is_intact(&it.blob))
                    .map(|it| (it.blob.hash, it.blob)),
            );
        }
    }

    pub(super) fn learn_chunk(&self, chunk: PendingChunk) {
        self.blobs[0]
            .borrow_mut()
            .extend(chunk.segments.iter().map(|it| (it.blob.hash, it.blob)));
        self.chunks
            .borrow_mut()
            .insert((chunk.file, chunk.offset), chunk);
    }
}

/// Stores one tree. That may also be a damaged one of the same bucket, which then gets whatever
/// intact content is known, and keeps its addresses for the rest.
pub(super) struct TreeSender<'a> {
    /// For first copies, and for spares.
    pub(super) packs: [PackWriter<'a>; 2],
    pub(super) known: &'a KnownContent,
    pub(super) former: Option<FormerContent>,
    pub(super) transfer: &'a TransferState,
    pub(super) missing: RefCell<MissingEntries>,
}

/// An entry to store, and what an intact snapshot of the bucket has at its path.
struct SentEntry {
    path: PathBuf,
    name: Option<Name>,
    node: NodeRef,
    old: Option<NodeRef>,
}

enum DirectoryState {
    /// It needs no new manifest, or it is lost.
    Finished(Option<StoredBody>),
    Listed(DirectoryManifest),
}

impl SentEntry {
    fn to_stored(&self, body: StoredBody) -> StoredNode {
        StoredNode {
            facts: self.node.facts.clone(),
            link_group: self.node.link_number(),
            body,
        }
    }
}

impl TreeSender<'_> {
    /// Returns `None` if even the top directory is lost.
    pub(super) async fn store_tree(
        &self,
        node: NodeRef,
        old: Option<NodeRef>,
    ) -> MirrorResult<Option<StoredNode>> {
        let enter = async |dir: SentEntry| {
            let (state, below) = Box::pin(self.store_files(&dir)).await?;
            MirrorResult::Ok(((dir, state), below))
        };
        let leave = async |(dir, state): (SentEntry, DirectoryState),
                           below: Vec<(Option<Name>, Option<StoredNode>)>| {
            let body = match state {
                DirectoryState::Finished(body) => body,
                DirectoryState::Listed(mut manifest) => {
                    manifest.extend(below.into_iter().filter_map(|(name, node)| name.zip(node)));
                    self.tolerate(Box::pin(self.store_manifest(manifest)).await, &dir.path)?
                }
            };
            let stored = body.map(|body| dir.to_stored(body));
            Ok((dir.name, stored))
        };
        Ok(Box::pin(fold_tree(
            SentEntry {
                path: ".".into(),
                name: None,
                node,
                old,
            },
            enter,
            leave,
        ))
        .await?
        .1)
    }

    fn tolerate<T>(&self, result: Result<T, SyncCause>, path: &Path) -> MirrorResult<Option<T>> {
        match result.map_err(SyncSide::Source.failed_at(path)) {
            Err(error) if is_lost_entry(&error) => {
                self.missing.borrow_mut().add_entry(path, error.cause);
                Ok(None)
            }
            // The source is a cluster, so a bucket is the target.
            Err(
                error @ SyncError {
                    cause: SyncCause::Store(_),
                    ..
                },
            ) => Err(SyncError {
                side: SyncSide::Target,
                ..error
            }
            .into()),
            result => Ok(Some(result?)),
        }
    }

    /// Returns the body of an entry if the bucket has it. Otherwise returns a file with which it
    /// may begin.
    async fn find_body(
        &self,
        SentEntry { node, old, .. }: &SentEntry,
    ) -> Result<Result<StoredBody, Option<&StoredBody>>, SyncCause> {
        let key = BodyKey::of_node(node);
        let if_equal = |other: &NodeRef| {
            stored_body(other)
                .filter(|_| key.is_some() && BodyKey::of_node(other) == key)
                .cloned()
        };
        let found = old
            .as_ref()
            .and_then(if_equal)
            .or_else(|| self.known.bodies.borrow().get(&key?).cloned());
        let mut similar = None;
        // A directory that has stayed in its place needs no search.
        if let (None, Some(former)) = (&found, &self.former)
            && !(node.is_directory() && old.is_some())
        {
            similar = former.find_similar(node).await?.map(|it| &it.node);
        }
        if let Some(found) = found.or_else(|| if_equal(similar?)) {
            return Ok(Ok(found));
        }
        for body in old.iter().chain(similar).filter_map(|it| stored_body(it)) {
            self.known.learn_blobs(body, |_| true);
        }
        Ok(Err(similar.and_then(|it| stored_body(it))))
    }

    /// Stores the files of a directory, and returns its subdirectories.
    async fn store_files(&self, dir: &SentEntry) -> MirrorResult<(DirectoryState, Vec<SentEntry>)> {
        if let Some(Ok(body)) = self.tolerate(self.find_body(dir).await, &dir.path)? {
            return Ok((DirectoryState::Finished(Some(body)), Vec::new()));
        }
        let list_both = async {
            if dir.path.iter().count() > DEPTH_MAX {
                return Err(SyncCause::TooDeep);
            }
            let old = match dir.old.as_ref().filter(|it| it.is_directory()) {
                Some(old) => old.list_entries().await,
                None => Ok(Default::default()),
            };
            // Without the old manifest, the files are sent again.
            let old = old.or_else(|cause| {
                if cause.is_outage() {
                    Err(cause)
                } else {
                    Ok(Default::default())
                }
            })?;
            Ok((old, dir.node.list_entries().await?))
        };
        let Some((mut old, new)) = self.tolerate(list_both.await, &dir.path)? else {
            return Ok((
                DirectoryState::Finished(stored_body(&dir.node).cloned()),
                Vec::new(),
            ));
        };
        let entries = new.into_iter().map(|(name, node)| SentEntry {
            path: join_name(&dir.path, &name),
            old: old.remove(&name),
            name: Some(name),
            node,
        });
        let (below, files): (Vec<_>, Vec<_>) = entries.partition(|it| it.node.is_directory());
        let store = async |file: SentEntry| {
            let stored = self.tolerate(self.store_file(&file).await, &file.path)?;
            MirrorResult::Ok(file.name.clone().zip(stored))
        };
        let stored: Vec<_> = stream::iter(files)
            .map(store)
            .buffer_unordered(FILES_IN_FLIGHT)
            .try_collect()
            .await?;
        Ok((
            DirectoryState::Listed(stored.into_iter().flatten().collect()),
            below,
        ))
    }

    async fn store_file(&self, file: &SentEntry) -> Result<StoredNode, SyncCause> {
        let prefix = match self.find_body(file).await? {
            Ok(body) => return Ok(file.to_stored(body)),
            Err(prefix) => prefix,
        };
        if let Some(mut damaged) = stored_body(&file.node).cloned() {
            for segment in &mut damaged.segments {
                segment.blob = *self.known.blobs[0]
                    .borrow()
                    .get(&segment.blob.hash)
                    .unwrap_or(&segment.blob);
            }
            return Ok(file.to_stored(damaged));
        }
        let (node, _permit) = (
            &file.node,
            self.transfer.admit_file(file.node.facts.size).await,
        );
        let is_right = |body: &StoredBody| node.digest.is_none_or(|it| it == body.digest);
        let mut body = Box::pin(self.store_content(node, prefix, node.digest)).await?;
        if !is_right(&body) {
            body = Box::pin(self.store_content(node, None, None)).await?;
        }
        if !is_right(&body) {
            self.missing
                .borrow_mut()
                .add_entry(&file.path, "the source does not match its own digest");
        }
        let stored = file.to_stored(body);
        // A restore would refuse the whole directory.
        if !stored.is_valid() {
            return Err(SyncCause::Damaged("its attributes are invalid".into()));
        }
        self.transfer.count_file();
        self.known.learn_node(&stored);
        Ok(stored)
    }

    /// Reads neither the whole chunks of `prefix`, nor those that are pending for the digest
    /// `file`.
    async fn store_content(
        &self,
        node: &TreeNode,
        prefix: Option<&StoredBody>,
        file: Option<MerkleDigest>,
    ) -> Result<StoredBody, SyncCause> {
        let (size, spare) = (node.facts.size, Vec::new());
        if node.facts.kind() == InodeKind::Symlink {
            let text = node.read_target().await?;
            return Ok(StoredBody {
                digest: hash_bytes(&text),
                detail: DigestDetail::None,
                segments: self.packs[0].store_runs(vec![(0, text)], None).await?,
                spare,
            });
        }
        let reader = &ContentReader::open(node).await?;
        let mut hasher = ContentHasher::new(size, prefix.map(|it| it.detail).unwrap_or_default());
        let mut segments = Vec::from_iter(
            prefix
                .iter()
                .flat_map(|it| &it.segments)
                .filter(|it| it.end() <= hasher.start())
                .cloned(),
        );
        // The reads come in order, for the read-ahead. Only the uploads overlap.
        let reads = stream::try_unfold(hasher.start(), async |at| {
            let Some(range) = reader.find_chunk(at..size).await? else {
                return Ok::<_, SyncCause>(None);
            };
            let (offset, end) = (range.start, range.end);
            let pending = self
                .known
                .chunks
                .borrow()
                .get(&(file, offset))
                .filter(|_| file.is_some())
                .cloned();
            let read = if pending.is_none() {
                Some(reader.read_chunk(range).await?)
            } else {
                None
            };
            let store = async move {
                let hashed = read.and_then(|read| {
                    Some((ContentHasher::hash_chunk(&read.to_bytes())?, read.runs))
                });
                let Some((hash, runs)) = hashed else {
                    return Ok::<_, SyncCause>(pending);
                };
                let mut chunk = PendingChunk {
                    file,
                    offset,
                    hash,
                    segments: Vec::new(),
                };
                chunk.segments = self.packs[0].store_runs(runs, Some(chunk.clone())).await?;
                Ok(Some(chunk))
            };
            Ok(Some((store, end)))
        });
        // All uploads end, also after a failed read: their packs have blobs of other files.
        let stored = reads
            .map(async |store| store?.await)
            .buffer_unordered(CHUNKS_IN_FLIGHT);
        let mut results: Vec<Result<Option<PendingChunk>, SyncCause>> = Vec::new();
        let mut stored = std::pin::pin!(stored);
        while let Some(result) = stored.next().await {
            match result {
                Err(cause) if cause.is_outage() => return Err(cause),
                result => results.push(result),
            }
        }
        let mut chunks = results
            .into_iter()
            .filter_map(Result::transpose)
            .collect::<Result<Vec<_>, _>>()?;
        chunks.sort_by_key(|it| it.offset);
        for chunk in chunks {
            hasher.add_chunk(chunk.offset, Some(chunk.hash));
            segments.extend(chunk.segments);
        }
        let (digest, detail) = hasher.finish();
        Ok(StoredBody {
            digest,
            detail,
            segments,
            spare,
        })
    }

    async fn store_manifest(
        &self,
        mut manifest: DirectoryManifest,
    ) -> Result<StoredBody, SyncCause> {
        manifest.sort_by(|a, b| a.0.cmp(&b.0));
        let (bytes, (digest, detail)) = (
            Bytes::from(encode_value(&manifest)),
            digest_manifest(&manifest),
        );
        if bytes.len() as u64 > MANIFEST_BYTES_MAX {
            return Err(SyncCause::NotKept(
                "this directory, whose list exceeds 256 MiB; spread it over subdirectories".into(),
            ));
        }
        let mut copies = [Vec::new(), Vec::new()];
        for (piece, number) in bytes.chunks(CHUNK_BYTES as usize).zip(0..) {
            for (segments, packs) in copies.iter_mut().zip(&self.packs) {
                segments.extend(
                    packs
                        .store_runs(vec![(number * CHUNK_BYTES, bytes.slice_ref(piece))], None)
                        .await?,
                );
            }
        }
        let [segments, spare] = copies;
        Ok(StoredBody {
            digest,
            detail,
            segments,
            spare,
        })
    }
}
