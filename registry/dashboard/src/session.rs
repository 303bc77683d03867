//! Sessions: a code of `eggscli access sign-in` becomes a cookie.
//!
//! The cookie is `SameSite=Strict`, so a browser sends it only with requests of the dashboard's own
//! pages. Changes also need the content type `application/json`, which a form cannot send.
//!
//! Status pages trust the local replica, so they work without a leader. Requests that reach the
//! cluster also ask the leader, because a replica that is cut off has not heard of a sign-out.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{FromRequestParts, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use eggs_admin::access::token::new_token;
use eggs_client::{Client, OptionalResult as _};
use eggs_proto::registry::{SignOut, VerifyToken};
use eggs_proto::sign_in::{
    CodeExchange, DashboardRole, SESSION_MS, TokenHash, TokenKind, TokenRecord,
};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::SemaphorePermit;

use crate::answer::ApiError;
use crate::{DashboardApi, TIMEOUT};

const COOKIE: &str = "eggs-session";
/// Pause between two looks at the local replica, while it catches up with the leader.
const APPLY_PAUSE: Duration = Duration::from_millis(20);

/// A request with a valid session.
pub(crate) struct DashboardSession {
    pub(crate) dashboard: Arc<DashboardApi>,
    token: TokenHash,
    role: DashboardRole,
    grant: TokenRecord,
}

impl DashboardSession {
    /// Finds the session of a request in the local replica.
    pub(crate) fn from_headers(
        headers: &HeaderMap,
        dashboard: &Arc<DashboardApi>,
    ) -> Result<Self, ApiError> {
        let token = session_cookie(headers).map(TokenHash::of_token);
        let found = token.and_then(|token| Self::from_token(token, dashboard));
        found.ok_or_else(not_signed_in)
    }

    fn from_token(token: TokenHash, dashboard: &Arc<DashboardApi>) -> Option<Self> {
        let grant = (dashboard.applied_token)(token)?;
        match grant.kind {
            TokenKind::Session(role) => Some(Self {
                dashboard: dashboard.clone(),
                token,
                role,
                grant,
            }),
            TokenKind::Code(_) | TokenKind::Metrics { .. } => None,
        }
    }

    /// Returns a client of the cluster, once the limit on concurrent requests permits it.
    pub(crate) async fn acquire_client(&self) -> Result<(&Client, SemaphorePermit<'_>), ApiError> {
        self.dashboard.client_within(&self.dashboard.requests).await
    }

    fn to_json(&self) -> Json<Value> {
        let expires = self.grant.expires_at().map(|time| time.0);
        Json(json!({ "role": self.role.name(), "expires_ms": expires }))
    }

    /// Refuses people without the cluster secret.
    pub(crate) fn require_operator(&self) -> Result<(), ApiError> {
        match self.role {
            DashboardRole::Operator => Ok(()),
            DashboardRole::User => Err(ApiError::new(
                StatusCode::FORBIDDEN,
                "this needs a code made with the cluster secret: \
                 eggscli access sign-in --cluster-secret-file FILE",
            )),
        }
    }
}

impl FromRequestParts<Arc<DashboardApi>> for DashboardSession {
    type Rejection = ApiError;

    async fn from_request_parts(
        parts: &mut Parts,
        dashboard: &Arc<DashboardApi>,
    ) -> Result<Self, ApiError> {
        if parts.method != Method::GET {
            check_origin(&parts.headers)?;
        }
        let session = Self::from_headers(&parts.headers, dashboard)?;
        let (client, _permit) = dashboard.client_within(&dashboard.requests).await?;
        verify_token(client, session.token)
            .await?
            .ok_or_else(not_signed_in)?;
        Ok(session)
    }
}

fn not_signed_in() -> ApiError {
    ApiError::new(StatusCode::UNAUTHORIZED, "sign in first")
}

