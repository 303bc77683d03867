//! The background work of the collectors: its progress, pauses and limits.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use eggs_proto::registry::ListWork;
use eggs_proto::settings::SettingChange;
use eggs_proto::work::{WorkKind, WorkStatus};
use serde::Deserialize;

use crate::Console;
use crate::answer::ApiError;
use crate::session::DashboardSession;

/// `{"pause_ms": 0}` or `{"bytes_per_second": null}`, for example.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum WorkRequest {
    PauseMs(u64),
    BytesPerSecond(Option<u64>),
}

/// `GET work`: all kinds of work.
pub(crate) async fn list(
    _session: DashboardSession,
    State(console): State<Arc<Console>>,
) -> Result<Json<Vec<WorkStatus>>, ApiError> {
    let (client, _permit) = console.client().await?;
    Ok(Json(client.registry(ListWork).await?))
}

/// `POST work/KIND`: pauses, resumes or throttles one.
pub(crate) async fn change(
    session: DashboardSession,
    State(console): State<Arc<Console>>,
    Path(kind): Path<WorkKind>,
    Json(request): Json<WorkRequest>,
) -> Result<Json<Vec<WorkStatus>>, ApiError> {
    session.operators_only()?;
    let change = match request {
        WorkRequest::PauseMs(ms) => SettingChange::Pause { kind, ms },
        WorkRequest::BytesPerSecond(bytes_per_second) => SettingChange::Throttle {
            kind,
            bytes_per_second,
        },
    };
    let (client, _permit) = console.client().await?;
    client.change_setting(change).await?;
    Ok(Json(client.registry(ListWork).await?))
}
