//! The options of a mount.

use std::path::Path;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub struct MountSettings {
    /// Whether programs see inode numbers of 32 bits, which are not unique.
    pub inode32: bool,
    /// Whether an NFS server exports the mount.
    pub gateway: bool,
    /// Whether the mount refuses each change.
    pub read_only: bool,
    /// Where changes of large files are kept until they are stored, and where bytes stay that the
    /// cluster has refused.
    pub spool_dir: Arc<Path>,
    /// The path of the mounted directory, for messages; empty for the root.
    pub subdirectory: String,
}
