//! Requests about sign-in codes, sessions and tokens for metrics (ADR 83).
//!
//! Sign-ins are not logged as events, because a client could displace all other events with them.
//!
//! **Invariant:** a follower never forwards these requests. The leader would take the role and the
//! name of the follower for those of the caller.

use eggs_proto::registry::{
    IssueMetricsToken, IssueSignInCode, ListMetricsTokens, RevokeMetricsToken, SignOut, VerifyToken,
};
use eggs_proto::sign_in::{CodeExchange, DashboardRole, TokenHash, TokenKind};
use eggs_proto::{CallResult, Refusal};
use eggs_registry_state::RegistryCommand::ChangeTokens;
use eggs_registry_state::{RegistryCommand, TokenChange, metrics_tokens, token_record};
use eggs_rpc::{Peer, PeerRole};

use crate::operation::{AuditEntry, Caller, Operation, RequestContext};

impl Operation for IssueSignInCode {
    const CALLER: Caller<Self> = Caller::ClientSecret;
    const IS_FORWARDED: bool = false;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let kind = TokenKind::Code(match cx.peer.role {
            PeerRole::Server => DashboardRole::Operator,
            PeerRole::Client => DashboardRole::User,
        });
        cx.propose(issue_token(cx.peer, self.0, kind)).await
    }
}

impl Operation for CodeExchange {
    const CALLER: Caller<Self> = Caller::Authority;
    const IS_FORWARDED: bool = false;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        cx.propose(ChangeTokens(TokenChange::SignIn(self))).await
    }
}

impl Operation for SignOut {
    const CALLER: Caller<Self> = Caller::Authority;
    const IS_FORWARDED: bool = false;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        cx.propose(ChangeTokens(TokenChange::SignOut(self.0))).await
    }
}

impl Operation for VerifyToken {
    const CALLER: Caller<Self> = Caller::Authority;
    const IS_FORWARDED: bool = false;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let grant = cx.read_state(|store| token_record(store, self.0, eggs_rpc::clock::date()));
        Ok(grant.await?.ok_or(Refusal::NotFound)?)
    }
}

impl Operation for IssueMetricsToken {
    const CALLER: Caller<Self> = Caller::Authority;
    const IS_FORWARDED: bool = false;

    fn audit_entry(&self) -> Option<AuditEntry> {
        Some(AuditEntry::new("issue metrics token", &self.name))
    }

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let kind = TokenKind::Metrics { name: self.name };
        cx.propose(issue_token(cx.peer, self.token, kind)).await
    }
}

impl Operation for RevokeMetricsToken {
    const CALLER: Caller<Self> = Caller::Authority;
    const IS_FORWARDED: bool = false;

    fn audit_entry(&self) -> Option<AuditEntry> {
        Some(AuditEntry::new("revoke metrics token", &self.0))
    }

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        cx.propose(ChangeTokens(TokenChange::RevokeMetricsToken(self.0)))
            .await
    }
}

impl Operation for ListMetricsTokens {
    const CALLER: Caller<Self> = Caller::Authority;
    const IS_FORWARDED: bool = false;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        cx.read_state(metrics_tokens).await
    }
}

fn issue_token(peer: &Peer, token: TokenHash, kind: TokenKind) -> RegistryCommand {
    ChangeTokens(TokenChange::Issue {
        token,
        kind,
        holder: peer.subject().to_string(),
        enrolled: peer.claims().serial.enrolled,
    })
}
