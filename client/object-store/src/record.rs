//! What the writer of an object has recorded about its content: digests, parts, kind of version.
//!
//! The record is an extended attribute, which the shard returns along with a listing.
//!
//! **Invariant:** a record counts only for the content that it names. After an append or an edit on
//! a mount, and on a copy made with `cp -a`, the object has no record.

use eggs_client::Xattr;
use eggs_client::proto::XATTR_VALUE_BYTES_MAX;
use serde::{Deserialize, Serialize};

use crate::properties::new_xattr;
use crate::{ObjectVersion, UploadId};

pub(crate) const RECORD: &str = "user.eggs.object";
pub(crate) const PARTS: &str = "user.eggs.parts";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectRecord {
    pub digest: ObjectDigest,
    /// True if it was written while versioning was off or suspended. Its version id is then `null`.
    pub is_null: bool,
    pub upload: Option<UploadId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectDigest {
    /// The MD5 sum of the content, or that of the MD5 sums of its parts.
    pub md5: [u8; 16],
    /// The number of parts; 0 if it was written in one piece.
    pub parts: u32,
    /// The checksum that the writer has asked for.
    pub checksum: Option<ObjectChecksum>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChecksumKind {
    /// CRC-32/ISO-HDLC.
    Crc32,
    /// CRC-32/ISCSI.
    Crc32c,
    /// CRC-64/NVME.
    Crc64Nvme,
    /// SHA-1.
    Sha1,
    /// SHA-256.
    Sha256,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChecksumMethod {
    pub kind: ChecksumKind,
    /// True if it runs over the checksums of the parts, and false if it runs over the content.
    pub is_composite: bool,
}

/// A checksum of an object or a part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectChecksum {
    pub method: ChecksumMethod,
    /// Its value, big-endian.
    pub value: Vec<u8>,
}

/// One part of a completed object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartSummary {
    /// Its size in bytes.
    pub size: u64,
    /// Its checksum, by the algorithm of the object. It is not kept if the sizes and checksums of
    /// all parts exceed 64 KiB, for example those of 2,100 parts with SHA-256.
    pub checksum: Option<Vec<u8>>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredRecord {
    pub(crate) id: u64,
    pub(crate) size: u64,
    pub(crate) record: ObjectRecord,
    /// The content of an object whose key ends with `/`.
    pub(crate) content: Vec<u8>,
}

impl StoredRecord {
    pub(crate) fn encode(version: ObjectVersion, record: ObjectRecord, content: Vec<u8>) -> Xattr {
        let stored = Self {
            id: version.id.get(),
            size: version.size,
            record,
            content,
        };
        new_xattr(RECORD, encode(&stored))
    }

    /// The record of a file. Returns `None` if the bytes are none, or name another content.
    pub(crate) fn of_file(bytes: &[u8], version: ObjectVersion) -> Option<ObjectRecord> {
        let stored: Self = postcard::from_bytes(bytes).ok()?;
        ((stored.id, stored.size) == (version.id.get(), version.size)).then_some(stored.record)
    }

    /// The record of an earlier size of a file that has only grown since.
    pub(crate) fn of_earlier(bytes: &[u8], now: ObjectVersion) -> Option<(u64, ObjectRecord)> {
        let stored: Self = postcard::from_bytes(bytes).ok()?;
        (stored.id == now.id.get() && stored.size < now.size)
            .then_some((stored.size, stored.record))
    }

    /// The record of a directory. It holds the content itself, so it cannot be outdated.
    pub(crate) fn of_directory(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}

#[derive(Serialize, Deserialize)]
struct StoredParts {
    /// Sizes, each with the number of consecutive parts that have it.
    runs: Vec<(u64, u16)>,
    /// The checksums one after the other, or none.
    checksums: Vec<u8>,
}

pub(crate) fn encode_parts(parts: &[PartSummary]) -> Xattr {
    let runs = parts.chunk_by(|one, next| one.size == next.size);
    let runs = runs.map(|run| (run[0].size, u16::try_from(run.len()).unwrap_or(u16::MAX)));
    let checksums: Option<Vec<&[u8]>> = parts.iter().map(|part| part.checksum.as_deref()).collect();
    let mut stored = StoredParts {
        runs: runs.collect(),
        checksums: checksums.unwrap_or_default().concat(),
    };
    if encode(&stored).len() > XATTR_VALUE_BYTES_MAX {
        stored.checksums.clear();
    }
    new_xattr(PARTS, encode(&stored))
}

/// Returns `None` unless the bytes describe `count` parts of `size` bytes in all.
pub(crate) fn decode_parts(bytes: &[u8], count: u32, size: u64) -> Option<Vec<PartSummary>> {
    let stored: StoredParts = postcard::from_bytes(bytes).ok()?;
    let count = count.clamp(1, crate::PART_NUMBER_MAX) as usize;
    let mut checksums = stored
        .checksums
        .chunks((stored.checksums.len() / count).max(1));
    let runs = stored.runs.iter();
    let sizes = runs.flat_map(|(size, times)| std::iter::repeat_n(*size, usize::from(*times)));
    let parts = sizes.take(count + 1).map(|size| PartSummary {
        size,
        checksum: checksums.next().map(<[u8]>::to_vec),
    });
    let parts: Vec<_> = parts.collect();
    let total: u128 = parts.iter().map(|part| u128::from(part.size)).sum();
    (parts.len() == count && total == u128::from(size)).then_some(parts)
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("numbers and bytes can be encoded")
}

#[cfg(test)]
mod tests {
    use eggs_client::{InodeId, InodeKind, ShardId};

    use super::*;

    #[test]
    fn a_record_counts_only_for_its_content() {
        let version = |counter, size| ObjectVersion {
            id: InodeId::new(InodeKind::File, ShardId(1), counter),
            size,
        };
        let record = ObjectRecord {
            digest: ObjectDigest {
                md5: [7; 16],
                parts: 0,
                checksum: None,
            },
            is_null: true,
            upload: None,
        };
        let bytes = StoredRecord::encode(version(1, 5), record.clone(), Vec::new()).value;
        assert_eq!(StoredRecord::of_file(&bytes, version(1, 5)), Some(record));
        assert_eq!(StoredRecord::of_file(&bytes, version(1, 6)), None);
        assert_eq!(StoredRecord::of_file(&bytes, version(2, 5)), None);
        assert_eq!(StoredRecord::of_file(b"text", version(1, 5)), None);
    }

    #[test]
    fn sizes_of_parts_always_fit_and_checksums_mostly() {
        for (count, checksum_bytes, is_kept) in [(3, 32, true), (10_000, 32, false)] {
            let parts = (0..count).map(|at| PartSummary {
                size: (5 << 30) + u64::from(at),
                checksum: Some(vec![at as u8; checksum_bytes]),
            });
            let mut parts: Vec<_> = parts.collect();
            let size = parts.iter().map(|part| part.size).sum();
            let bytes = encode_parts(&parts).value;
            assert!(bytes.len() <= XATTR_VALUE_BYTES_MAX);
            if !is_kept {
                parts.iter_mut().for_each(|part| part.checksum = None);
            }
            assert_eq!(decode_parts(&bytes, count, size), Some(parts));
            assert_eq!(decode_parts(&bytes, count, size + 1), None);
            assert_eq!(decode_parts(&bytes, count - 1, size), None);
        }
    }
}
