//! An artificial change of formats, with which the tests of upgrades prove that the level of the
//! cluster is respected: a new kind of decision in the log, and a new table.

use eggs_machine::StoredNumber;
use eggs_proto::{Feature, FeatureLevel, LevelRange};

use super::ShardState;
use crate::{LeaderDecision, keys};

/// The artificial feature.
const MARKED_DECISIONS: Feature = Feature {
    name: "marked decisions",
    since: FeatureLevel(LevelRange::SUPPORTED.newest.0 + 1),
};

/// Marks an accepted decision of the leader, if the level of the cluster permits it.
pub(crate) fn mark_decision(level: FeatureLevel, decision: LeaderDecision) -> LeaderDecision {
    match decision {
        refused @ LeaderDecision::Refused(_) => refused,
        decision if level.permits(&MARKED_DECISIONS) => LeaderDecision::Marked(Box::new(decision)),
        decision => decision,
    }
}

/// Returns the decision itself. Writes a row if it was marked.
pub(crate) fn unmark_decision(
    state: &mut ShardState<'_>,
    decision: LeaderDecision,
) -> LeaderDecision {
    match decision {
        LeaderDecision::Marked(decision) => {
            state.put(keys::NEXT_LEVEL, b"marked", &StoredNumber(state.now.0));
            *decision
        }
        decision => decision,
    }
}
