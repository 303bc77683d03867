//! The names of all requests and refusals. Tests check that none is forgotten anywhere.

use crate::Refusal;
use crate::cdc::{CdcOperation, CdcRequest};
use crate::meta::MetaRequest;
use crate::shard::ShardRequest;

macro_rules! kinds {
    ($enum:ident: $($kind:ident)*) => {
        impl $enum {
            /// The names of all variants, in order.
            pub const KINDS: &'static [&'static str] = &[$(stringify!($kind)),*];

            /// The name of the variant.
            pub const fn kind(&self) -> &'static str {
                match self {
                    $(Self::$kind { .. } => stringify!($kind)),*
                }
            }
        }
    };
}

kinds! {
    CdcOperation:
    MakeDirectory RemoveDirectory Rename UndeleteDirectory Link SetAside
}

kinds! {
    MetaRequest:
    Replicas Transfer Change Standing Barrier Pin Piece Unpin Restore Digest DigestOf Space
    Recovery Capture Refresh TrackChanges ChangesSince
}

impl ShardRequest {
    /// The name of the query or change.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Query { query, .. } => query.kind(),
            Self::Change { change, .. } => change.kind(),
            Self::Lease(_) | Self::Leases(_) => "Lease",
            Self::AwaitRecall(_) => "AwaitRecall",
            Self::Quotas(_) => "Quotas",
            Self::QuietShards => "QuietShards",
            Self::ReadLog(_) => "ReadLog",
        }
    }
}

impl CdcRequest {
    /// The name of the request or transaction.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Run { operation, .. } => operation.kind(),
            Self::Status => "Status",
            Self::Fsck { .. } => "Fsck",
            Self::FixParent { .. } => "FixParent",
        }
    }
}

kinds! {
    Refusal:
    NotFound Exists NotDirectory IsDirectory NotEmpty WrongShard BadCookie NotTransient Expired BadExtent
    BadProof NotCertified NoSpace Locked NeedsCoordinator Loop Forbidden Invalid Unsupported BadPolicy
    Changed NoVersion NoAttribute AttributesFull MetadataFull CrossDirectory TooManyLinks QuotaExceeded
    Denied ShortensRetention RetentionLocked CrossesRetention ReadOnly NoSnapshot SnapshotBusy
    SnapshotName TooManySnapshots HasSnapshots CatalogHidden UnsafePlacement
}
