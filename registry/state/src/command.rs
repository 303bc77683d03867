//! Commands of the registry's Raft log.

use eggs_proto::activity::ProcessDescription;
use eggs_proto::location::{LocationClaim, ReviewProgress};
use eggs_proto::meta::GroupMembers;
use eggs_proto::recovery::RecoveryPlan;
use eggs_proto::registry::{
    DiskPace, SchemeInUse, ServiceRegistration, ServiceReport, SpaceReport,
};
use eggs_proto::replicas::ReplicaReport;
use eggs_proto::settings::SettingChange;
use eggs_proto::upgrade::ProgramVersion;
use eggs_proto::{
    BlockServiceId, ClientIdentity, FeatureLevel, GroupId, InodeId, NodeId, QuotaLimits,
    ServiceState,
};
use serde::{Deserialize, Serialize};

use crate::{ClusterActivity, GrantChange, NewEvent, SlowRules};

/// A command. The position of a variant is its number in the log: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegistryCommand {
    /// A process has started, or has moved to another address.
    RegisterNode(Registration),
    /// The operator sets the state of a disk.
    SetServiceState {
        /// The disk.
        service: BlockServiceId,
        /// Its new state.
        state: ServiceState,
    },
    /// The leader reports the heartbeats since its last observation.
    Observe(Observation),
    /// A data directory becomes the only one that may act as a process.
    Claim {
        /// The process.
        node: NodeId,
        /// The identity of the data directory.
        incarnation: u64,
    },
    /// A process reports the voters of its groups.
    NoteMembers(Vec<GroupMembers>),
    /// Removes a process without replicas for ever.
    Retire {
        /// The process.
        node: NodeId,
    },
    /// A process reports the free space of its metadata disk.
    NoteSpace {
        /// The process.
        node: NodeId,
        /// Free space and its level.
        report: SpaceReport,
    },
    /// The leader reports disk latencies.
    NoteLatencies {
        /// When a disk counts as slow.
        rules: SlowRules,
        /// At most one entry per process.
        timed: Vec<LatencyReport>,
    },
    /// A process that lost its data directory gets a new identity.
    NameSuccessor {
        /// The process, or any earlier identity of it.
        node: NodeId,
        /// The identity of the lost directory, if it still exists and is damaged.
        was: Option<u64>,
        /// The identity of the new directory.
        incarnation: u64,
    },
    /// A process reports the erasure schemes that were used recently.
    NoteSchemes {
        /// The process.
        node: NodeId,
        /// Each scheme once.
        in_use: Vec<SchemeInUse>,
    },
    /// A process reports the address of its metrics.
    NoteMetricsAddress {
        /// The process.
        node: NodeId,
        /// IP address and port; `None` if it serves no metrics.
        address: Option<String>,
    },
    /// The extent policy of the root directory was set: its schemes replace all others.
    ReplaceSchemes {
        /// The process that reports it.
        node: NodeId,
        /// Each scheme once.
        in_use: Vec<SchemeInUse>,
    },
    /// The operator sets or removes the quota of a directory.
    SetQuota {
        /// The directory.
        dir: InodeId,
        /// Its limits; `None` removes the quota.
        limits: Option<QuotaLimits>,
    },
    /// A process reports its program.
    NoteProgram {
        /// The process.
        node: NodeId,
        /// Its program.
        program: ProgramVersion,
    },
    /// The operator finishes an upgrade.
    RaiseLevel {
        /// The new level of the cluster.
        level: FeatureLevel,
        /// A version that supports it: that of the leader.
        version: String,
    },
    /// The operator issues a credential of an identity.
    IssueIdentity(ClientIdentity),
    /// A restricted client gets another credential.
    RenewIdentity {
        /// Serial number of its credential.
        serial: u64,
        /// The identity with its new expiry.
        identity: ClientIdentity,
    },
    /// The operator revokes all credentials of an identity.
    RevokeIdentity {
        /// Its name.
        name: String,
    },
    /// The operator changes a setting.
    ChangeSetting(SettingChange),
    /// A process says where it runs.
    Describe {
        /// The process.
        node: NodeId,
        /// Its host and its drives.
        description: ProcessDescription,
    },
    /// The leader reports the load of the cluster.
    NoteActivity(ClusterActivity),
    /// The leader adds to the log of events.
    NoteEvents(Vec<NewEvent>),
    /// A process reports the condition of its replicas.
    NoteReplicas {
        /// The process.
        node: NodeId,
        /// Its report.
        report: ReplicaReport,
    },
    /// A process asks to act under its name, and to serve its disks.
    ClaimLocation(LocationClaim),
    /// A collector has reviewed the extents of some shards on a disk.
    NoteReview(ReviewProgress),
    /// A recovery has founded groups anew.
    NoteRecovery(RecoveryPlan),
    /// A collector or a shard reports news about the data.
    NoteData(eggs_proto::damage::DataNews),
    /// Notes or revokes a certificate, or uses a join token.
    ChangeCertificates(eggs_proto::authority::CertificateChange),
    /// A token for the dashboard begins or ends.
    ChangeGrants(GrantChange),
}

