//! What happens around s3s: trace ids, CORS, and the parts of requests and errors that it lacks.

use std::sync::Arc;
use std::time::Duration;

use eggs_trace::TraceContext;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use hyper::body::{Body as _, Incoming};
use hyper::header::{
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, AUTHORIZATION, CONNECTION,
    CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, EXPECT, HeaderName, HeaderValue, ORIGIN, VARY,
};
use hyper::service::Service;
use hyper::{HeaderMap, Method, Request, Response, StatusCode};
use s3s::config::{S3Config, StaticConfigProvider};
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{Body, HttpError, S3Error, S3ErrorCode, S3Result, s3_error as answer};

use crate::access_keys::AccessGate;
use crate::checked_body::SentDocument;
use crate::checksums::{ContentHasher, KINDS};
use crate::cors::{CORS_SETTING, CorsRule, CrossOrigin};
use crate::object_service::ObjectService;
use crate::request_rules::query_parameters;
use crate::s3_errors::ERROR_FIELD;
use crate::timed_body::limit_pauses;

/// Largest body that is no object, in bytes: the list of 10,000 parts that completes an upload
/// takes 2 MiB.
const XML_BYTES_MAX: usize = 4 << 20;
/// Most bytes of an HTML form that are read before it is refused.
const FORM_BYTES_MAX: usize = 4 << 10;
/// How long a client may pause within a body.
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The query parameters of changes whose body is an XML document.
const DOCUMENTS: [&str; 5] = ["acl", "cors", "delete", "tagging", "versioning"];
/// The parameters of a presigned URL that stand for no header, without `x-amz-`.
const SIGNATURE: [&str; 8] = [
    "algorithm",
    "content-sha256",
    "credential",
    "date",
    "expires",
    "security-token",
    "signature",
    "signedheaders",
];

/// Answers the requests of a connection.
#[derive(Clone)]
pub struct HttpService {
    s3: S3Service,
    /// The buckets, for their CORS rules.
    objects: ObjectService,
    gate: AccessGate,
}

/// s3s refuses each header `x-amz-*` that the signature does not name, except `from_query`.
fn build_s3(objects: &ObjectService, gate: &AccessGate, from_query: Vec<String>) -> S3Service {
    let mut config = S3Config::default();
    config.unsigned_amz_header_allowlist = from_query;
    // boto3 presigns URLs with this version by default.
    config.enable_sig_v2 = true;
    config.xml_max_body_size = XML_BYTES_MAX;
    config.put_object_max_size = None;
    config.normalize_content_length = false;
    // Method and query decide the operation, as `has_document` assumes.
    config.operation_id_routing = false;
    // s3s gathers HTML forms in memory before it asks for a signature: the server takes none.
    config.post_object_max_file_size = 0;
    config.form_max_fields_size = FORM_BYTES_MAX;
    let mut service = S3ServiceBuilder::new(objects.clone());
    service.set_auth(gate.clone());
    service.set_access(gate.clone());
    service.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));
    service.build()
}

impl Service<Request<Incoming>> for HttpService {
    type Response = Response<Body>;
    type Error = HttpError;
    type Future = BoxFuture<'static, Result<Self::Response, HttpError>>;

    /// Clients find the trace id in the header `x-amz-request-id`, as on other S3 servers.
    fn call(&self, request: Request<Incoming>) -> Self::Future {
        let id = eggs_trace::new_id();
        let context = TraceContext::sampled(id, request.method().as_str());
        let answering = self.clone().answer_request(request.map(Body::from));
        let answered = context.scope(answering);
        let answered = answered.map(move |answer| Ok(finish_response(answer?, &id.to_string())));
        answered.boxed()
    }
}

impl HttpService {
    pub fn new(objects: ObjectService, gate: AccessGate) -> Self {
        let s3 = build_s3(&objects, &gate, Vec::new());
        Self { s3, objects, gate }
    }

