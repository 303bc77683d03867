//! Snapshots in a bucket. `docs/design/mirror-format.md` describes its objects.
//!
//! **Invariant:** the mirror writes nothing into a prefix with other content, or with another key.

mod format;
mod key;
mod objects;
mod packs;
mod send;
#[cfg(test)]
mod tests;
mod upkeep;

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::Name;
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ClientConfigKey, ObjectStore, PutMode, RetryConfig};
use parking_lot::Mutex;

use crate::error::{MirrorError, MirrorResult};
use crate::node::{NodeFacts, NodePlace, TreeNode};
use crate::source::SnapshotSummary;
pub(crate) use format::StoredSegment;
use format::{BucketMarker, FORMAT, MARKER, RECORD_BYTES_MAX, SNAPSHOTS, SnapshotRecord};
pub use key::BucketKey;
use key::HashPurpose;
pub(crate) use objects::BucketObjects;
use objects::object_path;
pub use upkeep::BucketCheck;

const RECORDS_IN_FLIGHT: usize = 16;
const ORIGIN_BYTES_MAX: usize = 128;
/// Four packs at once need this time on a line of 1 Mbit/s.
const REQUEST_TIMEOUT: &str = "15m";
/// A store that sends nothing for so long counts as gone.
const READ_TIMEOUT: &str = "5m";
/// The mirror repeats whole attempts, so single requests give up early.
const REQUEST_RETRIES_MAX: usize = 5;

/// Opens `prefix` in an S3 bucket, without a request. The variables `AWS_*` configure the client.
pub fn connect_s3(
    bucket: &str,
    prefix: &str,
    endpoint: Option<&str>,
) -> Result<Arc<dyn ObjectStore>, MirrorError> {
    let failed = |source| MirrorError::Bucket {
        action: format!("use s3://{bucket}/{prefix}"),
        source: Box::new(source),
    };
    let retry = RetryConfig {
        max_retries: REQUEST_RETRIES_MAX,
        retry_timeout: Duration::from_secs(60),
        ..RetryConfig::default()
    };
    let mut builder = AmazonS3Builder::from_env()
        .with_bucket_name(bucket)
        .with_retry(retry);
    for (key, span) in [
        (ClientConfigKey::Timeout, REQUEST_TIMEOUT),
        (ClientConfigKey::ReadTimeout, READ_TIMEOUT),
    ] {
        builder = builder.with_config(AmazonS3ConfigKey::Client(key), span);
    }
    if let Some(endpoint) = endpoint {
        builder = builder.with_config(AmazonS3ConfigKey::S3Endpoint, endpoint);
    }
    // Only an endpoint that begins with `http://` is without TLS.
    let store = builder.with_allow_http(true).build().map_err(failed)?;
    let prefix = Path::parse(prefix).map_err(|error| failed(error.into()))?;
    Ok(Arc::new(PrefixStore::new(store, prefix)))
}

/// A prefix of a bucket that holds snapshots, or is empty.
pub struct MirrorBucket {
    objects: Arc<BucketObjects>,
    /// `None` until the bucket has a marker.
    origin: Mutex<Option<String>>,
}

impl MirrorBucket {
    /// Checks the marker and the key, and changes nothing. Messages call the bucket `address`.
    pub async fn open(
        store: Arc<dyn ObjectStore>,
        address: String,
        key: BucketKey,
    ) -> Result<Self, MirrorError> {
        let bucket = Self {
            objects: Arc::new(BucketObjects::new(store, address, key)),
            origin: Mutex::default(),
        };
        // The marker is read last, because another mirror writes it first.
        let is_empty = bucket.objects.is_empty().await?;
        let origin = bucket.read_marker().await?;
        if origin.is_none() && !is_empty {
            return Err(MirrorError::NotAMirror(bucket.show_address()));
        }
        *bucket.origin.lock() = origin;
        Ok(bucket)
    }

    /// Identifies the directory that the snapshots were taken of. Fails for an empty bucket.
    pub fn origin_id(&self) -> Result<String, MirrorError> {
        let origin = self.origin.lock().clone();
        origin.ok_or_else(|| MirrorError::NoMirror(self.show_address()))
    }

    /// The complete snapshots, the oldest one first.
    pub async fn list_snapshots(&self) -> Result<Vec<SnapshotSummary>, MirrorError> {
        let snapshots = self.read_snapshots().await?;
        Ok(snapshots.into_iter().map(|(summary, _)| summary).collect())
    }

    pub(crate) fn show_address(&self) -> String {
        self.objects.address.clone()
    }

    /// The complete snapshots with their roots, the oldest one first.
    pub(crate) async fn read_snapshots(&self) -> MirrorResult<Vec<(SnapshotSummary, TreeNode)>> {
        let objects = self.objects.list_folder(SNAPSHOTS).await?;
        let reads = stream::iter(&objects).map(|object| self.read_snapshot(&object.location));
        let records: Vec<_> = reads
            .buffer_unordered(RECORDS_IN_FLIGHT)
            .try_collect()
            .await?;
        let mut records: Vec<_> = records.into_iter().flatten().collect();
        records.sort_by(|a, b| (a.created, &a.name).cmp(&(b.created, &b.name)));
        let convert = |record: SnapshotRecord| {
            let summary = SnapshotSummary {
                name: record.name,
                digest: Some(record.root.facts.digest),
                created: record.created,
                files: record.files,
                bytes: record.bytes,
            };
            (summary, self.objects.to_node(record.root))
        };
        Ok(records.into_iter().map(convert).collect())
    }

