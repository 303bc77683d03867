//! The label of a data directory: its process, its format, and its incarnation.
//!
//! The votes and logs of replicas are in the directory, so no other process may use it.
//!
//! **Invariant:** a store is opened only under the name under which it was written. When a process
//! gets a new name, it moves the old store away before it updates the label.
//! **Invariant:** each directory has its own random number, the incarnation. A process that has
//! lost its directory gets a new one, and so cannot pass for the old process.
//! **Invariant:** the format of a directory is the highest level of its cluster that the process
//! has heard of ([`FeatureLevel`]). So a program that is too old for its content refuses it.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use eggs_cluster::SUPPORTED_LEVELS;
use eggs_durable::{make_directory, replace_file};
use eggs_proto::{FeatureLevel, NodeId};
use eggs_raft::lost_store;
use serde::{Deserialize, Serialize};

/// The layout of stored values. Unlike a feature level, it has no upgrade.
const LAYOUT: u32 = 15;

const LABEL_FILE: &str = "LABEL";
/// The label of a metadata server up to layout 5. It is read only to name that layout.
const FORMER_LABEL_FILE: &str = "label.json";

/// Whether the registry has bound the name of the process to its directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NameBinding {
    /// Not known. No replica has started.
    New,
    /// The name is bound, or the registry was bootstrapped together with these new directories.
    Settled {
        /// Incarnations of the directories. Empty except in the registry.
        founders: Vec<u64>,
    },
}

impl NameBinding {
    pub const BOUND: Self = Self::Settled {
        founders: Vec::new(),
    };
}

/// The incarnation of a process, from the label of its directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessIncarnation {
    /// The name that the process uses: its original one or that of a successor.
    pub node: NodeId,
    /// The random number of the directory.
    pub id: u64,
    /// Whether the registry has bound the name to the directory.
    pub binding: NameBinding,
    /// Earlier names of this process that may still be members of groups.
    pub places: Vec<NodeId>,
    /// Set if the store is lost or damaged. The process never uses `node` again, and this is its
    /// incarnation under the next name.
    pub given_up: Option<u64>,
}

/// Content of the label file.
#[derive(Debug, Serialize, Deserialize)]
struct DirectoryLabel {
    format: FeatureLevel,
    layout: u32,
    node: String,
    cluster: Option<String>,
    binding: NameBinding,
    incarnation: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    places: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    given_up: Option<u64>,
}

/// The fields that labels of all formats have.
#[derive(Deserialize)]
struct FormatOnly {
    format: FeatureLevel,
    layout: Option<u32>,
}

/// Why a directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum LabelError {
    /// An operation of the file system failed.
    #[error("cannot {action} {path} (--dir): {source}")]
    Io {
        action: &'static str,
        /// Its file or directory.
        path: PathBuf,
        source: io::Error,
    },
    /// The cluster of the directory has a level that this program does not support.
    #[error(
        "{path} (--dir) belongs to a cluster with feature level {found}, and this program (version {}) supports \
         {SUPPORTED_LEVELS}: install the version that the other processes have", env!("CARGO_PKG_VERSION")
    )]
    Format { path: PathBuf, found: FeatureLevel },
    #[error(
        "{path} (--dir) belongs to {found}, not to {wanted}; give each process its own directory"
    )]
    Owner {
        path: PathBuf,
        /// The process that it belongs to.
        found: String,
        wanted: String,
    },
    #[error("{0} (--dir) is not empty and has no file {LABEL_FILE}; use an empty directory")]
    NotEmpty(PathBuf),
    /// The directory has values that this program cannot read.
    #[error(
        "{path} (--dir) has data of layout {found}, and this program reads only layout {LAYOUT}; \
         copy the files to a new cluster"
    )]
    Layout { path: PathBuf, found: u32 },
    #[error("cannot get random numbers from the kernel")]
    NoEntropy,
    /// The label cannot be read.
    #[error(
        "{path} is not a label of EggsFS; --dir has to be a directory of this process or an empty one"
    )]
    Malformed { path: PathBuf },
}

#[derive(Clone, Debug)]
pub struct DataDirectory {
    pub path: PathBuf,
    /// The original name of the process. After the loss of its store, it acts under a later one.
    pub process: NodeId,
    /// The name of the cluster. Only labels of the registry have it.
    pub cluster: Option<String>,
}

/// Held from reading a label to writing it. Different tasks change its incarnation and its level.
static CHANGING: parking_lot::Mutex<()> = parking_lot::Mutex::new(());

