//! What happens around s3s: trace ids, CORS, and the parts of requests and errors that it lacks.

use std::sync::Arc;
use std::time::Duration;

use eggs_trace::TraceContext;
use futures::future::{self, BoxFuture};
use futures::{FutureExt as _, StreamExt as _, stream};
use hyper::body::{Body as _, Incoming};
use hyper::header::{
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, AUTHORIZATION, CONNECTION,
    CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, EXPECT, HeaderName, HeaderValue, ORIGIN,
    TRANSFER_ENCODING, VARY,
};
use hyper::http::request::Parts;
use hyper::service::Service;
use hyper::{HeaderMap, Method, Request, Response, StatusCode};
use s3s::config::{S3Config, StaticConfigProvider};
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{Body, HttpError, S3Error, S3ErrorCode, S3Result, s3_error as answer};

use crate::checked_body::{BodyCopy, SentDocument, SentForm};
use crate::checksums::{ContentHasher, KINDS};
use crate::cors::{CORS_SETTING, CorsRule, CrossOrigin};
use crate::form_fields::FORM_BYTES_MAX;
use crate::host_names::BucketPlace;
use crate::object_service::ObjectService;
use crate::request_rules::query_parameters;
use crate::s3_errors::ERROR_FIELD;
use crate::timed_body::limit_pauses;

/// Largest body that is no object, in bytes: the list of 10,000 parts that completes an upload
/// takes 2 MiB.
const XML_BYTES_MAX: usize = 4 << 20;
/// Roots of access keys that are searched for CORS rules at the same time.
const ROOTS_IN_FLIGHT: usize = 16;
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
    objects: ObjectService,
}

