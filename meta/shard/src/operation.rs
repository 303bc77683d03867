//! The interface of all operations, and how a change finds its own.

use eggs_proto::shard::{ChangeRequest, ShardChange};
use eggs_proto::{InvalidArgument, Refusal, shard_changes};

use crate::prepare::PrepareContext;
use crate::result::{OpReply, OpResult};
use crate::state::{ShardState, StateReader};
use crate::{LeaderDecision, ShardCommand};

pub(crate) use eggs_proto::Growth;
pub(crate) use eggs_proto::hello::PeerRole;

/// One kind of change: who may ask for it, what the leader decides, and what happens.
pub(crate) trait Operation: ChangeRequest {
    /// What replicas could not decide alike. `()` if there is nothing.
    type Decision: Into<LeaderDecision> + TryFrom<LeaderDecision, Error = InvalidArgument>;

    /// The role that the change needs. Servers may make all changes of clients, too.
    const CALLER: PeerRole;

    /// Whether the change is refused while the disks for metadata are full.
    const GROWTH: Growth;

    /// [`Operation::GROWTH`], if it depends on the request.
    fn growth(&self) -> Growth {
        Self::GROWTH
    }

    /// Decides on the leader. Its state may be older than the log, so `apply` checks again.
    fn prepare(&self, _: StateReader<'_>, _: &PrepareContext<'_>) -> OpResult<Self::Decision> {
        Ok(Self::Decision::try_from(LeaderDecision::Nothing)?)
    }

    /// Changes the state of each replica. Depends only on the state and the arguments.
    fn apply(self, state: &mut ShardState<'_>, decision: Self::Decision) -> OpResult<Self::Reply>;
}

macro_rules! dispatch {
    ($($kind:ident($request:ty),)*) => {
        /// Returns whether a change is refused while the disks for metadata are full.
        pub fn growth(change: &ShardChange) -> Growth {
            match change {
                $(ShardChange::$kind(request) => request.growth(),)*
            }
        }

        /// Refuses a client's request for a change that only servers may make.
        pub(crate) fn check_origin(change: &ShardChange, origin: PeerRole) -> Result<(), Refusal> {
            let needed = match change {
                $(ShardChange::$kind(request) => caller_of(request),)*
            };
            match (origin, needed) {
                (PeerRole::Client, PeerRole::Server) => Err(Refusal::Forbidden),
                (PeerRole::Client, PeerRole::Client) | (PeerRole::Server, _) => Ok(()),
            }
        }

        /// The leader's part of a change.
        pub(crate) fn decide(
            change: &ShardChange,
            read: StateReader<'_>,
            context: &PrepareContext<'_>,
        ) -> OpResult<LeaderDecision> {
            Ok(match change {
                $(ShardChange::$kind(request) => request.prepare(read, context)?.into(),)*
            })
        }

        /// The part of each replica.
        pub(crate) fn perform(
            state: &mut ShardState<'_>,
            change: ShardChange,
            decision: LeaderDecision,
        ) -> OpReply {
            Ok(match change {
                $(ShardChange::$kind(request) => request.apply(state, decision.try_into()?)?.into(),)*
            })
        }
    };
}

shard_changes!(dispatch);

pub(crate) fn apply_command(state: &mut ShardState<'_>, command: ShardCommand) -> OpReply {
    check_origin(&command.change, command.origin)?;
    state.caller = command.origin;
    let (holder, decision) = match command.decision {
        LeaderDecision::ForHolder(holder, decision) => (Some(holder), *decision),
        decision => (None, decision),
    };
    #[cfg(feature = "next-level")]
    let decision = crate::state::next_level::unmark_decision(state, decision);
    let decision = match decision {
        LeaderDecision::AtLevel(level, decision) => {
            state.level = level;
            *decision
        }
        decision => decision,
    };
    state.check_delegation(&command.change, holder)?;
    if let LeaderDecision::Refused(refusal) = decision {
        return Err(refusal.into());
    }
    perform(state, command.change, decision)
}

const fn caller_of<T: Operation>(_: &T) -> PeerRole {
    T::CALLER
}
