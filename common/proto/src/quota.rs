//! Quotas: limits of a directory for everything below it.

use serde::{Deserialize, Serialize};

use crate::InodeId;
use crate::tree::{TreeSums, TreeTotals};

/// Most directories with a quota. The cluster map contains all of them.
pub const QUOTAS_MAX: usize = 10_000;

/// Accepted writes may exceed a quota by its limit, and at least by this many bytes.
pub const OVERDRAFT_BYTES_MIN: u64 = 1 << 30;
/// The same for files.
pub const OVERDRAFT_FILES_MIN: u64 = 1 << 16;

/// How quotas judge new content (ADR 102).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QuotaRule {
    /// It has to fit.
    Strict,
    /// The client has checked the quotas when a program wrote the bytes, and has accepted them. The
    /// shard refuses them only beyond [`QuotaUse::with_overdraft`].
    Accepted,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaLimits {
    /// Largest sum of file sizes, in bytes; `None` for no limit.
    pub bytes_max: Option<u64>,
    /// Most files, symlinks and directories; `None` for no limit.
    pub files_max: Option<u64>,
    /// Whether the sizes of old versions count against `bytes_max`, too.
    #[serde(default)]
    pub counts_old: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    pub dir: InodeId,
    /// The limits of everything below it.
    pub limits: QuotaLimits,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaUse {
    pub quota: Quota,
    /// The sums of current files below the directory, with the bytes of old versions if they count.
    pub used: TreeSums,
}

/// What a change adds to a directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuotaCharge {
    pub bytes: u128,
    /// Files, symlinks and directories.
    pub files: u64,
    /// Further bytes for quotas that count old versions.
    pub old_bytes: u128,
}

impl QuotaCharge {
    /// Returns true if the change adds nothing.
    pub const fn is_empty(self) -> bool {
        self.bytes == 0 && self.files == 0 && self.old_bytes == 0
    }

    /// The sum of two charges.
    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self {
            bytes: self.bytes.saturating_add(other.bytes),
            files: self.files.saturating_add(other.files),
            old_bytes: self.old_bytes.saturating_add(other.old_bytes),
        }
    }

    /// What this charge has beyond another one.
    #[must_use]
    pub const fn minus(self, other: Self) -> Self {
        Self {
            bytes: self.bytes.saturating_sub(other.bytes),
            files: self.files.saturating_sub(other.files),
            old_bytes: self.old_bytes.saturating_sub(other.old_bytes),
        }
    }

    /// The charge of a file of this size that replaces one of the other size, if there is one. That
    /// one becomes an old version.
    pub fn of_file(bytes: u128, replaced: Option<u128>) -> Self {
        let old_bytes = bytes.min(replaced.unwrap_or(0));
        Self {
            bytes: bytes - old_bytes,
            files: u64::from(replaced.is_none()),
            old_bytes,
        }
    }
}

impl From<TreeSums> for QuotaCharge {
    fn from(sums: TreeSums) -> Self {
        Self {
            bytes: sums.bytes,
            files: sums.files.saturating_add(sums.directories),
            old_bytes: 0,
        }
    }
}

impl QuotaUse {
    /// The use of a quota whose directory has these totals.
    pub const fn new(quota: Quota, totals: TreeTotals) -> Self {
        let mut used = totals.current;
        if quota.limits.counts_old {
            used.bytes = used.bytes.saturating_add(totals.old.bytes);
        }
        Self { quota, used }
    }

    /// The same use of a quota that is larger by what accepted writes may exceed it.
    #[must_use]
    pub fn with_overdraft(mut self) -> Self {
        let raise = |limit: Option<u64>, least| limit.map(|it| it.saturating_add(it.max(least)));
        let limits = &mut self.quota.limits;
        limits.bytes_max = raise(limits.bytes_max, OVERDRAFT_BYTES_MIN);
        limits.files_max = raise(limits.files_max, OVERDRAFT_FILES_MIN);
        self
    }

    /// Returns true if the charge fits. Only limits of what the charge adds matter, so a directory
    /// with too many bytes still accepts directories.
    pub fn has_room(&self, charge: QuotaCharge) -> bool {
        let (before, after) = (self.used, self.with_charge(charge).used);
        let fits = |limit: Option<u64>, before: u128, after: u128| {
            after == before || limit.is_none_or(|limit| after <= u128::from(limit))
        };
        let [files_before, files_after] = [before, after].map(|it| QuotaCharge::from(it).files);
        let limits = self.quota.limits;
        fits(limits.bytes_max, before.bytes, after.bytes)
            && fits(limits.files_max, files_before.into(), files_after.into())
    }

    /// The use after a change.
    #[must_use]
    pub const fn with_charge(mut self, charge: QuotaCharge) -> Self {
        self.used.bytes = self.used.bytes.saturating_add(charge.bytes);
        if self.quota.limits.counts_old {
            self.used.bytes = self.used.bytes.saturating_add(charge.old_bytes);
        }
        self.used.files = self.used.files.saturating_add(charge.files);
        self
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
                    counts_old: false,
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
    fn old_versions_count_only_on_request() {
        let QuotaUse { mut quota, used } = used(Some(210), None);
        let totals = TreeTotals {
            current: used,
            old: used,
        };
        let replaces = |old_bytes| QuotaCharge {
            old_bytes,
            ..QuotaCharge::default()
        };
        assert!(QuotaUse::new(quota, totals).has_room(replaces(1000)));
        quota.limits.counts_old = true;
        assert!(QuotaUse::new(quota, totals).has_room(replaces(10)));
        assert!(!QuotaUse::new(quota, totals).has_room(replaces(11)));
    }

    #[test]
    fn a_charge_fits_up_to_the_limit() {
        let charge = |bytes, files| QuotaCharge {
            bytes,
            files,
            old_bytes: 0,
        };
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
    fn full_quota_accepts_a_zero_charge() {
        let quota = used(Some(50), Some(10));
        let charge = |bytes, files| QuotaCharge {
            bytes,
            files,
            old_bytes: 0,
        };
        assert!(!quota.has_room(charge(1, 0)));
        assert!(quota.has_room(charge(0, 1)), "an empty file");
        assert!(quota.has_room(QuotaCharge::default()));
        assert_eq!(quota.free_bytes(), Some(0));
    }
}
