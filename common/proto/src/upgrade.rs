//! The progress of an upgrade, and its next step.

use serde::{Deserialize, Serialize};

use crate::{FeatureLevel, LevelRange, NodeId};

/// Longest name of a version, in bytes.
pub const VERSION_BYTES_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramVersion {
    /// As in `0.1.0`, at most [`VERSION_BYTES_MAX`] bytes.
    pub version: String,
    pub levels: LevelRange,
}

impl ProgramVersion {
    /// The program of a process that registered without reporting one. It blocks an upgrade.
    pub fn unknown() -> Self {
        let only = FeatureLevel::FIRST;
        Self {
            version: "unknown".into(),
            levels: LevelRange {
                oldest: only,
                newest: only,
            },
        }
    }
}

/// Whether a program may run in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Admission {
    /// The registry has accepted the process.
    Admitted,
    /// It does not support the level of the cluster.
    WrongLevel {
        level: FeatureLevel,
        /// A version that supports it.
        version: String,
    },
}

/// A registered process and its program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessVersion {
    pub node: NodeId,
    pub program: ProgramVersion,
    /// Whether the process has been silent for too long.
    pub down: bool,
}

/// The level of the cluster and the versions of its processes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeStatus {
    pub level: FeatureLevel,
    /// All registered processes, in order of their names.
    pub processes: Vec<ProcessVersion>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpgradeStep {
    /// No process supports a newer level.
    Finished,
    /// These processes do not support the next level.
    Install(Vec<NodeId>),
    /// Every process supports this level, which is newer than that of the cluster.
    Finish(FeatureLevel),
}

impl UpgradeStatus {
    pub fn next_step(&self) -> UpgradeStep {
        let newest = |process: &ProcessVersion| process.program.levels.newest;
        let common = self.processes.iter().map(newest).min();
        if let Some(common) = common
            && common > self.level
        {
            return UpgradeStep::Finish(common);
        }
        if self.processes.iter().all(|one| newest(one) <= self.level) {
            return UpgradeStep::Finished;
        }
        let behind = self
            .processes
            .iter()
            .filter(|one| newest(one) <= self.level);
        UpgradeStep::Install(behind.map(|process| process.node).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ProcessRole;

    fn status(newest: &[u32]) -> UpgradeStatus {
        let process = |(index, newest): (u32, &u32)| ProcessVersion {
            node: NodeId::new(ProcessRole::Shard, index),
            program: ProgramVersion {
                version: "1".into(),
                levels: LevelRange {
                    oldest: FeatureLevel(1),
                    newest: FeatureLevel(*newest),
                },
            },
            down: false,
        };
        UpgradeStatus {
            level: FeatureLevel(2),
            processes: (0..).zip(newest).map(process).collect(),
        }
    }

    #[test]
    fn an_upgrade_is_finished_when_every_process_supports_the_next_level() {
        let step = |newest: &[u32]| status(newest).next_step();
        assert_eq!(step(&[]), UpgradeStep::Finished);
        assert_eq!(step(&[2, 2]), UpgradeStep::Finished);
        let behind = vec![NodeId::new(ProcessRole::Shard, 1)];
        assert_eq!(step(&[3, 2, 3]), UpgradeStep::Install(behind));
        assert_eq!(step(&[3, 4]), UpgradeStep::Finish(FeatureLevel(3)));
    }
}
