//! The part of the dashboard behind the sign-in: files, deleted files, policies, quotas, disks and
//! background work.
//!
//! The dashboard is a client of the cluster. Its only state is the jobs that it is running, so
//! every registry process can serve it. This crate serves JSON under `/api/v1/dashboard/`, and the
//! page in `registry/server/web` displays that.
//!
//! **Invariant:** without a valid session, a request can only ask the registry about a token.
//!
//! **Invariant:** a page of another site cannot change anything: see [`session`].
//!
//! Read `session.rs` first.

mod answer;
mod copies;
mod damaged;
mod disks;
mod files;
mod inspect;
mod jobs;
mod load;
mod paths;
mod policies;
mod quota;
mod restore;
mod session;
mod work;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::http::HeaderMap;
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use eggs_client::{Client, ClientConfig};
use eggs_proto::Time;
use eggs_proto::sign_in::{TokenHash, TokenRecord};
use tokio::sync::{OnceCell, Semaphore, SemaphorePermit};

use answer::ApiError;
use jobs::JobList;
use session::DashboardSession;

/// All paths of the dashboard begin with this.
pub const PREFIX: &str = "/api/v1/dashboard/";

/// Requests to the cluster at the same time. Further ones wait.
const REQUESTS_MAX: usize = 8;
/// Time-out of a request, below that of idle HTTP connections.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Largest body of a request, in bytes.
const BODY_BYTES_MAX: usize = 64 << 10;

/// Returns what a token grants now, from the state that the local replica has applied.
pub type TokenLookup = Box<dyn Fn(TokenHash) -> Option<TokenRecord> + Send + Sync>;

/// Serves signed-in people.
pub struct DashboardApi {
    applied_token: TokenLookup,
    config: ClientConfig,
    /// Connects with the first request.
    client: OnceCell<Client>,
    requests: Semaphore,
    /// Visitors wait in a queue of their own, so they delay no request of a session.
    sign_ins: Semaphore,
    jobs: JobList,
}

impl DashboardApi {
    /// Returns a dashboard. It connects to the cluster with the first request of a person.
    pub fn new(applied_token: TokenLookup, mut config: ClientConfig) -> Arc<Self> {
        config.timeout = TIMEOUT;
        Arc::new(Self {
            applied_token,
            config,
            client: OnceCell::new(),
            requests: Semaphore::new(REQUESTS_MAX),
            sign_ins: Semaphore::new(REQUESTS_MAX),
            jobs: JobList::default(),
        })
    }

    /// Returns the routes below [`PREFIX`].
    pub fn routes(self: Arc<Self>) -> Router {
        let api = Router::new()
            .route(
                "/session",
                get(session::show_session)
                    .post(session::sign_in)
                    .delete(session::sign_out),
            )
            .route("/files", get(files::list_files))
            .route("/deleted", get(files::list_deleted))
            .route("/file", get(inspect::inspect_path))
            .route("/load", get(load::show_load))
            .route("/copies", get(copies::list_copies))
            .route("/damaged", get(damaged::list_damaged))
            .route("/restore", post(restore::restore_version))
            .route("/jobs", get(jobs::list_jobs))
            .route(
                "/policies",
                get(policies::show_policies).post(policies::change_policy),
            )
            .route(
                "/disks/{disk_id}",
                get(disks::preview_disk).post(disks::change_disk),
            )
            .route("/quota", get(quota::show_quota).post(quota::change_quota))
            .route("/work", get(work::get_work))
            .route("/work/{kind}", post(work::change_work))
            .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
            .with_state(self);
        Router::new().nest(PREFIX.trim_end_matches('/'), api)
    }

    /// Makes routes need a session or a token for metrics. The check needs no leader and ignores
    /// the origin, so the routes must not change state.
    pub fn guard_status(self: Arc<Self>, routes: Router) -> Router {
        routes.route_layer(from_fn_with_state(self, session::require_reader))
    }

    /// Answers with `read` if the request has the session of an operator, and refuses it if not.
    /// It does not check the origin, so `read` must not change state.
    pub fn for_operators(
        self: &Arc<Self>,
        headers: &HeaderMap,
        read: impl FnOnce() -> Response,
    ) -> Response {
        let session = DashboardSession::from_headers(headers, self);
        match session.and_then(|session| session.require_operator()) {
            Ok(()) => read(),
            Err(refused) => refused.into_response(),
        }
    }

    /// Returns a client of the cluster, and a permit of `limit`.
    async fn client_within<'a>(
        &self,
        limit: &'a Semaphore,
    ) -> Result<(&Client, SemaphorePermit<'a>), ApiError> {
        let permit = limit.acquire().await;
        let permit = permit.map_err(|_| ApiError::busy())?;
        let connect = || Client::connect(self.config.clone());
        let client = self.client.get_or_try_init(connect).await?;
        Ok((client, permit))
    }
}

/// The date of the cluster.
fn now() -> Time {
    eggs_rpc::clock::date()
}
