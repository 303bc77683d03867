//! The last use of files (ADR 133). All of it needs [`LAST_USE`](crate::LAST_USE).

use serde::{Deserialize, Serialize};

use super::{ChangeFootprint, ChangeRequest, UnlinkFile};
use crate::last_use::{UseFingerprint, UseGrain, UseRecord};
use crate::{Feature, InodeId, Time};

/// A request about the *read log* of a server: the reads that no commit has recorded yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadLogRequest {
    /// Tells the leader of up to [`USE_BATCH_MAX`](crate::last_use::USE_BATCH_MAX) files that were
    /// read. It answers when they are on its disk. → `Done`
    Report(Vec<InodeId>),
    /// Asks one replica for its reads of this shard. Not for restricted clients. → `LoggedReads`
    List,
}

/// The reads of one shard in the read log of one server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoggedReads {
    /// The log gets another random number whenever it may have lost a read.
    pub log: u64,
    /// Each subject with the date of its last read.
    pub reads: Vec<(InodeId, Time)>,
}

/// Writes the [records](UseRecord) of some subjects. It skips those that do not exist.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordUses {
    pub grain: UseGrain,
    /// At most [`USE_BATCH_MAX`](crate::last_use::USE_BATCH_MAX).
    pub events: Vec<(InodeId, UseEvent)>,
}

impl ChangeRequest for RecordUses {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }

    fn feature(&self) -> Option<&'static Feature> {
        Some(&crate::LAST_USE)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UseEvent {
    /// It was read at this date. This counts only if it has a record.
    Read(Time),
    /// It gets a record unless it has one.
    Tracked,
    /// It gets a new record unless it has one with this fingerprint.
    Seen(UseFingerprint),
    /// The collector begins to remove this data set.
    ExpiryBegun,
    /// This data set is gone, or whole again.
    ExpiryEnded,
}

/// The reply to [`ShardQuery::Uses`](super::ShardQuery::Uses).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UseRecords {
    /// The steady time of the shard.
    pub steady: Time,
    /// A number that each restore of the shard changes.
    pub restore: u64,
    /// One for each subject of the query.
    pub records: Vec<Option<UseRecord>>,
}

/// Unlinks an unused file. Its old version begins to age only after
/// [`EXPIRED_KEPT_MS`](crate::last_use::EXPIRED_KEPT_MS).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpireFile(pub UnlinkFile);

impl ChangeRequest for ExpireFile {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        self.0.footprint()
    }

    fn feature(&self) -> Option<&'static Feature> {
        Some(&crate::LAST_USE)
    }
}

/// What a shard server knows about policies on use. Its replies carry this as their payload, so a
/// client learns without a request whether it has to report its reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UseTracking {
    /// The server has not heard from the registry since its start.
    Unknown,
    /// No directory has such a policy. The payload is empty, as that of 0.3.0.
    Off,
    On(UseGrain),
}

impl UseTracking {
    pub fn to_payload(self) -> Vec<u8> {
        match self {
            Self::Off => Vec::new(),
            Self::Unknown | Self::On(_) => crate::encode(&self),
        }
    }

    pub fn from_payload(payload: &[u8]) -> Self {
        match payload {
            [] => Self::Off,
            bytes => crate::decode(bytes).unwrap_or(Self::Unknown),
        }
    }

    /// The grain with which reads have to be noted. In doubt, that is the finest.
    pub const fn grain(self) -> Option<UseGrain> {
        match self {
            Self::Unknown => Some(UseGrain::FINEST),
            Self::Off => None,
            Self::On(grain) => Some(grain),
        }
    }
}
