//! Versioning as S3 has it, on top of old versions (ADR 78).

use std::fmt;
use std::str::FromStr;

use eggs_client::{AttributeChange, ClientError, InodeId, Policy, Refusal, RetentionPolicy, Time};
use serde::{Deserialize, Serialize};

use crate::object_error::key_error;
use crate::object_version::BadVersion;
use crate::{FoundObject, ObjectError, ObjectTree, ObjectVersion};

const SETTING: &str = "versioning";

/// Whether the old versions of a tree's objects belong to its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Versioning {
    /// It was never switched on. Old versions expire by the policy of the directory.
    Off,
    /// Each write makes a version with an id, and each deletion a marker.
    Enabled {
        /// When it was first switched on. What lost its key before is no version.
        since: Time,
    },
    /// The versions stay. New objects and markers have the id `null`, and replace each other.
    Suspended {
        /// When it was first switched on.
        since: Time,
    },
}

/// What a client can do with versioning. It cannot switch it off again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VersioningChange {
    /// Leads to [`Versioning::Enabled`].
    Enable,
    /// Leads to [`Versioning::Suspended`].
    Suspend,
}

impl Versioning {
    pub(crate) const fn since(self) -> Time {
        match self {
            Self::Off => Time(0),
            Self::Enabled { since } | Self::Suspended { since } => since,
        }
    }

    pub(crate) const fn or(self, other: Self) -> Self {
        match self {
            Self::Off => other,
            Self::Enabled { .. } | Self::Suspended { .. } => self,
        }
    }
}

/// Names a version or a delete marker of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VersionId {
    /// The one that was made while versioning was off or suspended.
    Null,
    Content(ObjectVersion),
    Marker(InodeId),
    /// Stands for a delete marker where a program outside of S3 has deleted this file.
    Absence(InodeId),
}

impl VersionId {
    /// The id of a described object in a tree with versioning.
    pub fn of_object(object: &FoundObject) -> Self {
        let is_null = object.record.as_ref().is_some_and(|record| record.is_null);
        match is_null || object.inode.is_directory() {
            true => Self::Null,
            false => Self::Content(object.version),
        }
    }
}

impl fmt::Display for VersionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Content(version) => version.fmt(f),
            Self::Marker(number) => write!(f, "marker-{:016x}", number.get()),
            Self::Absence(file) => write!(f, "deleted-{:016x}", file.get()),
        }
    }
}

impl FromStr for VersionId {
    type Err = BadVersion;

    fn from_str(text: &str) -> Result<Self, BadVersion> {
        let inode = |digits| {
            let number = u64::from_str_radix(digits, 16).map_err(|_| BadVersion)?;
            InodeId::try_from(number).map_err(|_| BadVersion)
        };
        let id = match text.split_once('-') {
            None => Self::Null,
            Some(("marker", digits)) => Self::Marker(inode(digits)?),
            Some(("deleted", digits)) => Self::Absence(inode(digits)?),
            Some(_) => Self::Content(text.parse()?),
        };
        (id.to_string() == text).then_some(id).ok_or(BadVersion)
    }
}

impl ObjectTree {
    /// The versioning that the tree had when [`ObjectTree::subtree`] returned it.
    pub const fn versioning(&self) -> Versioning {
        self.versioning
    }

    pub(crate) async fn with_stored_versioning(self) -> Result<Self, ObjectError> {
        let versioning = self.read_setting(SETTING).await?.unwrap_or(Versioning::Off);
        Ok(Self { versioning, ..self })
    }

    /// Switches versioning on, or suspends it. The directory keeps its retention, and holds each
    /// version beyond that until a client discards it.
    ///
    /// An identity sets no policies and discards no versions. So it can only switch versioning on,
    /// and only where the policy keeps all versions already.
    ///
    /// # Errors
    /// `Failed` with `Denied` if the identity may not do so. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn change_versioning(&self, change: VersioningChange) -> Result<(), ObjectError> {
        let (client, root) = (&self.client, self.root);
        let keep_all = async {
            let known = client.policies(root).await?.retention;
            let keeps_all = known.versioned || (known.keep_ms, known.keep_versions) == (None, None);
            let policy = RetentionPolicy {
                versioned: true,
                ..known
            };
            match client.set_policy(root, Policy::Retention(policy)).await {
                Err(ClientError::Refused(Refusal::Denied(_)))
                    if change == VersioningChange::Enable && keeps_all => {}
                set => set?,
            }
            // The time of this change is that of the cluster, as are those of versions.
            client
                .set_attributes(root, AttributeChange::default())
                .await
        };
        let changed = keep_all.await.map_err(key_error(self))?.ctime;
        let since = match self.versioning {
            Versioning::Off => Time(u64::try_from(changed.0 / 1_000_000).unwrap_or_default()),
            Versioning::Enabled { since } | Versioning::Suspended { since } => since,
        };
        let versioning = match change {
            VersioningChange::Enable => Versioning::Enabled { since },
            VersioningChange::Suspend => Versioning::Suspended { since },
        };
        self.set_setting(SETTING, Some(&versioning)).await
    }
}

#[cfg(test)]
mod tests {
    use eggs_client::{InodeKind, ShardId};

    use super::*;

    #[test]
    fn an_id_has_one_text() {
        let id = InodeId::new(InodeKind::File, ShardId(3), 9);
        let content = VersionId::Content(ObjectVersion { id, size: 5 });
        for id in [
            VersionId::Null,
            content,
            VersionId::Marker(id),
            VersionId::Absence(id),
        ] {
            assert_eq!(id.to_string().parse(), Ok(id));
        }
        for bad in [
            "",
            "Null",
            "marker-",
            "marker-+1",
            &format!("\"{content}\""),
        ] {
            assert_eq!(bad.parse::<VersionId>(), Err(BadVersion), "{bad}");
        }
    }
}
