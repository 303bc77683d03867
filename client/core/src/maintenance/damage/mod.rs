//! Damaged files (ADR 74): verifies their blocks, finds them in the shards, and finds their names.

mod census;
mod names;
mod search;
mod verify;

pub use census::DamageCensus;
pub use names::{FileName, NameKind};
pub use search::{DamageSearch, DamagedFile};
pub use verify::{BlockCondition, ExtentCheck, marks_for};
