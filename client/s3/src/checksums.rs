//! MD5 sums and checksums of objects and parts, as S3 defines them.
//!
//! Source: <https://docs.aws.amazon.com/AmazonS3/latest/userguide/checking-object-integrity.html>

use std::ops::Range;

use base64_simd::STANDARD;
use crc_fast::CrcAlgorithm;
use eggs_object_store::{
    ChecksumKind, ChecksumMethod, FoundObject, ObjectChecksum, ObjectDigest, ObjectTree,
    PartSummary,
};
use futures::TryStreamExt as _;
use s3s::checksum::ChecksumHasher;
use s3s::crypto::{Checksum as _, Crc32, Crc32c, Crc64Nvme, Md5, Sha1, Sha256};
use s3s::dto::{Checksum, ChecksumAlgorithm, ChecksumType};
use s3s::{S3Result, s3_error as answer};

use crate::s3_errors::s3_error;

/// All algorithms, in the order of the fields of requests.
pub const KINDS: [ChecksumKind; 5] = [
    ChecksumKind::Crc32,
    ChecksumKind::Crc32c,
    ChecksumKind::Crc64Nvme,
    ChecksumKind::Sha1,
    ChecksumKind::Sha256,
];

/// The checksums in a request, in base64 and in the order of [`KINDS`].
pub type SentChecksums = [Option<String>; 5];

/// Builds an output whose fields for the checksums of [`KINDS`] come from a [`Checksum`].
macro_rules! with_checksum {
    ($sums:expr, $output:ident { $($fields:tt)* }) => {
        $output {
            checksum_crc32: $sums.checksum_crc32,
            checksum_crc32c: $sums.checksum_crc32c,
            checksum_crc64nvme: $sums.checksum_crc64nvme,
            checksum_sha1: $sums.checksum_sha1,
            checksum_sha256: $sums.checksum_sha256,
            checksum_md5: None,
            checksum_sha512: None,
            checksum_xxhash3: None,
            checksum_xxhash64: None,
            checksum_xxhash128: None,
            $($fields)*
        }
    };
}
pub(crate) use with_checksum;

pub const fn name_of(kind: ChecksumKind) -> &'static str {
    match kind {
        ChecksumKind::Crc32 => ChecksumAlgorithm::CRC32,
        ChecksumKind::Crc32c => ChecksumAlgorithm::CRC32C,
        ChecksumKind::Crc64Nvme => ChecksumAlgorithm::CRC64NVME,
        ChecksumKind::Sha1 => ChecksumAlgorithm::SHA1,
        ChecksumKind::Sha256 => ChecksumAlgorithm::SHA256,
    }
}

pub fn kind_named(name: &str) -> S3Result<ChecksumKind> {
    let mut all = KINDS.into_iter();
    let found = all.find(|kind| name_of(*kind).eq_ignore_ascii_case(name));
    found.ok_or_else(|| answer!(NotImplemented, "this server has no checksum '{name}'"))
}

/// The algorithm that a request names, if it does.
pub fn kind_of(algorithm: Option<ChecksumAlgorithm>) -> S3Result<Option<ChecksumKind>> {
    algorithm.map(|name| kind_named(name.as_str())).transpose()
}

pub fn algorithm_of(method: ChecksumMethod) -> ChecksumAlgorithm {
    ChecksumAlgorithm::from_static(name_of(method.kind))
}

pub fn type_of(method: ChecksumMethod) -> ChecksumType {
    ChecksumType::from_static(match method.is_composite {
        true => ChecksumType::COMPOSITE,
        false => ChecksumType::FULL_OBJECT,
    })
}

/// The method of an upload in parts. Only a CRC can be computed for the whole from its parts.
pub fn method_of(kind: ChecksumKind, wanted: Option<&str>) -> S3Result<ChecksumMethod> {
    let is_composite = match (wanted, kind) {
        (None | Some(ChecksumType::FULL_OBJECT), ChecksumKind::Crc64Nvme) => false,
        (Some(ChecksumType::FULL_OBJECT), ChecksumKind::Crc32 | ChecksumKind::Crc32c) => false,
        (None | Some(ChecksumType::COMPOSITE), _) if kind != ChecksumKind::Crc64Nvme => true,
        (_, _) => {
            let name = name_of(kind);
            return Err(answer!(InvalidRequest, "{name} cannot have this type"));
        }
    };
    Ok(ChecksumMethod { kind, is_composite })
}

