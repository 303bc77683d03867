//! The JSON behind the pages of the dashboard.
//!
//! **Invariant:** only an operator's session gets the names of clients and the details of commands.

use std::sync::Arc;

use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use eggs_console::{Console, PREFIX};
use eggs_machine::{Fault, StoreRead};
use eggs_proto::sign_in::DashboardRole;
use serde::Deserialize;
use serde_json::json;

use super::{HttpContext, unreadable};
use crate::samples::{HistoryJson, HistoryRange};
use crate::status::{
    AppliedState, EventPage, HostFleet, HostInventory, ListQuery, OverviewJson, PAGE_ROWS,
};

type SharedContext = State<Arc<HttpContext>>;

/// The routes of the status pages.
pub(super) fn status_routes() -> Router<Arc<HttpContext>> {
    Router::new()
        .route("/api/v1/overview", get(overview))
        .route("/api/v1/hosts", get(hosts))
        .route("/api/v1/hosts/{id}", get(host))
        .route("/api/v1/disks", get(disks))
        .route("/api/v1/groups", get(groups))
        .route("/api/v1/events", get(events))
        .route("/api/v1/samples", get(samples))
}

/// The routes for operators.
pub(super) fn operator_routes(web: Arc<HttpContext>, console: Arc<Console>) -> Router {
    Router::new()
        .route(&format!("{PREFIX}clients"), get(clients))
        .route(&format!("{PREFIX}events"), get(detailed_events))
        .route_layer(axum::middleware::from_fn(super::leave_raft_thread))
        .with_state((web, console))
}

/// Answers from the state that this replica has applied.
fn answer<T: IntoResponse>(
    web: &HttpContext,
    show: impl FnOnce(&dyn StoreRead, &AppliedState, &HostFleet<'_>) -> Result<T, Fault>,
) -> Response {
    let shown = web.look_further(|store, seen| {
        let inventory = HostInventory::read(store)?;
        show(store, seen, &HostFleet::new(&seen.shared.view, &inventory))
    });
    shown.map_or_else(|fault| unreadable(&fault), IntoResponse::into_response)
}

async fn overview(State(web): SharedContext) -> Response {
    answer(&web, |store, seen, fleet| {
        OverviewJson::read(store, seen, fleet).map(Json)
    })
}

async fn hosts(State(web): SharedContext, Query(query): Query<ListQuery>) -> Response {
    answer(&web, |_, _, fleet| Ok(Json(fleet.list_hosts(&query))))
}

async fn host(State(web): SharedContext, Path(id): Path<String>) -> Response {
    let error = json!({ "error": "the cluster has no host with this address" });
    let missing = (StatusCode::NOT_FOUND, Json(error));
    answer(&web, |_, _, fleet| {
        Ok(fleet.find_host(&id).map(Json).ok_or(missing))
    })
}

async fn disks(State(web): SharedContext, Query(query): Query<ListQuery>) -> Response {
    answer(&web, |_, _, fleet| Ok(Json(fleet.list_disks(&query))))
}

async fn groups(State(web): SharedContext) -> Response {
    answer(&web, |_, _, fleet| Ok(Json(fleet.list_groups())))
}

async fn events(State(web): SharedContext, Query(query): Query<ListQuery>) -> Response {
    list_events(&web, &query, None)
}

fn list_events(web: &HttpContext, query: &ListQuery, role: Option<DashboardRole>) -> Response {
    answer(web, |store, _, fleet| {
        EventPage::read(store, fleet, query, PAGE_ROWS, role).map(Json)
    })
}

#[derive(Deserialize)]
struct SamplesQuery {
    #[serde(default)]
    range: HistoryRange,
}

async fn samples(
    State(web): SharedContext,
    Query(query): Query<SamplesQuery>,
) -> Json<HistoryJson> {
    Json(web.samples(query.range))
}

async fn clients(
    State((web, console)): State<(Arc<HttpContext>, Arc<Console>)>,
    headers: HeaderMap,
    Query(query): Query<ListQuery>,
) -> Response {
    console.for_operators(&headers, || {
        answer(&web, |_, _, fleet| Ok(Json(fleet.list_clients(&query))))
    })
}

async fn detailed_events(
    State((web, console)): State<(Arc<HttpContext>, Arc<Console>)>,
    headers: HeaderMap,
    Query(query): Query<ListQuery>,
) -> Response {
    console.for_operators(&headers, || {
        list_events(&web, &query, Some(DashboardRole::Operator))
    })
}
