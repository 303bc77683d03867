//! Redundancy: which losses an extent survives, where its blocks may lie, which form a policy
//! chooses for it, and how much of that form still fits into a cluster (ADR 126).
//!
//! Read `survival.rs` first. All other files rest on it.

mod choice;
mod occupancy;
mod space;
mod spread;
mod summary;
mod survival;
mod topology;

#[cfg(test)]
mod testing;

pub use choice::{ExtentForms, FormRow, PlannedForm, RedundancyPolicy, SmallFiles};
pub use occupancy::Occupancy;
pub use space::{ClassSpace, UsableSpace, fill_level};
pub use spread::{ExtentForm, Placement, PlacementRule, Spread};
pub use summary::RedundancySummary;
pub use survival::{Losses, StoredBlocks};
pub use topology::{ClassDisks, Topology};