impl DataDirectory {
    /// Reads the label of the directory, or creates it in an empty one. Fails if the directory
    /// belongs to another process.
    pub fn claim_label(&self) -> Result<ProcessIncarnation, LabelError> {
        let dir = &self.path;
        make_directory(dir).map_err(|source| io_error("create", dir, source))?;
        let path = dir.join(LABEL_FILE);
        match fs::read(&path) {
            Ok(text) => self.check_label(&path, &text),
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let former = dir.join(FORMER_LABEL_FILE);
                if let Ok(text) = fs::read(&former) {
                    self.check_label(&former, &text)?;
                }
                self.check_empty()?;
                let incarnation = ProcessIncarnation {
                    node: self.process,
                    id: draw_incarnation()?,
                    binding: NameBinding::New,
                    places: Vec::new(),
                    given_up: None,
                };
                self.store_incarnation(&incarnation)?;
                Ok(incarnation)
            }
            Err(source) => Err(io_error("read", &path, source)),
        }
    }

    /// Stores the incarnation in the label, atomically and durably.
    pub fn store_incarnation(&self, incarnation: &ProcessIncarnation) -> Result<(), LabelError> {
        let _alone = CHANGING.lock();
        let label = DirectoryLabel {
            format: self.level(),
            layout: LAYOUT,
            node: incarnation.node.to_string(),
            cluster: self.cluster.clone(),
            binding: incarnation.binding.clone(),
            incarnation: incarnation.id,
            places: incarnation.places.iter().map(NodeId::to_string).collect(),
            given_up: incarnation.given_up,
        };
        self.write_label(&label)
    }

    /// The level in the label; the first one if there is no label yet, or a damaged one.
    fn level(&self) -> FeatureLevel {
        let text = fs::read(self.path.join(LABEL_FILE)).unwrap_or_default();
        let label = serde_json::from_slice(&text);
        label.map_or(FeatureLevel::FIRST, |FormatOnly { format, .. }| format)
    }

    /// Records that the cluster has reached a level. Programs that do not support it refuse the
    /// directory from now on.
    pub fn note_level(&self, level: FeatureLevel) -> Result<(), LabelError> {
        let _alone = CHANGING.lock();
        if self.level() >= level {
            return Ok(());
        }
        let path = self.path.join(LABEL_FILE);
        let text = fs::read(&path).map_err(|source| io_error("read", &path, source))?;
        let label = serde_json::from_slice::<DirectoryLabel>(&text);
        let label = label.map_err(|_| LabelError::Malformed { path })?;
        self.write_label(&DirectoryLabel {
            format: level,
            ..label
        })
    }

    fn write_label(&self, label: &DirectoryLabel) -> Result<(), LabelError> {
        let write = || {
            let mut text = serde_json::to_vec_pretty(label)?;
            text.push(b'\n');
            replace_file(&self.path.join(LABEL_FILE), &text)
        };
        write().map_err(|source| io_error("write to", &self.path, source))
    }

    /// Marks the store as lost or damaged. Only an operator can make a later start open it.
    pub fn mark_lost(
        &self,
        incarnation: ProcessIncarnation,
    ) -> Result<ProcessIncarnation, LabelError> {
        let given_up = Some(incarnation.given_up.map_or_else(draw_incarnation, Ok)?);
        let incarnation = ProcessIncarnation {
            given_up,
            ..incarnation
        };
        self.store_incarnation(&incarnation)?;
        Ok(incarnation)
    }

    /// Starts an empty store under the new name that the registry gave.
    pub(crate) fn begin_again(
        &self,
        incarnation: &ProcessIncarnation,
        node: NodeId,
        places: Vec<NodeId>,
    ) -> Result<ProcessIncarnation, LabelError> {
        lost_store::move_aside(&self.path)
            .map_err(|source| io_error("move aside the lost store in", &self.path, source))?;
        let incarnation = ProcessIncarnation {
            node,
            id: incarnation.given_up.unwrap_or(incarnation.id),
            binding: NameBinding::BOUND,
            places,
            given_up: None,
        };
        self.store_incarnation(&incarnation)?;
        Ok(incarnation)
    }

    /// Removes the old store once the process has replaced all its earlier incarnations.
    pub(crate) fn finish_rebuild(&self, incarnation: ProcessIncarnation) -> Result<(), LabelError> {
        let places = Vec::new();
        self.store_incarnation(&ProcessIncarnation {
            places,
            ..incarnation
        })?;
        lost_store::remove_lost(&self.path).map_err(|source| {
            io_error("remove what is left of a lost store in", &self.path, source)
        })
    }

    fn check_label(&self, path: &Path, text: &[u8]) -> Result<ProcessIncarnation, LabelError> {
        let malformed = || LabelError::Malformed {
            path: path.to_owned(),
        };
        let FormatOnly { format, layout } =
            serde_json::from_slice(text).map_err(|_| malformed())?;
        // Each layout has its own fields, and numbers its own levels.
        if let Some(found) = layout.filter(|layout| *layout != LAYOUT) {
            let path = self.path.clone();
            return Err(LabelError::Layout { path, found });
        }
        if !SUPPORTED_LEVELS.contains(format) {
            return Err(LabelError::Format {
                path: self.path.clone(),
                found: format,
            });
        }
        let label: DirectoryLabel = serde_json::from_slice(text).map_err(|_| malformed())?;
        let node: NodeId = label.node.parse().map_err(|_| malformed())?;
        if node.place() != self.process || label.cluster != self.cluster {
            return Err(LabelError::Owner {
                path: self.path.clone(),
                found: describe_owner(&label.node, label.cluster.as_deref()),
                wanted: describe_owner(&self.process.to_string(), self.cluster.as_deref()),
            });
        }
        let places = label.places.iter().map(|place| place.parse());
        Ok(ProcessIncarnation {
            node,
            id: label.incarnation,
            binding: label.binding,
            places: places.collect::<Result<_, _>>().map_err(|_| malformed())?,
            given_up: label.given_up,
        })
    }

    /// A directory without a label may belong to somebody else. The registry accepts it, because
    /// its directory may be a mount point.
    fn check_empty(&self) -> Result<(), LabelError> {
        if self.cluster.is_some() {
            return Ok(());
        }
        let list = || fs::read_dir(&self.path)?.collect::<io::Result<Vec<_>>>();
        let entries = list().map_err(|source| io_error("list", &self.path, source))?;
        let unfinished = format!("{LABEL_FILE}.new");
        if entries.iter().all(|entry| entry.file_name() == *unfinished) {
            return Ok(());
        }
        Err(LabelError::NotEmpty(self.path.clone()))
    }
}

