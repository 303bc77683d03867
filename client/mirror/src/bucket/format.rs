//! What a bucket stores. `docs/design/mirror-format.md` describes it.
//!
//! **Invariant:** a field never changes within a format. A test pins the bytes.

use eggs_client::snapshot::DirectoryHasher;
use eggs_proto::snapshot::MerkleDigest;
use eggs_proto::{
    FILE_BYTES_MAX, InodeKind, MODE_MASK, Name, SPECIAL_MASK, SYMLINK_BYTES_MAX, SpecialKind, Time,
    XATTR_VALUE_BYTES_MAX, xattrs_fit,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::node::{CHUNK_BYTES, NodeFacts};

pub(super) const FORMAT: u32 = 1;
pub(super) const MARKER: &str = "eggsfs-mirror.json";
pub(super) const SNAPSHOTS: &str = "snapshots";
pub(super) const PACKS: &str = "packs";
pub(super) const PENDING: &str = "pending";

/// The most that encryption adds to a blob.
const SEAL_BYTES_MAX: u64 = 64 << 10;
/// The largest list of the entries of one directory.
pub(super) const MANIFEST_BYTES_MAX: u64 = 256 << 20;
/// The largest object other than a pack.
pub(super) const RECORD_BYTES_MAX: u64 = 4 << 20;

const SYMLINK_TYPE: u32 = 0o120_000;

/// Says that the objects beside it are a mirror. It is JSON, and never encrypted.
#[derive(Serialize, Deserialize)]
pub(super) struct BucketMarker {
    pub(super) format: u32,
    /// The directory that the snapshots were taken of.
    pub(super) origin: String,
    /// A keyed hash of the empty string, if the bucket is encrypted.
    pub(super) key_check: Option<String>,
}

/// The random name of a pack.
pub(super) type PackId = [u8; 16];

/// Where a blob is, and what it must contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct BlobAddress {
    /// The keyed hash of its plain bytes.
    pub(super) hash: [u8; 32],
    pub(super) plain_bytes: u32,
    pub(super) pack: PackId,
    pub(super) start: u32,
    pub(super) stored_bytes: u32,
}

impl BlobAddress {
    /// The least size of its pack.
    pub(super) fn end(&self) -> u64 {
        u64::from(self.start) + u64::from(self.stored_bytes)
    }
}

/// A blob at its position in a file. What no segment covers is a hole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct StoredSegment {
    pub(super) offset: u64,
    pub(super) blob: BlobAddress,
}

impl StoredSegment {
    pub(super) fn end(&self) -> u64 {
        self.offset.saturating_add(self.blob.plain_bytes.into())
    }
}

/// A file, symlink or directory. The content of a directory is its manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoredNode {
    pub(super) facts: NodeFacts,
    pub(super) link_group: Option<u64>,
    pub(super) segments: Vec<StoredSegment>,
}

/// The entries of a directory, in the order of their names.
pub(super) type DirectoryManifest = Vec<(Name, StoredNode)>;

/// The object that makes a snapshot visible.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SnapshotRecord {
    pub(super) name: Name,
    pub(super) created: Time,
    pub(super) files: u64,
    pub(super) bytes: u64,
    pub(super) root: StoredNode,
}

pub(super) fn encode_value(value: &impl Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).expect("memory takes any size")
}

pub(super) fn decode_value<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (value, rest) = postcard::take_from_bytes(bytes).ok()?;
    rest.is_empty().then_some(value)
}

impl StoredNode {
    /// Returns true if a cluster could have this node, and if reading it takes bounded memory.
    pub(super) fn is_valid(&self) -> bool {
        let NodeFacts {
            mode, size, xattrs, ..
        } = &self.facts;
        let kind = self.facts.kind();
        let is_known_type = kind != InodeKind::Symlink
            || mode & SPECIAL_MASK == SYMLINK_TYPE
            || SpecialKind::of_mode(*mode).is_some();
        let (size_max, content_max) = match kind {
            InodeKind::File => (FILE_BYTES_MAX, *size),
            InodeKind::Symlink => (0, SYMLINK_BYTES_MAX as u64),
            InodeKind::Directory => (0, MANIFEST_BYTES_MAX),
        };
        let end = self.segments.iter().try_fold(0, |end, segment| {
            let (plain, stored) = (
                segment.blob.plain_bytes.into(),
                segment.blob.stored_bytes.into(),
            );
            let follows =
                segment.offset == end || (segment.offset > end && kind == InodeKind::File);
            let fits = (1..=CHUNK_BYTES).contains(&plain)
                && (plain..=plain + SEAL_BYTES_MAX).contains(&stored);
            (follows && fits).then(|| segment.end())
        });
        is_known_type
            && mode & !(SPECIAL_MASK | MODE_MASK) == 0
            && *size <= size_max
            && end.is_some_and(|end| end <= content_max)
            && xattrs.is_sorted_by(|a, b| a.name < b.name)
            && xattrs
                .iter()
                .all(|xattr| xattr.value.len() <= XATTR_VALUE_BYTES_MAX)
            && xattrs_fit(
                xattrs
                    .iter()
                    .map(|xattr| (&xattr.name, xattr.value.as_slice())),
            )
    }
}

/// Returns `None` unless the manifest is valid, and is that of a directory with this digest.
pub(super) fn decode_manifest(bytes: &[u8], digest: MerkleDigest) -> Option<DirectoryManifest> {
    let manifest: DirectoryManifest = decode_value(bytes)?;
    let is_valid = manifest.is_sorted_by(|a, b| a.0 < b.0)
        && manifest.iter().all(|(_, node)| node.is_valid())
        && digest_manifest(&manifest) == digest;
    is_valid.then_some(manifest)
}

pub(super) fn digest_manifest(manifest: &DirectoryManifest) -> MerkleDigest {
    let mut entries: Vec<_> = manifest.iter().collect();
    entries.sort_by_cached_key(|(name, node)| {
        let suffix: &[u8] = if node.facts.is_directory() { b"/" } else { b"" };
        [name.as_bytes(), suffix].concat()
    });
    let mut hasher = DirectoryHasher::new();
    for (name, node) in entries {
        hasher.add_entry(name.as_bytes(), node.facts.mode, node.facts.digest);
    }
    hasher.finish()
}
