//! Messages on the simulated network.

use eggs_proto::block::{BlockRequest, BlockResult};
use eggs_proto::cdc::{CdcReply, CdcRequest};
use eggs_proto::hello::PeerRole;
use eggs_proto::registry::{RegistryCall, RegistryReply};
use eggs_proto::shard::{CaptureQuery, CaptureReply, ShardCall, ShardReply};
use eggs_proto::snapshot::SnapshotId;
use eggs_proto::{CallResult, GroupId, ShardId};

#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // lives only in the queue of events
pub enum Request {
    Shard {
        call: ShardCall,
        origin: PeerRole,
    },
    /// To the process that has pinned a shard for a snapshot.
    Capture(SnapshotId, ShardId, CaptureQuery),
    Cdc(CdcRequest),
    Registry(RegistryCall),
    /// To a disk. The content of a write is only its facts.
    Block(BlockRequest),
}

#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // lives only in the queue of events
pub enum Response {
    Shard(CallResult<ShardReply>),
    /// Of a pinned state.
    Captured(CallResult<CaptureReply>),
    Cdc(CallResult<CdcReply>),
    Registry(CallResult<RegistryReply>),
    Block(BlockResult),
}

/// The result of a call. `None` after a timeout.
pub type Answer = Option<Response>;

impl Request {
    /// The receiving group. `None` for a disk or a pinned state.
    pub const fn group(&self) -> Option<GroupId> {
        match self {
            Self::Shard { call, .. } => Some(GroupId::of_shard(call.shard)),
            Self::Cdc(_) => Some(GroupId::CDC),
            Self::Registry(_) => Some(GroupId::REGISTRY),
            Self::Capture(..) | Self::Block(_) => None,
        }
    }

    /// A response with a call error, such as "not the leader".
    pub fn refuse(&self, error: eggs_proto::CallError) -> Response {
        match self {
            Self::Shard { .. } => Response::Shard(Err(error)),
            Self::Capture(..) => Response::Captured(Err(error)),
            Self::Cdc(_) => Response::Cdc(Err(error)),
            Self::Registry(_) => Response::Registry(Err(error)),
            Self::Block(_) => Response::Block(Err(eggs_proto::block::BlockRefusal::WrongDisk)),
        }
    }
}