/// s3s refuses each header `x-amz-*` that the signature does not name, except `from_query`.
fn build_s3(objects: &ObjectService, from_query: Vec<String>) -> S3Service {
    let mut config = S3Config::default();
    config.unsigned_amz_header_allowlist = from_query;
    // boto3 presigns URLs with this version by default.
    config.enable_sig_v2 = true;
    config.xml_max_body_size = XML_BYTES_MAX;
    config.put_object_max_size = None;
    config.normalize_content_length = false;
    // Method and query decide the operation, as `has_document` assumes.
    config.operation_id_routing = false;
    // s3s streams the file of a form that has a length, and the server takes no other.
    config.post_object_max_file_size = u64::MAX;
    config.form_max_field_size = FORM_BYTES_MAX;
    config.form_max_fields_size = FORM_BYTES_MAX;
    let mut service = S3ServiceBuilder::new(objects.clone());
    service.set_auth(objects.gate.clone());
    service.set_access(objects.gate.clone());
    service.set_host(objects.hosts.clone());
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
    pub fn new(objects: ObjectService) -> Self {
        let s3 = build_s3(&objects, Vec::new());
        Self { s3, objects }
    }

    async fn answer_request(mut self, request: Request<Body>) -> Result<Response<Body>, HttpError> {
        let (mut head, body) = request.into_parts();
        let skips_continue = head.headers.contains_key(EXPECT) && body.is_end_stream();
        let (bucket, key) = self.split_address(&head);
        let permission = self.cross_origin(&head, &bucket).await;
        let has_document = has_document(&head, key);
        let mut answer = if let Some(answer) = answer_early(&head, permission.is_some()) {
            let answer = answer.or_else(S3Error::to_http_response);
            answer.map_err(|error| HttpError::from_std_error(Box::new(error)))?
        } else {
            let from_query = copy_parameters(head.uri.query(), &mut head.headers);
            if !from_query.is_empty() {
                self.s3 = build_s3(&self.objects, from_query);
            }
            let has_attributes =
                query_parameters(head.uri.query()).any(|(name, _)| name == "attributes");
            let serve = |mut body| {
                if has_document {
                    let copy;
                    (copy, body) = BodyCopy::tee_body(body, XML_BYTES_MAX);
                    head.extensions.insert(SentDocument(copy));
                } else if is_form(&head) {
                    let copy;
                    (copy, body) = BodyCopy::tee_body(body, FORM_BYTES_MAX);
                    head.extensions.insert(SentForm(copy));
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

    /// The bucket and the key of a request. Both are empty if it has none.
    fn split_address<'a>(&self, head: &'a Parts) -> (String, &'a str) {
        let path = head.uri.path().trim_start_matches('/');
        match self.objects.find_place(&head.uri, &head.headers) {
            BucketPlace::Host(bucket) => (bucket, path),
            BucketPlace::Path | BucketPlace::Unknown(_) => {
                let (bucket, key) = path.split_once('/').unwrap_or((path, ""));
                (bucket.to_owned(), key)
            }
        }
    }

    /// The headers that let a page of another origin see the answer, if its bucket allows that.
    async fn cross_origin(&self, head: &Parts, bucket: &str) -> Option<HeaderMap> {
        let text = |name| head.headers.get(name).and_then(|value| value.to_str().ok());
        let wanted = CrossOrigin {
            origin: text(ORIGIN)?,
            method: text(ACCESS_CONTROL_REQUEST_METHOD).unwrap_or(head.method.as_str()),
            headers: text(ACCESS_CONTROL_REQUEST_HEADERS).unwrap_or_default(),
        };
        let mut key_ids = vec![claimed_key(head)];
        // A preflight request is never signed, and a form has its key in its body. So they may be
        // meant for the bucket of this name in any root. Neither gets a right from that.
        if key_ids == [None] && (head.method == Method::OPTIONS || is_form(head)) {
            let rooted = self.objects.gate.keys().one_for_each_root();
            key_ids.extend(rooted.into_iter().map(Some));
        }
        let wanted = &wanted;
        let each = stream::iter(key_ids).map(|key_id| async move {
            let tree = self.objects.open_bucket(key_id.as_deref(), bucket).await;
            let rules: Vec<CorsRule> = tree.ok()?.read_setting(CORS_SETTING).await.ok()??;
            wanted.allow_headers(&rules)
        });
        let mut allowed = Box::pin(each.buffered(ROOTS_IN_FLIGHT).filter_map(future::ready));
        allowed.next().await
    }
}

/// The access key that a request names. Its signature is not checked yet.
fn claimed_key(head: &Parts) -> Option<String> {
    let mut query = query_parameters(head.uri.query());
    let in_query = query.find(|(name, _)| name == "X-Amz-Credential" || name == "AWSAccessKeyId");
    let header = head.headers.get(AUTHORIZATION);
    let header = header.and_then(|value| value.to_str().ok()).unwrap_or("");
    let of_version_2 = || Some(header.strip_prefix("AWS ")?.rsplit_once(':')?.0);
    let in_header = header.split_once("Credential=").map(|(_, scope)| scope);
    let scope = in_query.as_ref().map(|(_, value)| value.as_ref());
    let scope = scope.or(in_header).or_else(of_version_2)?;
    scope.split('/').next().map(str::to_owned)
}

fn is_form(head: &Parts) -> bool {
    let kind = head.headers.get_all(CONTENT_TYPE).iter();
    let mut kinds = kind.map(|it| it.as_bytes().trim_ascii_start().to_ascii_lowercase());
    head.method == Method::POST && kinds.any(|it| it.starts_with(b"multipart/"))
}

/// Answers the requests that s3s must not see.
fn answer_early(head: &Parts, is_allowed_origin: bool) -> Option<S3Result<Response<Body>>> {
    if head.method == Method::OPTIONS {
        return Some(answer_preflight(&head.headers, is_allowed_origin));
    }
    let has_length =
        head.headers.contains_key(CONTENT_LENGTH) && !head.headers.contains_key(TRANSFER_ENCODING);
    let refusal = || Err(answer!(MissingContentLength, "a form needs Content-Length"));
    (is_form(head) && !has_length).then(refusal)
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
fn has_document(head: &Parts, key: &str) -> bool {
    let mut query = query_parameters(head.uri.query());
    let is_bucket = key.trim_matches('/').is_empty();
    matches!(head.method, Method::PUT | Method::POST)
        && !is_form(head)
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
        // A few errors of s3s have no message.
        let has_message = open.windows(9).any(|part| part == b"<Message>");
        let reason = answer.status().canonical_reason().filter(|_| !has_message);
        let message = reason.map_or(String::new(), |it| format!("<Message>{it}</Message>"));
        let end = format!("{message}{fields}<RequestId>{id}</RequestId></Error>");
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
    fn an_error_without_a_message_gets_one() {
        let mut error = S3Error::new(S3ErrorCode::Custom("New".into()));
        error.set_status_code(StatusCode::CONFLICT);
        let answer = finish_response(error.to_http_response().unwrap(), "abc");
        let document = answer.body().bytes().unwrap();
        assert!(String::from_utf8_lossy(&document).contains("<Message>Conflict</Message>"));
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
