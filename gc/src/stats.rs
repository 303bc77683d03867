//! Statistics of a collection pass.

use std::ops::AddAssign;

use eggs_client::ClientError;

/// Statistics of a pass or a part of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PassStats {
    /// Number of destroyed transient files.
    pub files: u64,
    /// Number of drafts that were shown or set aside.
    pub drafts: u64,
    /// Number of collected snapshots.
    pub snapshots: u64,
    /// Number of removed directories.
    pub directories: u64,
    /// Number of erased blocks.
    pub blocks: u64,
    /// Bytes of erased blocks.
    pub bytes: u64,
    /// Blocks that could not be erased, because their service did not answer or refused.
    pub blocks_left: u64,
    /// Removed directories that are not empty yet.
    pub waiting: u64,
    /// Number of failed requests and shards.
    pub failures: u64,
    /// Description of the first failure.
    pub failure: Option<String>,
}

impl PassStats {
    /// Returns true if the pass collected anything.
    pub const fn is_productive(&self) -> bool {
        self.files + self.drafts + self.snapshots + self.directories + self.blocks > 0
    }

    /// Counts the result of [`crate::drafts::end`].
    pub(crate) fn note_draft(&mut self, result: Result<bool, ClientError>) {
        match result {
            Ok(ended) => self.drafts += u64::from(ended),
            Err(error) => self.fail(error),
        }
    }

    /// Counts a failure.
    pub fn fail(&mut self, failure: impl ToString) {
        self.failures += 1;
        self.failure.get_or_insert_with(|| failure.to_string());
    }
}

impl AddAssign for PassStats {
    fn add_assign(&mut self, other: Self) {
        self.files += other.files;
        self.drafts += other.drafts;
        self.snapshots += other.snapshots;
        self.directories += other.directories;
        self.blocks += other.blocks;
        self.bytes += other.bytes;
        self.blocks_left += other.blocks_left;
        self.waiting += other.waiting;
        self.failures += other.failures;
        self.failure = self.failure.take().or(other.failure);
    }
}
