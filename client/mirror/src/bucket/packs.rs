//! Gathers blobs into packs, so that small files do not cost a request each.
//!
//! **Invariant:** a list of the blobs of a pack is in `pending` before the pack exists, and stays
//! until a snapshot is complete. So the next attempt finds the blobs, and no deletion takes them.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use object_store::{PutMode, PutPayload};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::format::{BlobAddress, PACKS, PENDING, PackId};
use super::key::HashPurpose;
use super::objects::{BucketObjects, compute_aside, object_path};
use crate::error::MirrorResult;
use crate::transfer::TransferState;

/// A pack is complete at this size.
const PACK_BYTES: u32 = 16 << 20;
/// A pack is also complete with so many blobs, which keeps their list below the limit of a record.
const PACK_BLOBS_MAX: usize = 16_384;
const UPLOADS_IN_FLIGHT: usize = 4;

struct OpenPack {
    id: PackId,
    blobs: Vec<BlobAddress>,
    pieces: Vec<Bytes>,
    bytes: u32,
}

impl OpenPack {
    fn new() -> Self {
        let mut id = PackId::default();
        getrandom::fill(&mut id).expect("the kernel has random bytes");
        Self {
            id,
            blobs: Vec::new(),
            pieces: Vec::new(),
            bytes: 0,
        }
    }
}

/// Stores the blobs of one snapshot. After an error, none of its addresses may be used.
pub(super) struct PackWriter<'a> {
    objects: &'a Arc<BucketObjects>,
    transfer: &'a TransferState,
    /// The blobs that the bucket has, or is about to have, by their hashes.
    known: Mutex<HashMap<[u8; 32], BlobAddress>>,
    open: tokio::sync::Mutex<OpenPack>,
    uploads: Semaphore,
}

impl<'a> PackWriter<'a> {
    pub(super) fn new(objects: &'a Arc<BucketObjects>, transfer: &'a TransferState) -> Self {
        Self {
            objects,
            transfer,
            known: Mutex::default(),
            open: OpenPack::new().into(),
            uploads: Semaphore::new(UPLOADS_IN_FLIGHT),
        }
    }

    /// Notes a blob that the bucket has.
    pub(super) fn learn_blob(&self, blob: BlobAddress) {
        self.known.lock().entry(blob.hash).or_insert(blob);
    }

    /// Stores a chunk, unless the bucket has it.
    pub(super) async fn store_blob(&self, plain: Bytes) -> MirrorResult<BlobAddress> {
        let hash = *self
            .objects
            .key
            .hash_bytes(HashPurpose::Blob, &plain)
            .as_bytes();
        if let Some(blob) = self.known.lock().get(&hash) {
            return Ok(*blob);
        }
        let (objects, plain_bytes) = (self.objects.clone(), plain.len() as u32);
        // A small chunk may be a slice of a much larger buffer.
        let sealed = compute_aside(move || objects.key.seal_bytes(plain.to_vec().into())).await;
        let mut open = self.open.lock().await;
        let blob = BlobAddress {
            hash,
            plain_bytes,
            pack: open.id,
            start: open.bytes,
            stored_bytes: sealed.len() as u32,
        };
        let first = *self.known.lock().entry(hash).or_insert(blob);
        if first != blob {
            return Ok(first);
        }
        open.bytes += blob.stored_bytes;
        open.blobs.push(blob);
        open.pieces.push(sealed);
        if open.bytes >= PACK_BYTES || open.blobs.len() >= PACK_BLOBS_MAX {
            // Other callers wait for the lock meanwhile, which bounds the packs in memory.
            let permit = self.admit_upload().await;
            let full = std::mem::replace(&mut *open, OpenPack::new());
            drop(open);
            self.upload_pack(full, permit).await?;
        }
        Ok(blob)
    }

    /// Uploads the last pack.
    pub(super) async fn finish(&self) -> MirrorResult<()> {
        let last = std::mem::replace(&mut *self.open.lock().await, OpenPack::new());
        if last.blobs.is_empty() {
            return Ok(());
        }
        self.upload_pack(last, self.admit_upload().await).await
    }

    async fn admit_upload(&self) -> SemaphorePermit<'_> {
        self.uploads
            .acquire()
            .await
            .expect("the semaphore is never closed")
    }

    async fn upload_pack(&self, pack: OpenPack, _permit: SemaphorePermit<'_>) -> MirrorResult<()> {
        self.transfer.pace_bytes(pack.bytes as usize).await;
        let list = self.objects.seal_record(&pack.blobs);
        for (folder, payload) in [
            (PENDING, list),
            (PACKS, PutPayload::from(pack.pieces.concat())),
        ] {
            let path = object_path(folder, pack.id);
            self.objects
                .write_object(&path, payload, PutMode::Overwrite)
                .await?;
        }
        self.transfer.count_checkpoint();
        Ok(())
    }
}
