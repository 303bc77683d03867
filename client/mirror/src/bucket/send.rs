//! Writes a snapshot into a bucket: files, then directories from the bottom up, then its record.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use eggs_proto::Name;
use eggs_proto::snapshot::MerkleDigest;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::PutMode;
use parking_lot::Mutex;

use super::format::{
    BlobAddress, DirectoryManifest, MANIFEST_BYTES_MAX, PACKS, PENDING, PackId, SnapshotRecord,
    StoredNode, StoredSegment, digest_manifest, encode_value,
};
use super::objects::{object_path, parse_pack};
use super::packs::PackWriter;
use super::{MirrorBucket, RECORDS_IN_FLIGHT, visit_nodes};
use crate::changes::{DirectoryChange, compare_trees};
use crate::error::{MirrorError, MirrorResult};
use crate::node::{CHUNK_BYTES, ContentChunk, ContentHasher, ShownPath, TreeNode, join_path};
use crate::source::SnapshotSummary;
use crate::transfer::TransferState;

const DIRECTORIES_IN_FLIGHT: usize = 16;
const FILES_IN_FLIGHT: usize = 64;
/// For each file. Several of its chunks must be able to wait for uploads.
const CHUNKS_IN_FLIGHT: usize = 4;

/// A directory whose files are stored. Its subdirectories have no segments yet.
struct UnsentDirectory {
    path: Vec<Name>,
    manifest: DirectoryManifest,
    digest: MerkleDigest,
}

struct SnapshotSender<'a> {
    packs: PackWriter<'a>,
    transfer: &'a TransferState,
    /// The content that the bucket has, so that the mirror need not even read it.
    files: Mutex<HashMap<MerkleDigest, Vec<StoredSegment>>>,
    /// The segments of the manifests whose parents are still open.
    manifests: Mutex<HashMap<Vec<Name>, Vec<StoredSegment>>>,
    /// The packs that the snapshot needs, with their least sizes.
    needed: Mutex<HashMap<PackId, u64>>,
}

impl MirrorBucket {
    pub(crate) async fn receive_snapshot(
        &self,
        origin: &str,
        summary: &SnapshotSummary,
        root: &TreeNode,
        transfer: &TransferState,
    ) -> MirrorResult<()> {
        let sender = SnapshotSender {
            packs: PackWriter::new(&self.objects, transfer),
            transfer,
            files: Mutex::default(),
            manifests: Mutex::default(),
            needed: Mutex::default(),
        };
        let resumed = self.learn_content(&sender).await?;
        self.write_marker(origin).await?;
        let record = SnapshotRecord {
            name: summary.name.clone(),
            created: summary.created,
            files: summary.files,
            bytes: summary.bytes,
            root: to_stored(root, sender.store_tree(root).await?),
        };
        sender.packs.finish().await?;
        // Another process may have deleted a snapshot whose packs this one uses.
        let (sizes, needed) = (self.list_packs().await?, sender.needed.into_inner());
        for (pack, end) in &needed {
            self.check_pack(&sizes, *pack, *end)?;
        }
        let (path, payload) = (
            self.record_path(&record.name),
            self.objects.seal_record(&record),
        );
        if !self
            .objects
            .write_object(&path, payload, PutMode::Create)
            .await?
        {
            let other = self.read_snapshot(&path).await?;
            if other.is_none_or(|other| other.root.facts.digest != root.facts.digest) {
                return Err(MirrorError::NameTaken(record.name));
            }
        }
        let pending = self.objects.list_folder(PENDING).await?;
        let settled = pending.iter().filter_map(parse_pack);
        let settled = settled.filter(|pack| needed.contains_key(pack) || resumed.contains(pack));
        self.objects
            .delete_objects(settled.map(|pack| object_path(PENDING, pack)).collect())
            .await
    }

