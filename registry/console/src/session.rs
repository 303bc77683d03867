//! Sessions: a code of `eggscli sign-in` becomes a cookie.
//!
//! The cookie is `SameSite=Strict`, so a browser sends it only with requests of the dashboard's own
//! pages. Changes also need the content type `application/json`, which a form cannot send.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::{FromRequestParts, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use eggs_proto::Time;
use eggs_proto::sign_in::{DashboardRole, DashboardToken, SESSION_MS, TokenKind};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::answer::ApiError;
use crate::{Console, now};

const COOKIE: &str = "eggs-session";
/// Most codes that are remembered as used. Beyond them, sign-in waits for some to expire.
const USED_MAX: usize = 1024;

/// Codes that started a session, until they expire.
#[derive(Default)]
pub(crate) struct UsedCodes(Mutex<BTreeMap<u64, Time>>);

impl UsedCodes {
    /// Notes the use of a code. Returns false if it was used before, or if too many were.
    fn note(&self, code: &DashboardToken, now: Time) -> bool {
        let mut used = self.0.lock();
        used.retain(|_, expires| *expires > now);
        used.len() < USED_MAX && used.insert(code.nonce, code.expires).is_none()
    }
}

/// A request with a valid session.
pub(crate) struct DashboardSession {
    pub(crate) token: DashboardToken,
}

impl DashboardSession {
    /// Verifies the cookie of a request.
    pub(crate) fn verify(headers: &HeaderMap, console: &Console) -> Result<Self, ApiError> {
        let token = cookie(headers)
            .and_then(|text| {
                DashboardToken::verify(TokenKind::Session, text, &console.secret, now()).ok()
            })
            .ok_or_else(|| ApiError::new(StatusCode::UNAUTHORIZED, "sign in first"))?;
        Ok(Self { token })
    }

    /// Refuses people without the cluster secret.
    pub(crate) fn operators_only(&self) -> Result<(), ApiError> {
        match self.token.role {
            DashboardRole::Operator => Ok(()),
            DashboardRole::User => Err(ApiError::new(
                StatusCode::FORBIDDEN,
                "this needs a code made with the cluster secret: \
                 eggscli sign-in --cluster-secret-file FILE",
            )),
        }
    }
}

impl FromRequestParts<Arc<Console>> for DashboardSession {
    type Rejection = ApiError;

    async fn from_request_parts(
        parts: &mut Parts,
        console: &Arc<Console>,
    ) -> Result<Self, ApiError> {
        if parts.method != Method::GET {
            check_origin(&parts.headers)?;
        }
        Self::verify(&parts.headers, console)
    }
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

fn cookie(headers: &HeaderMap) -> Option<&str> {
    let all = headers.get_all(header::COOKIE).iter();
    all.filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(';'))
        .find_map(|pair| pair.trim().strip_prefix(COOKIE)?.strip_prefix('='))
}

fn describe(token: &DashboardToken) -> Value {
    json!({
        "role": match token.role {
            DashboardRole::User => "user",
            DashboardRole::Operator => "operator",
        },
        "expires_ms": token.expires.0,
    })
}

/// `GET session`: who is signed in.
pub(crate) async fn show(session: DashboardSession) -> Json<Value> {
    Json(describe(&session.token))
}

/// The body of a sign-in.
#[derive(Deserialize)]
pub(crate) struct SignIn {
    code: String,
}

/// `POST session`: exchanges a code for a session.
pub(crate) async fn sign_in(
    State(console): State<Arc<Console>>,
    headers: HeaderMap,
    Json(body): Json<SignIn>,
) -> Result<Response, ApiError> {
    check_origin(&headers)?;
    let now = now();
    let refused = |why: &str| {
        tracing::warn!(why, "sign-in refused");
        let message = format!("this code cannot be used: {why}");
        ApiError::new(StatusCode::UNAUTHORIZED, message)
    };
    let code = DashboardToken::verify(TokenKind::Code, &body.code, &console.secret, now)
        .map_err(|bad| refused(&bad.to_string()))?;
    if !console.used_codes.note(&code, now) {
        return Err(refused("it was used before"));
    }
    let mut nonce = [0; 8];
    getrandom::fill(&mut nonce)
        .map_err(|error| ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
    let token = DashboardToken::new(
        code.role,
        TokenKind::Session,
        now,
        u64::from_be_bytes(nonce),
    );
    let secret = match token.role {
        DashboardRole::User => console.secret.derive_client(),
        DashboardRole::Operator => console.secret.clone(),
    };
    tracing::info!(role = ?token.role, "somebody signed in to the dashboard");
    let signed = token.sign(TokenKind::Session, &secret);
    let cookie = set_cookie(&headers, &signed, SESSION_MS / 1000);
    Ok(([(header::SET_COOKIE, cookie)], Json(describe(&token))).into_response())
}

/// `DELETE session`: the browser forgets it.
pub(crate) async fn sign_out(headers: HeaderMap) -> Result<Response, ApiError> {
    check_origin(&headers)?;
    let cookie = set_cookie(&headers, "", 0);
    Ok((StatusCode::NO_CONTENT, [(header::SET_COOKIE, cookie)]).into_response())
}

/// A browser that signed in with TLS never sends the cookie without it.
fn set_cookie(request: &HeaderMap, value: &str, seconds: u64) -> String {
    let origin = request.get(header::ORIGIN);
    let has_tls = origin.is_some_and(|origin| origin.as_bytes().starts_with(b"https:"));
    let secure = if has_tls { "; Secure" } else { "" };
    format!(
        "{COOKIE}={value}; Path=/api/v1/console; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}"
    )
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
    fn only_own_pages_may_change_something() {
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
        let found = |text| cookie(&headers(&[(header::COOKIE, text)])).map(str::to_owned);
        assert_eq!(found("a=b; eggs-session=x.y; c=d"), Some("x.y".into()));
        assert_eq!(found("eggs-session-old=x"), None);
        assert_eq!(cookie(&HeaderMap::new()), None);
    }

    #[test]
    fn a_code_works_once() {
        let used = UsedCodes::default();
        let code =
            |nonce| DashboardToken::new(DashboardRole::User, TokenKind::Code, Time(1000), nonce);
        assert!(used.note(&code(1), Time(1000)));
        assert!(!used.note(&code(1), Time(2000)));
        for nonce in 2..=USED_MAX as u64 {
            assert!(used.note(&code(nonce), Time(2000)));
        }
        assert!(!used.note(&code(0), Time(2000)), "the memory is bounded");
        let later = code(1).expires;
        assert!(used.note(&code(0), later), "expired codes are forgotten");
    }
}
