//! Which holder of a certificate may send which request to the registry.
//!
//! **Invariant:** a process reports only about itself.
//! **Invariant:** only shards and the authority learn the keys of disks.

use eggs_proto::ProcessRole::{Blocks, Cdc, Gc, Shard};
use eggs_proto::credential::CertificateHolder;
use eggs_proto::meta::MetaRequest;
use eggs_proto::recovery::RecoveryStep;
use eggs_proto::registry::RegistryRequest;
use eggs_proto::settings::SettingChange;
use eggs_proto::sign_in::DashboardRequest;
use eggs_proto::{MessageKind, NodeId, ProcessRole, decode};
use eggs_rpc::Request;

/// Guards Raft and the replicas. Other metadata servers may only say where a recovery finds them.
pub(crate) fn permits_kind(holder: &CertificateHolder, request: &Request) -> bool {
    let tells_own_address = || match decode(&request.body) {
        Ok(MetaRequest::Recovery(RecoveryStep::Present { node, .. })) => {
            holder.is_process(node) && [Shard, Cdc].contains(&node.role())
        }
        Ok(_) | Err(_) => false,
    };
    holder.may_send(request.kind, ProcessRole::Registry)
        || (request.kind == MessageKind::Meta && tells_own_address())
}

/// Returns true if the holder may send the request.
pub(crate) fn permits(holder: &CertificateHolder, request: &RegistryRequest) -> bool {
    match holder {
        // A follower forwards requests under its own name, after this check.
        holder if holder.is_authority() => true,
        CertificateHolder::Token(_) => false,
        CertificateHolder::Identity(_) => {
            matches!(
                request,
                RegistryRequest::Map { .. }
                    | RegistryRequest::MapPart(_)
                    | RegistryRequest::RateShare { .. }
            )
        }
        CertificateHolder::Operator
        | CertificateHolder::Process(_)
        | CertificateHolder::Client(_) => permits_member(holder, request),
    }
}

/// The rule for processes outside of the registry, and for client secrets.
fn permits_member(holder: &CertificateHolder, request: &RegistryRequest) -> bool {
    use RegistryRequest as R;
    let has_role = |roles: &[ProcessRole]| {
        holder
            .process_role()
            .is_some_and(|role| roles.contains(&role))
    };
    let is = |node: &NodeId| holder.is_process(*node);
    let has_replicas = has_role(&[Shard, Cdc]);
    match request {
        R::Map { .. }
        | R::Health
        | R::MapPart(_)
        | R::Disks { .. }
        | R::Reviews
        | R::Data
        | R::Work
        | R::LastKnown
        | R::LostProcesses
        | R::Upgrade
        | R::Clock { report: None } => true,
        R::Settings | R::Identities => has_role(&[Shard, Cdc, Blocks, Gc]),
        R::Clock {
            report: Some((node, _)),
        }
        | R::RegisterNode { node, .. }
        | R::Pace { node, .. }
        | R::Describe { node, .. }
        | R::Activity { node, .. }
        | R::MetricsAddress { node, .. }
        | R::Program { node, .. } => is(node),
        R::Heartbeat { node, leads, .. } => is(node) && (has_replicas || leads.is_empty()),
        R::ClaimLocation { claim, .. } => is(&claim.node),
        R::Claim { node, .. }
        | R::Confirm { node, .. }
        | R::Succeed { node, .. }
        | R::Members { node, .. }
        | R::Retire { node, .. }
        | R::Space { node, .. }
        | R::Schemes { node, .. }
        | R::RootSchemes { node, .. }
        | R::ReportReplicas { node, .. }
        | R::Position { node } => has_replicas && is(node),
        R::Dashboard { request, .. } => matches!(
            (holder, request),
            (CertificateHolder::Client(_), DashboardRequest::IssueCode(_))
        ),
        R::Keys { .. } => has_role(&[Shard]),
        R::Damage { reporter } => match reporter {
            Some(node) => has_role(&[Blocks]) && is(node),
            None => has_role(&[Gc]),
        },
        R::NoteData { .. } => has_role(&[Shard, Gc]),
        R::ReportWork { node, .. } => has_role(&[Gc]) && is(node),
        R::Reviewed { .. }
        | R::ChangeSetting {
            change: SettingChange::Converted { .. },
            ..
        } => has_role(&[Gc]),
        R::ChangeSetting { .. }
        | R::SetServiceState { .. }
        | R::SetQuota { .. }
        | R::RaiseLevel { .. }
        | R::NoteRecovery { .. }
        | R::IssueIdentity { .. }
        | R::RenewIdentity { .. }
        | R::RevokeIdentity { .. }
        | R::Certificates
        | R::ChangeCertificates { .. }
        | R::RateShare { .. } => false,
    }
}