    async fn read_snapshot(&self, path: &Path) -> MirrorResult<Option<SnapshotRecord>> {
        let Some(record) = self.objects.read_record::<SnapshotRecord>(path).await? else {
            return Ok(None);
        };
        let record = record.filter(|record| {
            let is_root = record.root.facts.is_directory() && record.root.is_valid();
            is_root && self.record_path(&record.name) == *path
        });
        record.map(Some).ok_or_else(|| MirrorError::DamagedRecord {
            object: self.objects.show_object(path),
            remedy: "it stands for one snapshot: remove the object with an S3 client, and the \
                     other snapshots work again",
        })
    }

    fn record_path(&self, name: &Name) -> Path {
        let hash = self
            .objects
            .key
            .hash_bytes(HashPurpose::SnapshotName, name.as_bytes());
        object_path(SNAPSHOTS, hash.as_bytes())
    }

    fn key_check(&self) -> Option<String> {
        let key = &self.objects.key;
        key.encrypts()
            .then(|| key.hash_bytes(HashPurpose::KeyCheck, b"").to_string())
    }

    /// Returns the origin, if the bucket has a marker that fits the key.
    async fn read_marker(&self) -> MirrorResult<Option<String>> {
        let (path, bucket) = (Path::from(MARKER), self.show_address());
        let Some(bytes) = self
            .objects
            .read_object(&path, None, RECORD_BYTES_MAX)
            .await?
        else {
            return Ok(None);
        };
        let damaged = || MirrorError::DamagedRecord {
            object: self.objects.show_object(&path),
            remedy: "write it anew as \"Repair a bucket\" in docs/operate/mirror.md describes, or \
                     choose another prefix",
        };
        // A later format may have other fields.
        let fields: serde_json::Value = serde_json::from_slice(&bytes).map_err(|_| damaged())?;
        let format = fields["format"]
            .as_u64()
            .and_then(|format| u32::try_from(format).ok());
        if let Some(format) = format.filter(|format| *format > FORMAT) {
            return Err(MirrorError::UnknownFormat { bucket, format });
        }
        let marker: BucketMarker = serde_json::from_value(fields).map_err(|_| damaged())?;
        if marker.format != FORMAT || marker.origin.len() > ORIGIN_BYTES_MAX {
            return Err(damaged());
        }
        let problem = match (marker.key_check, self.key_check()) {
            (None, None) => return Ok(Some(marker.origin)),
            // A repaired marker has an empty check. The records still refuse a wrong key.
            (Some(found), Some(own)) if found == own || found.is_empty() => {
                return Ok(Some(marker.origin));
            }
            (Some(_), Some(_)) => "is encrypted with another key; give that one with --key-file",
            (Some(_), None) => "is encrypted; give its key with --key-file",
            (None, Some(_)) => "is not encrypted; leave out --key-file, or choose another prefix",
        };
        Err(MirrorError::WrongKey { bucket, problem })
    }

    /// Marks an empty bucket, or adopts that of another origin.
    async fn write_marker(&self, origin: &str) -> MirrorResult<()> {
        // The bucket may have been emptied since this process has opened it.
        let mode = match self.read_marker().await? {
            None => PutMode::Create,
            Some(found) if found == origin => {
                *self.origin.lock() = Some(found);
                return Ok(());
            }
            Some(found) if self.origin.lock().as_ref() == Some(&found) => PutMode::Overwrite,
            Some(_) => return Err(MirrorError::OtherOrigin(self.show_address())),
        };
        let marker = BucketMarker {
            format: FORMAT,
            origin: origin.to_owned(),
            key_check: self.key_check(),
        };
        let text = serde_json::to_string(&marker).expect("the keys are strings") + "\n";
        let is_written = self
            .objects
            .write_object(&MARKER.into(), text.into(), mode)
            .await?;
        if !is_written && self.read_marker().await?.as_deref() != Some(origin) {
            return Err(MirrorError::OtherOrigin(self.show_address()));
        }
        *self.origin.lock() = Some(marker.origin);
        Ok(())
    }
}

fn stored_segments(node: &TreeNode) -> &[StoredSegment] {
    match &node.place {
        NodePlace::Stored(_, segments) => segments,
        NodePlace::Frozen(..) => &[],
    }
}

/// Visits the nodes of stored snapshots. It reads a manifest once, even if many trees share it.
async fn visit_nodes(
    mut pending: Vec<TreeNode>,
    mut visit: impl FnMut(&NodeFacts, &[StoredSegment]) -> MirrorResult<()>,
) -> MirrorResult<()> {
    let mut seen = HashSet::new();
    for root in &pending {
        visit(&root.facts, stored_segments(root))?;
    }
    while !pending.is_empty() {
        let batch = pending.split_off(pending.len().saturating_sub(RECORDS_IN_FLIGHT));
        let listings = try_join_all(batch.iter().map(TreeNode::list_entries)).await?;
        for node in listings.into_iter().flat_map(BTreeMap::into_values) {
            visit(&node.facts, stored_segments(&node))?;
            if node.facts.is_directory() && seen.insert(stored_segments(&node).to_vec()) {
                pending.push(node);
            }
        }
    }
    Ok(())
}