impl RegistryCommand {
    /// Returns the process that the command may add to the state. Such commands are refused when
    /// the registry's disk is full.
    pub const fn may_add_process(&self) -> Option<NodeId> {
        match self {
            Self::RegisterNode(registration) => Some(registration.node),
            Self::Claim { node, .. } | Self::NoteProgram { node, .. } => Some(*node),
            Self::SetServiceState { .. }
            | Self::Observe(_)
            | Self::ClaimLocation(_)
            | Self::NoteReview(_)
            | Self::NoteMembers(_)
            | Self::Retire { .. }
            | Self::NoteRecovery(_)
            | Self::NoteReplicas { .. }
            | Self::NoteSpace { .. }
            | Self::NoteLatencies { .. }
            // Schemes are few and expire.
            | Self::NoteSchemes { .. }
            | Self::ReplaceSchemes { .. }
            | Self::RaiseLevel { .. }
            // At most one small record per shard.
            | Self::NoteData(_)
            // Quotas are few and small.
            | Self::SetQuota { .. }
            // So are settings and identities.
            | Self::ChangeSetting(_)
            | Self::ChangeCertificates(_)
            | Self::IssueIdentity(_)
            | Self::RenewIdentity { .. }
            | Self::RevokeIdentity { .. }
            // At most one small record per known process.
            | Self::NoteMetricsAddress { .. }
            | Self::Describe { .. }
            // The load is one record, and the log of events is bounded.
            | Self::NoteActivity(_)
            | Self::NoteEvents(_)
            // Tokens are bounded, and an operator must be able to sign in.
            | Self::ChangeGrants(_)
            // Succession frees space in the end, and its rate is limited.
            | Self::NameSuccessor { .. } => None,
        }
    }
}

/// How a process describes itself when it registers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    /// The process.
    pub node: NodeId,
    /// IP address and port at which it serves.
    pub address: String,
    /// Groups that it replicates, with all their members.
    pub groups: Vec<(GroupId, Vec<NodeId>)>,
    /// Disks that it serves.
    pub services: Vec<ServiceRegistration>,
}

/// Heartbeats that the leader collected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    /// The leader's Raft term. The first observation of a term restarts the silence of every
    /// process.
    pub term: u64,
    /// Milliseconds on the leader's monotonic clock since its last observation; 0 in its first.
    pub elapsed_ms: u64,
    /// Silence after which a process or disk is stale, in milliseconds; configured at the leader.
    pub stale_ms: u64,
    /// The last heartbeat of each process since the last observation.
    pub beats: Vec<Beat>,
}

/// One heartbeat of a process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Beat {
    /// The process.
    pub node: NodeId,
    /// Groups that it leads.
    pub leads: Vec<GroupId>,
    /// Space and errors of its disks.
    pub services: Vec<ServiceReport>,
}

/// Latencies of the disks of one process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LatencyReport {
    /// The process.
    pub node: NodeId,
    /// Its disks.
    pub disks: Vec<DiskPace>,
}
