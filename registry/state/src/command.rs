//! Commands of the registry's Raft log. Most of them are requests, logged as they arrived.

use eggs_proto::authority::CertificateChange;
use eggs_proto::damage::DataEvent;
use eggs_proto::location::{LocationClaim, ReviewProgress};
use eggs_proto::meta::GroupMembers;
use eggs_proto::recovery::RecoveryPlan;
use eggs_proto::registry::{
    ClaimName, DescribeNode, IssueIdentity, NameSuccessor, ProcessLatencies, RegisterNode,
    RegistryReply, RegistryRequest, RenewIdentity, ReplaceSchemes, ReportMetricsAddress,
    ReportProgram, ReportReplicas, ReportScheduledJob, ReportSchemes, ReportSpace, RetireNode,
    RevokeIdentity, SetDiskState, SetQuota, SetUsePolicy,
};
use eggs_proto::settings::SettingChange;
use eggs_proto::{FeatureLevel, NodeId};
use serde::{Deserialize, Serialize};

use crate::transaction::{ApplyRequest, CommandError, Transaction};
use crate::{ClusterActivity, NewEvent, Observation, SlowRules, TokenChange, ops};

macro_rules! define_changes {
    ($($kind:ident($request:ty),)*) => {
        /// A request that the leader proposes unchanged. Append only.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum RegistryChange {
            $(
                #[doc = concat!("See [`", stringify!($request), "`].")]
                $kind($request),
            )*
        }

        $(
            impl From<$request> for RegistryCommand {
                fn from(request: $request) -> Self {
                    Self::Change(RegistryChange::$kind(request))
                }
            }
        )*

        impl RegistryChange {
            /// Returns `None` for a query, and for a request that the leader batches or completes.
            pub fn from_request(request: RegistryRequest) -> Option<Self> {
                match request {
                    $(RegistryRequest::$kind(request) => Some(Self::$kind(request)),)*
                    _not_logged => None,
                }
            }

            fn apply(self, tx: &mut Transaction<'_>) -> Result<RegistryReply, CommandError> {
                match self {
                    $(Self::$kind(request) => request.apply(tx).map(Into::into),)*
                }
            }
        }
    };
}

define_changes! {
    ReportProgram(ReportProgram),
    RegisterNode(RegisterNode),
    DescribeNode(DescribeNode),
    ReportMetricsAddress(ReportMetricsAddress),
    ClaimLocation(LocationClaim),
    ClaimName(ClaimName),
    NameSuccessor(NameSuccessor),
    RetireNode(RetireNode),
    ReportReplicas(ReportReplicas),
    ReportSpace(ReportSpace),
    ReportSchemes(ReportSchemes),
    ReplaceSchemes(ReplaceSchemes),
    NoteData(DataEvent),
    SetDiskState(SetDiskState),
    NoteReview(ReviewProgress),
    ChangeSetting(SettingChange),
    SetQuota(SetQuota),
    NoteRecovery(RecoveryPlan),
    IssueIdentity(IssueIdentity),
    RenewIdentity(RenewIdentity),
    RevokeIdentity(RevokeIdentity),
    ChangeCertificates(CertificateChange),
    ReportScheduledJob(ReportScheduledJob),
    SetUsePolicy(SetUsePolicy),
}

/// A command. The position of a variant is its number in the log: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegistryCommand {
    /// A request of a server or of the operator.
    Change(RegistryChange),
    /// The heartbeats since the leader's last observation.
    Observe(Observation),
    /// The memberships of a report that are newer than the known ones.
    NoteMembers(Vec<GroupMembers>),
    /// The disk latencies that the leader has collected.
    NoteLatencies {
        /// When a disk counts as slow.
        rules: SlowRules,
        /// At most one entry per process.
        timed: Vec<ProcessLatencies>,
    },
    /// The operator finishes an upgrade.
    RaiseLevel {
        /// The new level of the cluster.
        level: FeatureLevel,
        /// A version that supports it: that of the leader.
        version: String,
    },
    /// The load of the cluster, summed by the leader.
    NoteActivity(ClusterActivity),
    /// New entries for the event log.
    NoteEvents(Vec<NewEvent>),
    /// Issues or revokes a token for the dashboard.
    ChangeTokens(TokenChange),
}

impl RegistryCommand {
    /// Returns the process that the command may add to the state. Such commands are refused when
    /// the registry's disk is full. All other records are small, and bounded in number.
    pub const fn may_add_process(&self) -> Option<NodeId> {
        match self {
            Self::Change(
                RegistryChange::RegisterNode(RegisterNode { node, .. })
                | RegistryChange::ClaimName(ClaimName { node, .. })
                | RegistryChange::ReportProgram(ReportProgram { node, .. }),
            ) => Some(*node),
            Self::Change(
                RegistryChange::DescribeNode(_)
                | RegistryChange::ReportMetricsAddress(_)
                | RegistryChange::ClaimLocation(_)
                | RegistryChange::NameSuccessor(_)
                | RegistryChange::RetireNode(_)
                | RegistryChange::ReportReplicas(_)
                | RegistryChange::ReportSpace(_)
                | RegistryChange::ReportSchemes(_)
                | RegistryChange::ReplaceSchemes(_)
                | RegistryChange::NoteData(_)
                | RegistryChange::SetDiskState(_)
                | RegistryChange::NoteReview(_)
                | RegistryChange::ChangeSetting(_)
                | RegistryChange::SetQuota(_)
                | RegistryChange::SetUsePolicy(_)
                | RegistryChange::NoteRecovery(_)
                | RegistryChange::IssueIdentity(_)
                | RegistryChange::RenewIdentity(_)
                | RegistryChange::RevokeIdentity(_)
                | RegistryChange::ChangeCertificates(_)
                | RegistryChange::ReportScheduledJob(_),
            )
            | Self::Observe(_)
            | Self::NoteMembers(_)
            | Self::NoteLatencies { .. }
            | Self::RaiseLevel { .. }
            | Self::NoteActivity(_)
            | Self::NoteEvents(_)
            | Self::ChangeTokens(_) => None,
        }
    }

    pub(crate) fn apply(self, tx: &mut Transaction<'_>) -> Result<RegistryReply, CommandError> {
        match self {
            Self::Change(change) => return change.apply(tx),
            Self::ChangeTokens(change) => return ops::change_tokens(tx, change),
            Self::Observe(observation) => ops::observe_heartbeats(tx, &observation)?,
            Self::NoteMembers(groups) => ops::note_members(tx, groups)?,
            Self::NoteLatencies { rules, timed } => ops::note_latencies(tx, &rules, &timed)?,
            Self::RaiseLevel { level, version } => ops::raise_level(tx, level, version)?,
            Self::NoteActivity(activity) => ops::note_activity(tx, activity)?,
            Self::NoteEvents(events) => ops::note_events(tx, events)?,
        }
        Ok(RegistryReply::Done)
    }
}
