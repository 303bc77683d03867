//! Decides what to collect and repair, and when. Pure: no clock, no network.

mod ageing;
mod assignment;
mod balancing;
mod converting;
mod crowding;
mod expiries;
mod progress;
mod repair;
mod reported;
mod schedule;
mod snapshot_schedule;
mod snapshots;
mod spreading;
mod versions;
mod visit;

pub use ageing::AgeingStep;
pub use assignment::{ShardAssignment, is_shard_of};
pub use balancing::BalancePlan;
pub use converting::{conversion_backoff, conversion_obstacle, conversion_parts};
pub use crowding::{CrowdingCursor, WAITING_NAMES_MAX};
pub use expiries::{
    DirectoryExpiry, DirectorySearch, ExpiryFacts, ExpiryIndex, InheritanceVersion,
};
pub use progress::{ProgressHistory, WorkSample};
pub use repair::{
    LostDisks, RepairRank, RepairTraffic, abandoned_disks, are_too_many_silent, blocks_of,
    explain_no_room, next_batch, reform_cause,
};
pub use reported::{RecentAttempts, ReportedExtent, ServerProbes};
pub use schedule::{PassFacts, PassSchedule};
pub use snapshot_schedule::{SchedulePlan, ScheduleStep, is_double, scheduled_name};
pub use snapshots::{KnownSchedules, SnapshotMemory, SnapshotScope};
pub use spreading::crowded_blocks;
pub use versions::{CollectSteps, DueVersion, ExpiryRule, VersionPlan};
pub use visit::{ShardMemory, VisitScope};
