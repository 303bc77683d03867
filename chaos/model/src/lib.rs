//! Reference file system: the promises of EggsFS in the simplest form.
//!
//! It consists of ordered maps, without shards, logs, blocks or failures. Tests run the same
//! operations on the real state machine and on the model. Both must give the same answers and
//! contain the same files. The real state machine chooses the inode numbers, and tests pass them to
//! the model.
//!
//! **Invariant:** a published file is owned either by its names or by one old version. In the
//! model, all names of a file are in one directory.
//!
//! Read `model.rs` first.

mod content;
mod directory;
mod file;
mod mode;
mod model;
mod snapshot;
mod totals;
mod versioning;

pub use directory::{Directory, ModelVersion};
pub use file::{File, Piece};
pub use mode::Mode;
pub use model::{Entry, Model, Target};
pub use snapshot::{InodeCopy, ModelSnapshot};
pub use totals::BlockOwners;
