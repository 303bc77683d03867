//! What an operator does about a finding. The server spells it for its kind of deployment.

use eggs_proto::{DiskId, NodeId};

/// The next step of an operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    StartProcess(NodeId),
    /// Start these processes, or recover without them if they are lost.
    RestoreQuorum(Vec<NodeId>),
    /// Add a process in place of this lost one.
    ReplaceProcess(NodeId),
    /// Bring back this silent disk of a running process, or replace it if it is lost.
    RestoreDisk(NodeId, DiskId),
    ReadLog(NodeId),
    /// This process runs, but does not answer.
    LookAtHung(NodeId),
    /// Test the network up to the host of this process, if possible from the host of a witness.
    CheckPath {
        from: Option<std::net::IpAddr>,
        to: NodeId,
    },
    /// Look at the network interface of this process.
    CheckLink(NodeId),
    /// Look at what the kernel says about the disks of this process.
    CheckDisks(NodeId),
    /// Look at the free space of this process.
    CheckSpace(NodeId),
    /// Run `eggscli` with these arguments.
    Command(String),
    /// Run `eggscli` with these arguments and the cluster secret.
    OperatorCommand(String),
}
