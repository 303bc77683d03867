//! The background work of the collectors: its progress, pauses and limits.

use axum::Json;
use axum::extract::Path;
use eggs_admin::ChangeReceipt;
use eggs_admin::work::{WorkControl, control_work, list_work};
use eggs_proto::work::{WorkKind, WorkStatus};

use crate::answer::ApiError;
use crate::session::DashboardSession;

/// `GET work`: all kinds of work.
pub(crate) async fn get_work(session: DashboardSession) -> Result<Json<Vec<WorkStatus>>, ApiError> {
    let (client, _permit) = session.acquire_client().await?;
    Ok(Json(list_work(client).await?))
}

/// `POST work/KIND`: pauses, resumes or throttles one.
pub(crate) async fn change_work(
    session: DashboardSession,
    Path(kind): Path<WorkKind>,
    Json(request): Json<WorkControl>,
) -> Result<Json<ChangeReceipt>, ApiError> {
    session.require_operator()?;
    let (client, _permit) = session.acquire_client().await?;
    Ok(Json(control_work(client, kind, request).await?))
}
