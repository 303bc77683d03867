//! What a bucket stores. `docs/design/mirror-format.md` describes it.
//!
//! **Invariant:** a field never changes within a format. A test pins the bytes.

use std::collections::BTreeSet;

use eggs_client::snapshot::{CHUNK_BYTES, FingerprintHasher, HashedEntry};
use eggs_proto::snapshot::{DigestDetail, MerkleDigest, SnapshotIdentity, SnapshotLineage};
use eggs_proto::{
    FILE_BYTES_MAX, InodeKind, MODE_MASK, Name, SPECIAL_MASK, SYMLINK_BYTES_MAX, SpecialKind, Time,
    XATTR_VALUE_BYTES_MAX, xattrs_fit,
};
use eggs_sync::NodeFacts;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::MissingEntries;

pub(super) const FORMAT: u32 = 2;
pub(super) const MARKER: &str = "eggsfs-mirror.json";
/// Each of these folders has the records of all snapshots.
pub(super) const RECORDS: [&str; 2] = ["snapshots", "spare"];
pub(super) const STATES: &str = "states";
pub(super) const PACKS: &str = "packs";
pub(super) const PENDING: &str = "pending";

/// The most that encryption adds to a blob.
const SEAL_BYTES_MAX: u64 = 64 << 10;
/// The largest list of the entries of one directory.
pub(super) const MANIFEST_BYTES_MAX: u64 = 256 << 20;
/// The largest object other than a pack.
pub(super) const RECORD_BYTES_MAX: u64 = 128 << 20;

const SYMLINK_TYPE: u32 = 0o120_000;

/// Says that the objects beside it are a mirror. It is JSON, and never encrypted.
#[derive(Serialize, Deserialize)]
pub(super) struct BucketMarker {
    pub(super) format: u32,

    /// A keyed hash of the empty string, if the bucket is encrypted.
    pub(super) key_check: Option<String>,
}

/// The name of a pack or of a record: the round that wrote it, and random bytes.
pub(super) type ObjectId = [u8; 16];

pub(super) fn new_object_id(round: u32) -> ObjectId {
    let mut id = ObjectId::default();
    getrandom::fill(&mut id).expect("the kernel has random bytes");
    id[..4].copy_from_slice(&round.to_be_bytes());
    id
}

pub(super) const fn round_of(id: &ObjectId) -> u32 {
    u32::from_be_bytes([id[0], id[1], id[2], id[3]])
}

/// Where a blob is, and what it must contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct BlobAddress {
    /// The keyed hash of its plain bytes.
    pub(super) hash: [u8; 32],
    pub(super) plain_bytes: u32,
    pub(super) pack: ObjectId,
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
pub(super) struct StoredSegment {
    pub(super) offset: u64,
    pub(super) blob: BlobAddress,
}

impl StoredSegment {
    pub(super) fn end(&self) -> u64 {
        self.offset.saturating_add(self.blob.plain_bytes.into())
    }
}

/// A file, symlink or directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoredNode {
    pub(super) facts: NodeFacts,
    pub(super) link_group: Option<u64>,
    pub(super) body: StoredBody,
}

/// The content of a node. That of a directory is its manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoredBody {
    pub(super) digest: MerkleDigest,
    pub(super) detail: DigestDetail,
    pub(super) segments: Vec<StoredSegment>,
    /// A second copy of a manifest, in other packs.
    pub(super) spare: Vec<StoredSegment>,
}

impl StoredBody {
    pub(super) fn blobs(&self) -> impl Iterator<Item = &BlobAddress> {
        self.segments.iter().chain(&self.spare).map(|it| &it.blob)
    }
}

/// A chunk of a file that an unfinished round has stored. The next attempt need not read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PendingChunk {
    /// The digest of the file, if the source knew it.
    pub(super) file: Option<MerkleDigest>,
    pub(super) offset: u64,
    pub(super) hash: MerkleDigest,
    pub(super) segments: Vec<StoredSegment>,
}

