//! What operators change while the cluster runs: background work, rate limits and audited
//! directories (ADR 60). The registry keeps the settings, and servers fetch them within two
//! seconds.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::conversion::{
    CONVERSION_PATH_BYTES_MAX, CONVERSIONS_MAX, ConversionPart, ConversionRequest, ConversionScope,
};
use crate::registry::TypedRequest;
use crate::retention::{RetentionLocks, UnlockNotice};
use crate::work::WorkKind;
use crate::{IDENTITIES_MAX, InodeId, InvalidArgument, Refusal, Time};

pub const AUDITED_MAX: usize = 1000;
/// Longest pause of background work, in milliseconds: 30 days.
pub const PAUSE_MS_MAX: u64 = 30 * 24 * 3600 * 1000;
/// Lowest limit of bytes per second.
pub const BYTE_RATE_MIN: u64 = 100_000;
/// Lowest limit of requests per second.
pub const REQUEST_RATE_MIN: u64 = 10;

/// What servers log below an audited directory. A scope includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AuditScope {
    /// Only changes.
    Changes,
    /// Also reads of files, links and directories.
    Reads,
}

/// Rates of a client identity. `None` is unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RateLimits {
    /// Requests to shards and the CDC per second.
    pub requests: Option<u64>,
    /// Bytes of file content per second, read and written.
    pub bytes: Option<u64>,
}

/// How one kind of background work may run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkSetting {
    /// Every pause ends by itself, because a forgotten one would lose data or fill the disks. This
    /// is observed time of the registry, which no jump of the date moves.
    pub paused_until: Time,
    /// Limit of each collector. `None` leaves it to the options of `eggsgc`.
    pub bytes_per_second: Option<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSettings {
    /// Background work that an operator has paused or throttled.
    pub work: BTreeMap<WorkKind, WorkSetting>,
    /// Limits by the name of an identity. Its clients share them.
    pub limits: BTreeMap<String, RateLimits>,
    /// Servers log requests below these directories.
    pub audited: BTreeMap<InodeId, AuditScope>,
    /// Trees and files that the collectors have to convert.
    pub conversions: BTreeMap<ConversionScope, ConversionRequest>,
    /// When the last complete backup of the metadata was taken.
    pub last_backup: Option<Time>,
    /// Trees whose retention no operator can shorten.
    pub retention_locks: RetentionLocks,
}

/// A change of one setting. The position of a variant is its number: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SettingChange {
    Pause {
        kind: WorkKind,
        /// For so many milliseconds, at most [`PAUSE_MS_MAX`]; 0 resumes the work.
        ms: u64,
    },
    /// Sets [`WorkSetting::bytes_per_second`].
    Throttle {
        /// Work that [moves bytes](WorkKind::has_rate).
        kind: WorkKind,
        /// At least [`BYTE_RATE_MIN`].
        bytes_per_second: Option<u64>,
    },
    /// Replaces the limits of an identity.
    Limit {
        identity: String,
        /// At least [`REQUEST_RATE_MIN`] and [`BYTE_RATE_MIN`].
        limits: RateLimits,
    },
    /// Begins to audit a directory, or changes its scope.
    Watch(InodeId, AuditScope),
    Unwatch(InodeId),
    /// Asks the collectors to convert files. A request with the same scope begins anew.
    Convert {
        scope: ConversionScope,
        /// For people; at most [`CONVERSION_PATH_BYTES_MAX`].
        path: String,
    },
    /// Drops a request. Converted files stay so.
    CancelConversion(ConversionScope),
    /// A collector has finished parts of a request. Fine if the request has ended or begun anew.
    Converted {
        /// The files of the request.
        scope: ConversionScope,
        requested: Time,
        parts: BTreeSet<ConversionPart>,
    },
    /// A backup of the metadata is complete.
    NoteBackup,
    /// See [`RetentionLocks::lock`].
    LockRetention {
        /// The top of the tree.
        dir: InodeId,
        /// The period of the lock.
        keep_ms: u64,
    },
    /// See [`RetentionLocks::unlock`].
    UnlockRetention(InodeId),
}

impl TypedRequest for SettingChange {
    type Reply = ();
}

impl ClusterSettings {
    pub fn limits_of(&self, identity: &str) -> RateLimits {
        self.limits.get(identity).copied().unwrap_or_default()
    }