/// A checksum over the bytes themselves.
pub const fn full_checksum(kind: ChecksumKind, value: Vec<u8>) -> ObjectChecksum {
    let is_composite = false;
    let method = ChecksumMethod { kind, is_composite };
    ObjectChecksum { method, value }
}

/// The fields of an answer. A composite checksum ends with the number of parts, unless that is 0.
pub fn to_fields(checksum: Option<&ObjectChecksum>, parts: u32) -> Checksum {
    let field = |kind| {
        let checksum = checksum.filter(|checksum| checksum.method.kind == kind)?;
        let text = STANDARD.encode_to_string(&checksum.value);
        Some(match checksum.method.is_composite && parts > 0 {
            true => format!("{text}-{parts}"),
            false => text,
        })
    };
    Checksum {
        checksum_crc32: field(ChecksumKind::Crc32),
        checksum_crc32c: field(ChecksumKind::Crc32c),
        checksum_crc64nvme: field(ChecksumKind::Crc64Nvme),
        checksum_sha1: field(ChecksumKind::Sha1),
        checksum_sha256: field(ChecksumKind::Sha256),
        checksum_type: checksum.map(|checksum| type_of(checksum.method)),
        ..Checksum::default()
    }
}

/// The same for the checksum of a described object.
pub fn object_fields(object: &FoundObject) -> Checksum {
    match &object.record {
        Some(record) => to_fields(record.digest.checksum.as_ref(), record.digest.parts),
        None => Checksum::default(),
    }
}

/// The same for a part of a described object.
pub fn part_fields(object: &FoundObject, part: &PartSummary) -> Checksum {
    let whole = stored_checksum(object).map(|whole| whole.method);
    let checksum = whole.zip(part.checksum.clone());
    let checksum = checksum.map(|(method, value)| ObjectChecksum { method, value });
    to_fields(checksum.as_ref(), 0)
}

pub fn stored_checksum(object: &FoundObject) -> Option<&ObjectChecksum> {
    object.record.as_ref()?.digest.checksum.as_ref()
}

/// Computes the MD5 sum of some bytes, and checksums of chosen kinds.
pub struct ContentHasher {
    md5: Md5,
    sums: ChecksumHasher,
}

/// What a [`ContentHasher`] has computed.
pub struct ContentSums {
    /// The MD5 sum.
    pub md5: [u8; 16],
    sums: Checksum,
}

impl ContentHasher {
    /// Begins with no bytes.
    pub fn new(kinds: &[ChecksumKind]) -> Self {
        let has = |kind| kinds.contains(&kind);
        let sums = ChecksumHasher {
            crc32: has(ChecksumKind::Crc32).then(Crc32::new),
            crc32c: has(ChecksumKind::Crc32c).then(Crc32c::new),
            crc64nvme: has(ChecksumKind::Crc64Nvme).then(Crc64Nvme::new),
            sha1: has(ChecksumKind::Sha1).then(Sha1::new),
            sha256: has(ChecksumKind::Sha256).then(Sha256::new),
            ..ChecksumHasher::default()
        };
        let md5 = Md5::new();
        Self { md5, sums }
    }

    pub fn update(&mut self, bytes: &[u8]) {
        self.md5.update(bytes);
        self.sums.update(bytes);
    }

    pub fn finish(self) -> ContentSums {
        ContentSums {
            md5: self.md5.finalize(),
            sums: self.sums.finalize(),
        }
    }
}

impl ContentSums {
    /// A checksum in base64; empty if it was not computed.
    pub fn to_base64(&self, kind: ChecksumKind) -> &str {
        let text = match kind {
            ChecksumKind::Crc32 => &self.sums.checksum_crc32,
            ChecksumKind::Crc32c => &self.sums.checksum_crc32c,
            ChecksumKind::Crc64Nvme => &self.sums.checksum_crc64nvme,
            ChecksumKind::Sha1 => &self.sums.checksum_sha1,
            ChecksumKind::Sha256 => &self.sums.checksum_sha256,
        };
        text.as_deref().unwrap_or_default()
    }

