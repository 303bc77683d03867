//! Unused files, and the policies that expire them.

use std::fmt::{self, Display};

use eggs_client::UnusedEntry;
use eggs_proto::last_use::UseExpiry;
use eggs_proto::tree::TreeSums;
use serde::Serialize;

use super::quota::saturating_u64;
use crate::format::size::show_size;
use crate::format::time::{show_day, show_span};

/// The name of the policy that keeps the last use of files.
pub const LAST_USE_POLICY: &str = "last-use";
/// The name of the policy that removes unused files.
pub const EXPIRY_POLICY: &str = "expiry";

/// `after 90d without use, whole directories at depth 2`
pub(super) fn show_expiry(expiry: UseExpiry) -> String {
    let sets = (expiry.depth).map(|depth| format!(", whole directories at depth {depth}"));
    let after = show_span(expiry.after_ms);
    format!("after {after} without use{}", sets.unwrap_or_default())
}

/// The sum of the files that have been unused for a time.
#[derive(Serialize)]
pub struct UnusedReport {
    /// That time, in milliseconds.
    pub unused_ms: u64,
    /// The files.
    pub unused: TreeSums,
}

impl Display for UnusedReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (span, files) = (show_span(self.unused_ms), self.unused.files);
        let [bytes, physical] = [self.unused.bytes, self.unused.physical_bytes]
            .map(|bytes| show_size(saturating_u64(bytes)));
        writeln!(
            f,
            "unused for {span}: {bytes} in {files} files, {physical} on disks"
        )
    }
}

/// A file or a data set that would expire.
#[derive(Serialize)]
pub struct ExpiringReport {
    path: String,
    is_data_set: bool,
    files: u64,
    bytes: u64,
    last_used: String,
}

impl ExpiringReport {
    /// Describes what lies at a printable path.
    pub fn new(path: String, entry: &UnusedEntry) -> Self {
        Self {
            path,
            is_data_set: entry.inode.is_directory(),
            files: entry.sums.files,
            bytes: saturating_u64(entry.sums.bytes),
            last_used: show_day(entry.last_used),
        }
    }
}

impl Display for ExpiringReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let size = show_size(self.bytes);
        write!(f, "{}  {size:>6}  {}", self.last_used, self.path)?;
        match self.is_data_set {
            true => write!(f, "/ ({} files)", self.files),
            false => Ok(()),
        }
    }
}
