//! The HTTP server: dashboard, JSON, metrics and health. Every replica serves the state that it has
//! applied. Sessions, files and changes are in [`eggs_console`].
//!
//! **Invariant:** without a sign-in, no HTTP request changes state.
//! **Invariant:** unless the dashboard is open, a visitor gets only the page's own files and the
//! health probes of this process.

mod assets;
mod certificate;
mod dashboard;
mod hardening;
mod metrics;
mod tls;
mod web;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::middleware;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use eggs_console::Console;
use eggs_rpc::HttpsAcceptor;
use tokio::net::TcpListener;

use crate::status::{AppliedState, MapJson, ScrapeTarget};
pub(crate) use certificate::prepare_certificate;
pub(crate) use web::HttpContext;

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// A bound HTTP server, not yet running.
pub(crate) struct HttpServer {
    listener: TcpListener,
    local: SocketAddr,
    tls: Option<Arc<HttpsAcceptor>>,
}

impl HttpServer {
    /// Binds the address; port 0 chooses a free one. Without `tls`, the dashboard is open.
    pub(crate) async fn bind(
        address: SocketAddr,
        tls: Option<Arc<HttpsAcceptor>>,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let local = listener.local_addr()?;
        Ok(Self {
            listener,
            local,
            tls,
        })
    }

    pub(crate) const fn local_addr(&self) -> SocketAddr {
        self.local
    }

    /// Serves until dropped. Returns only after a fault.
    pub(crate) async fn run(self, web: Arc<HttpContext>, console: Arc<Console>) -> io::Error {
        let status = status_routes(web.clone());
        let pages = assets::routes()
            .merge(dashboard::operator_routes(web.clone(), console.clone()))
            .merge(console.clone().routes());
        let served = match self.tls {
            None => {
                let listener = eggs_obs::GuardedListener::new(self.listener);
                axum::serve(listener, router(web, pages.merge(status))).await
            }
            Some(acceptor) => {
                let pages = pages
                    .merge(console.guard_status(status))
                    .route_layer(middleware::from_fn(tls::require_tls));
                let service =
                    router(web, pages).into_make_service_with_connect_info::<tls::UrlScheme>();
                axum::serve(tls::TlsListener::new(self.listener, acceptor), service).await
            }
        };
        served
            .err()
            .unwrap_or_else(|| io::Error::other("it ended by itself"))
    }
}

/// The routes that describe the cluster.
fn status_routes(web: Arc<HttpContext>) -> Router {
    Router::new()
        .route("/api/v1/status", get(status))
        .route("/api/v1/map", get(map))
        .route("/api/v1/targets", get(targets))
        .route("/metrics", get(show_metrics))
        .route("/health/cluster", get(cluster))
        .merge(dashboard::status_routes())
        .route_layer(middleware::from_fn(leave_raft_thread))
        .with_state(web)
}

/// Runs a handler on a blocking thread, because it reads and formats the whole state.
async fn leave_raft_thread(request: axum::extract::Request, next: middleware::Next) -> Response {
    let runtime = tokio::runtime::Handle::current();
    let answered = tokio::task::spawn_blocking(move || runtime.block_on(next.run(request)));
    answered.await.unwrap_or_else(|error| unreadable(&error))
}

/// Adds the health probes, which need neither TLS nor a token.
fn router(web: Arc<HttpContext>, pages: Router) -> Router {
    Router::new()
        .route("/health/live", get(live))
        .route("/health/ready", get(ready))
        .with_state(web)
        .merge(pages)
        .fallback(async || (StatusCode::NOT_FOUND, "not found\n"))
        .layer(middleware::from_fn(hardening::harden))
}

async fn status(State(web): State<Arc<HttpContext>>) -> Response {
    json(&web, StatusCode::OK, |seen| {
        let cached = &seen.shared.status_page;
        if let Some(page) = cached.get() {
            return Ok(page.clone());
        }
        let page = serde_json::to_vec(&seen.status())?;
        Ok(cached.get_or_init(|| page.into()).clone())
    })
}

async fn map(State(web): State<Arc<HttpContext>>) -> Response {
    json(&web, StatusCode::OK, |seen| {
        serde_json::to_vec(&MapJson::new(&seen.shared.view.map))
    })
}

async fn targets(State(web): State<Arc<HttpContext>>) -> Response {
    json(&web, StatusCode::OK, |seen| {
        serde_json::to_vec(&ScrapeTarget::all(&seen.cluster_name, &seen.shared.view))
    })
}

/// Returns 503 if an operation does not work; 200 otherwise, even with reduced redundancy.
async fn cluster(State(web): State<Arc<HttpContext>>) -> Response {
    let mut status = StatusCode::OK;
    let response = json(&web, StatusCode::OK, |seen| {
        let health = seen.health_json();
        if health.severity == "down" {
            status = StatusCode::SERVICE_UNAVAILABLE;
        }
        serde_json::to_vec(&health)
    });
    (status, response).into_response()
}

async fn show_metrics(State(web): State<Arc<HttpContext>>) -> Response {
    match web.encode_metrics() {
        Ok(text) => ([(header::CONTENT_TYPE, OPEN_METRICS)], text).into_response(),
        Err(fault) => unreadable(&fault),
    }
}

async fn live(State(web): State<Arc<HttpContext>>) -> Response {
    state_of_process(web.live())
}

async fn ready(State(web): State<Arc<HttpContext>>) -> Response {
    state_of_process(web.ready())
}

fn state_of_process(state: Result<(), String>) -> Response {
    match state {
        Ok(()) => "ok\n".into_response(),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, reason + "\n").into_response(),
    }
}

fn json<T: IntoResponse>(
    web: &HttpContext,
    status: StatusCode,
    write: impl FnOnce(&AppliedState) -> serde_json::Result<T>,
) -> Response {
    let seen = match web.look() {
        Ok(seen) => seen,
        Err(fault) => return unreadable(&fault),
    };
    match write(&seen) {
        Ok(body) => (status, [(header::CONTENT_TYPE, "application/json")], body).into_response(),
        Err(error) => unreadable(&error),
    }
}

fn unreadable(error: &dyn std::fmt::Display) -> Response {
    tracing::error!(%error, "the registry's state cannot be shown");
    (
        StatusCode::INTERNAL_SERVER_ERROR,
        "the state of this replica cannot be read\n",
    )
        .into_response()
}
