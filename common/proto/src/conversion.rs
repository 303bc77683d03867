//! Requests to store old files as the policies of their directories say (ADR 75).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Checksum, InodeId, Time};

/// Most requests that wait or run.
pub const CONVERSIONS_MAX: usize = 256;
/// Longest path of a request, in bytes.
pub const CONVERSION_PATH_BYTES_MAX: usize = 4096;

/// One of 256 equal parts of all files. Collectors divide the parts of a request among them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ConversionPart(pub u8);

impl ConversionPart {
    /// The part of a file. It does not follow the shard, because one directory may have most files.
    pub fn of_file(file: InodeId) -> Self {
        Self(
            Checksum::of_block(&file.get().to_be_bytes())
                .0
                .to_be_bytes()[0],
        )
    }

    pub fn all() -> BTreeSet<Self> {
        (0..=u8::MAX).map(Self).collect()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ConversionScope {
    /// The top of a tree, or the directory of a single file.
    pub dir: InodeId,
    /// `None` for all files below the directory.
    pub file: Option<InodeId>,
}

/// A request that is not complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConversionRequest {
    /// The path at the time of the request, for people.
    pub path: String,
    /// Log time of the registry. It tells this request from an earlier one with the same scope.
    pub requested: Time,
    /// The parts that no collector has finished. The request ends with the last one.
    pub parts_left: BTreeSet<ConversionPart>,
}
