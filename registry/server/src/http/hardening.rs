//! Security headers for every response, and the refusal of plain HTTP and of unexpected methods.

use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};
use eggs_obs::http::UrlScheme;

/// The dashboard loads only its own files.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
     img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Refuses methods that write outside of the dashboard, and adds the headers.
pub(super) async fn harden_request(request: Request, next: Next) -> Response {
    let reads = matches!(*request.method(), Method::GET | Method::HEAD);
    let mut response = if reads || request.uri().path().starts_with(eggs_dashboard::PREFIX) {
        next.run(request).await
    } else {
        let allow = [(header::ALLOW, "GET, HEAD")];
        (StatusCode::METHOD_NOT_ALLOWED, allow, "only GET and HEAD\n").into_response()
    };
    let headers = response.headers_mut();
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::X_FRAME_OPTIONS, "DENY"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CACHE_CONTROL, "no-store"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Refuses plain HTTP. Only the start page redirects, so a script that sends its token in the clear
/// fails.
pub(super) async fn require_tls(request: Request, next: Next) -> Response {
    if request.extensions().get() == Some(&UrlScheme::Https) {
        return next.run(request).await;
    }
    let host = request.headers().get(header::HOST);
    let host = host.and_then(|host| Authority::try_from(host.as_bytes()).ok());
    match host.filter(|_| request.uri().path() == "/") {
        Some(host) => Redirect::temporary(&format!("https://{host}/")).into_response(),
        None => (StatusCode::FORBIDDEN, "use https:// with this port\n").into_response(),
    }
}
