//! Reads and writes the objects of a bucket.
//!
//! **Invariant:** no byte leaves this module before it has matched its keyed hash, except the
//! marker's. No read takes more memory than its limit, whatever the store sends.

use std::any::Any;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use eggs_proto::hex::{from_hex, to_hex};
use eggs_sync::{
    DirectoryListing, FileLinks, NodePlace, NodeRef, StoredContent, SyncCause, TreeNode,
};
use futures::future::LocalBoxFuture;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use object_store::{GetOptions, ObjectMeta, ObjectStore, PutMode, PutPayload};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;

use super::format::{
    BlobAddress, DirectoryManifest, ObjectId, PACKS, RECORD_BYTES_MAX, StoredBody, StoredNode,
    StoredSegment, decode_manifest, decode_value, encode_value,
};
use super::key::{BucketKey, HashPurpose};
use crate::error::{MirrorError, MirrorResult};

/// Blobs of one manifest that are fetched at once.
const BLOBS_IN_FLIGHT: usize = 4;
/// The most objects in one folder: 256 TiB in full packs.
const LISTED_OBJECTS_MAX: usize = 16 << 20;
/// The chunks of manifests that are read at once. The largest manifest has 64.
const MANIFEST_CHUNKS_MAX: usize = 64;

/// A prefix of a bucket, and its key.
pub(crate) struct BucketObjects {
    store: Arc<dyn ObjectStore>,
    pub(super) address: String,
    pub(super) key: BucketKey,
    manifest_chunks: Semaphore,
}

pub(super) fn object_path(folder: &str, name: impl AsRef<[u8]>) -> Path {
    format!("{folder}/{}", to_hex(name)).into()
}

/// Runs work that takes milliseconds on another thread.
pub(super) async fn compute_aside<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    let done = tokio::task::spawn_blocking(work).await;
    done.expect("the work does not panic")
}

impl BucketObjects {
    pub(super) fn new(store: Arc<dyn ObjectStore>, address: String, key: BucketKey) -> Self {
        let manifest_chunks = Semaphore::new(MANIFEST_CHUNKS_MAX);
        Self {
            store,
            address,
            key,
            manifest_chunks,
        }
    }

    pub(super) fn show_object(&self, path: &Path) -> String {
        format!("{}/{path}", self.address)
    }

    fn request_error(&self, verb: &str, path: &Path, source: object_store::Error) -> MirrorError {
        MirrorError::Bucket {
            action: format!("{verb} {}", self.show_object(path)),
            source: Box::new(source),
        }
    }

    pub(super) fn damaged_pack(&self, pack: ObjectId, problem: &str) -> SyncCause {
        SyncCause::Damaged(format!(
            "{} is damaged: {problem}",
            self.show_object(&object_path(PACKS, pack))
        ))
    }

    pub(super) async fn is_empty(&self) -> MirrorResult<bool> {
        let first = self.store.list(None).try_next().await;
        Ok(first
            .map_err(|error| self.request_error("list", &Path::ROOT, error))?
            .is_none())
    }

    /// Lists the objects that a mirror can have named.
    pub(super) async fn list_folder(
        &self,
        folder: &str,
    ) -> MirrorResult<BTreeMap<ObjectId, ObjectMeta>> {
        let path = Path::from(folder);
        let objects = self
            .store
            .list(Some(&path))
            .take(LISTED_OBJECTS_MAX + 1)
            .try_collect()
            .await;
        let objects: Vec<_> = objects.map_err(|error| self.request_error("list", &path, error))?;
        if objects.len() > LISTED_OBJECTS_MAX {
            return Err(MirrorError::TooLarge {
                what: self.show_object(&path),
                limit: "it has more than 16 million objects; mirror parts of the tree to several prefixes",
            });
        }
        Ok(objects
            .into_iter()
            .filter_map(|it| Some((from_hex(it.location.filename()?)?, it)))
            .collect())
    }

