//! Gathers blobs into packs, so that small files do not cost a request each.
//!
//! **Invariant:** a list of the chunks of a pack is in `pending` before the pack exists. So the
//! next attempt of the same round finds them.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use object_store::PutPayload;
use tokio::sync::{Mutex, Semaphore};

use super::format::{
    BlobAddress, ObjectId, PACKS, PENDING, PendingChunk, StoredSegment, new_object_id,
};
use super::key::HashPurpose;
use super::objects::{BucketObjects, compute_aside};
use super::view::PackSizes;
use crate::TransferState;
use crate::error::MirrorResult;

/// A pack is complete at this size.
const PACK_BYTES: u32 = 16 << 20;
/// A pack is also complete with so many segments, which limits the size of its list.
const PACK_SEGMENTS_MAX: usize = 16_384;
const UPLOADS_IN_FLIGHT: usize = 4;

/// The blobs that the bucket has, or is about to have, by their hashes.
pub(super) type KnownBlobs = RefCell<HashMap<[u8; 32], BlobAddress>>;

#[derive(Default)]
struct OpenPack {
    id: Option<ObjectId>,
    chunks: Vec<PendingChunk>,
    pieces: Vec<Bytes>,
    bytes: u32,
    segments: usize,
}

/// Stores blobs for one round. After an error, none of its addresses may be used.
pub(super) struct PackWriter<'a> {
    objects: &'a Arc<BucketObjects>,
    transfer: &'a TransferState,
    known: &'a KnownBlobs,
    round: u32,
    open: Mutex<OpenPack>,
    uploads: Semaphore,
    written: RefCell<PackSizes>,
}

pub(super) fn pending_folder(round: u32) -> String {
    format!("{PENDING}/{round:08x}")
}

impl<'a> PackWriter<'a> {
    pub(super) fn new(
        objects: &'a Arc<BucketObjects>,
        transfer: &'a TransferState,
        known: &'a KnownBlobs,
        round: u32,
    ) -> Self {
        Self {
            objects,
            transfer,
            known,
            round,
            open: Mutex::default(),
            uploads: Semaphore::new(UPLOADS_IN_FLIGHT),
            written: RefCell::default(),
        }
    }

    /// Stores runs of bytes, each after its offset, unless the bucket has them. If they are a chunk
    /// of a file, `chunk` describes it.
    pub(super) async fn store_runs(
        &self,
        runs: Vec<(u64, Bytes)>,
        chunk: Option<PendingChunk>,
    ) -> MirrorResult<Vec<StoredSegment>> {
        let mut blobs = Vec::new();
        for (offset, plain) in runs {
            let hash = *self
                .objects
                .key
                .hash_bytes(HashPurpose::Blob, &plain)
                .as_bytes();
            let (objects, plain_bytes, is_known) = (
                self.objects.clone(),
                plain.len() as u32,
                self.known.borrow().contains_key(&hash),
            );
            // A small run may be a slice of a much larger buffer.
            let seal = move || objects.key.seal_bytes(plain.to_vec().into());
            blobs.push((
                offset,
                hash,
                plain_bytes,
                if is_known {
                    Bytes::new()
                } else {
                    compute_aside(seal).await
                },
            ));
        }
        let (mut open, mut segments) = (self.open.lock().await, Vec::new());
        let pack = *open.id.get_or_insert_with(|| new_object_id(self.round));
        for (offset, hash, plain_bytes, sealed) in blobs {
            let blob = *self.known.borrow_mut().entry(hash).or_insert_with(|| {
                let (start, stored_bytes) = (open.bytes, sealed.len() as u32);
                open.bytes += stored_bytes;
                open.pieces.push(sealed);
                BlobAddress {
                    hash,
                    plain_bytes,
                    pack,
                    start,
                    stored_bytes,
                }
            });
            segments.push(StoredSegment { offset, blob });
        }
        open.segments += segments.len();
        open.chunks.extend(chunk.map(|chunk| PendingChunk {
            segments: segments.clone(),
            ..chunk
        }));
        if open.bytes >= PACK_BYTES || open.segments >= PACK_SEGMENTS_MAX {
            // Other callers wait for the lock meanwhile, which bounds the packs in memory.
            let _permit = self.uploads.acquire().await;
            let full = std::mem::take(&mut *open);
            drop(open);
            self.upload_pack(full).await?;
        }
        Ok(segments)
    }

    /// Uploads the last pack, and returns all that it has written.
    pub(super) async fn finish(&self) -> MirrorResult<PackSizes> {
        let last = std::mem::take(&mut *self.open.lock().await);
        self.upload_pack(last).await.map(|()| self.written.take())
    }

    async fn upload_pack(&self, pack: OpenPack) -> MirrorResult<()> {
        let Some(id) = pack.id.filter(|_| pack.bytes > 0) else {
            return Ok(());
        };
        self.transfer.pace_bytes(pack.bytes as usize).await;
        if !pack.chunks.is_empty() {
            self.objects
                .create_object(
                    &pending_folder(self.round),
                    id,
                    self.objects.seal_record(&pack.chunks),
                )
                .await?;
        }
        self.objects
            .create_object(PACKS, id, PutPayload::from(pack.pieces.concat()))
            .await?;
        self.written.borrow_mut().insert(id, pack.bytes.into());
        self.transfer.count_checkpoint();
        Ok(())
    }
}
