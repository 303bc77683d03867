//! Verifies and deletes the snapshots of a bucket.

use std::collections::HashSet;

use eggs_proto::Name;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;

use super::format::{PACKS, PENDING, encode_value};
use super::objects::{object_path, parse_pack};
use super::{MirrorBucket, stored_segments, visit_nodes};
use crate::changes::{DirectoryChange, compare_trees};
use crate::error::{MirrorError, MirrorResult};
use crate::node::{ContentHasher, ShownPath, TreeNode, join_path};
use crate::transfer::{MirrorStage, TransferState};

const DIRECTORIES_IN_FLIGHT: usize = 16;
const FILES_IN_FLIGHT: usize = 64;

/// The result of reading one snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketCheck {
    /// The snapshot.
    pub name: Name,
    /// Its first damage.
    pub damage: Option<String>,
}

struct BucketVerifier<'a> {
    bucket: &'a MirrorBucket,
    transfer: &'a TransferState,
    /// Hashes of the digests and segments of intact files. Most are in many snapshots.
    intact: Mutex<HashSet<blake3::Hash>>,
}

impl MirrorBucket {
    /// Reads all snapshots as a restore would, and compares each file with its digest.
    pub async fn verify_snapshots(
        &self,
        transfer: &TransferState,
    ) -> Result<Vec<BucketCheck>, MirrorError> {
        self.origin_id()?;
        let verifier = BucketVerifier {
            bucket: self,
            transfer,
            intact: Mutex::default(),
        };
        let mut checks = Vec::new();
        for (summary, root) in self.read_snapshots().await? {
            transfer.begin_stage(MirrorStage::Verifying, &summary.name);
            let verify = |listing| verifier.verify_directory(listing);
            let listings = compare_trees(None, &root);
            let damage = match listings
                .try_for_each_concurrent(DIRECTORIES_IN_FLIGHT, verify)
                .await
            {
                Ok(()) => None,
                Err(MirrorError::DamagedData { object, problem }) => {
                    Some(format!("{object}: {problem}"))
                }
                Err(error) => return Err(error),
            };
            checks.push(BucketCheck {
                name: summary.name,
                damage,
            });
        }
        Ok(checks)
    }

    /// Deletes snapshots, and the packs that no other snapshot needs. Returns the freed bytes.
    pub async fn delete_snapshots(&self, names: &[Name]) -> Result<u64, MirrorError> {
        self.origin_id()?;
        // In this order, a pack that is being sent is in `pending` or in a snapshot.
        let mut unused = self.list_packs().await?;
        for pack in self
            .objects
            .list_folder(PENDING)
            .await?
            .iter()
            .filter_map(parse_pack)
        {
            unused.remove(&pack);
        }
        let snapshots = self.read_snapshots().await?;
        if let Some(name) = names
            .iter()
            .find(|name| snapshots.iter().all(|(it, _)| it.name != **name))
        {
            let (place, name) = (self.show_address(), name.clone());
            return Err(MirrorError::NoSnapshot { place, name });
        }
        let staying = snapshots
            .into_iter()
            .filter(|(it, _)| !names.contains(&it.name));
        visit_nodes(staying.map(|(_, root)| root).collect(), |_, segments| {
            for segment in segments {
                unused.remove(&segment.blob.pack);
            }
            Ok(())
        })
        .await?;
        let records = names.iter().map(|name| self.record_path(name));
        self.objects.delete_objects(records.collect()).await?;
        let packs = unused.keys().map(|pack| object_path(PACKS, pack));
        self.objects.delete_objects(packs.collect()).await?;
        Ok(unused
            .values()
            .fold(0, |sum, bytes| bytes.saturating_add(sum)))
    }
}

impl BucketVerifier<'_> {
    async fn verify_directory(&self, listing: DirectoryChange) -> MirrorResult<()> {
        let files = listing.entries.iter().filter_map(|entry| {
            let file = entry
                .new
                .as_ref()
                .filter(|node| !node.facts.is_directory())?;
            Some((join_path(&listing.path, &entry.name), file))
        });
        let verify =
            |(path, file): (Vec<Name>, _)| async move { self.verify_file(&path, file).await };
        stream::iter(files)
            .map(Ok)
            .try_for_each_concurrent(FILES_IN_FLIGHT, verify)
            .await
    }

    async fn verify_file(&self, path: &[Name], node: &TreeNode) -> MirrorResult<()> {
        let identity = (node.facts.digest, node.facts.size, stored_segments(node));
        let identity = blake3::hash(&encode_value(&identity));
        if self.intact.lock().contains(&identity) {
            return Ok(());
        }
        let _permit = self.transfer.admit_file(node.facts.size).await;
        let (mut chunks, mut hasher) = (
            node.stream_content(path, 0..u64::MAX),
            ContentHasher::default(),
        );
        while let Some(chunk) = chunks.try_next().await? {
            self.transfer.pace_bytes(chunk.bytes.len()).await;
            hasher.add_chunk(&chunk);
        }
        if !hasher.matches_node(&node.facts) {
            return Err(MirrorError::DamagedData {
                object: self.bucket.show_address(),
                problem: format!("{} does not match its digest", ShownPath(path)),
            });
        }
        self.transfer.count_file();
        self.intact.lock().insert(identity);
        Ok(())
    }
}