    /// A checksum as bytes; empty if it was not computed.
    pub fn to_bytes(&self, kind: ChecksumKind) -> Vec<u8> {
        STANDARD
            .decode_to_vec(self.to_base64(kind))
            .unwrap_or_default()
    }

    /// The digest of an object or part in one piece.
    pub fn digest(&self, kind: Option<ChecksumKind>) -> ObjectDigest {
        ObjectDigest {
            md5: self.md5,
            parts: 0,
            checksum: kind.map(|kind| full_checksum(kind, self.to_bytes(kind))),
        }
    }
}

/// The digest of a range of a described object, with a checksum of this kind. Reads the range,
/// unless the record has the answer.
pub async fn digest_of(
    tree: &ObjectTree,
    object: &FoundObject,
    range: Range<u64>,
    kind: Option<ChecksumKind>,
) -> S3Result<ObjectDigest> {
    if let Some(record) = &object.record
        && (record.digest.parts, &range) == (0, &(0..object.version.size))
        && (kind.is_none() || kind == stored_checksum(object).map(|known| known.method.kind))
    {
        return Ok(record.digest.clone());
    }
    let mut hasher = ContentHasher::new(kind.as_slice());
    let mut bytes = tree.stream_range(object, range).await.map_err(s3_error)?;
    while let Some(bytes) = bytes.try_next().await.map_err(s3_error)? {
        hasher.update(&bytes);
    }
    Ok(hasher.finish().digest(kind))
}

pub fn combine_parts(method: ChecksumMethod, parts: &[PartSummary]) -> ObjectChecksum {
    let values = parts
        .iter()
        .map(|part| (part.checksum.as_deref().unwrap_or_default(), part.size));
    let (algorithm, bytes) = match (method.is_composite, method.kind) {
        (false, ChecksumKind::Crc32) => (CrcAlgorithm::Crc32IsoHdlc, 4),
        (false, ChecksumKind::Crc32c) => (CrcAlgorithm::Crc32Iscsi, 4),
        (false, ChecksumKind::Crc64Nvme) => (CrcAlgorithm::Crc64Nvme, 8),
        (true, _) | (_, ChecksumKind::Sha1 | ChecksumKind::Sha256) => {
            let mut hasher = ContentHasher::new(&[method.kind]);
            values.for_each(|(value, _)| hasher.update(value));
            let value = hasher.finish().to_bytes(method.kind);
            return ObjectChecksum { method, value };
        }
    };
    // Each of these CRCs is 0 for no bytes.
    let whole = values.fold(0, |before, (value, size)| {
        let part = value
            .iter()
            .fold(0, |sum, byte| sum << 8 | u64::from(*byte));
        crc_fast::checksum_combine(algorithm, before, part, size)
    });
    let value = whole.to_be_bytes()[8 - bytes..].to_vec();
    ObjectChecksum { method, value }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sum(kind: ChecksumKind, bytes: &[u8]) -> Vec<u8> {
        let mut hasher = ContentHasher::new(&[kind]);
        hasher.update(bytes);
        hasher.finish().to_bytes(kind)
    }

    #[test]
    fn part_checksums_combine_to_the_object_checksum() {
        for kind in KINDS {
            let parts = ["a first part", "", "tail"].map(|part| PartSummary {
                size: part.len() as u64,
                checksum: Some(sum(kind, part.as_bytes())),
            });
            if let Ok(method) = method_of(kind, Some(ChecksumType::FULL_OBJECT)) {
                let whole = sum(kind, b"a first parttail");
                assert_eq!(combine_parts(method, &parts).value, whole, "{kind:?}");
            }
            if let Ok(method) = method_of(kind, Some(ChecksumType::COMPOSITE)) {
                let sums = parts.clone().map(|part| part.checksum.unwrap()).concat();
                assert_eq!(
                    combine_parts(method, &parts).value,
                    sum(kind, &sums),
                    "{kind:?}"
                );
            }
        }
        assert!(method_of(ChecksumKind::Sha1, Some(ChecksumType::FULL_OBJECT)).is_err());
        assert!(method_of(ChecksumKind::Crc64Nvme, Some(ChecksumType::COMPOSITE)).is_err());
    }
}
