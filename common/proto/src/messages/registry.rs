//! Messages of the registry.

use serde::{Deserialize, Serialize};

use crate::activity::{ActivityReport, ProcessDescription};
use crate::authority::{CertificateChange, CertificateList};
use crate::clock::{ClockSample, ClockSkew};
use crate::damage::{DataNews, DataStatus};
use crate::location::{ClaimVerdicts, DiskReview, LocationClaim, ReviewProgress};
use crate::meta::GroupMembers;
use crate::recovery::{LastKnown, LostProcess, RecoveryPlan};
use crate::replicas::{ReplicaReport, StorePosition};
use crate::settings::{ClusterSettings, RateLimits, SettingChange};
use crate::sign_in::{DashboardGrant, DashboardRequest};
use crate::upgrade::{Admission, ProgramVersion, UpgradeStatus};
use crate::work::{WorkKind, WorkProgress, WorkStatus};
use crate::{
    BlockServiceId, ClientIdentity, ClusterMap, Epoch, FailureDomainId, FeatureLevel, GroupId,
    InodeId, IssuedIdentity, MapChanges, MapPart, NodeId, QuotaLimits, RequestId, Scheme,
    ServiceKey, ServiceState, StorageClass, Time, UnexpectedReply,
};

/// A request to an `eggsshuckle` process. Any replica answers queries; the leader takes changes.
/// `registry/server/src/permissions.rs` says which servers may send which.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegistryRequest {
    /// What the caller lacks of the cluster map. Linearizable, on any replica. → `Unchanged`,
    /// `MapChanges`, or the first page as `Map` if the caller has no map or a very old one
    Map {
        /// The epoch the caller has.
        known: Option<Epoch>,
        /// The version of its fill levels, if it wants newer ones.
        known_fills: Option<Epoch>,
    },
    /// Servers only: keys of block services. Unknown ones are left out. → `Keys`
    Keys {
        /// At most [`NAMED_ENTRIES_MAX`](crate::NAMED_ENTRIES_MAX).
        services: Vec<BlockServiceId>,
    },
    /// Servers only: a process has started or changed its address. → `Done`
    RegisterNode {
        /// Names the change.
        id: RequestId,
        /// The process.
        node: NodeId,
        /// Where it serves, `host:port`.
        address: String,
        /// Groups that it replicates, with all their members.
        groups: Vec<(GroupId, Vec<NodeId>)>,
        /// Disks that it serves.
        services: Vec<ServiceRegistration>,
    },
    /// Servers only: a process is alive. Not replicated one by one: the leader gathers them. →
    /// `Heard`, or `Done` while the leader cannot confirm that it leads
    Heartbeat {
        /// The process.
        node: NodeId,
        /// Groups that it leads.
        leads: Vec<GroupId>,
        /// How its disks are.
        services: Vec<ServiceReport>,
    },
    /// Servers only: sets the state of a disk by hand. → `Done`
    SetServiceState {
        /// Names the change.
        id: RequestId,
        /// The disk.
        service: BlockServiceId,
        /// Its new state.
        state: ServiceState,
    },
    /// Health in words. → `Health`
    Health,
    /// Servers only: a directory becomes the only one that may ever act as this process. Refused
    /// with `Exists` if another one is, or if the process has retired. A repeat is fine. → `Done`
    Claim {
        /// Names the change.
        id: RequestId,
        /// The process.
        node: NodeId,
        /// A random number of its directory.
        incarnation: u64,
    },
    /// Servers only: who votes in which group, as far as a process knows that it is decided. What
    /// is newer than what the registry knows is kept. → `Members`
    Members {
        /// Names the change.
        id: RequestId,
        /// The process that says so.
        node: NodeId,
        /// What it knows.
        groups: Vec<GroupMembers>,
    },
    /// Servers only: a process that votes in no group any more leaves the map; nobody may ever act
    /// as it again. `NotEmpty` if it still votes in one. A repeat is fine. → `Done`
    Retire {
        /// Names the change.
        id: RequestId,
        /// The process.
        node: NodeId,
    },
    /// Servers only: how much space is left for the metadata of a process. → `Done`
    Space {
        /// Names the change.
        id: RequestId,
        /// The process.
        node: NodeId,
        /// How its disk is.
        report: SpaceReport,
    },
    /// Servers only: how long the disks of a process took lately. Goes with heartbeats, more
    /// rarely; not replicated one by one: the leader gathers them. → `Done`
    Pace {
        /// The process.
        node: NodeId,
        /// Its disks.
        disks: Vec<DiskPace>,
    },
    /// What the registry knows of disks and the map does not say. → `Disks`, with at most
    /// [`PAGE_DISKS_MAX`](crate::PAGE_DISKS_MAX)
    Disks {
        /// The last disk of the page before.
        after: Option<BlockServiceId>,
    },
    /// Servers only: the directory of a metadata process is lost or damaged; nobody may ever act as
    /// that process again, and a new directory gets a new name, to take its place under. Refused
    /// with `NotFound` if nobody ever acted as it, with `Exists` if it was replaced by a person or
    /// the directory is not the one that acted as it last. A repeat is fine. → `Succession`
    Succeed {
        /// Names the change.
        id: RequestId,
        /// The process, or any of those whose place it has taken.
        node: NodeId,
        /// The random number of the directory that acted as it, if that is there and damaged;
        /// `None` if nothing is there.
        was: Option<u64>,
        /// A random number of the new directory.
        incarnation: u64,
    },
    /// Servers only: a metadata process says again that its directory is the one that acts as it,
    /// as the registry has confirmed before. Refused with `NotFound` if the registry knows nothing
    /// of it: then it is not the one that has, or it has lost what it knew. Else as `Claim`. →
    /// `Done`
    Confirm {
        /// Names the change.
        id: RequestId,
        /// The process.
        node: NodeId,
        /// The random number of its directory.
        incarnation: u64,
    },
    /// Servers only: how blocks were stored lately by the shards that a process leads. → `Done`
    Schemes {
        /// Names the change.
        id: RequestId,
        /// The process.
        node: NodeId,
        /// Each once, at most [`SCHEMES_MAX`].
        in_use: Vec<SchemeInUse>,
    },
    /// Servers only: the address at which a process serves its metrics; `None` if it serves none.
    /// → `Done`
    MetricsAddress {
        /// Names the change.
        id: RequestId,
        /// The process.
        node: NodeId,
        /// IP address and port.
        address: Option<String>,
    },
    /// Servers only: the extent policy of the root directory was set. Its schemes replace those in
    /// use before. Directories with policies of their own report theirs with the next write. →
    /// `Done`
    RootSchemes {
        /// Names the change.
        id: RequestId,
        /// The process.
        node: NodeId,
        /// Each once, at most [`SCHEMES_MAX`].
        in_use: Vec<SchemeInUse>,
    },
    /// Servers only: sets or removes the quota of a directory. Refused if there would be
    /// more than [`QUOTAS_MAX`](crate::QUOTAS_MAX). → `Done`
    SetQuota {
        /// Names the change.
        id: RequestId,
        /// The directory.
        dir: InodeId,
        /// Its limits; `None` removes the quota.
        limits: Option<QuotaLimits>,
    },
    /// Servers only: the program of a process, which reports it before it registers. →
    /// `Admission`
    Program {
        /// Names the change.
        id: RequestId,
        /// The process.
        node: NodeId,
        /// Its program.
        program: ProgramVersion,
    },
    /// The level of the cluster, and the versions of all processes. → `Upgrade`
    Upgrade,
    /// Servers only: raises the level of the cluster. Refused with `Unsupported` unless every
    /// registered process supports the new one. A repeat is fine. → `Done`
    RaiseLevel {
        /// Names the change.
        id: RequestId,
        /// The new level.
        level: FeatureLevel,
    },
    /// Servers only: all identities, in any order. → `Identities`
    Identities,
    /// Servers only: issues a credential. The registry chooses its serial number. Refused if there
    /// would be more than [`IDENTITIES_MAX`](crate::IDENTITIES_MAX). → `Issued`
    IssueIdentity {
        /// Names the change.
        id: RequestId,
        /// The identity. Its serial number is ignored.
        identity: ClientIdentity,
    },
    /// Servers only: revokes all credentials of an identity. → `Done`
    RevokeIdentity {
        /// Names the change.
        id: RequestId,
        /// The name of the identity.
        name: String,
    },
    /// The authority only: notes that a restricted client renews its credential. `NotFound` if it
    /// is revoked. → `Issued`
    RenewIdentity {
        /// Names the change.
        id: RequestId,
        /// The identity with its old serial number and its new expiry.
        identity: ClientIdentity,
    },
    /// Servers only: all settings. → `Settings`
    Settings,
    /// Servers only: changes a setting. → `Done`
    ChangeSetting {
        /// Names the change.
        id: RequestId,
        /// The change.
        change: SettingChange,
    },
    /// The state of all background work. → `Work`
    Work,
    /// Servers only: the progress of a collector. The leader keeps it in memory. → `Work`
    ReportWork {
        /// The collector.
        node: NodeId,
        /// Each kind once.
        progress: Vec<(WorkKind, WorkProgress)>,
    },
    /// Restricted clients only: this client's share of the limits of its identity. Only the leader
    /// answers. → `RateShare`
    RateShare {
        /// The random number of the client.
        client: u64,
        /// The rates that it used lately; `None` where its share held it back.
        demand: RateLimits,
    },
    /// Servers only: where a process runs. `NotFound` until it has registered. → `Done`
    Describe {
        /// Names the change.
        id: RequestId,
        /// The process.
        node: NodeId,
        /// Its host and its drives.
        description: ProcessDescription,
    },
    /// Servers only: what a process has served lately. The leader sums the reports in memory.
    /// `NotFound` until the process is described. → `Done`
    Activity {
        /// The process.
        node: NodeId,
        /// Its traffic, latencies and clients.
        report: ActivityReport,
    },
    /// Servers only: the condition of the replicas of a process. It replaces the last report. →
    /// `Done`
    ReportReplicas {
        /// The process.
        node: NodeId,
        /// Its report.
        report: ReplicaReport,
    },
    /// Servers only: the last position that a process has reported. → `Position`
    Position {
        /// The process.
        node: NodeId,
    },
    /// Servers only: a process asks to act under its name and to serve its disks, before it
    /// registers and every few seconds afterwards. → `Verdicts`
    ClaimLocation {
        /// Names the change.
        id: RequestId,
        /// The process and its disks.
        claim: LocationClaim,
    },
    /// The first disks under review. → `Reviews`
    Reviews,
    /// Servers only: a collector has reviewed some shards. A repeat is fine. → `Done`
    Reviewed {
        /// The disk and the shards.
        progress: ReviewProgress,
    },
    /// What the asked process knows, with or without a leader. → `LastKnown`
    LastKnown,
    /// A recovery has founded groups anew. For servers only. → `Done`
    NoteRecovery {
        /// Identifies the change.
        id: RequestId,
        /// What it has done.
        plan: RecoveryPlan,
    },
    /// The processes that a recovery has left out and that are not replaced yet. → `LostProcesses`
    LostProcesses,
    /// The numbers of damaged files, and the time of the last scrub. → `Data`
    Data,
    /// Servers only: news about the data. → `Done`
    NoteData {
        /// Names the change.
        id: RequestId,
        /// The news.
        news: DataNews,
    },
    /// The wall clock of the replica that gets the request. It needs no leader. → `Clock`
    Clock {
        /// Servers only: the sender, and the error of its own clock, if it has one.
        report: Option<(NodeId, Option<ClockSkew>)>,
    },
    /// The authority only: the certificates in use, and the revocations. → `Certificates`
    Certificates,
    /// The authority only: changes them. → `Done`
    ChangeCertificates {
        /// Names the change.
        id: RequestId,
        /// The change.
        change: CertificateChange,
    },
    /// A request about access to the dashboard. Only the leader answers.
    Dashboard {
        /// Names the change.
        id: RequestId,
        /// The request.
        request: DashboardRequest,
    },
    /// Some entries of the cluster map. Linearizable, on any replica. → `MapChanges`
    MapPart(MapPart),
    /// Servers only: the block servers that know of damaged blocks. The leader keeps them in
    /// memory for a few seconds. → `Nodes`, which is empty for a reporter
    Damage {
        /// The sender, if it is such a block server.
        reporter: Option<NodeId>,
    },
}

