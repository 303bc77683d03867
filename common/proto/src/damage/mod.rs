//! The health of the data (ADR 74): how much redundancy an extent has left, and what the registry
//! learns about it.

mod report;
mod risk;

pub use report::{
    DataEvent, DataStatus, EXAMPLES_MAX, RefusedWrite, SHARD_EXAMPLES_MAX, ShardDamage,
};
pub use risk::{DiskFacts, ExtentRisk, LostDisks};
