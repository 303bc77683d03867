//! The part of the dashboard behind the sign-in: files, deleted files, policies, quotas, disks and
//! background work.
//!
//! The console is a client of the cluster. It has no state but running jobs, so every registry
//! process can serve it. JSON under `/api/v1/console/`, used by the page in `registry/server/web`.
//!
//! **Invariant:** without a valid session, no request reaches the cluster.
//!
//! **Invariant:** a page of another site cannot change anything: see [`session`].

mod answer;
mod damaged;
mod disks;
mod files;
mod inspect;
mod jobs;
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
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use eggs_client::{Client, ClientConfig};
use eggs_proto::Time;
use eggs_proto::hello::Secret;
use tokio::sync::{OnceCell, Semaphore, SemaphorePermit};

use answer::ApiError;
use jobs::JobList;
use session::{DashboardSession, UsedCodes};

/// All paths of the console begin with this.
pub const PREFIX: &str = "/api/v1/console/";

/// Requests to the cluster at the same time. Further ones wait.
const REQUESTS_MAX: usize = 8;
/// Time-out of a request, below that of idle HTTP connections.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Largest body of a request, in bytes.
const BODY_BYTES_MAX: usize = 64 << 10;

/// Serves signed-in people.
pub struct Console {
    secret: Secret,
    config: ClientConfig,
    /// Connects with the first request.
    client: OnceCell<Client>,
    requests: Semaphore,
    used_codes: UsedCodes,
    jobs: JobList,
}

impl Console {
    /// Returns a console. It connects to the cluster with the first request of a person.
    pub fn new(secret: Secret, mut config: ClientConfig) -> Arc<Self> {
        config.timeout = TIMEOUT;
        // The console reads and writes no content.
        config.writers_memory_bytes = 0;
        config.readers_memory_bytes = 0;
        Arc::new(Self {
            secret,
            config,
            client: OnceCell::new(),
            requests: Semaphore::new(REQUESTS_MAX),
            used_codes: UsedCodes::default(),
            jobs: JobList::default(),
        })
    }

    /// Returns the routes below [`PREFIX`].
    pub fn routes(self: Arc<Self>) -> Router {
        let api = Router::new()
            .route(
                "/session",
                get(session::show)
                    .post(session::sign_in)
                    .delete(session::sign_out),
            )
            .route("/files", get(files::list))
            .route("/deleted", get(files::list_deleted))
            .route("/file", get(inspect::inspect))
            .route("/damaged", get(damaged::list))
            .route("/restore", post(restore::restore))
            .route("/jobs", get(jobs::list))
            .route("/policies", get(policies::show).post(policies::change))
            .route("/disks/{service}", get(disks::preview).post(disks::change))
            .route("/quota", get(quota::show).post(quota::change))
            .route("/work", get(work::list))
            .route("/work/{kind}", post(work::change))
            .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
            .with_state(self);
        Router::new().nest(PREFIX.trim_end_matches('/'), api)
    }

    /// Answers with `read` if the request has the session of an operator, and refuses it if not.
    /// It does not check the origin, so `read` must not change state.
    pub fn for_operators(&self, headers: &HeaderMap, read: impl FnOnce() -> Response) -> Response {
        let session = DashboardSession::verify(headers, self);
        match session.and_then(|session| session.operators_only()) {
            Ok(()) => read(),
            Err(refused) => refused.into_response(),
        }
    }

    /// Returns a client of the cluster, and a share of the request limit.
    async fn client(&self) -> Result<(&Client, SemaphorePermit<'_>), ApiError> {
        let permit = self.requests.acquire().await;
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
