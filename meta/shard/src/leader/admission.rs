//! Decides whether a change is accepted when the metadata disks or a quota are nearly full.
//!
//! A refusal normally goes through the log, because a retry of an accepted change must get the
//! first reply. It takes a few bytes of the reserved space. Once the reserve is used up, the leader
//! refuses clients without logging. A retry of a recently accepted change may then be refused, too.

use eggs_proto::hello::PeerRole;
use eggs_proto::registry::SpaceLevel;
use eggs_proto::shard::ShardChange as C;
use eggs_proto::{Growth, Refusal, server_change, snapshot_change, transient_write};

/// The leader's decision about a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admission {
    Propose,
    /// Put a refusal into the log.
    RefuseInLog(Refusal),
    /// Refuse without logging.
    RefuseAtOnce(Refusal),
}

/// Decides about a change or a transaction. `origin` is the role of the sender, and `limit` is the
/// refusal of a quota or of the rules for retention.
pub fn admit_change(
    growth: Growth,
    origin: PeerRole,
    space: SpaceLevel,
    limit: Option<Refusal>,
) -> Admission {
    match (growth, space, origin) {
        (Growth::Finishes, _, _) | (Growth::Grows, SpaceLevel::Ample, _) => {
            limit.map_or(Admission::Propose, Admission::RefuseInLog)
        }
        // A refusal of a CDC step is final for its transaction. So servers always get one that is
        // in the log.
        (Growth::Grows, SpaceLevel::Low, _)
        | (Growth::Grows, SpaceLevel::Critical, PeerRole::Server) => {
            Admission::RefuseInLog(Refusal::MetadataFull)
        }
        (Growth::Grows, SpaceLevel::Critical, PeerRole::Client) => {
            Admission::RefuseAtOnce(Refusal::MetadataFull)
        }
    }
}

/// What a change does while its server holds changes for a cut (ADR 93).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DuringBarrier {
    /// It proceeds: no snapshot shows it, or it answers the recall with which the hold begins.
    Proceeds,
    Waits,
    /// It waits. If it began earlier, it ends before that recall, which has to find its draft or
    /// delegation. An edit that knows nothing of the cut must not change the pinned content.
    WaitsOrEndsFirst,
}

/// Decides whether a change waits for a hold. Steps of transactions do not, because the cut has the
/// coordinator idle.
pub fn during_barrier(change: &C) -> DuringBarrier {
    match change {
        C::SaveDraft(_) => DuringBarrier::WaitsOrEndsFirst,
        C::Commit(commit) if commit.change.place().is_some() => DuringBarrier::WaitsOrEndsFirst,
        C::Delegate(_) => DuringBarrier::WaitsOrEndsFirst,
        C::Delegation(_)
        | C::EndDraft(_)
        | C::RenewDraft(_)
        | C::SetLocks(_)
        | C::BeginCollect(_)
        | C::CollectVersion(_)
        | server_change!()
        | transient_write!()
        | snapshot_change!() => DuringBarrier::Proceeds,
        _visible => DuringBarrier::Waits,
    }
}

#[cfg(test)]
mod tests {
    use Admission::{Propose, RefuseAtOnce, RefuseInLog};
    use PeerRole::{Client, Server};
    use Refusal::{MetadataFull, QuotaExceeded};
    use SpaceLevel::{Ample, Critical, Low};

    use super::*;

    #[test]
    fn changes_that_free_space_are_always_admitted() {
        for space in [Ample, Low, Critical] {
            for origin in [Client, Server] {
                assert_eq!(admit_change(Growth::Finishes, origin, space, None), Propose);
            }
        }
    }

    #[test]
    fn low_space_refuses_growth_and_logs_refusals_for_servers() {
        let room = |origin, space| admit_change(Growth::Grows, origin, space, None);
        assert_eq!(room(Client, Ample), Propose);
        assert_eq!(room(Client, Low), RefuseInLog(MetadataFull));
        assert_eq!(room(Client, Critical), RefuseAtOnce(MetadataFull));
        assert_eq!(room(Server, Critical), RefuseInLog(MetadataFull));
    }

    #[test]
    fn a_full_quota_refuses_through_the_log() {
        let verdict = admit_change(Growth::Finishes, Client, Critical, Some(QuotaExceeded));
        assert_eq!(verdict, RefuseInLog(QuotaExceeded));
    }
}
