//! Why a process with Raft replicas does not start. Each message says what to do.

use std::path::PathBuf;

use eggs_proto::{NodeId, ProcessRole};
use eggs_raft::StartError;

use crate::LabelError;

/// Why a process with Raft replicas does not start, or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// The data directory is unusable or belongs to another process.
    #[error(transparent)]
    Directory(#[from] LabelError),
    /// The process is a copy of one that runs.
    #[error(transparent)]
    Copy(#[from] eggs_cluster::CopyRefused),
    /// The replicas do not start.
    #[error("start {node} in {}", .dir.display())]
    Replicas {
        node: NodeId,
        dir: PathBuf,
        source: StartError,
    },
    /// Another data directory has acted under this name, or the name was retired.
    #[error(
        "another directory uses the name {0}, or {0} was replaced, so this server cannot start. If the disk of {0} is \
         lost, {remedy}", remedy = replace_remedy(*.0)
    )]
    NameTaken(NodeId),
    /// The registry gave no new name to a process whose replicas are lost.
    #[error(
        "the replicas of {node} are lost, and it cannot start again under a new name: {why}. To replace it by hand, {}",
        replace_remedy(*.node)
    )]
    NotNamed { node: NodeId, why: String },
    /// The label names a store that is missing.
    #[error(
        "the store of {node} is missing in {}, and its votes with it. If its disk is not mounted, mount it and start this \
         server again. If the disk is lost, {}{}", .dir.display(), replace_remedy(*.node), sole_copy_remedy(*.node)
    )]
    StoreMissing { node: NodeId, dir: PathBuf },
    /// The registry does not know a name that it has bound.
    #[error(
        "the registry does not know {0}, although it has bound this name. It belongs to another cluster (check --registry), \
         or was recreated empty. If a disk of a registry process is not mounted, stop that process, mount it and start it again. \
         If all its disks are lost, start the registry with --force-new-registry (`eggsrun --dir DIR --force-new-registry`)"
    )]
    NameUnknown(NodeId),
    /// All data of the existing registry are missing.
    #[error(
        "this cluster had a registry, but the directory of {0} is empty (--dir), and no other registry process has \
         data. If a disk is not mounted, mount it and start this process again. If all disks are lost, create an \
         empty registry: `eggsrun --dir DIR --force-new-registry`; without eggsrun, --force-new-registry instead of --join"
    )]
    NothingLeft(NodeId),
    /// A recovery has bootstrapped the groups anew without this process.
    #[error(
        "the cluster was recovered without {0} (`eggscli meta recover`), so its replicas are obsolete and it must not start \
         again. Move its directory away. If it is not replaced yet, {remedy}", remedy = replace_remedy(*.0)
    )]
    Superseded(NodeId),
}

/// The commands that replace a process with a lost disk.
pub(crate) fn replace_remedy(node: NodeId) -> String {
    let (role, place) = (node.role().prefix(), node.place());
    format!(
        "type `eggsrun --dir DIR replace {place}`; without eggsrun, start a process with --join, an empty directory and a \
         number never used, then type `eggscli meta replace {node} {role}N --cluster-secret-file FILE`, where N is that \
         number"
    )
}

/// The commands if no other process has a copy. Only the registry can be bootstrapped anew.
fn sole_copy_remedy(node: NodeId) -> &'static str {
    if node.role() != ProcessRole::Registry {
        return "";
    }
    ". If it was the only process of the registry, remove the directory and create an empty registry: \
     `eggsrun --dir DIR --force-new-registry`"
}
