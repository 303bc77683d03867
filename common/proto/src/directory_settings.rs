//! What people have attached to a directory itself, and a new directory would lack (ADR 123).

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::snapshot::SnapshotCatalog;
use crate::{Policy, Refusal};

/// One kind of setting. The position of a variant is its number: append only.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, derive_more::Display,
)]
pub enum DirectorySetting {
    #[display("a retention lock")]
    RetentionLock,
    #[display("an audit")]
    Audit,
    /// It is a root of an identity that is not revoked.
    #[display("an identity")]
    IdentityRoot,
    #[display("a quota")]
    Quota,
    #[display("a policy")]
    Policy,
    #[display("a schedule of snapshots")]
    Schedule,
    #[display("snapshots")]
    Snapshots,
}

/// The settings of one directory, without those that it inherits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectorySettings(pub BTreeSet<DirectorySetting>);

impl DirectorySettings {
    /// Those that the shard of the directory stores. The registry has the others.
    pub fn of_shard(policies: &[Policy], catalog: &SnapshotCatalog) -> Self {
        Self::default()
            .with(DirectorySetting::Policy, !policies.is_empty())
            .with(DirectorySetting::Schedule, catalog.schedule.is_some())
            .with(
                DirectorySetting::Snapshots,
                catalog.published().next().is_some(),
            )
    }

    /// Adds a setting if the directory has it.
    #[must_use]
    pub fn with(mut self, setting: DirectorySetting, has_it: bool) -> Self {
        self.0.extend(has_it.then_some(setting));
        self
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The settings that `other` lacks.
    #[must_use]
    pub fn without(&self, other: &Self) -> Self {
        Self(&self.0 - &other.0)
    }

    /// Why only an operator may remove the directory; `None` if a client may.
    pub fn refusal_for_clients(&self) -> Option<Refusal> {
        self.0.iter().find_map(|setting| match setting {
            DirectorySetting::RetentionLock => Some(Refusal::RetentionLocked),
            DirectorySetting::Audit => Some(Refusal::Forbidden),
            DirectorySetting::IdentityRoot
            | DirectorySetting::Quota
            | DirectorySetting::Policy
            | DirectorySetting::Schedule
            | DirectorySetting::Snapshots => None,
        })
    }
}

/// `an audit, a quota and a policy`
impl fmt::Display for DirectorySettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, setting) in self.0.iter().enumerate() {
            let separator = match at {
                0 => "",
                _ if at + 1 == self.0.len() => " and ",
                _ => ", ",
            };
            write!(f, "{separator}{setting}")?;
        }
        Ok(())
    }
}