pub(crate) fn draw_incarnation() -> Result<u64, LabelError> {
    getrandom::u64().map_err(|_| LabelError::NoEntropy)
}

fn describe_owner(node: &str, cluster: Option<&str>) -> String {
    cluster.map_or(node.to_owned(), |name| {
        format!("{node} of cluster `{name}`")
    })
}

pub(crate) fn io_error(action: &'static str, path: &Path, source: io::Error) -> LabelError {
    LabelError::Io {
        action,
        path: path.to_owned(),
        source,
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;

    use super::*;

    /// The directory of a registry process, and of a metadata server.
    fn directories(dir: &Path) -> [DataDirectory; 2] {
        let directory = |role, name: &str, cluster| DataDirectory {
            path: dir.join(name),
            process: NodeId::new(role, 3),
            cluster,
        };
        [
            directory(ProcessRole::Registry, "registry", Some("eggsfs".into())),
            directory(ProcessRole::Shard, "shard", None),
        ]
    }

    #[test]
    fn claim_refuses_layout_5_by_name() {
        let dir = tempfile::tempdir().unwrap();
        let files = [LABEL_FILE, FORMER_LABEL_FILE];
        for (directory, file) in directories(dir.path()).iter().zip(files) {
            fs::create_dir(&directory.path).unwrap();
            let text = r#"{"format":9,"layout":5,"standing":"settled","incarnation":7}"#;
            fs::write(directory.path.join(file), text).unwrap();
            let refused = directory.claim_label();
            assert!(matches!(refused, Err(LabelError::Layout { found: 5, .. })));
        }
    }

    #[test]
    fn label_format_is_pinned() {
        let dir = tempfile::tempdir().unwrap();
        let labels = [
            (
                "LABEL",
                r#"{"format":1,"layout":15,"node":"shuckle1000003","cluster":"eggsfs",
                "binding":{"settled":{"founders":[5]}},"incarnation":18446744073709551615,"places":["shuckle3"]}"#,
                vec![5],
            ),
            (
                "LABEL",
                r#"{"format":1,"layout":15,"node":"shard1000003","cluster":null,"binding":{"settled":{"founders":[]}},
                "incarnation":18446744073709551615,"places":["shard3"]}"#,
                vec![],
            ),
        ];
        for (directory, (file, text, founders)) in directories(dir.path()).iter().zip(labels) {
            let path = directory.path.join(file);
            fs::create_dir(&directory.path).unwrap();
            fs::write(&path, text).unwrap();
            let incarnation = directory.claim_label().unwrap();
            let expected = ProcessIncarnation {
                node: directory.process.successor().unwrap(),
                id: u64::MAX,
                binding: NameBinding::Settled { founders },
                places: vec![directory.process],
                given_up: None,
            };
            assert_eq!(incarnation, expected);
            directory.store_incarnation(&incarnation).unwrap();
            let json = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
            assert_eq!(json(&fs::read_to_string(&path).unwrap()), json(text));
            fs::write(&path, text.replace(r#""layout":15"#, r#""layout":1"#)).unwrap();
            let refused = directory.claim_label();
            assert!(matches!(refused, Err(LabelError::Layout { found: 1, .. })));
        }
    }

    #[test]
    fn a_directory_belongs_to_one_process_and_format() {
        let dir = tempfile::tempdir().unwrap();
        for directory in directories(dir.path()) {
            let new = directory.claim_label().unwrap();
            assert_eq!(new.binding, NameBinding::New);
            assert_eq!(directory.claim_label().unwrap(), new);
            let other = DataDirectory {
                process: NodeId::new(directory.process.role(), 2),
                ..directory.clone()
            };
            assert!(matches!(other.claim_label(), Err(LabelError::Owner { .. })));
            let path = directory.path.join(LABEL_FILE);
            for unknown in [0, SUPPORTED_LEVELS.newest.0 + 1] {
                let text = format!(r#"{{"format":{unknown},"process":"shard3"}}"#);
                fs::write(&path, &text).unwrap();
                let refused = directory.claim_label();
                assert!(
                    matches!(refused, Err(LabelError::Format { found, .. }) if found.0 == unknown)
                );
                assert_eq!(fs::read_to_string(&path).unwrap(), text);
            }
            fs::write(&path, "junk").unwrap();
            assert!(matches!(
                directory.claim_label(),
                Err(LabelError::Malformed { .. })
            ));
            fs::remove_dir_all(&directory.path).unwrap();
            let again = directory.claim_label().unwrap();
            assert_eq!(again.binding, NameBinding::New);
            assert_ne!(again.id, new.id);
        }
    }

    #[test]
    fn an_older_program_refuses_the_directory_after_an_upgrade() {
        let dir = tempfile::tempdir().unwrap();
        for directory in directories(dir.path()) {
            let incarnation = directory.claim_label().unwrap();
            directory.note_level(FeatureLevel::FIRST).unwrap();
            assert_eq!(directory.claim_label().unwrap(), incarnation);
            let next = FeatureLevel(SUPPORTED_LEVELS.newest.0 + 1);
            directory.note_level(next).unwrap();
            directory.store_incarnation(&incarnation).unwrap(); // keeps the level
            directory.note_level(FeatureLevel::FIRST).unwrap();
            let refused = directory.claim_label().unwrap_err().to_string();
            assert!(refused.contains("install the version that the other processes have"));
            assert!(
                refused.contains(&format!("feature level {next}")),
                "{refused}"
            );
        }
    }

    #[test]
    fn a_registry_belongs_to_one_cluster() {
        let dir = tempfile::tempdir().unwrap();
        let [registry, _] = directories(dir.path());
        registry.claim_label().unwrap();
        let other = DataDirectory {
            cluster: Some("other".into()),
            ..registry
        };
        assert!(matches!(other.claim_label(), Err(LabelError::Owner { .. })));
    }

    #[test]
    fn a_store_that_was_given_up_is_never_opened_again() {
        let dir = tempfile::tempdir().unwrap();
        for directory in directories(dir.path()) {
            let dir = &directory.path;
            let old = ProcessIncarnation {
                binding: NameBinding::BOUND,
                ..directory.claim_label().unwrap()
            };
            directory.store_incarnation(&old).unwrap();
            fs::create_dir(dir.join("raft")).unwrap();
            fs::write(dir.join("raft/CURRENT"), "rotten").unwrap();
            let given_up = directory.mark_lost(old.clone()).unwrap();
            assert_eq!(directory.mark_lost(given_up.clone()).unwrap(), given_up);
            assert_eq!(directory.claim_label().unwrap(), given_up);
            let number = given_up.given_up.unwrap();
            assert_ne!(number, old.id);
            let named = (old.node.successor().unwrap(), vec![old.node]);
            let begun = directory
                .begin_again(&given_up, named.0, named.1.clone())
                .unwrap();
            assert_eq!((begun.node, begun.id), (named.0, number));
            assert_eq!(directory.claim_label().unwrap(), begun);
            assert!(
                !dir.join("raft").exists(),
                "another name opens what is left"
            );
            // A crash happens after the store is moved away and before the label is written. The
            // moved store must survive.
            assert_eq!(
                directory.begin_again(&given_up, named.0, named.1).unwrap(),
                begun
            );
            assert!(dir.join("raft.lost/CURRENT").exists());
            directory.finish_rebuild(begun).unwrap();
            assert!(directory.claim_label().unwrap().places.is_empty());
            assert!(!dir.join("raft.lost").exists());
        }
    }

    #[test]
    fn foreign_directory_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let [_, shard] = directories(dir.path());
        fs::create_dir(&shard.path).unwrap();
        fs::write(shard.path.join("thesis.tex"), "x").unwrap();
        assert!(matches!(
            shard.claim_label(),
            Err(LabelError::NotEmpty { .. })
        ));
        assert_eq!(fs::read_dir(&shard.path).unwrap().count(), 1);
    }
}
