//! Policies of a directory.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use eggs_client::FollowLast;
use eggs_proto::{InodeId, Policy, PolicyKind};
use serde::{Deserialize, Serialize};

use crate::Console;
use crate::answer::ApiError;
use crate::paths;
use crate::session::DashboardSession;

#[derive(Deserialize)]
pub(crate) struct PolicyQuery {
    path: String,
}

#[derive(Serialize)]
pub(crate) struct EffectivePolicy {
    policy: Policy,
    /// `here`, `inherited` or `default`.
    origin: &'static str,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PolicyChange {
    Set(Policy),
    Clear(PolicyKind),
}

#[derive(Deserialize)]
pub(crate) struct PolicyRequest {
    path: String,
    change: PolicyChange,
}

/// `GET policies`: the effective policies of a directory.
pub(crate) async fn show(
    _session: DashboardSession,
    State(console): State<Arc<Console>>,
    Query(query): Query<PolicyQuery>,
) -> Result<Json<Vec<EffectivePolicy>>, ApiError> {
    effective(&console, &query.path).await
}

/// `POST policies`: sets or clears one policy. Returns the effective ones.
pub(crate) async fn change(
    session: DashboardSession,
    State(console): State<Arc<Console>>,
    Json(request): Json<PolicyRequest>,
) -> Result<Json<Vec<EffectivePolicy>>, ApiError> {
    let kind = match &request.change {
        PolicyChange::Set(policy) => policy.kind(),
        PolicyChange::Clear(kind) => *kind,
    };
    // Shards take the console for an operator, and would let it shorten the retention.
    if kind == PolicyKind::Snapshot {
        session.operators_only()?;
    }
    {
        let (client, _permit) = console.client().await?;
        let path = paths::decode(&request.path)?;
        let dir = client.resolve(&path, FollowLast::Yes).await?.inode;
        match request.change {
            PolicyChange::Set(policy) => {
                policy
                    .validate()
                    .map_err(|bad| ApiError::bad_request(bad.to_string()))?;
                client.set_policy(dir, policy).await?;
            }
            PolicyChange::Clear(kind) => client.clear_policy(dir, kind).await?,
        }
    }
    effective(&console, &request.path).await
}

async fn effective(console: &Console, path: &str) -> Result<Json<Vec<EffectivePolicy>>, ApiError> {
    let path = paths::decode(path)?;
    let (client, _permit) = console.client().await?;
    let dir = client.resolve(&path, FollowLast::Yes).await?.inode;
    if !dir.is_directory() {
        return Err(ApiError::bad_request("only directories have policies"));
    }
    let set = client.policies(dir).await?;
    let origins = client.policy_origins(dir).await?;
    let effective = set.all().into_iter().map(|policy| EffectivePolicy {
        origin: origin(origins.get(&policy.kind()), dir),
        policy,
    });
    Ok(Json(effective.collect()))
}

fn origin(set_on: Option<&InodeId>, dir: InodeId) -> &'static str {
    match set_on {
        Some(at) if *at == dir => "here",
        Some(_) => "inherited",
        None => "default",
    }
}
