//! The quota of a directory.

use axum::Json;
use axum::extract::Query;
use eggs_proto::QuotaLimits;

use crate::answer::ApiError;
use crate::paths::{PathQuery, resolve_directory};
use crate::session::DashboardSession;

/// `GET quota`: the limits of the directory itself; `null` if it has none.
pub(crate) async fn show_quota(
    session: DashboardSession,
    Query(query): Query<PathQuery>,
) -> Result<Json<Option<QuotaLimits>>, ApiError> {
    let (client, _permit) = session.acquire_client().await?;
    let dir = resolve_directory(client, &query.path).await?;
    let map = client.refresh_map().await?;
    let quota = map.quotas.iter().find(|quota| quota.dir == dir);
    Ok(Json(quota.map(|quota| quota.limits)))
}

/// `POST quota`: replaces the limits. Without any, it removes the quota.
pub(crate) async fn change_quota(
    session: DashboardSession,
    Query(query): Query<PathQuery>,
    Json(limits): Json<QuotaLimits>,
) -> Result<Json<Option<QuotaLimits>>, ApiError> {
    session.require_operator()?;
    let (client, _permit) = session.acquire_client().await?;
    let dir = resolve_directory(client, &query.path).await?;
    let limits = limits.bytes_max.or(limits.files_max).map(|_| limits);
    client.set_quota(dir, limits).await?;
    Ok(Json(limits))
}