    async fn answer_request(mut self, request: Request<Body>) -> Result<Response<Body>, HttpError> {
        let (mut head, body) = request.into_parts();
        let skips_continue = head.headers.contains_key(EXPECT) && body.is_end_stream();
        let permission = self.cross_origin(&head).await;
        let mut answer = if head.method == Method::OPTIONS {
            let answer = answer_preflight(&head.headers, permission.is_some());
            let answer = answer.or_else(S3Error::to_http_response);
            answer.map_err(|error| HttpError::from_std_error(Box::new(error)))?
        } else {
            let from_query = copy_parameters(head.uri.query(), &mut head.headers);
            if !from_query.is_empty() {
                self.s3 = build_s3(&self.objects, &self.gate, from_query);
            }
            let has_attributes =
                query_parameters(head.uri.query()).any(|(name, _)| name == "attributes");
            let serve = |mut body| {
                if has_document(&head) {
                    let document;
                    (document, body) = SentDocument::tee_body(body);
                    head.extensions.insert(document);
                }
                self.s3.call(Request::from_parts(head, body))
            };
            let answer = limit_pauses(body, PAUSE_MAX, serve).await?;
            answer.map(|body| {
                if has_attributes {
                    unquote_etag(body)
                } else {
                    body
                }
            })
        };
        // s3s sets the status for GET, but not for HEAD.
        if answer.status() == StatusCode::OK && answer.headers().contains_key(CONTENT_RANGE) {
            *answer.status_mut() = StatusCode::PARTIAL_CONTENT;
        }
        let headers = answer.headers_mut();
        headers.extend(permission.unwrap_or_default());
        headers.insert(VARY, HeaderValue::from_static("Origin"));
        // Whenever hyper answers without the expected `100 Continue`, the connection has to end.
        if skips_continue {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        Ok(answer)
    }

    /// The headers that let a page of another origin see the answer, if its bucket allows that.
    async fn cross_origin(&self, head: &hyper::http::request::Parts) -> Option<HeaderMap> {
        let text = |name| head.headers.get(name).and_then(|value| value.to_str().ok());
        let wanted = CrossOrigin {
            origin: text(ORIGIN)?,
            method: text(ACCESS_CONTROL_REQUEST_METHOD).unwrap_or(head.method.as_str()),
            headers: text(ACCESS_CONTROL_REQUEST_HEADERS).unwrap_or_default(),
        };
        // The key only says whose buckets are meant. A preflight request is never signed.
        let mut query = query_parameters(head.uri.query());
        let in_query =
            query.find(|(name, _)| name == "X-Amz-Credential" || name == "AWSAccessKeyId");
        let in_header = text(AUTHORIZATION).and_then(|text| text.split_once("Credential="));
        let scope = in_query.as_ref().map(|(_, value)| value.as_ref());
        let scope = scope.or(in_header.map(|(_, scope)| scope));
        let key_id = scope.and_then(|scope| scope.split('/').next());
        let bucket = head.uri.path().split('/').nth(1)?;
        let tree = self.objects.open_bucket(key_id, bucket).await.ok()?;
        let rules: Vec<CorsRule> = tree.read_setting(CORS_SETTING).await.ok()??;
        wanted.allow_headers(&rules)
    }
}

fn answer_preflight(headers: &HeaderMap, is_allowed: bool) -> S3Result<Response<Body>> {
    if !headers.contains_key(ORIGIN) || !headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD) {
        return Err(answer!(
            InvalidRequest,
            "OPTIONS needs Origin and Access-Control-Request-Method"
        ));
    }
    if is_allowed {
        return Ok(Response::new(Body::empty()));
    }
    let code = S3ErrorCode::Custom("AccessForbidden".into());
    let mut refusal = S3Error::with_message(code, "no CORS rule of the bucket allows this request");
    refusal.set_status_code(StatusCode::FORBIDDEN);
    Err(refusal)
}

/// GetObjectAttributes names the ETag without the quotes that s3s always writes.
fn unquote_etag(body: Body) -> Body {
    body.bytes().map_or(body, |document| {
        let document = String::from_utf8_lossy(&document).replace("<ETag>\"", "<ETag>");
        document.replace("\"</ETag>", "</ETag>").into()
    })
}