/// Most ways to store blocks that are told at once: more than the policies of any cluster use.
pub const SCHEMES_MAX: usize = 64;

/// A way in which blocks are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SchemeInUse {
    /// On these disks.
    pub class: StorageClass,
    /// As these blocks.
    pub scheme: Scheme,
}

/// Whether a process whose directory is lost may take its own place under a new name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Succession {
    /// It may.
    Named {
        /// Its new name.
        node: NodeId,
        /// Those whose place it takes in their groups, and who then retire. Ascending.
        places: Vec<NodeId>,
    },
    /// Not yet; nothing has changed.
    Waits(SuccessionWait),
}

/// Why a process has to wait for its new name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum SuccessionWait {
    /// Somebody acts as it.
    #[error("{0} was heard of a moment ago")]
    Heard(NodeId),
    /// Too few of the other replicas of a group are heard of to have a majority without it.
    #[error("the other replicas of {0} are no majority that is heard of")]
    NoMajority(GroupId),
    /// Another replica of one of its groups is being rebuilt.
    #[error("{0} is being rebuilt, and one replica of a group is rebuilt at a time")]
    Rebuilding(NodeId),
    /// It took a place a short time ago.
    #[error("it lost its disk a short time ago already; it may try again in {ms} ms")]
    TooSoon {
        /// Milliseconds left.
        ms: u64,
    },
}