/// What the bucket should have. No restore needs it, and it can cause no deletion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BucketState {
    /// The number of the first unfinished round. Each record of a snapshot ends one.
    pub(super) round: u32,
    /// A hash of the names and sizes of the packs of earlier rounds. `None` while damage is known.
    pub(super) pack_sum: Option<[u8; 32]>,
    /// The name, the lineage and the arrival of each snapshot.
    pub(super) expected: Vec<(Name, SnapshotLineage, Time)>,
    /// The latest snapshots that were deleted on purpose.
    pub(super) deleted: BTreeSet<SnapshotIdentity>,
    /// What the last verification could not read: blobs by pack and start, and records with 0.
    pub(super) damaged: BTreeSet<(ObjectId, u32)>,
    /// When a verification last found no damage.
    pub(super) verified: Option<Time>,
    /// When unused packs were last deleted.
    pub(super) collected: Option<Time>,
}

/// The entries of a directory, in the order of their names.
pub(super) type DirectoryManifest = Vec<(Name, StoredNode)>;

/// The object that makes a snapshot visible. A later one with the same identity replaces it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SnapshotRecord {
    pub(super) name: Name,
    pub(super) lineage: SnapshotLineage,
    pub(super) files: u64,
    pub(super) bytes: u64,
    pub(super) root: StoredNode,
    pub(super) missing: MissingEntries,
}

pub(super) fn encode_value(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("memory takes any size")
}

pub(super) fn decode_value<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes_exact(bytes).ok()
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
        let end_of = |segments: &[StoredSegment]| {
            segments.iter().try_fold(0, |end, segment| {
                let (plain, stored) = (
                    segment.blob.plain_bytes.into(),
                    segment.blob.stored_bytes.into(),
                );
                let follows =
                    segment.offset == end || (segment.offset > end && kind == InodeKind::File);
                let fits = (1..=CHUNK_BYTES).contains(&plain)
                    && (plain..=plain + SEAL_BYTES_MAX).contains(&stored);
                (follows && fits).then(|| segment.end())
            })
        };
        is_known_type
            && mode & !(SPECIAL_MASK | MODE_MASK) == 0
            && *size <= size_max
            && [&self.body.segments, &self.body.spare]
                .iter()
                .all(|it| end_of(it).is_some_and(|end| end <= content_max))
            && matches!(self.body.detail, DigestDetail::Tree(_)) == (kind == InodeKind::Directory)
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

/// Returns `None` unless the manifest is valid, and is that of this directory.
pub(super) fn decode_manifest(bytes: &[u8], dir: &StoredBody) -> Option<DirectoryManifest> {
    let manifest: DirectoryManifest = decode_value(bytes)?;
    let is_valid = manifest.is_sorted_by(|a, b| a.0 < b.0)
        && manifest.iter().all(|(_, node)| node.is_valid())
        && digest_manifest(&manifest) == (dir.digest, dir.detail);
    is_valid.then_some(manifest)
}

pub(super) fn digest_manifest(manifest: &DirectoryManifest) -> (MerkleDigest, DigestDetail) {
    let mut entries: Vec<_> = manifest.iter().collect();
    entries.sort_by_cached_key(|(name, node)| {
        let suffix: &[u8] = if node.facts.kind() == InodeKind::Directory {
            b"/"
        } else {
            b""
        };
        [name.as_bytes(), suffix].concat()
    });
    let mut hasher = FingerprintHasher::default();
    for (name, node) in entries {
        let StoredNode {
            facts,
            link_group,
            body,
        } = node;
        hasher.add_entry(HashedEntry {
            name: name.as_bytes(),
            ownership: [facts.mode, facts.uid, facts.gid],
            mtime: facts.mtime,
            xattrs: &facts.xattrs,
            link: *link_group,
            digest: body.digest,
            detail: body.detail,
        });
    }
    hasher.finish()
}
