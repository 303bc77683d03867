//! The verb `eggscli snapshot digest --local`, which needs no cluster.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use eggs_admin::format::size::show_size;
use eggs_client::snapshot::{SnapshotProgress, digest_local};
use eggs_proto::snapshot::MerkleDigest;
use serde::Serialize;

use crate::output::{OutputFormat, VerbResult};
use crate::progress::show_while;

/// A digest, and how much was read for it.
#[derive(Serialize, derive_more::Display)]
#[display("{digest}")]
pub(super) struct DigestReport {
    pub(super) digest: String,
    pub(super) hashed_files: u64,
    pub(super) hashed_bytes: u64,
}

impl DigestReport {
    pub(super) fn new(digest: MerkleDigest, progress: &SnapshotProgress) -> Self {
        Self {
            digest: digest.to_string(),
            hashed_files: progress.hashed_files.load(Ordering::Relaxed),
            hashed_bytes: progress.hashed_bytes.load(Ordering::Relaxed),
        }
    }
}

pub(super) fn show_hashing(progress: &SnapshotProgress) -> String {
    let files = progress.hashed_files.load(Ordering::Relaxed);
    let bytes = show_size(progress.hashed_bytes.load(Ordering::Relaxed));
    format!("digest: read {bytes} in {files} files")
}

pub(crate) async fn run(format: OutputFormat, local: &Path) -> VerbResult {
    let progress = Arc::default();
    let hashing = digest_local(local, &progress);
    let digest = show_while(hashing, || show_hashing(&progress)).await?;
    format.print(&DigestReport::new(digest, &progress))
}