/// Asks the leader what a token is. It precedes each change, so a visitor cannot fill the Raft log.
async fn verify_token(client: &Client, token: TokenHash) -> Result<Option<TokenKind>, ApiError> {
    let grant = client.call_registry(VerifyToken(token)).await.if_found()?;
    Ok(grant.map(|grant| grant.kind))
}

/// Refuses requests that have neither a session nor a token for metrics.
pub(crate) async fn require_reader(
    State(dashboard): State<Arc<DashboardApi>>,
    request: Request,
    next: Next,
) -> Response {
    let has_token = bearer_token(request.headers())
        .and_then(|token| (dashboard.applied_token)(TokenHash::of_token(token)))
        .is_some_and(|grant| matches!(grant.kind, TokenKind::Metrics { .. }));
    if has_token || DashboardSession::from_headers(request.headers(), &dashboard).is_ok() {
        return next.run(request).await;
    }
    let message = "sign in first, or send a bearer token of `eggscli access metrics-token issue`";
    let refusal = ApiError::new(StatusCode::UNAUTHORIZED, message);
    ([(header::WWW_AUTHENTICATE, "Bearer")], refusal).into_response()
}

fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let value = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, token) = value.split_once(' ')?;
    scheme.eq_ignore_ascii_case("Bearer").then(|| token.trim())
}

/// Refuses changes that a page of another site may have asked for.
fn check_origin(headers: &HeaderMap) -> Result<(), ApiError> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let is_json =
        text(header::CONTENT_TYPE).is_some_and(|kind| kind.starts_with("application/json"));
    let same_site = match text(header::ORIGIN) {
        None => true,
        Some(origin) => origin
            .split_once("://")
            .is_some_and(|(_, host)| Some(host) == text(header::HOST)),
    };
    if is_json && same_site {
        return Ok(());
    }
    let message = "only the dashboard's own pages may ask for changes";
    Err(ApiError::new(StatusCode::FORBIDDEN, message))
}

fn session_cookie(headers: &HeaderMap) -> Option<&str> {
    let all = headers.get_all(header::COOKIE).iter();
    all.filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(';'))
        .find_map(|pair| pair.trim().strip_prefix(COOKIE)?.strip_prefix('='))
}

/// `GET session`: the role and the end of the session.
pub(crate) async fn show_session(
    State(dashboard): State<Arc<DashboardApi>>,
    headers: HeaderMap,
) -> Result<Json<Value>, ApiError> {
    Ok(DashboardSession::from_headers(&headers, &dashboard)?.to_json())
}

#[derive(Deserialize)]
pub(crate) struct SignIn {
    code: String,
}

/// `POST session`: exchanges a code for a session.
pub(crate) async fn sign_in(
    State(dashboard): State<Arc<DashboardApi>>,
    headers: HeaderMap,
    Json(body): Json<SignIn>,
) -> Result<Response, ApiError> {
    check_origin(&headers)?;
    let token = new_token();
    let exchange = CodeExchange {
        code: TokenHash::of_token(&body.code),
        session: TokenHash::of_token(&token),
    };
    if exchange_code(&dashboard, exchange).await?.is_none() {
        let message =
            "this code is wrong, used or expired; `eggscli access sign-in` prints a new one";
        return Err(ApiError::new(StatusCode::UNAUTHORIZED, message));
    }
    let session = wait_until_applied(&dashboard, exchange.session).await?;
    // The browser forgets its former session now, and could never sign out of it.
    end_session(&dashboard, &headers).await?;
    let (role, holder) = (session.role.name(), &session.grant.holder);
    tracing::info!(role, holder, "a person has signed in to the dashboard");
    let cookie = set_cookie(&headers, &token, SESSION_MS / 1000);
    Ok(([(header::SET_COOKIE, cookie)], session.to_json()).into_response())
}

