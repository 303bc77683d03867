//! Quotas: limits of a directory for everything below it.

use serde::{Deserialize, Serialize};

use crate::InodeId;
use crate::tree::TreeSums;

/// Most directories with a quota. The cluster map contains all of them.
pub const QUOTAS_MAX: usize = 10_000;

/// The limits of a quota. Old versions do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaLimits {
    /// Largest sum of file sizes, in bytes; `None` for no limit.
    pub bytes_max: Option<u64>,
    /// Most files, symlinks and directories; `None` for no limit.
    pub files_max: Option<u64>,
}

/// A directory with a quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// The directory.
    pub dir: InodeId,
    /// The limits of everything below it.
    pub limits: QuotaLimits,
}

/// A quota with its current use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuotaUse {
    /// The quota.
    pub quota: Quota,
    /// The sums of current files below the directory.
    pub used: TreeSums,
}

/// What a change adds to a directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuotaCharge {
    /// Bytes of files.
    pub bytes: u128,
    /// Files, symlinks and directories.
    pub files: u64,
}

impl QuotaCharge {
    /// Returns true if the change adds nothing.
    pub const fn is_empty(self) -> bool {
        self.bytes == 0 && self.files == 0
    }
}

impl From<TreeSums> for QuotaCharge {
    fn from(sums: TreeSums) -> Self {
        Self {
            bytes: sums.bytes,
            files: sums.files.saturating_add(sums.directories),
        }
    }
}

impl QuotaUse {
    /// Returns true if the charge fits. Only limits of what the charge adds matter, so a directory
    /// with too many bytes still accepts directories.
    pub fn has_room(&self, charge: QuotaCharge) -> bool {
        let used = QuotaCharge::from(self.used);
        let fits = |limit: Option<u64>, used: u128, more: u128| {
            more == 0 || limit.is_none_or(|limit| used.saturating_add(more) <= u128::from(limit))
        };
        let QuotaLimits {
            bytes_max,
            files_max,
        } = self.quota.limits;
        fits(bytes_max, used.bytes, charge.bytes)
            && fits(files_max, used.files.into(), charge.files.into())
    }

    /// Bytes that still fit; `None` without a limit.
    pub fn free_bytes(&self) -> Option<u64> {
        let used = u64::try_from(self.used.bytes).unwrap_or(u64::MAX);
        let limit = self.quota.limits.bytes_max?;
        Some(limit.saturating_sub(used))
    }

    /// Files, symlinks and directories that still fit; `None` without a limit.
    pub fn free_files(&self) -> Option<u64> {
        let limit = self.quota.limits.files_max?;
        Some(limit.saturating_sub(QuotaCharge::from(self.used).files))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn used(bytes_max: Option<u64>, files_max: Option<u64>) -> QuotaUse {
        QuotaUse {
            quota: Quota {
                dir: InodeId::ROOT,
                limits: QuotaLimits {
                    bytes_max,
                    files_max,
                },
            },
            used: TreeSums {
                files: 3,
                directories: 1,
                bytes: 100,
                physical_bytes: 1000,
            },
        }
    }

    #[test]
    fn a_charge_fits_up_to_the_limit() {
        let charge = |bytes, files| QuotaCharge { bytes, files };
        let quota = used(Some(110), Some(5));
        assert!(quota.has_room(charge(10, 1)));
        assert!(!quota.has_room(charge(11, 1)));
        assert!(!quota.has_room(charge(10, 2)));
        assert_eq!(
            (quota.free_bytes(), quota.free_files()),
            (Some(10), Some(1))
        );
        assert!(used(None, None).has_room(charge(u128::MAX, u64::MAX)));
    }

    #[test]
    fn a_full_quota_accepts_what_adds_nothing() {
        let quota = used(Some(50), Some(10));
        let charge = |bytes, files| QuotaCharge { bytes, files };
        assert!(!quota.has_room(charge(1, 0)));
        assert!(quota.has_room(charge(0, 1)), "an empty file");
        assert!(quota.has_room(QuotaCharge::default()));
        assert_eq!(quota.free_bytes(), Some(0));
    }
}
