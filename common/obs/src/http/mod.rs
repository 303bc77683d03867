//! The HTTP server of all programs, and the routes for metrics and health.

mod idle_stream;
mod server;

use axum::Router;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;

use crate::{Health, Metrics};
pub use server::{HttpLimits, HttpServer, UrlScheme};

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// The routes `/metrics`, `/health/live` and `/health/ready`.
pub fn routes(metrics: Metrics, health: Health) -> Router {
    let (live, ready) = (health.clone(), health);
    Router::new()
        .route(
            "/metrics",
            get(async move || answer_scrape(metrics.encode())),
        )
        .route(
            "/health/live",
            get(async move || answer_probe(live.check_live())),
        )
        .route(
            "/health/ready",
            get(async move || answer_probe(ready.check_ready())),
        )
}

/// Answers with metrics in the OpenMetrics text format.
pub fn answer_scrape(text: String) -> Response {
    ([(header::CONTENT_TYPE, OPEN_METRICS)], text).into_response()
}

/// Answers a health probe with 200, or with 503 and the reason.
pub fn answer_probe(state: Result<(), String>) -> Response {
    match state {
        Ok(()) => "ok\n".into_response(),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, reason + "\n").into_response(),
    }
}