/// How much space a process has for metadata.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum SpaceLevel {
    /// Enough.
    #[default]
    Ample,
    /// What makes metadata grow is refused where a majority is no better.
    Low,
    /// The reserve is used up, too.
    Critical,
}

/// The disk of a process that holds metadata.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpaceReport {
    /// The verdict.
    pub level: SpaceLevel,
    /// Bytes that are left, the reserve included.
    pub available_bytes: u64,
    /// Bytes of the disk.
    pub capacity_bytes: u64,
}

/// A disk as its process knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceRegistration {
    /// Its name, from its label.
    pub service: BlockServiceId,
    /// Its key, from its label.
    pub key: ServiceKey,
    /// What it fails with.
    pub domain: FailureDomainId,
    /// Its class.
    pub class: StorageClass,
}

/// How a disk is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceReport {
    /// The disk.
    pub service: BlockServiceId,
    /// Bytes of the disk.
    pub capacity_bytes: u64,
    /// Bytes that can still be written, the reserve excluded.
    pub available_bytes: u64,
    /// Bytes of blocks.
    pub used_bytes: u64,
    /// Number of blocks.
    pub blocks: u64,
    /// I/O errors since the process started.
    pub io_errors: u64,
    /// Whether it refuses writes because of them.
    pub fenced: bool,
}

