//! The quota of a directory.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use eggs_client::FollowLast;
use eggs_proto::QuotaLimits;
use serde::Deserialize;

use crate::answer::ApiError;
use crate::session::DashboardSession;
use crate::{Console, paths};

#[derive(Deserialize)]
pub(crate) struct QuotaQuery {
    path: String,
}

/// `GET quota`: the limits of the directory itself; `null` if it has none.
pub(crate) async fn show(
    _session: DashboardSession,
    State(console): State<Arc<Console>>,
    Query(query): Query<QuotaQuery>,
) -> Result<Json<Option<QuotaLimits>>, ApiError> {
    let (client, _permit) = console.client().await?;
    let dir = client
        .resolve(&paths::decode(&query.path)?, FollowLast::Yes)
        .await?
        .inode;
    let map = client.refresh_map().await?;
    let quota = map.quotas.iter().find(|quota| quota.dir == dir);
    Ok(Json(quota.map(|quota| quota.limits)))
}

/// `POST quota`: replaces the limits. Without any, it removes the quota.
pub(crate) async fn change(
    session: DashboardSession,
    State(console): State<Arc<Console>>,
    Query(query): Query<QuotaQuery>,
    Json(limits): Json<QuotaLimits>,
) -> Result<Json<Option<QuotaLimits>>, ApiError> {
    session.operators_only()?;
    let (client, _permit) = console.client().await?;
    let dir = client
        .resolve(&paths::decode(&query.path)?, FollowLast::Yes)
        .await?
        .inode;
    let limits = limits.bytes_max.or(limits.files_max).map(|_| limits);
    client.set_quota(dir, limits).await?;
    Ok(Json(limits))
}
