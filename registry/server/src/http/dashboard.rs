//! The JSON behind the pages of the dashboard.
//!
//! **Invariant:** only an operator's session gets the names of clients and the details of commands.

use std::sync::Arc;

use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use eggs_dashboard::{DashboardApi, PREFIX};
use eggs_machine::{Fault, StoreRead};
use eggs_proto::sign_in::DashboardRole;
use serde::Deserialize;
use serde_json::json;

use super::{HttpContext, fault_response};
use crate::samples::{HistoryJson, HistoryRange};
use crate::status::{
    AppliedState, EventPage, HostFleet, HostInventory, ListQuery, OverviewJson, PAGE_ROWS,
};

type SharedContext = State<Arc<HttpContext>>;

pub(super) fn status_routes() -> Router<Arc<HttpContext>> {
    Router::new()
        .route("/api/v1/overview", get(get_overview))
        .route("/api/v1/hosts", get(get_hosts))
        .route("/api/v1/hosts/{id}", get(get_host))
        .route("/api/v1/disks", get(get_disks))
        .route("/api/v1/groups", get(get_groups))
        .route("/api/v1/events", get(get_events))
        .route("/api/v1/samples", get(get_samples))
}

pub(super) fn operator_routes(web: Arc<HttpContext>, dashboard: Arc<DashboardApi>) -> Router {
    Router::new()
        .route(&format!("{PREFIX}clients"), get(get_clients))
        .route(&format!("{PREFIX}events"), get(get_detailed_events))
        .route_layer(axum::middleware::from_fn(super::leave_raft_thread))
        .with_state((web, dashboard))
}

/// Answers from the state that this replica has applied.
fn answer_from_state<T: IntoResponse>(
    web: &HttpContext,
    show: impl FnOnce(&dyn StoreRead, &AppliedState, &HostFleet<'_>) -> Result<T, Fault>,
) -> Response {
    let shown = web.read_state_with(|store, seen| {
        let inventory = HostInventory::read(store)?;
        show(store, seen, &HostFleet::new(&seen.shared.view, &inventory))
    });
    shown.map_or_else(|fault| fault_response(&fault), IntoResponse::into_response)
}

async fn get_overview(State(web): SharedContext) -> Response {
    answer_from_state(&web, |store, seen, fleet| {
        OverviewJson::read(store, seen, fleet).map(Json)
    })
}

async fn get_hosts(State(web): SharedContext, Query(query): Query<ListQuery>) -> Response {
    answer_from_state(&web, |_, _, fleet| Ok(Json(fleet.list_hosts(&query))))
}

async fn get_host(State(web): SharedContext, Path(id): Path<String>) -> Response {
    let error = json!({ "error": "the cluster has no host with this address" });
    let missing = (StatusCode::NOT_FOUND, Json(error));
    answer_from_state(&web, |_, _, fleet| {
        Ok(fleet.find_host(&id).map(Json).ok_or(missing))
    })
}

async fn get_disks(State(web): SharedContext, Query(query): Query<ListQuery>) -> Response {
    answer_from_state(&web, |_, _, fleet| Ok(Json(fleet.list_disks(&query))))
}

async fn get_groups(State(web): SharedContext) -> Response {
    answer_from_state(&web, |_, _, fleet| Ok(Json(fleet.list_groups())))
}

async fn get_events(State(web): SharedContext, Query(query): Query<ListQuery>) -> Response {
    list_events(&web, &query, None)
}

fn list_events(web: &HttpContext, query: &ListQuery, role: Option<DashboardRole>) -> Response {
    answer_from_state(web, |store, _, fleet| {
        EventPage::read(store, fleet, query, PAGE_ROWS, role).map(Json)
    })
}

#[derive(Deserialize)]
struct SamplesQuery {
    #[serde(default)]
    range: HistoryRange,
}

async fn get_samples(
    State(web): SharedContext,
    Query(query): Query<SamplesQuery>,
) -> Json<HistoryJson> {
    Json(web.samples(query.range))
}

async fn get_clients(
    State((web, dashboard)): State<(Arc<HttpContext>, Arc<DashboardApi>)>,
    headers: HeaderMap,
    Query(query): Query<ListQuery>,
) -> Response {
    dashboard.for_operators(&headers, || {
        answer_from_state(&web, |_, _, fleet| Ok(Json(fleet.list_clients(&query))))
    })
}

async fn get_detailed_events(
    State((web, dashboard)): State<(Arc<HttpContext>, Arc<DashboardApi>)>,
    headers: HeaderMap,
    Query(query): Query<ListQuery>,
) -> Response {
    dashboard.for_operators(&headers, || {
        list_events(&web, &query, Some(DashboardRole::Operator))
    })
}
