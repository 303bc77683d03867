//! Policies of a directory.

use axum::Json;
use axum::extract::Query;
use eggs_admin::redundancy::fit_policy;
use eggs_admin::reports::policy::PolicyReport;
use eggs_client::RunMode;
use eggs_proto::{Policy, PolicyKind};
use serde::Deserialize;

use crate::answer::ApiError;
use crate::paths::{PathQuery, resolve_directory};
use crate::session::DashboardSession;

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
pub(crate) async fn show_policies(
    session: DashboardSession,
    Query(query): Query<PathQuery>,
) -> Result<Json<PolicyReport>, ApiError> {
    let (client, _permit) = session.acquire_client().await?;
    let dir = resolve_directory(client, &query.path).await?;
    Ok(Json(PolicyReport::fetch(client, dir).await?))
}

/// `POST policies`: sets or clears one policy. Returns the effective ones.
pub(crate) async fn change_policy(
    session: DashboardSession,
    Json(request): Json<PolicyRequest>,
) -> Result<Json<PolicyReport>, ApiError> {
    let kind = match &request.change {
        PolicyChange::Set(policy) => policy.kind(),
        PolicyChange::Clear(kind) => *kind,
    };
    // Shards take the dashboard for an operator, and would let it shorten the retention.
    if kind == PolicyKind::Retention {
        session.require_operator()?;
    }
    let (client, _permit) = session.acquire_client().await?;
    let dir = resolve_directory(client, &request.path).await?;
    match request.change {
        PolicyChange::Set(policy) => {
            policy
                .validate()
                .map_err(|bad| ApiError::bad_request(bad.to_string()))?;
            let policy = fit_policy(client, policy, RunMode::Plan).await?;
            client.set_policy(dir, policy).await?;
        }
        PolicyChange::Clear(kind) => client.clear_policy(dir, kind).await?,
    }
    Ok(Json(PolicyReport::fetch(client, dir).await?))
}
