//! Backs up and restores the metadata. All operations need the cluster secret.
//!
//! A backup is a directory of pieces, named by their content, and images, which list the pieces of
//! each group. The image is written last and atomically, so an interrupted backup leaves earlier
//! images intact. Removal works in the opposite order.
//!
//! **Invariant:** when an image is written, all its pieces are durable and match their names.

mod copy;
mod cut;
mod image;
mod known;
mod listing;
mod prune;
pub(crate) mod relink;
mod restore;
mod search;
mod space;
mod store;
mod sweep;
mod take;
mod verify;

pub use relink::{RelinkReport, relink_files};
pub use restore::{RestoreOptions, RestoreReport, restore_backup};
pub use sweep::{SweepReport, sweep_blocks};
pub use take::{BackupReport, take_backup};
pub use verify::{VerifyReport, verify_backup};