    /// Applies a change at a date and an observed time. Refuses values beyond their limits, and
    /// then changes nothing.
    pub fn apply_change(
        &mut self,
        change: SettingChange,
        now: Time,
        observed_ms: u64,
    ) -> Result<(), Refusal> {
        let check = |holds: bool, problem| holds.then_some(()).ok_or(Refusal::Invalid(problem));
        let at_least = |rate: Option<u64>, least| {
            check(
                rate.is_none_or(|rate| rate >= least),
                InvalidArgument::Range,
            )
        };
        match change {
            SettingChange::Pause { kind, ms } => {
                check(ms <= PAUSE_MS_MAX, InvalidArgument::Range)?;
                let until = if ms == 0 {
                    Time(0)
                } else {
                    Time(observed_ms).plus_ms(ms)
                };
                self.work.entry(kind).or_default().paused_until = until;
            }
            SettingChange::Throttle {
                kind,
                bytes_per_second,
            } => {
                check(kind.has_rate(), InvalidArgument::Range)?;
                at_least(bytes_per_second, BYTE_RATE_MIN)?;
                self.work.entry(kind).or_default().bytes_per_second = bytes_per_second;
            }
            SettingChange::Limit { identity, limits } if limits == RateLimits::default() => {
                self.limits.remove(&identity);
            }
            SettingChange::Limit { identity, limits } => {
                at_least(limits.requests, REQUEST_RATE_MIN)?;
                at_least(limits.bytes, BYTE_RATE_MIN)?;
                let fits =
                    self.limits.len() < IDENTITIES_MAX || self.limits.contains_key(&identity);
                check(fits, InvalidArgument::List)?;
                self.limits.insert(identity, limits);
            }
            SettingChange::Watch(dir, scope) => {
                check(dir.is_directory(), InvalidArgument::Kind)?;
                let fits = self.audited.len() < AUDITED_MAX || self.audited.contains_key(&dir);
                check(fits, InvalidArgument::List)?;
                self.audited.insert(dir, scope);
            }
            SettingChange::Convert { scope, path } => {
                let is_file = scope.file.is_none_or(|file| !file.is_directory());
                check(scope.dir.is_directory() && is_file, InvalidArgument::Kind)?;
                check(
                    path.len() <= CONVERSION_PATH_BYTES_MAX,
                    InvalidArgument::Range,
                )?;
                let all = &mut self.conversions;
                let fits = all.len() < CONVERSIONS_MAX || all.contains_key(&scope);
                check(fits, InvalidArgument::List)?;
                let request = ConversionRequest {
                    path,
                    requested: now,
                    parts_left: ConversionPart::all(),
                };
                all.insert(scope, request);
            }
            SettingChange::CancelConversion(scope) => {
                self.conversions.remove(&scope).ok_or(Refusal::NotFound)?;
            }
            SettingChange::Converted {
                scope,
                requested,
                parts,
            } => {
                let request = self.conversions.get_mut(&scope);
                if let Some(request) = request.filter(|request| request.requested == requested) {
                    request.parts_left.retain(|part| !parts.contains(part));
                }
                self.conversions
                    .retain(|_, request| !request.parts_left.is_empty());
            }
            SettingChange::NoteBackup => self.last_backup = Some(now),
            SettingChange::LockRetention { dir, keep_ms } => {
                self.retention_locks.lock(dir, keep_ms)?
            }
            SettingChange::UnlockRetention(dir) => {
                let notice = UnlockNotice {
                    date: now,
                    observed_ms,
                };
                self.retention_locks.unlock(dir, notice)?;
            }
            SettingChange::Unwatch(dir) => {
                self.audited.remove(&dir).ok_or(Refusal::NotFound)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{InodeKind, ShardId};

    #[test]
    fn a_conversion_ends_with_its_last_part_and_ignores_reports_of_an_earlier_one() {
        let scope = ConversionScope {
            dir: InodeId::ROOT,
            file: None,
        };
        let request = || SettingChange::Convert {
            scope,
            path: "/".into(),
        };
        let report = |requested, parts: std::ops::RangeInclusive<u8>| SettingChange::Converted {
            scope,
            requested: Time(requested),
            parts: parts.map(ConversionPart).collect(),
        };
        let mut settings = ClusterSettings::default();
        for (now, (change, left)) in (1..).zip([
            (request(), Some(256)),
            (report(1, 0..=99), Some(156)),
            (request(), Some(256)),
            (report(1, 0..=255), Some(256)),
            (report(3, 1..=255), Some(1)),
            (report(3, 0..=1), None),
            (report(3, 0..=1), None),
        ]) {
            settings.apply_change(change, Time(now), 0).unwrap();
            let request = settings.conversions.get(&scope);
            assert_eq!(request.map(|request| request.parts_left.len()), left);
        }
    }

    #[test]
    fn a_refused_change_leaves_no_trace() {
        let throttle = |kind, rate| SettingChange::Throttle {
            kind,
            bytes_per_second: Some(rate),
        };
        let limit = |requests, bytes| SettingChange::Limit {
            identity: "a".into(),
            limits: RateLimits { requests, bytes },
        };
        for change in [
            SettingChange::Pause {
                kind: WorkKind::Repair,
                ms: PAUSE_MS_MAX + 1,
            },
            throttle(WorkKind::Repair, 0),
            throttle(WorkKind::Collect, BYTE_RATE_MIN),
            limit(Some(0), None),
            limit(None, Some(1)),
            SettingChange::Watch(
                InodeId::new(InodeKind::File, ShardId(1), 2),
                AuditScope::Changes,
            ),
            SettingChange::Unwatch(InodeId::ROOT),
        ] {
            let mut settings = ClusterSettings::default();
            assert!(
                settings.apply_change(change.clone(), Time(5), 0).is_err(),
                "{change:?}"
            );
            assert_eq!(settings, ClusterSettings::default());
        }
    }
}
