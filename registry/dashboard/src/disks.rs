//! Disks: what emptying one would mean, and changes of their states.

use std::fmt::Display;

use axum::Json;
use axum::extract::Path;
use axum::http::StatusCode;
use eggs_admin::disks::set_disk_state;
use eggs_admin::drain::{DrainPreview, preview_drain};
use eggs_admin::format::disk::parse_disk;
use eggs_client::Client;
use eggs_proto::{DiskId, DiskState};
use serde::Deserialize;

use crate::answer::ApiError;
use crate::session::DashboardSession;

#[derive(Deserialize)]
pub(crate) struct StateRequest {
    state: DiskState,
}

fn unknown_disk(id: impl Display) -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, format!("there is no disk {id}"))
}

async fn describe_disk(client: &Client, disk_id: DiskId) -> Result<DrainPreview, ApiError> {
    let preview = preview_drain(client, disk_id).await?;
    preview.ok_or_else(|| unknown_disk(disk_id))
}

/// `GET disks/ID`: whether the disk can be emptied.
pub(crate) async fn preview_disk(
    session: DashboardSession,
    Path(disk_id): Path<String>,
) -> Result<Json<DrainPreview>, ApiError> {
    session.require_operator()?;
    let disk_id = parse_disk(&disk_id).map_err(|_| unknown_disk(&disk_id))?;
    let (client, _permit) = session.acquire_client().await?;
    Ok(Json(describe_disk(client, disk_id).await?))
}

/// `POST disks/ID`: sets the state of a disk. `decommissioned` empties it for good.
pub(crate) async fn change_disk(
    session: DashboardSession,
    Path(disk_id): Path<String>,
    Json(StateRequest { state }): Json<StateRequest>,
) -> Result<Json<DrainPreview>, ApiError> {
    session.require_operator()?;
    let disk_id = parse_disk(&disk_id).map_err(|_| unknown_disk(&disk_id))?;
    let (client, _permit) = session.acquire_client().await?;
    if state == DiskState::Stale {
        return Err(ApiError::bad_request("only the registry marks disks stale"));
    }
    if state == DiskState::Decommissioned
        && let Some(objection) = describe_disk(client, disk_id).await?.objection
    {
        return Err(ApiError::new(StatusCode::CONFLICT, objection));
    }
    set_disk_state(client, disk_id, state).await?;
    tracing::info!(%disk_id, ?state, "the state of a disk was set on the dashboard");
    Ok(Json(describe_disk(client, disk_id).await?))
}
