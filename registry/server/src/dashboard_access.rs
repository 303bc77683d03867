//! Requests about sign-in codes, sessions and tokens for metrics (ADR 83).
//!
//! **Invariant:** a follower never forwards these requests. The leader would take the role and the
//! name of the follower for those of the caller.

use std::time::Instant;

use eggs_host::not_read;
use eggs_machine::StoreRead;
use eggs_proto::registry::RegistryReply;
use eggs_proto::sign_in::{DashboardGrant, DashboardRequest, DashboardRole, TokenHash, TokenKind};
use eggs_proto::{Refusal, RequestId};
use eggs_registry_state::{
    GrantChange, RegistryCommand, RegistryOutcome, dashboard_grant, metrics_tokens,
};
use eggs_rpc::{Peer, PeerRole, clock};

use crate::administrative::AdministrativeAct;
use crate::chronicle;
use crate::queries::{linearizable, unreadable};
use crate::replica::Replica;

/// Handles a request that the peer may send.
pub(crate) async fn answer(
    replica: &Replica,
    peer: &Peer,
    id: RequestId,
    request: DashboardRequest,
    deadline: Instant,
) -> RegistryOutcome {
    eggs_trace::name_request("Dashboard");
    let role = match peer.role {
        PeerRole::Server => DashboardRole::Operator,
        PeerRole::Client => DashboardRole::User,
    };
    let act = AdministrativeAct::of_dashboard(&request);
    let holder = peer.holder().to_string();
    let issue = |token, kind| GrantChange::Issue {
        token,
        kind,
        holder,
        enrolled: peer.claims().serial.enrolled,
    };
    let change = match request {
        DashboardRequest::IssueCode(code) => issue(code, TokenKind::Code(role)),
        DashboardRequest::IssueMetricsToken { name, token } => {
            issue(token, TokenKind::Metrics { name })
        }
        DashboardRequest::SignIn(exchange) => GrantChange::SignIn(exchange),
        DashboardRequest::SignOut(session) => GrantChange::SignOut(session),
        DashboardRequest::RevokeMetricsToken(name) => GrantChange::RevokeMetricsToken(name),
        DashboardRequest::Verify(token) => return verify_token(replica, token, deadline).await,
        DashboardRequest::MetricsTokens => {
            let list = |store: &dyn StoreRead| metrics_tokens(store).map(RegistryReply::Grants);
            return linearizable(replica, deadline, list).await;
        }
    };
    let command = RegistryCommand::ChangeGrants(change);
    let outcome = replica.propose(&command, Some(id), deadline).await;
    if let Some(act) = act.filter(|_| outcome.is_ok()) {
        chronicle::note_command(replica, act.to_event(peer)).await;
        act.note(peer, &outcome);
    }
    outcome
}

async fn verify_token(replica: &Replica, token: TokenHash, deadline: Instant) -> RegistryOutcome {
    let read = |store: &dyn StoreRead| dashboard_grant(store, token, clock::date());
    let grant = replica.group.read(read, deadline).await.map_err(not_read)?;
    let grant = grant.map_err(|fault| unreadable(&fault))?;
    Ok(RegistryReply::Grant(grant.ok_or(Refusal::NotFound)?))
}

/// What a token grants in the state that this replica has applied. It needs no leader.
pub(crate) fn applied_grant(replica: &Replica, token: TokenHash) -> Option<DashboardGrant> {
    let read = |store: &dyn StoreRead| dashboard_grant(store, token, clock::date());
    let grant = replica.group.read_local(read);
    grant.map_err(|fault| unreadable(&fault)).ok().flatten()
}