    /// Returns `None` for a missing object. It stops reading soon after `bytes_max`.
    pub(super) async fn read_object(
        &self,
        path: &Path,
        range: Option<Range<u64>>,
        bytes_max: u64,
    ) -> MirrorResult<Option<Bytes>> {
        let read = async {
            let options = GetOptions::default().with_range(range);
            let mut pieces = self.store.get_opts(path, options).await?.into_stream();
            let mut bytes = Vec::new();
            while bytes.len() as u64 <= bytes_max
                && let Some(piece) = pieces.try_next().await?
            {
                bytes.extend_from_slice(&piece);
            }
            Ok(bytes.into())
        };
        match read.await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(self.request_error("read", path, error)),
        }
    }

    /// Returns false if the mode forbids replacing an object, and there is one.
    pub(super) async fn write_object(
        &self,
        path: &Path,
        payload: PutPayload,
        mode: PutMode,
    ) -> MirrorResult<bool> {
        let mut written = self
            .store
            .put_opts(path, payload.clone(), mode.into())
            .await;
        // The operator has turned conditional writes off, because the store lacks them.
        if let Err(object_store::Error::NotImplemented { .. }) = written {
            written = self
                .store
                .put_opts(path, payload, PutMode::Overwrite.into())
                .await;
        }
        match written {
            Ok(_) => Ok(true),
            Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
            Err(error) => Err(self.request_error("write", path, error)),
        }
    }

    /// Writes an object with a random name. It exists already only if a request was repeated.
    pub(super) async fn create_object(
        &self,
        folder: &str,
        id: ObjectId,
        payload: PutPayload,
    ) -> MirrorResult<()> {
        self.write_object(&object_path(folder, id), payload, PutMode::Create)
            .await
            .map(drop)
    }

    pub(super) async fn delete_objects(
        &self,
        folder: &str,
        ids: impl IntoIterator<Item = ObjectId>,
    ) -> MirrorResult<()> {
        let paths = Vec::from_iter(ids.into_iter().map(|id| object_path(folder, id)));
        let mut results = self
            .store
            .delete_stream(stream::iter(paths).map(Ok).boxed());
        while let Some(result) = results.next().await {
            match result {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(self.request_error("delete in", &Path::ROOT, error)),
            }
        }
        Ok(())
    }

    /// A record is a value after its keyed hash.
    pub(super) fn seal_record(&self, value: &impl Serialize) -> PutPayload {
        let bytes = encode_value(value);
        let hash = self.key.hash_bytes(HashPurpose::Record, &bytes);
        self.key
            .seal_bytes([hash.as_bytes().as_slice(), &bytes].concat().into())
            .into()
    }

    /// Returns `None` for a missing or damaged record.
    pub(super) async fn read_record<T: DeserializeOwned>(
        &self,
        path: &Path,
    ) -> MirrorResult<Option<T>> {
        let unseal = |sealed| {
            let plain = self.key.unseal_bytes(sealed)?;
            let (hash, bytes) = plain.split_first_chunk::<32>()?;
            let is_intact = self.key.hash_bytes(HashPurpose::Record, bytes) == *hash;
            is_intact.then(|| decode_value(bytes))?
        };
        Ok(self
            .read_object(path, None, RECORD_BYTES_MAX)
            .await?
            .and_then(unseal))
    }

    async fn fetch_blob(self: Arc<Self>, blob: BlobAddress) -> Result<Bytes, SyncCause> {
        let (path, range) = (object_path(PACKS, blob.pack), blob.start.into()..blob.end());
        let sealed = match self
            .read_object(&path, Some(range), blob.stored_bytes.into())
            .await
        {
            Ok(Some(sealed)) => sealed,
            Ok(None) => return Err(self.damaged_pack(blob.pack, "it is missing")),
            // Stores report a range beyond the end in several ways.
            Err(error) => {
                let head = self
                    .store
                    .get_opts(&path, GetOptions::default().with_head(true))
                    .await;
                let is_short = head.is_ok_and(|head| head.meta.size < blob.end());
                return Err(if is_short {
                    self.damaged_pack(blob.pack, "it is too short")
                } else {
                    error.into()
                });
            }
        };
        compute_aside(move || {
            let is_intact = |plain: &Bytes| {
                plain.len() == blob.plain_bytes as usize
                    && self.key.hash_bytes(HashPurpose::Blob, plain) == blob.hash
            };
            let plain = self.key.unseal_bytes(sealed).filter(is_intact);
            plain.ok_or_else(|| self.damaged_pack(blob.pack, "a part of it has the wrong hash"))
        })
        .await
    }

    /// A task of its own finishes the request while the caller waits for its throttle.
    pub(super) async fn read_blob(self: &Arc<Self>, blob: BlobAddress) -> Result<Bytes, SyncCause> {
        tokio::spawn(self.clone().fetch_blob(blob))
            .await
            .expect("the read does not panic")
    }

    /// Reads the manifest of a directory, or else its spare.
    pub(super) async fn read_manifest(
        self: &Arc<Self>,
        dir: &StoredBody,
    ) -> Result<DirectoryManifest, SyncCause> {
        let weight = dir.segments.len().min(MANIFEST_CHUNKS_MAX) as u32;
        let _permit = self.manifest_chunks.acquire_many(weight).await;
        let read = async |segments: &[StoredSegment]| {
            let blobs = stream::iter(segments)
                .map(|it| self.read_blob(it.blob))
                .buffered(BLOBS_IN_FLIGHT);
            let manifest = decode_manifest(&blobs.try_collect::<Vec<_>>().await?.concat(), dir);
            manifest
                .ok_or_else(|| SyncCause::Damaged("the bucket lists this directory wrongly".into()))
        };
        match read(&dir.segments).await {
            Err(SyncCause::Damaged(_)) => read(&dir.spare).await,
            first => first,
        }
    }

    pub(super) fn to_node(
        self: &Arc<Self>,
        StoredNode {
            facts,
            link_group,
            body,
        }: StoredNode,
    ) -> NodeRef {
        let objects = self.clone();
        Rc::new(TreeNode {
            facts,
            digest: Some(body.digest),
            detail: body.detail,
            links: link_group.map(|group| FileLinks {
                file: (0, group),
                count: u64::MAX,
            }),
            place: NodePlace::Stored(Rc::new(BucketContent { objects, body })),
        })
    }
}

