//! Messages of the registry: the list of all requests, each with the type of its reply.
//!
//! `registry/server/src/ops` defines who may send each request.

mod administration;
mod disks;
mod duties;
mod processes;
mod reports;
mod status;

use serde::{Deserialize, Serialize};

use crate::activity::LoadSources;
use crate::authority::{CertificateChange, CertificateList};
use crate::damage::{DataNews, DataStatus};
use crate::location::{ClaimVerdicts, DiskReview, LocationClaim, ReviewProgress};
use crate::meta::GroupMembers;
use crate::recovery::{LastKnown, LostProcess, RecoveryPlan};
use crate::replicas::StorePosition;
use crate::settings::{ClusterSettings, RateLimits, SettingChange};
use crate::sign_in::{CodeExchange, DashboardGrant};
use crate::upgrade::{Admission, UpgradeStatus};
use crate::work::WorkStatus;
use crate::{
    BlockServiceId, ClientIdentity, ClusterMap, IssuedIdentity, MapChanges, MapPart, NodeId,
    RequestId, ServiceKey, UnexpectedReply,
};

pub use administration::*;
pub use disks::*;
pub use duties::*;
pub use processes::*;
pub use reports::*;
pub use status::*;

/// A message to an `eggsshuckle` process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistryCall {
    /// The request.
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

/// Calls the macro `$generate` with the list of all requests: `Kind(Request) -> Reply`.
///
/// The position of a request is its number on the wire: add new ones at the end.
#[macro_export]
macro_rules! registry_requests {
    ($generate:ident) => {
        $generate! {
            GetMap(GetMap) -> RegistryReply,
            GetMapPart(MapPart) -> MapChanges,
            GetLastKnown(GetLastKnown) -> LastKnown,
            GetHealth(GetHealth) -> HealthReport,
            GetDataStatus(GetDataStatus) -> DataStatus,
            ListWork(ListWork) -> Vec<WorkStatus>,
            GetUpgradeStatus(GetUpgradeStatus) -> UpgradeStatus,
            ListLostProcesses(ListLostProcesses) -> Vec<LostProcess>,
            ReportProgram(ReportProgram) -> Admission,
            RegisterNode(RegisterNode) -> (),
            DescribeNode(DescribeNode) -> (),
            ReportMetricsAddress(ReportMetricsAddress) -> (),
            Heartbeat(Heartbeat) -> Option<HeartbeatAck>,
            ClaimLocation(LocationClaim) -> ClaimVerdicts,
            ClaimName(ClaimName) -> (),
            ConfirmName(ConfirmName) -> (),
            NameSuccessor(NameSuccessor) -> Succession,
            RetireNode(RetireNode) -> (),
            ReportMembers(ReportMembers) -> Vec<GroupMembers>,
            ReportReplicas(ReportReplicas) -> (),
            GetStorePosition(GetStorePosition) -> Option<StorePosition>,
            ReportSpace(ReportSpace) -> (),
            ReportSchemes(ReportSchemes) -> (),
            ReplaceSchemes(ReplaceSchemes) -> (),
            ReportWork(ReportWork) -> Vec<WorkStatus>,
            NoteData(DataNews) -> (),
            GetClock(GetClock) -> ClockReading,
            ReportClock(ReportClock) -> ClockReading,
            GetKeys(GetKeys) -> Vec<(BlockServiceId, ServiceKey)>,
            SetServiceState(SetServiceState) -> (),
            ListDisks(ListDisks) -> Vec<DiskCondition>,
            ListReviews(ListReviews) -> Vec<DiskReview>,
            NoteReview(ReviewProgress) -> (),
            ReportDamage(ReportDamage) -> (),
            ListDamageReporters(ListDamageReporters) -> Vec<NodeId>,
            GetSettings(GetSettings) -> ClusterSettings,
            ChangeSetting(SettingChange) -> (),
            SetQuota(SetQuota) -> (),
            RaiseLevel(RaiseLevel) -> (),
            NoteRecovery(RecoveryPlan) -> (),
            ListIdentities(ListIdentities) -> Vec<IssuedIdentity>,
            IssueIdentity(IssueIdentity) -> ClientIdentity,
            RenewIdentity(RenewIdentity) -> ClientIdentity,
            RevokeIdentity(RevokeIdentity) -> (),
            GetRateAllowance(GetRateAllowance) -> RateLimits,
            ListCertificates(ListCertificates) -> CertificateList,
            ChangeCertificates(CertificateChange) -> (),
            IssueSignInCode(IssueSignInCode) -> DashboardGrant,
            SignIn(CodeExchange) -> DashboardGrant,
            SignOut(SignOut) -> (),
            VerifyToken(VerifyToken) -> DashboardGrant,
            IssueMetricsToken(IssueMetricsToken) -> DashboardGrant,
            RevokeMetricsToken(RevokeMetricsToken) -> (),
            ListMetricsTokens(ListMetricsTokens) -> Vec<DashboardGrant>,
            ReportSnapshotDuty(ReportSnapshotDuty) -> (),
            ListSnapshotDuties(ListSnapshotDuties) -> Vec<DutyStatus>,
            GetLoadSources(GetLoadSources) -> Option<LoadSources>,
        }
    };
}

macro_rules! define_requests {
    ($($list:tt)*) => {
        request_enum! {
            /// Any request to the registry.
            RegistryRequest: TypedRequest -> RegistryReply;
            $($list)*
        }
    };
}

registry_requests!(define_requests);

macro_rules! define_replies {
    ($($kind:ident($value:ty),)*) => {
        /// Any reply of the registry.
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
    Keys(Vec<(BlockServiceId, ServiceKey)>),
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
    Grant(DashboardGrant),
    Grants(Vec<DashboardGrant>),
    Heard(Option<HeartbeatAck>),
    MapChanges(MapChanges),
    Nodes(Vec<NodeId>),
    Duties(Vec<DutyStatus>),
    Load(Option<LoadSources>),
}
