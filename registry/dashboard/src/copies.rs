//! Snapshots, schedules and mirrors.

use axum::Json;
use eggs_admin::reports::copies::CopiesReport;

use crate::answer::ApiError;
use crate::session::DashboardSession;

/// `GET copies`.
pub(crate) async fn list_copies(session: DashboardSession) -> Result<Json<CopiesReport>, ApiError> {
    let (client, _permit) = session.acquire_client().await?;
    Ok(Json(CopiesReport::fetch(client).await?))
}
