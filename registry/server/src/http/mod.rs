//! The HTTP server: dashboard, JSON, metrics and health. Every replica serves the state that it has
//! applied. Sessions, files and changes are in [`eggs_dashboard`].
//!
//! **Invariant:** without a sign-in, no HTTP request changes state.
//! **Invariant:** unless the dashboard is open, a visitor gets only the page's own files and the
//! health probes of this process.

mod assets;
mod certificate;
mod dashboard;
mod hardening;
mod metrics;
mod web;

use std::sync::Arc;

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Router, middleware};
use eggs_admin::reports::status::MapReport;
use eggs_dashboard::DashboardApi;
use eggs_obs::http::{HttpServer, answer_probe, answer_scrape};
use eggs_proto::registry::Severity;
use tokio_util::sync::CancellationToken;

use crate::status::{AppliedState, ScrapeTarget};
pub(crate) use certificate::prepare_certificate;
pub(crate) use web::HttpContext;

/// Serves until `stop`. Without TLS, the dashboard is open.
pub(crate) async fn serve_http(
    server: HttpServer,
    web: HttpContext,
    dashboard: Arc<DashboardApi>,
    stop: CancellationToken,
) {
    let web = Arc::new(web);
    let status = status_routes(web.clone());
    let pages = assets::routes()
        .merge(dashboard::operator_routes(web.clone(), dashboard.clone()))
        .merge(dashboard.clone().routes());
    let pages = match server.tls {
        None => pages.merge(status),
        Some(_) => pages
            .merge(dashboard.guard_status(status))
            .route_layer(middleware::from_fn(hardening::require_tls)),
    };
    server.run(build_router(web, pages), stop).await;
}

/// The routes that describe the cluster.
fn status_routes(web: Arc<HttpContext>) -> Router {
    Router::new()
        .route("/api/v1/status", get(get_status))
        .route("/api/v1/map", get(get_map))
        .route("/api/v1/targets", get(get_targets))
        .route("/metrics", get(get_metrics))
        .route("/health/cluster", get(probe_cluster))
        .merge(dashboard::status_routes())
        .route_layer(middleware::from_fn(leave_raft_thread))
        .with_state(web)
}

/// Runs a handler on a blocking thread, because it reads and formats the whole state.
async fn leave_raft_thread(request: axum::extract::Request, next: middleware::Next) -> Response {
    let runtime = tokio::runtime::Handle::current();
    let answered = tokio::task::spawn_blocking(move || runtime.block_on(next.run(request)));
    answered
        .await
        .unwrap_or_else(|error| fault_response(&error))
}

/// Adds the health probes, which need neither TLS nor a token.
fn build_router(web: Arc<HttpContext>, pages: Router) -> Router {
    Router::new()
        .route("/health/live", get(probe_live))
        .route("/health/ready", get(probe_ready))
        .with_state(web)
        .merge(pages)
        .fallback(async || (StatusCode::NOT_FOUND, "not found\n"))
        .layer(middleware::from_fn(hardening::harden_request))
}

async fn get_status(State(web): State<Arc<HttpContext>>) -> Response {
    json_response(&web, StatusCode::OK, |seen| {
        let cached = &seen.shared.status_page;
        if let Some(page) = cached.get() {
            return Ok(page.clone());
        }
        let page = serde_json::to_vec(&seen.status_json())?;
        Ok(cached.get_or_init(|| page.into()).clone())
    })
}

async fn get_map(State(web): State<Arc<HttpContext>>) -> Response {
    json_response(&web, StatusCode::OK, |seen| {
        serde_json::to_vec(&MapReport::new(&seen.shared.view.map))
    })
}

async fn get_targets(State(web): State<Arc<HttpContext>>) -> Response {
    json_response(&web, StatusCode::OK, |seen| {
        serde_json::to_vec(&ScrapeTarget::all(&seen.cluster_name, &seen.shared.view))
    })
}

/// Returns 503 if an operation does not work; 200 otherwise, even with reduced redundancy.
async fn probe_cluster(State(web): State<Arc<HttpContext>>) -> Response {
    let mut status = StatusCode::OK;
    let response = json_response(&web, StatusCode::OK, |seen| {
        let health = seen.health_json();
        if health.severity == Severity::Down {
            status = StatusCode::SERVICE_UNAVAILABLE;
        }
        serde_json::to_vec(&health)
    });
    (status, response).into_response()
}

async fn get_metrics(State(web): State<Arc<HttpContext>>) -> Response {
    match web.encode_metrics() {
        Ok(text) => answer_scrape(text),
        Err(fault) => fault_response(&fault),
    }
}

async fn probe_live(State(web): State<Arc<HttpContext>>) -> Response {
    answer_probe(web.check_live())
}

async fn probe_ready(State(web): State<Arc<HttpContext>>) -> Response {
    answer_probe(web.check_ready())
}

fn json_response<T: IntoResponse>(
    web: &HttpContext,
    status: StatusCode,
    write: impl FnOnce(&AppliedState) -> serde_json::Result<T>,
) -> Response {
    let seen = match web.read_state() {
        Ok(seen) => seen,
        Err(fault) => return fault_response(&fault),
    };
    match write(&seen) {
        Ok(body) => (status, [(header::CONTENT_TYPE, "application/json")], body).into_response(),
        Err(error) => fault_response(&error),
    }
}

fn fault_response(error: &dyn std::fmt::Display) -> Response {
    tracing::error!(%error, "the registry's state cannot be shown");
    (
        StatusCode::INTERNAL_SERVER_ERROR,
        "the state of this replica cannot be read\n",
    )
        .into_response()
}
