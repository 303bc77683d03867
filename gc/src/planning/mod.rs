//! Decides what to collect and heal, and when. Pure: no clock, no network.

mod ageing;
mod balancing;
mod converting;
mod expiries;
mod healing;
mod progress;
mod reported;
mod schedule;
mod sharing;
mod snapshots;
mod spreading;
mod visit;

pub use ageing::{AgeingStep, SettledShard};
pub use balancing::BalancePlan;
pub use converting::{conversion_backoff, conversion_obstacle, conversion_parts};
pub use expiries::{
    DirectoryExpiry, DirectorySearch, ExpiryFacts, ExpiryIndex, InheritanceVersion,
};
pub use healing::{HealTraffic, LostServices, abandoned_services, blocks_of, next_batch};
pub use progress::{ProgressHistory, WorkSample};
pub use reported::{RecentAttempts, ReportedExtent, ServerProbes};
pub use schedule::{PassFacts, PassSchedule};
pub use sharing::{RepairShare, is_shard_of};
pub use snapshots::{CollectSteps, DueSnapshot, SnapshotPlan};
pub use spreading::crowded_block;
pub use visit::{ShardMemory, VisitScope};
