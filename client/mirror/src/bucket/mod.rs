//! Snapshots in a bucket. `docs/design/mirror-format.md` describes its objects.
//!
//! **Invariant:** the mirror writes nothing into a prefix with other content, or with another key.

mod format;
mod key;
mod objects;
mod packs;
mod round;
mod send;
mod survey;
#[cfg(test)]
mod tests;
mod upkeep;
mod view;

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use format::{BucketMarker, FORMAT, MARKER, SnapshotRecord};
pub use key::BucketKey;
use key::HashPurpose;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ClientConfigKey, ObjectMeta, ObjectStore, PutMode, RetryConfig};
use objects::BucketObjects;
pub(crate) use round::BucketRound;
pub use upkeep::BucketCheck;
pub(crate) use view::BucketView;

use crate::error::{MirrorError, MirrorResult};

const RECORDS_IN_FLIGHT: usize = 16;
const MARKER_BYTES_MAX: u64 = 4096;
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
    /// The records of the last listing. They never change, so a later round reads only new ones.
    records: RefCell<HashMap<Path, (ObjectMeta, Rc<SnapshotRecord>)>>,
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
            records: RefCell::default(),
        };
        // The marker is read last, because another mirror writes it first.
        if bucket.objects.is_empty().await? {
            return Ok(bucket);
        }
        let refusal = match bucket.read_marker().await? {
            Some(marker) => bucket.check_marker(&marker).err(),
            None => Some(MirrorError::NotAMirror(bucket.show_address())),
        };
        match refusal {
            // An intact record proves format and key as well as the marker does.
            Some(refusal) if !bucket.read_view().await?.has_own_objects() => Err(refusal),
            Some(_) | None => Ok(bucket),
        }
    }

    pub(crate) fn show_address(&self) -> String {
        self.objects.address.clone()
    }

    fn key_check(&self) -> Option<String> {
        let key = &self.objects.key;
        key.encrypts()
            .then(|| key.hash_bytes(HashPurpose::KeyCheck, b"").to_string())
    }

    async fn read_marker(&self) -> MirrorResult<Option<bytes::Bytes>> {
        self.objects
            .read_object(&MARKER.into(), None, MARKER_BYTES_MAX)
            .await
    }

    fn check_marker(&self, bytes: &[u8]) -> MirrorResult<()> {
        let bucket = self.show_address();
        let marker: BucketMarker =
            serde_json::from_slice(bytes).map_err(|_| MirrorError::DamagedRecord {
                object: self.objects.show_object(&MARKER.into()),
                remedy: "check --key-file, or choose another prefix",
            })?;
        if marker.format != FORMAT {
            return Err(MirrorError::UnknownFormat {
                bucket,
                format: marker.format,
            });
        }
        let problem = match (marker.key_check, self.key_check()) {
            (None, None) => return Ok(()),
            (Some(found), Some(own)) if found == own => return Ok(()),
            (Some(_), Some(_)) => "is encrypted with another key; give that one with --key-file",
            (Some(_), None) => "is encrypted; give its key with --key-file",
            (None, Some(_)) => "is not encrypted; leave out --key-file, or choose another prefix",
        };
        Err(MirrorError::WrongKey { bucket, problem })
    }

    /// Marks a bucket that lacks its marker, and tries a ranged read, on which each restore
    /// depends.
    async fn prepare_store(&self, view: &BucketView<'_>) -> MirrorResult<()> {
        let (path, own) = (
            Path::from(MARKER),
            BucketMarker {
                format: FORMAT,
                key_check: self.key_check(),
            },
        );
        let mut marker = self.read_marker().await?;
        if marker.is_none() {
            let text = serde_json::to_string(&own).expect("the keys are strings") + "\n";
            self.objects
                .write_object(&path, text.into(), PutMode::Create)
                .await?;
            marker = self.read_marker().await?;
        }
        let marker = marker.unwrap_or_default();
        if !view.has_own_objects() {
            self.check_marker(&marker)?;
        }
        let Some(expected) = marker.get(2..8) else {
            return Ok(());
        };
        let part = self
            .objects
            .read_object(&path, Some(2..8), MARKER_BYTES_MAX)
            .await;
        if part.ok().flatten().as_deref() != Some(expected) {
            self.read_marker().await?; // the store may just have gone away
            return Err(MirrorError::NoRanges(self.show_address()));
        }
        Ok(())
    }
}
