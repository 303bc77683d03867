//! Operations on names, one per file.

mod attributes;
mod directory;
mod extents;
mod hard_link;
mod history;
mod listing;
mod placement;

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
pub(crate) use extents::ExtentSource;
pub use history::was_published;
pub(crate) use history::{held_at, is_kept};

pub use locks::CommitTurn;
pub(crate) use placement::DirectoryPlacement;
pub use policy::POLICY_LIFETIME;
pub(crate) use policy::PolicyCache;
pub(crate) use quota::QuotaCache;
pub use rename::RenameEntry;
pub(crate) use statistics::StatisticsCache;
pub use statistics::{ClassStatistics, Statistics};
