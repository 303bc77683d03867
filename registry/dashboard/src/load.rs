//! Who causes the load.

use axum::Json;
use eggs_admin::reports::load::LoadReport;

use crate::answer::ApiError;
use crate::session::DashboardSession;

const ROWS_MAX: usize = 5;

/// `GET load`.
pub(crate) async fn show_load(session: DashboardSession) -> Result<Json<LoadReport>, ApiError> {
    session.require_operator()?;
    let (client, _permit) = session.acquire_client().await?;
    Ok(Json(LoadReport::fetch(client, ROWS_MAX).await?))
}