async fn exchange_code(
    dashboard: &Arc<DashboardApi>,
    exchange: CodeExchange,
) -> Result<Option<TokenRecord>, ApiError> {
    let (client, _permit) = dashboard.client_within(&dashboard.sign_ins).await?;
    let Some(TokenKind::Code(_)) = verify_token(client, exchange.code).await? else {
        return Ok(None);
    };
    Ok(client.call_registry(exchange).await.if_found()?)
}

/// Waits until the local replica has a new session, because the browser uses it at once.
async fn wait_until_applied(
    dashboard: &Arc<DashboardApi>,
    token: TokenHash,
) -> Result<DashboardSession, ApiError> {
    let applied = async {
        loop {
            match DashboardSession::from_token(token, dashboard) {
                Some(session) => return session,
                None => tokio::time::sleep(APPLY_PAUSE).await,
            }
        }
    };
    let message = "this registry process is behind; sign in at another one, with a new code";
    let applied = tokio::time::timeout(TIMEOUT, applied).await;
    applied.map_err(|_| ApiError::new(StatusCode::SERVICE_UNAVAILABLE, message))
}

async fn end_session(dashboard: &Arc<DashboardApi>, headers: &HeaderMap) -> Result<(), ApiError> {
    let Some(token) = session_cookie(headers).map(TokenHash::of_token) else {
        return Ok(());
    };
    let (client, _permit) = dashboard.client_within(&dashboard.sign_ins).await?;
    if let Some(TokenKind::Session(_)) = verify_token(client, token).await? {
        client.call_registry(SignOut(token)).await.if_found()?;
    }
    Ok(())
}

/// `DELETE session`: ends it in the whole cluster. After a failure, the browser keeps its cookie
/// for another attempt.
pub(crate) async fn sign_out(
    State(dashboard): State<Arc<DashboardApi>>,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    check_origin(&headers)?;
    end_session(&dashboard, &headers).await?;
    let cookie = set_cookie(&headers, "", 0);
    Ok((StatusCode::NO_CONTENT, [(header::SET_COOKIE, cookie)]).into_response())
}

/// A browser that signed in with TLS never sends the cookie without it.
fn set_cookie(request: &HeaderMap, value: &str, seconds: u64) -> String {
    let origin = request.get(header::ORIGIN);
    let has_tls = origin.is_some_and(|origin| origin.as_bytes().starts_with(b"https:"));
    let secure = if has_tls { "; Secure" } else { "" };
    format!("{COOKIE}={value}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}")
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    fn headers(pairs: &[(header::HeaderName, &'static str)]) -> HeaderMap {
        let pairs = pairs.iter().cloned();
        pairs
            .map(|(name, value)| (name, HeaderValue::from_static(value)))
            .collect()
    }

    #[test]
    fn cross_origin_changes_are_refused() {
        let json = (header::CONTENT_TYPE, "application/json");
        let host = (header::HOST, "eggs:8080");
        let own = (header::ORIGIN, "http://eggs:8080");
        let other = (header::ORIGIN, "http://evil:8080");
        let form = (header::CONTENT_TYPE, "text/plain");
        let allowed = |pairs: &[_]| check_origin(&headers(pairs)).is_ok();
        assert!(allowed(&[json.clone(), host.clone()]), "a program");
        assert!(allowed(&[json.clone(), host.clone(), own.clone()]));
        assert!(!allowed(&[json.clone(), host.clone(), other]));
        assert!(!allowed(&[json, host.clone(), (header::ORIGIN, "null")]));
        assert!(!allowed(&[form, host.clone(), own]));
        assert!(!allowed(&[host]));
    }

    #[test]
    fn the_session_is_found_among_cookies() {
        let found = |text| session_cookie(&headers(&[(header::COOKIE, text)])).map(str::to_owned);
        assert_eq!(found("a=b; eggs-session=x.y; c=d"), Some("x.y".into()));
        assert_eq!(found("eggs-session-old=x"), None);
        assert_eq!(session_cookie(&HeaderMap::new()), None);
    }
}
