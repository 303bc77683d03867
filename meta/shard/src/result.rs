//! Results of operations: values, refusals and faults.

use eggs_machine::Fault;
use eggs_proto::shard::ShardReply;
use eggs_proto::{ExtentProblem, InvalidArgument, Refusal};

/// The reason why an operation ended early.
#[derive(Debug, derive_more::From)]
pub(crate) enum OpError {
    /// A deterministic "no". All replicas refuse alike.
    #[from]
    Refused(Refusal),
    /// A local failure, such as a damaged record. It stops this replica.
    #[from]
    Fault(Fault),
}

/// The result of a part of an operation.
pub(crate) type OpResult<T> = Result<T, OpError>;
/// The result of a whole operation.
pub(crate) type OpReply = OpResult<ShardReply>;

impl From<InvalidArgument> for OpError {
    fn from(argument: InvalidArgument) -> Self {
        Self::Refused(Refusal::Invalid(argument))
    }
}

impl From<ExtentProblem> for OpError {
    fn from(problem: ExtentProblem) -> Self {
        Self::Refused(Refusal::BadExtent(problem))
    }
}

/// Separates refusals from faults, for callers outside of this crate.
pub(crate) fn split_refusal<T>(result: OpResult<T>) -> Result<Result<T, Refusal>, Fault> {
    match result {
        Ok(value) => Ok(Ok(value)),
        Err(OpError::Refused(refusal)) => Ok(Err(refusal)),
        Err(OpError::Fault(fault)) => Err(fault),
    }
}
