//! Messages of the registry: the list of all requests, each with the type of its reply.
//!
//! `registry/server/src/ops` defines who may send each request.

mod administration;
mod disks;
mod jobs;
mod processes;
mod reports;
mod status;

use serde::{Deserialize, Serialize};

use crate::activity::LoadSources;
use crate::authority::{CertificateChange, CertificateList};
use crate::damage::{DataEvent, DataStatus};
use crate::last_use::TrackedTree;
use crate::location::{ClaimVerdicts, DiskReview, LocationClaim, ReviewProgress};
use crate::meta::GroupMembers;
use crate::recovery::{LastKnown, LostProcess, RecoveryPlan};
use crate::replicas::StorePosition;
use crate::settings::{ClusterSettings, RateLimits, SettingChange};
use crate::sign_in::{CodeExchange, TokenRecord};
use crate::upgrade::{Admission, UpgradeStatus};
use crate::work::WorkStatus;
use crate::{
    ClientIdentity, ClusterMap, DiskId, DiskKey, IssuedIdentity, MapChanges, MapPart, NodeId,
    RequestId, UnexpectedReply,
};

pub use crate::trouble::ReportTroubles;
pub use administration::*;
pub use disks::*;
pub use jobs::*;
pub use processes::*;
pub use reports::*;
pub use status::*;

/// A message to an `eggsshuckle` process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistryCall {
    pub request: RegistryRequest,
    /// A retry of a change carries the same id, and gets the first reply. Queries need none.
    pub id: Option<RequestId>,
}

/// A request to the registry whose reply has a known type.
pub trait TypedRequest: Into<RegistryRequest> {
    /// What the registry replies if it accepts the request.
    type Reply: Into<RegistryReply> + TryFrom<RegistryReply>;

    /// Wraps the request for sending.
    fn into_call(self, id: Option<RequestId>) -> RegistryCall {
        let request = self.into();
        RegistryCall { request, id }
    }
}

/// Calls the macro `$generate` with the list of all requests: `Kind(Request)`.
///
/// The position of a request is its number on the wire: add new ones at the end.
#[macro_export]
macro_rules! registry_requests {
    ($generate:ident) => {
        $generate! {
            GetMap(GetMap),
            GetMapPart(MapPart),
            GetLastKnown(GetLastKnown),
            GetHealth(GetHealth),
            GetDataStatus(GetDataStatus),
            ListWork(ListWork),
            GetUpgradeStatus(GetUpgradeStatus),
            ListLostProcesses(ListLostProcesses),
            ReportProgram(ReportProgram),
            RegisterNode(RegisterNode),
            DescribeNode(DescribeNode),
            ReportMetricsAddress(ReportMetricsAddress),
            Heartbeat(Heartbeat),
            ClaimLocation(LocationClaim),
            ClaimName(ClaimName),
            ConfirmName(ConfirmName),
            NameSuccessor(NameSuccessor),
            RetireNode(RetireNode),
            ReportMembers(ReportMembers),
            ReportReplicas(ReportReplicas),
            GetStorePosition(GetStorePosition),
            ReportSpace(ReportSpace),
            ReportSchemes(ReportSchemes),
            ReplaceSchemes(ReplaceSchemes),
            ReportWork(ReportWork),
            NoteData(DataEvent),
            GetClock(GetClock),
            ReportClock(ReportClock),
            GetKeys(GetKeys),
            SetDiskState(SetDiskState),
            ListDisks(ListDisks),
            ListReviews(ListReviews),
            NoteReview(ReviewProgress),
            ReportDamage(ReportDamage),
            ListDamageReporters(ListDamageReporters),
            GetSettings(GetSettings),
            ChangeSetting(SettingChange),
            SetQuota(SetQuota),
            RaiseLevel(RaiseLevel),
            NoteRecovery(RecoveryPlan),
            ListIdentities(ListIdentities),
            IssueIdentity(IssueIdentity),
            RenewIdentity(RenewIdentity),
            RevokeIdentity(RevokeIdentity),
            GetRateAllowance(GetRateAllowance),
            ListCertificates(ListCertificates),
            ChangeCertificates(CertificateChange),
            IssueSignInCode(IssueSignInCode),
            SignIn(CodeExchange),
            SignOut(SignOut),
            VerifyToken(VerifyToken),
            IssueMetricsToken(IssueMetricsToken),
            RevokeMetricsToken(RevokeMetricsToken),
            ListMetricsTokens(ListMetricsTokens),
            ReportScheduledJob(ReportScheduledJob),
            ListScheduledJobs(ListScheduledJobs),
            GetLoadSources(GetLoadSources),
            ReportTroubles(ReportTroubles),
            SetUsePolicy(SetUsePolicy),
            ListTrackedTrees(ListTrackedTrees),
        }
    };
}

macro_rules! define_requests {
    ($($list:tt)*) => {
        request_enum! {
            /// Any request to the registry.
            RegistryRequest: $($list)*
        }
    };
}

registry_requests!(define_requests);

impl TypedRequest for RegistryRequest {
    type Reply = RegistryReply;
}

macro_rules! define_replies {
    ($($kind:ident($value:ty),)*) => {
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[allow(clippy::large_enum_variant)] // lives only between the socket and its reader
        pub enum RegistryReply {
            /// The request has succeeded and returns nothing.
            Done,
            /// The caller's cluster map is current.
            Unchanged,
            $(
                #[doc = concat!("The reply of requests that return `", stringify!($value), "`.")]
                $kind($value),
            )*
        }

        variants!(RegistryReply, UnexpectedReply = UnexpectedReply; Done $($kind($value))*);
    };
}

define_replies! {
    Map(ClusterMap),
    Keys(Vec<(DiskId, DiskKey)>),
    Health(HealthReport),
    Members(Vec<GroupMembers>),
    Disks(Vec<DiskCondition>),
    Succession(Succession),
    Admission(Admission),
    Upgrade(UpgradeStatus),
    Identities(Vec<IssuedIdentity>),
    Issued(ClientIdentity),
    Certificates(CertificateList),
    Settings(ClusterSettings),
    Work(Vec<WorkStatus>),
    RateAllowance(RateLimits),
    Position(Option<StorePosition>),
    Verdicts(ClaimVerdicts),
    Reviews(Vec<DiskReview>),
    LastKnown(LastKnown),
    LostProcesses(Vec<LostProcess>),
    Data(DataStatus),
    Clock(ClockReading),
    TokenRecord(TokenRecord),
    TokenRecords(Vec<TokenRecord>),
    Heard(Option<HeartbeatAck>),
    MapChanges(MapChanges),
    Nodes(Vec<NodeId>),
    ScheduledJobs(Vec<ScheduledJobStatus>),
    Load(Option<LoadSources>),
    TrackedTrees(Vec<TrackedTree>),
}
