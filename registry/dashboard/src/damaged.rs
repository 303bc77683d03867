//! The paths of the worst damaged files.

use axum::Json;
use eggs_admin::reports::damage::{DamageReport, list_examples};

use crate::answer::ApiError;
use crate::session::DashboardSession;

/// `GET damaged`: the files that the registry has as examples, unreadable ones first.
pub(crate) async fn list_damaged(
    session: DashboardSession,
) -> Result<Json<DamageReport>, ApiError> {
    let (client, _permit) = session.acquire_client().await?;
    Ok(Json(list_examples(client).await?))
}