/// How long operations of one kind took on a disk during the last minute or so.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Latency {
    /// How many there were.
    pub count: u32,
    /// Half took no longer than this, in microseconds.
    pub p50_us: u32,
    /// 95 in 100 took no longer than this, in microseconds.
    pub p95_us: u32,
    /// 99 in 100 took no longer than this, in microseconds.
    pub p99_us: u32,
}

/// How long a disk took lately, without the time in queues and on the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskPace {
    /// The disk.
    pub service: BlockServiceId,
    /// Reads.
    pub reads: Latency,
    /// Writes and erasures, with their fsync.
    pub writes: Latency,
}

/// Why a disk is in its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StateReason {
    /// A person wants it so.
    ByHand,
    /// Nothing is heard of it.
    Silent,
    /// It reports I/O errors.
    Errors,
    /// It takes many times as long as its peers.
    Slow,
}

/// What the map does not say about a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskCondition {
    /// The disk, and how long it took lately.
    pub pace: DiskPace,
    /// I/O errors since its process started.
    pub io_errors: u64,
    /// Why it is not `active`; `None` if it is.
    pub reason: Option<StateReason>,
}

/// How bad something is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Severity {
    /// Fine.
    Ok,
    /// Redundancy is reduced; everything works.
    Degraded,
    /// Something does not work.
    Down,
}

