//! Commands in the log of the coordinator, and their results.

use eggs_proto::cdc::{CdcOperation, CdcReply};
use eggs_proto::shard::{LockedDentry, ShardReply};
use eggs_proto::{
    CallError, CallResult, InodeId, Refusal, RequestId, TransactionId, decode, encode,
};
use serde::{Deserialize, Serialize};

/// A command. The position of a variant is its number in the log: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CdcCommand {
    /// Starts a transaction, unless one exists for this request id.
    Begin {
        id: RequestId,
        operation: CdcOperation,
    },
    /// Reports the result of a step.
    StepDone {
        transaction: TransactionId,
        /// The number of the step. A report for another than the current step is ignored, unless
        /// [`step_at`](crate::step_at) knows it.
        serial: u32,
        outcome: StepOutcome,
    },
    /// Corrects the stored parent of a directory; see `CdcRequest::FixParent`.
    FixParent {
        dir: InodeId,
        /// The parent in the state; the fix is refused if it has changed.
        known: Option<InodeId>,
        /// The right parent. `None` removes the record.
        parent: Option<InodeId>,
    },
    /// Refuses a request for a reason that only the leader knows, unless a transaction for it
    /// exists.
    Refuse { id: RequestId, refusal: Refusal },
}

impl CdcCommand {
    /// Encodes the command for the log. It needs no request id in its header.
    pub fn encode(&self) -> Vec<u8> {
        encode(self)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepOutcome {
    /// The shard has applied the step.
    Done,
    /// The shard has locked a name, which refers to this inode.
    DentryLocked(Option<InodeId>),
    /// The shard has refused the step. No late copy can apply it.
    Refused(Refusal),
    /// The shard has told the ancestors of a directory, the nearest first.
    Traced(Vec<InodeId>),
    /// The shard has settled a draft, which was the content of this file.
    Settled(InodeId),
}

impl StepOutcome {
    /// The result of a step, from the shard's reply. `None` if the leader must send the step again.
    pub fn from_answer(answer: CallResult<ShardReply>) -> Option<Self> {
        match answer {
            Ok(ShardReply::DentryLocked(LockedDentry { inode })) => Some(Self::DentryLocked(inode)),
            Ok(ShardReply::Ancestors(ancestors)) => Some(Self::Traced(ancestors.0)),
            Ok(ShardReply::Settled(file)) => Some(file.0.map_or(Self::Done, Self::Settled)),
            Ok(_) => Some(Self::Done),
            Err(CallError::Refused(refusal)) => Some(Self::Refused(refusal)),
            Err(
                CallError::NotLeader { .. }
                | CallError::NotHosted
                | CallError::Overloaded
                | CallError::Deadline
                | CallError::Unavailable(_)
                | CallError::Malformed
                | CallError::Forbidden,
            ) => None,
        }
    }
}

/// The outcome of a transaction. Stored: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionOutcome {
    Done,
    Made {
        dir: InodeId,
    },
    /// The transaction was rolled back.
    Refused(Refusal),
    /// A shard refused a step after the commit point. This is a bug. See [`crate::stuck`].
    Stuck,
}

impl TransactionOutcome {
    pub fn into_answer(self) -> CallResult<CdcReply> {
        match self {
            Self::Done => Ok(CdcReply::Done),
            Self::Made { dir } => Ok(CdcReply::Made(dir)),
            Self::Refused(refusal) => Err(CallError::Refused(refusal)),
            Self::Stuck => Err(CallError::Unavailable(
                "a shard refused a step of a committed transaction".into(),
            )),
        }
    }
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CdcAnswer {
    Running(TransactionId),
    Finished {
        request: RequestId,
        outcome: TransactionOutcome,
    },
    /// Too many transactions are running, so this one was not started.
    Overloaded,
    /// The step is not the current one, or the transaction has ended.
    Ignored,
    Fixed(Result<(), Refusal>),
}

impl CdcAnswer {
    /// Decodes the result of a command. `None` if it is damaged, which is a bug.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        decode(bytes).ok()
    }
}
