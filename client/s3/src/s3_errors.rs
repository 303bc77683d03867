//! Errors as S3 has them.

use eggs_client::ClientError;
use eggs_object_store::ObjectError;
use eggs_proto::{Refusal, errno};
use hyper::StatusCode;
use hyper::header::{HeaderName, HeaderValue};
use s3s::{S3Error, S3ErrorCode};

/// The errors of s3s have no room for further fields. So each field travels in this header, as XML,
/// until `http_service` moves it into the document.
pub const ERROR_FIELD: HeaderName = HeaderName::from_static("x-eggs-error-field");

/// Adds what clients look for in some errors.
pub trait ErrorDetails: Sized {
    /// Adds a header to the answer.
    fn with_header(self, name: HeaderName, value: &str) -> Self;

    /// Adds a field to the document. The value must need no escaping.
    fn with_field(self, name: &str, value: &str) -> Self {
        self.with_header(ERROR_FIELD, &format!("<{name}>{value}</{name}>"))
    }
}

impl ErrorDetails for S3Error {
    fn with_header(mut self, name: HeaderName, value: &str) -> Self {
        let mut headers = self.headers().cloned().unwrap_or_default();
        if let Ok(value) = HeaderValue::try_from(value) {
            headers.append(name, value);
        }
        self.set_headers(headers);
        self
    }
}

/// What a client is told. What is no answer to the client's doing is logged here.
pub fn s3_error(error: ObjectError) -> S3Error {
    let code = match &error {
        ObjectError::NotFound { .. } => S3ErrorCode::NoSuchKey,
        ObjectError::Exists { .. } | ObjectError::Changed { .. } => S3ErrorCode::PreconditionFailed,
        ObjectError::Contended { .. } => S3ErrorCode::SlowDown,
        ObjectError::NoTree { .. } => S3ErrorCode::NoSuchBucket,
        ObjectError::InTheWay { .. } | ObjectError::Kept { .. } => S3ErrorCode::InvalidRequest,
        ObjectError::Linked { .. } => S3ErrorCode::AccessDenied,
        ObjectError::BadKey { .. } | ObjectError::BadAttribute { .. } => {
            S3ErrorCode::InvalidArgument
        }
        ObjectError::NoUpload { .. } => S3ErrorCode::NoSuchUpload,
        ObjectError::NoPart { .. } => S3ErrorCode::InvalidPart,
        ObjectError::Failed { cause, .. } => failure_code(cause),
    };
    let is_quota = code == quota_exceeded();
    let mut told = S3Error::with_message(code, error.to_string());
    if is_quota {
        told.set_status_code(StatusCode::FORBIDDEN); // clients would repeat a server error
    }
    told
}

/// Amazon has no quotas. Ceph uses this code.
fn quota_exceeded() -> S3ErrorCode {
    S3ErrorCode::Custom("QuotaExceeded".into())
}

fn failure_code(error: &ClientError) -> S3ErrorCode {
    if error.is_retryable() {
        tracing::warn!(%error, "EggsFS does not answer");
        return S3ErrorCode::SlowDown; // clients try again after a while
    }
    if *error == ClientError::Refused(Refusal::ReadOnly) {
        return S3ErrorCode::AccessDenied;
    }
    match error.errno() {
        errno::ENOSPC => {
            tracing::warn!(%error, "EggsFS is full");
            S3ErrorCode::ServiceUnavailable
        }
        errno::EACCES | errno::EPERM => S3ErrorCode::AccessDenied,
        errno::EDQUOT => quota_exceeded(),
        errno::EBUSY => S3ErrorCode::SlowDown,
        errno::EFBIG => S3ErrorCode::EntityTooLarge,
        _other => {
            tracing::warn!(%error, "a request failed");
            S3ErrorCode::InternalError
        }
    }
}

/// The same for operations on buckets.
pub fn bucket_error(error: ObjectError) -> S3Error {
    let code = match &error {
        ObjectError::NotFound { key } => {
            let message = format!("there is no bucket '{key}'");
            return S3Error::with_message(S3ErrorCode::NoSuchBucket, message);
        }
        ObjectError::Exists { .. } => S3ErrorCode::BucketAlreadyOwnedByYou,
        ObjectError::InTheWay { key } => {
            let message = format!("the bucket '{key}' has objects, versions or open files");
            return S3Error::with_message(S3ErrorCode::BucketNotEmpty, message);
        }
        ObjectError::Kept { .. } => S3ErrorCode::BucketNotEmpty,
        ObjectError::BadKey { .. } => S3ErrorCode::InvalidBucketName,
        ObjectError::Changed { .. }
        | ObjectError::Contended { .. }
        | ObjectError::NoTree { .. }
        | ObjectError::Linked { .. }
        | ObjectError::BadAttribute { .. }
        | ObjectError::NoUpload { .. }
        | ObjectError::NoPart { .. }
        | ObjectError::Failed { .. } => return s3_error(error),
    };
    S3Error::with_message(code, error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_quota_is_no_failure_of_the_server() {
        let told = s3_error(ObjectError::Failed {
            key: "a".into(),
            cause: Refusal::QuotaExceeded.into(),
        });
        assert_eq!(told.code().as_str(), "QuotaExceeded");
        assert_eq!(told.status_code(), Some(StatusCode::FORBIDDEN));
    }
}