/// One finding about the cluster's health.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthFinding {
    /// Stable code, as in `BLOCK_SERVICE_STALE`.
    pub code: String,
    /// How bad.
    pub severity: Severity,
    /// What is wrong.
    pub what: String,
    /// What it affects.
    pub affects: String,
    /// The next command to type.
    pub remedy: String,
}

/// The health of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthReport {
    /// The worst of all findings.
    pub severity: Severity,
    /// The worst first.
    pub findings: Vec<HealthFinding>,
}

impl HealthReport {
    /// Sorts the findings, worst first.
    pub fn of(mut findings: Vec<HealthFinding>) -> Self {
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        let severity = findings
            .first()
            .map_or(Severity::Ok, |finding| finding.severity);
        Self { severity, findings }
    }
}

/// Answers of the registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(clippy::large_enum_variant)] // lives only between the socket and its reader
pub enum RegistryReply {
    /// It happened.
    Done,
    /// The caller's epoch is current.
    Unchanged,
    /// The map.
    Map(ClusterMap),
    /// Keys of the block services.
    Keys(Vec<(BlockServiceId, ServiceKey)>),
    /// Health.
    Health(HealthReport),
    /// Of the groups asked about, those of which something newer is known.
    Members(Vec<GroupMembers>),
    /// What the map does not say about disks, in order of their names.
    Disks(Vec<DiskCondition>),
    /// Whether a process may take its own place.
    Succession(Succession),
    /// Whether a program may run in the cluster.
    Admission(Admission),
    /// The progress of an upgrade.
    Upgrade(UpgradeStatus),
    /// All identities.
    Identities(Vec<IssuedIdentity>),
    /// The identity of a new credential.
    Issued(ClientIdentity),
    /// The certificates in use, and the revocations.
    Certificates(CertificateList),
    /// All settings.
    Settings(ClusterSettings),
    /// Each kind of background work.
    Work(Vec<WorkStatus>),
    /// The rates that a client may use.
    RateShare(RateLimits),
    /// How far the log store of a process had got, if the registry knows.
    Position(Option<StorePosition>),
    /// Whether a process and its disks may act under their names.
    Verdicts(ClaimVerdicts),
    /// Disks under review, in order of their names.
    Reviews(Vec<DiskReview>),
    /// What one process knows.
    LastKnown(LastKnown),
    /// Lost processes, in order.
    LostProcesses(Vec<LostProcess>),
    /// The health of the data.
    Data(DataStatus),
    /// The clock of one replica, and the processes that have reported a wrong clock to it.
    Clock {
        /// The clock.
        sample: ClockSample,
        /// Empty in the answer to a report.
        skewed: Vec<(NodeId, ClockSkew)>,
    },
    /// What a token grants on the dashboard.
    Grant(DashboardGrant),
    /// The same for several tokens.
    Grants(Vec<DashboardGrant>),
    /// The answer to a heartbeat. It saves the process from asking for the map and the clocks.
    Heard {
        /// The current epoch of the cluster map.
        epoch: Epoch,
        /// The current version of its fill levels.
        fill_epoch: Epoch,
        /// The date of the cluster.
        date: Time,
    },
    /// What has changed in the cluster map.
    MapChanges(MapChanges),
    /// Processes, in order.
    Nodes(Vec<NodeId>),
}

variants! {
    RegistryReply, UnexpectedReply = UnexpectedReply;
    Done
    Keys(Vec<(BlockServiceId, ServiceKey)>)
    Map(ClusterMap)
    Health(HealthReport)
    Members(Vec<GroupMembers>)
    Disks(Vec<DiskCondition>)
    Succession(Succession)
    Admission(Admission)
    Upgrade(UpgradeStatus)
    Identities(Vec<IssuedIdentity>)
    Issued(ClientIdentity)
    Certificates(CertificateList)
    Settings(ClusterSettings)
    Work(Vec<WorkStatus>)
    RateShare(RateLimits)
    Data(DataStatus)
    Grant(DashboardGrant)
    Grants(Vec<DashboardGrant>)
    LastKnown(LastKnown)
    LostProcesses(Vec<LostProcess>)
    Position(Option<StorePosition>)
    Verdicts(ClaimVerdicts)
    Reviews(Vec<DiskReview>)
    MapChanges(MapChanges)
    Nodes(Vec<NodeId>)
}