    /// Tells the sender the content of the newest snapshot and of interrupted attempts. Returns the
    /// packs of these attempts.
    async fn learn_content(&self, sender: &SnapshotSender<'_>) -> MirrorResult<HashSet<PackId>> {
        let (newest, sizes) = (self.read_snapshots().await?.pop(), self.list_packs().await?);
        if let Some((_, root)) = newest {
            visit_nodes(vec![root], |facts, segments| {
                for StoredSegment { blob, .. } in segments {
                    self.check_pack(&sizes, blob.pack, blob.end())?;
                    sender.packs.learn_blob(*blob);
                }
                if !facts.is_directory() {
                    sender.files.lock().insert(facts.digest, segments.to_vec());
                }
                Ok(())
            })
            .await?;
        }
        let pending = self.objects.list_folder(PENDING).await?;
        let lists = stream::iter(&pending)
            .map(|list| self.objects.read_record::<Vec<BlobAddress>>(&list.location));
        let mut lists = lists.buffer_unordered(RECORDS_IN_FLIGHT);
        while let Some(list) = lists.try_next().await? {
            // The mirror sends the blobs of a damaged list, or of a missing pack, again.
            for blob in list.flatten().unwrap_or_default() {
                if sizes
                    .get(&blob.pack)
                    .is_some_and(|size| *size >= blob.end())
                {
                    sender.packs.learn_blob(blob);
                }
            }
        }
        Ok(pending.iter().filter_map(parse_pack).collect())
    }

    /// The size of each pack.
    pub(super) async fn list_packs(&self) -> MirrorResult<HashMap<PackId, u64>> {
        let packs = self.objects.list_folder(PACKS).await?;
        Ok(packs
            .iter()
            .filter_map(|pack| Some((parse_pack(pack)?, pack.size)))
            .collect())
    }

    fn check_pack(&self, sizes: &HashMap<PackId, u64>, pack: PackId, end: u64) -> MirrorResult<()> {
        match sizes.get(&pack) {
            None => Err(self.objects.damaged_pack(pack, "it is missing")),
            Some(size) if *size < end => Err(self.objects.damaged_pack(pack, "it is too short")),
            Some(_) => Ok(()),
        }
    }
}

