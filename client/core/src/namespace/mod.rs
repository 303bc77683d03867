//! Operations on names, one per file.

mod attributes;
mod delegation;
mod directory;
mod extents;
mod hard_link;
mod history;
mod leased;
mod listing;
mod packing;
mod placement;
mod places;

mod locks;
mod lookup;
mod policy;
mod quota;
mod rename;
mod settings;
mod sorted_listing;
mod statistics;
mod symlink;
mod tree;
mod undelete;
mod unlink;
mod versioning;
mod versions;
mod xattr;

pub use attributes::own_attributes;
pub use history::was_published;
pub(crate) use history::{held_at, is_kept};

pub use locks::CommitTurn;
pub(crate) use placement::DirectoryPlacement;
pub(crate) use quota::QuotaCache;
pub use rename::RenameEntry;
pub(crate) use statistics::StatisticsCache;
pub use statistics::{ClassStatistics, Statistics};