/// A presigned URL may have headers such as `x-amz-meta-*` in its query, where s3s does not look.
/// Returns the headers that have just the value from the query, which the signature covers.
fn copy_parameters(query: Option<&str>, headers: &mut HeaderMap) -> Vec<String> {
    let mut from_query = Vec::new();
    for (name, value) in query_parameters(query) {
        let name = name.to_ascii_lowercase();
        let Some(short) = name.strip_prefix("x-amz-") else {
            continue;
        };
        // The SDK for JavaScript signs the checksum of no bytes, because it has no body yet.
        let is_of_no_bytes = || {
            let sums = ContentHasher::new(&KINDS).finish();
            KINDS.iter().any(|kind| sums.to_base64(*kind) == value)
        };
        if SIGNATURE.contains(&short) || short.starts_with("checksum-") && is_of_no_bytes() {
            continue;
        }
        let value = HeaderValue::from_bytes(value.as_bytes());
        if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), value) {
            headers.entry(&name).or_insert_with(|| value.clone());
            if headers.get_all(&name).iter().eq([&value]) {
                from_query.push(name.to_string());
            }
        }
    }
    from_query
}

/// A document in signed chunks is not hashed: its bytes are not those that the sums are about.
fn has_document(head: &hyper::http::request::Parts) -> bool {
    let mut query = query_parameters(head.uri.query());
    let is_bucket = !head.uri.path().trim_matches('/').contains('/');
    matches!(head.method, Method::PUT | Method::POST)
        && head.headers.contains_key(CONTENT_LENGTH)
        && !head.headers.contains_key("x-amz-decoded-content-length")
        && (is_bucket || query.any(|(name, _)| DOCUMENTS.contains(&name.as_ref())))
}

/// Adds the id of the request to its answer, and the fields that an error has left in its headers.
fn finish_response(mut answer: Response<Body>, id: &str) -> Response<Body> {
    let headers = answer.headers_mut();
    let fields = headers.get_all(ERROR_FIELD).iter();
    let fields: String = fields.filter_map(|field| field.to_str().ok()).collect();
    headers.remove(ERROR_FIELD);
    if let Ok(id) = HeaderValue::try_from(id) {
        headers.insert("x-amz-request-id", id);
    }
    if answer.status() == StatusCode::NOT_MODIFIED {
        *answer.body_mut() = Body::empty();
    } else if !answer.status().is_success()
        && let Some(error) = answer.body().bytes()
        && let Some(open) = error.strip_suffix(b"</Error>")
    {
        let end = format!("{fields}<RequestId>{id}</RequestId></Error>");
        *answer.body_mut() = [open, end.as_bytes()].concat().into();
        let xml = HeaderValue::from_static("application/xml");
        answer.headers_mut().insert(CONTENT_TYPE, xml);
    }
    answer
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::s3_errors::ErrorDetails as _;

    #[test]
    fn an_error_gets_its_fields_and_the_id_of_its_request() {
        let error = answer!(InvalidRange).with_field("ActualObjectSize", "0");
        let answer = finish_response(error.to_http_response().unwrap(), "abc");
        let end = b"<ActualObjectSize>0</ActualObjectSize><RequestId>abc</RequestId></Error>";
        assert!(answer.body().bytes().unwrap().ends_with(end));
        assert!(!answer.headers().contains_key(ERROR_FIELD));
    }

    #[test]
    fn a_presigned_url_brings_its_headers() {
        let query = "X-Amz-Date=1&x-amz-meta-a=b%20c&x-amz-checksum-crc32=AAAAAA%3D%3D&other=1";
        let mut headers = HeaderMap::new();
        assert_eq!(copy_parameters(Some(query), &mut headers), ["x-amz-meta-a"]);
        assert_eq!(headers.len(), 1);
        assert_eq!(headers["x-amz-meta-a"], "b c");
        headers.append("x-amz-meta-a", HeaderValue::from_static("other"));
        assert!(copy_parameters(Some(query), &mut headers).is_empty());
    }
}