impl SnapshotSender<'_> {
    /// Returns the segments of the root's manifest.
    async fn store_tree(&self, root: &TreeNode) -> MirrorResult<Vec<StoredSegment>> {
        let open = compare_trees(None, root).map_ok(|listing| self.store_files(listing));
        let open = open.try_buffer_unordered(DIRECTORIES_IN_FLIGHT);
        let mut open: Vec<_> = open
            .try_filter_map(|dir| std::future::ready(Ok(dir)))
            .try_collect()
            .await?;
        open.sort_by_key(|dir| std::cmp::Reverse(dir.path.len()));
        for dir in open {
            self.store_manifest(dir).await?;
        }
        Ok(self.take_manifest(&[]))
    }

    /// Returns the directory if its manifest has to wait for those of its subdirectories.
    async fn store_files(&self, listing: DirectoryChange) -> MirrorResult<Option<UnsentDirectory>> {
        let DirectoryChange {
            path, new, entries, ..
        } = listing;
        let store = |(name, node): (Name, TreeNode)| {
            let path = join_path(&path, &name);
            async move {
                let segments = self.store_content(&path, &node).await?;
                MirrorResult::Ok((name, to_stored(&node, segments)))
            }
        };
        let entries = entries
            .into_iter()
            .filter_map(|entry| Some((entry.name, entry.new?)));
        let stored = stream::iter(entries)
            .map(store)
            .buffer_unordered(FILES_IN_FLIGHT);
        let mut manifest: DirectoryManifest = stored.try_collect().await?;
        manifest.sort_by(|a, b| a.0.cmp(&b.0));
        let dir = UnsentDirectory {
            path,
            manifest,
            digest: new.facts.digest,
        };
        if dir
            .manifest
            .iter()
            .any(|(_, node)| node.facts.is_directory())
        {
            return Ok(Some(dir));
        }
        self.store_manifest(dir).await.map(|()| None)
    }

    async fn store_content(
        &self,
        path: &[Name],
        node: &TreeNode,
    ) -> MirrorResult<Vec<StoredSegment>> {
        if node.facts.is_directory() {
            return Ok(Vec::new());
        }
        let known = self.files.lock().get(&node.facts.digest).cloned();
        // A file with holes may have the digest of a symlink, which cannot have any.
        if let Some(segments) = known.filter(|known| to_stored(node, known.clone()).is_valid()) {
            return Ok(self.note_needed(segments));
        }
        let _permit = self.transfer.admit_file(node.facts.size).await;
        let mut hasher = ContentHasher::default();
        let chunks = node
            .stream_content(path, 0..u64::MAX)
            .inspect_ok(|chunk| hasher.add_chunk(chunk));
        let stored = chunks.map_ok(|chunk| self.store_chunk(chunk));
        let mut segments: Vec<_> = stored
            .try_buffer_unordered(CHUNKS_IN_FLIGHT)
            .try_collect()
            .await?;
        segments.sort_by_key(|segment| segment.offset);
        if !hasher.matches_node(&node.facts) {
            return Err(MirrorError::SourceDiffers(ShownPath(path).to_string()));
        }
        self.transfer.count_file();
        self.files
            .lock()
            .insert(node.facts.digest, segments.clone());
        Ok(self.note_needed(segments))
    }

    async fn store_chunk(&self, chunk: ContentChunk) -> MirrorResult<StoredSegment> {
        let blob = self.packs.store_blob(chunk.bytes).await?;
        Ok(StoredSegment {
            offset: chunk.offset,
            blob,
        })
    }

    async fn store_manifest(&self, mut dir: UnsentDirectory) -> MirrorResult<()> {
        for (name, node) in &mut dir.manifest {
            if node.facts.is_directory() {
                node.segments = self.take_manifest(&join_path(&dir.path, name));
            }
        }
        let shown = || ShownPath(&dir.path).to_string();
        // A restore makes the same checks. The operator should learn of a problem now.
        let is_valid = dir.manifest.iter().all(|(_, node)| node.is_valid());
        if !is_valid || digest_manifest(&dir.manifest) != dir.digest {
            return Err(MirrorError::SourceDiffers(shown()));
        }
        let bytes = Bytes::from(encode_value(&dir.manifest));
        if bytes.len() as u64 > MANIFEST_BYTES_MAX {
            return Err(MirrorError::TooLarge {
                what: format!("the directory {}", shown()),
                limit: "the list of its entries exceeds 256 MiB; spread them over subdirectories",
            });
        }
        let mut segments = Vec::new();
        for piece in bytes.chunks(CHUNK_BYTES as usize) {
            let offset = segments.last().map_or(0, StoredSegment::end);
            let bytes = bytes.slice_ref(piece);
            segments.push(self.store_chunk(ContentChunk { offset, bytes }).await?);
        }
        self.manifests
            .lock()
            .insert(dir.path, self.note_needed(segments));
        Ok(())
    }

    fn take_manifest(&self, path: &[Name]) -> Vec<StoredSegment> {
        let segments = self.manifests.lock().remove(path);
        segments.expect("deeper directories are stored first")
    }

    fn note_needed(&self, segments: Vec<StoredSegment>) -> Vec<StoredSegment> {
        let mut needed = self.needed.lock();
        for StoredSegment { blob, .. } in &segments {
            let end = needed.entry(blob.pack).or_default();
            *end = blob.end().max(*end);
        }
        segments
    }
}

fn to_stored(node: &TreeNode, segments: Vec<StoredSegment>) -> StoredNode {
    StoredNode {
        facts: node.facts.clone(),
        link_group: node.link_group,
        segments,
    }
}
