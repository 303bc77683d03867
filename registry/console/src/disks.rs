//! Disks: what emptying one would mean, and changes of their states.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use eggs_client::{Client, DrainObjection, DrainPlan};
use eggs_proto::registry::SetServiceState;
use eggs_proto::{BlockServiceId, ClusterMap, InodeId, ServiceState};
use serde::{Deserialize, Serialize};

use crate::Console;
use crate::answer::ApiError;
use crate::inspect::state_name;
use crate::session::DashboardSession;

/// What emptying a disk would mean.
#[derive(Serialize)]
pub(crate) struct DrainPreview {
    service: String,
    state: &'static str,
    blocks: u64,
    moving_bytes: u64,
    /// Bytes that other disks of the class can take.
    room_bytes: u64,
    domains_left: usize,
    domains_needed: usize,
    /// Why the disk cannot be emptied; `null` if it can.
    objection: Option<&'static str>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum WantedState {
    Active,
    NoRead,
    NoWrite,
    Decommissioned,
}

#[derive(Deserialize)]
pub(crate) struct StateRequest {
    state: WantedState,
}

fn parse_service(text: &str) -> Result<BlockServiceId, ApiError> {
    let id = u64::from_str_radix(text, 16);
    id.map(BlockServiceId).map_err(|_| no_such_disk(text))
}

fn no_such_disk(service: &str) -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, format!("there is no disk {service}"))
}

/// `GET disks/ID`: whether the disk can be emptied.
pub(crate) async fn preview(
    session: DashboardSession,
    State(console): State<Arc<Console>>,
    Path(service): Path<String>,
) -> Result<Json<DrainPreview>, ApiError> {
    session.operators_only()?;
    let service = parse_service(&service)?;
    let (client, _permit) = console.client().await?;
    Ok(Json(preview_drain(client, service).await?))
}

async fn preview_drain(client: &Client, service: BlockServiceId) -> Result<DrainPreview, ApiError> {
    let map: Arc<ClusterMap> = client.refresh_map().await?;
    let info = map
        .service(service)
        .ok_or_else(|| no_such_disk(&service.to_string()))?;
    let policies = client.policies(InodeId::ROOT).await?;
    let widths = policies.extent.rows.iter().map(|row| row.scheme.blocks());
    let plan = DrainPlan::new(&map, &BTreeSet::from([service]), widths.max().unwrap_or(1));
    let class = plan.classes.get(&info.class).copied().unwrap_or_default();
    Ok(DrainPreview {
        service: service.to_string(),
        state: state_name(info.state),
        blocks: info.blocks,
        moving_bytes: class.moving_bytes,
        room_bytes: class.room_bytes,
        domains_left: class.domains_left,
        domains_needed: plan.domains_needed,
        objection: plan.objection().map(|objection| match objection {
            DrainObjection::NoRoom(_) => "the other disks of this class have too little room",
            DrainObjection::TooFewDomains(_) => {
                "too few failure domains would be left for new files"
            }
        }),
    })
}

/// `POST disks/ID`: sets the state of a disk. `decommissioned` empties it for good.
pub(crate) async fn change(
    session: DashboardSession,
    State(console): State<Arc<Console>>,
    Path(service): Path<String>,
    Json(request): Json<StateRequest>,
) -> Result<Json<DrainPreview>, ApiError> {
    session.operators_only()?;
    let service = parse_service(&service)?;
    let (client, _permit) = console.client().await?;
    let state = match request.state {
        WantedState::Active => ServiceState::Active,
        WantedState::NoRead => ServiceState::NoRead,
        WantedState::NoWrite => ServiceState::NoWrite,
        WantedState::Decommissioned => {
            if let Some(objection) = preview_drain(client, service).await?.objection {
                return Err(ApiError::new(StatusCode::CONFLICT, objection));
            }
            ServiceState::Decommissioned
        }
    };
    let request = SetServiceState { service, state };
    client.registry(request).await?;
    tracing::info!(%service, ?state, "the state of a disk was set on the dashboard");
    Ok(Json(preview_drain(client, service).await?))
}
