//! Feature levels: which formats and messages the processes of a cluster may use.
//!
//! A cluster has one level, which the registry keeps and the cluster map contains. Each program
//! supports a range of levels, and writes and sends only what the level of its cluster permits. So
//! older programs understand all of it. `eggscli meta upgrade finish` raises the level when every
//! process supports the next one.
//!
//! **Invariant:** the leader of a group decides by the level of the cluster, and its decision is
//! part of the command. No replica decides by its own version.

use std::fmt;

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// A feature level. Each one permits all that the levels before it permit.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display,
)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    pub const FIRST: Self = Self(1);

    /// Returns true if the processes of a cluster with this level may use the feature.
    pub const fn permits(self, feature: &Feature) -> bool {
        self.0 >= feature.since.0
    }
}

impl Default for FeatureLevel {
    fn default() -> Self {
        Self::FIRST
    }
}

/// A change of formats or messages that older programs do not understand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Feature {
    /// What users get, in a few words.
    pub name: &'static str,
    /// The first level that permits it.
    pub since: FeatureLevel,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LevelChange {
    /// The first version of EggsFS that supports the level.
    pub version: &'static str,
    pub adds: &'static str,
}

/// All levels, from [`FeatureLevel::FIRST`] on. A release that changes a format adds one at the
/// end.
pub const LEVELS: &[LevelChange] = &[
    LevelChange {
        version: "0.3.0",
        adds: "all formats of the first release",
    },
    LevelChange {
        version: "0.4.0",
        adds: "erasure codes for small clusters; backups, restarts and collection that cost what \
               has changed; and shards that clear set-id bits, protect the settings of \
               directories, and hold replacements back for conditional requests",
    },
];

/// A command of a shard names the level by which all replicas apply it.
pub const LEVELED_COMMANDS: Feature = Feature {
    name: "commands with their level",
    since: FeatureLevel(2),
};

/// New content takes the set-id bits and the capabilities from its file (ADR 121).
pub const CLEARED_PRIVILEGES: Feature = Feature {
    name: "cleared privileges",
    since: FeatureLevel(2),
};

/// A shared turn keeps drafts from replacing its file.
pub const SHARED_TURNS: Feature = Feature {
    name: "shared turns",
    since: FeatureLevel(2),
};

/// A shard answers which settings a directory has, and compares them in a conditional removal.
pub const KEPT_SETTINGS: Feature = Feature {
    name: "kept settings",
    since: FeatureLevel(2),
};

/// A new file with an ACL of its own gets the group of a set-group-id directory.
pub const INHERITANCE_WITH_ACL: Feature = Feature {
    name: "inheritance with an ACL",
    since: FeatureLevel(2),
};

/// The holds of identities on snapshots have limits of their own.
pub const HOLDS_OF_IDENTITIES: Feature = Feature {
    name: "holds of identities",
    since: FeatureLevel(2),
};

/// Blocks of an extent may share a failure domain or a disk, and a policy may leave the scheme to
/// EggsFS (ADR 126).
pub const SHARED_DOMAINS: Feature = Feature {
    name: "shared failure domains",
    since: FeatureLevel(2),
};

/// A lease tells any range of its directory's names, and covers `.snapshots` (ADR 127).
pub const LEASED_RANGES: Feature = Feature {
    name: "leased ranges",
    since: FeatureLevel(2),
};

/// A mount keeps the locks that its programs have ended, until another host wants them (ADR 128).
pub const RECALLED_LOCKS: Feature = Feature {
    name: "recalled locks",
    since: FeatureLevel(2),
};

/// A server tells a backup which rows have changed since an earlier one, and an image needs no
/// digests of whole tables (ADR 130).
pub const TRACKED_CHANGES: Feature = Feature {
    name: "tracked changes",
    since: FeatureLevel(2),
};

/// A disk keeps a list of the blocks in its packs, so that it need not read them at its start
/// (ADR 131).
pub const PACK_LISTS: Feature = Feature {
    name: "lists of packs",
    since: FeatureLevel(2),
};

/// A directory keeps many old versions in the order of their removal, and the entries of its
/// snapshots by their first and last snapshot (ADR 132). Files on flash wait in the order of their
/// age (ADR 136).
pub const COLLECTION_QUEUES: Feature = Feature {
    name: "queues for collection",
    since: FeatureLevel(2),
};

/// A schedule keeps hourly, daily, weekly and monthly snapshots.
pub const THINNED_SCHEDULES: Feature = Feature {
    name: "thinned schedules",
    since: FeatureLevel(2),
};

/// The cluster keeps the last use of files, and expires unused ones (ADR 133).
pub const LAST_USE: Feature = Feature {
    name: "last use of files",
    since: FeatureLevel(2),
};

/// Shards note what has changed since a snapshot, so the next one needs no walk (ADR 135).
pub const DIRTY_NAMES: Feature = Feature {
    name: "snapshots that cost what has changed",
    since: FeatureLevel(2),
};

/// A shard keeps when the content of a file last changed, and can remove a directory on the
/// condition that it has not changed (ADR 137).
pub const CONTENT_TIMES: Feature = Feature {
    name: "times of changes",
    since: FeatureLevel(2),
};

/// A new leader of the registry keeps stale processes and disks stale, until it hears of them.
pub const LASTING_SILENCE: Feature = Feature {
    name: "silence that outlasts a leader",
    since: FeatureLevel(2),
};

/// The levels that a program supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LevelRange {
    pub oldest: FeatureLevel,
    pub newest: FeatureLevel,
}

impl LevelRange {
    pub const SUPPORTED: Self = Self {
        oldest: FeatureLevel::FIRST,
        newest: FeatureLevel(LEVELS.len() as u32),
    };

    /// Returns true if the program may run in a cluster with this level.
    pub const fn contains(&self, level: FeatureLevel) -> bool {
        self.oldest.0 <= level.0 && level.0 <= self.newest.0
    }
}

impl fmt::Display for LevelRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.oldest == self.newest {
            return write!(f, "level {}", self.oldest);
        }
        write!(f, "levels {} to {}", self.oldest, self.newest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_feature_is_permitted_from_its_level_on() {
        let feature = Feature {
            name: "a test",
            since: FeatureLevel(2),
        };
        let permitted = [1, 2, 3].map(|level| FeatureLevel(level).permits(&feature));
        assert_eq!(permitted, [false, true, true]);
    }

    #[test]
    fn a_program_supports_the_levels_of_its_table() {
        assert!(LevelRange::SUPPORTED.contains(FeatureLevel::FIRST));
        assert!(!LevelRange::SUPPORTED.contains(FeatureLevel(0)));
        let next = FeatureLevel(LevelRange::SUPPORTED.newest.0 + 1);
        assert!(!LevelRange::SUPPORTED.contains(next));
    }
}
