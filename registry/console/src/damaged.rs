//! The paths of the worst damaged files.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use eggs_admin::reports::damage::{DamageReport, list_examples};

use crate::Console;
use crate::answer::ApiError;
use crate::session::DashboardSession;

/// `GET damaged`: the files that the registry has as examples, unreadable ones first.
pub(crate) async fn list(
    _session: DashboardSession,
    State(console): State<Arc<Console>>,
) -> Result<Json<DamageReport>, ApiError> {
    let (client, _permit) = console.client().await?;
    Ok(Json(list_examples(client).await?))
}