struct BucketContent {
    objects: Arc<BucketObjects>,
    body: StoredBody,
}

/// The content of a node, if it is in a bucket.
pub(super) fn stored_body(node: &TreeNode) -> Option<&StoredBody> {
    let NodePlace::Stored(content) = &node.place else {
        return None;
    };
    Some(
        &(&**content as &dyn Any)
            .downcast_ref::<BucketContent>()?
            .body,
    )
}

impl BucketContent {
    fn find_segment(&self, offset: u64) -> Option<&StoredSegment> {
        let segments = &self.body.segments;
        segments.get(segments.partition_point(|it| it.end() <= offset))
    }
}

impl StoredContent for BucketContent {
    fn list_entries(&self) -> LocalBoxFuture<'_, Result<DirectoryListing, SyncCause>> {
        Box::pin(async {
            let entries = self.objects.read_manifest(&self.body).await?.into_iter();
            Ok(entries
                .map(|(name, node)| (name, self.objects.to_node(node)))
                .collect())
        })
    }

    fn find_run(&self, offset: u64) -> Option<Range<u64>> {
        self.find_segment(offset).map(|it| it.offset..it.end())
    }

    fn read_run(&self, range: Range<u64>) -> LocalBoxFuture<'_, Result<Bytes, SyncCause>> {
        Box::pin(async move {
            let Some(segment) = self.find_segment(range.start) else {
                return Ok(Bytes::new());
            };
            let within =
                |at: u64| (at.clamp(segment.offset, segment.end()) - segment.offset) as usize;
            Ok(self
                .objects
                .read_blob(segment.blob)
                .await?
                .slice(within(range.start)..within(range.end)))
        })
    }
}
