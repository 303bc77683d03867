//! The content that a client sends, checked against the sums that it sends along.
//!
//! `s3s` checks the signature of a body, and that only if the client signs bodies. The sums are up
//! to us: MD5 in a header, and those that newer clients put after the body, where they know them.

use std::io;
use std::sync::Arc;

use base64_simd::STANDARD;
use eggs_object_store::{ChecksumKind, ObjectWriter};
use futures::TryStreamExt as _;
use hyper::HeaderMap;
use parking_lot::Mutex;
use s3s::dto::StreamingBlob;
use s3s::{Body, S3Result, TrailingHeaders, s3_error as answer};

use crate::checksums::{ContentHasher, ContentSums, KINDS, kind_named, name_of};
use crate::request_rules::refuse_unknown_elements;
use crate::s3_errors::s3_error;

const CHECKSUM: &str = "x-amz-checksum-";

/// The sums that a request has, or announces for after its body.
pub struct ExpectedSums<'a> {
    headers: &'a HeaderMap,
    md5: Option<[u8; 16]>,
    kinds: Vec<ChecksumKind>,
}

fn header_of(kind: ChecksumKind) -> String {
    format!("{CHECKSUM}{}", name_of(kind).to_ascii_lowercase())
}

impl<'a> ExpectedSums<'a> {
    /// Reads `Content-MD5`, `x-amz-checksum-*` and `x-amz-trailer`.
    pub fn from_headers(headers: &'a HeaderMap) -> S3Result<Self> {
        let md5 = headers.get("content-md5").map(|sent| {
            let md5 = STANDARD.decode_to_vec(sent.as_bytes()).ok();
            let md5 = md5.and_then(|md5| md5.try_into().ok());
            md5.ok_or_else(|| answer!(InvalidDigest, "Content-MD5 is not 16 bytes in base64"))
        });
        let mut kinds = KINDS.to_vec();
        kinds.retain(|kind| headers.contains_key(header_of(*kind)));
        let later = headers.get("x-amz-trailer");
        let later = later.map(|names| String::from_utf8_lossy(names.as_bytes()).to_lowercase());
        for name in later.iter().flat_map(|names| names.split(',')) {
            kinds.push(kind_named(name.trim().trim_start_matches(CHECKSUM))?);
        }
        Ok(Self {
            headers,
            md5: md5.transpose()?,
            kinds,
        })
    }

    /// The kind of checksum that the client sends.
    pub fn kind(&self) -> Option<ChecksumKind> {
        self.kinds.first().copied()
    }

    /// Streams a body into a writer, and returns its sums if they are the expected ones. These
    /// include a checksum of the kind `also`.
    pub async fn receive_body(
        &self,
        mut body: Option<StreamingBlob>,
        trailers: Option<&TrailingHeaders>,
        also: Option<ChecksumKind>,
        writer: &mut ObjectWriter,
    ) -> S3Result<ContentSums> {
        let mut hasher = ContentHasher::new(&[self.kinds.as_slice(), also.as_slice()].concat());
        while let Some(body) = &mut body {
            let bytes = match body.try_next().await {
                Ok(Some(bytes)) => bytes,
                Ok(None) => break,
                Err(error) => {
                    tracing::debug!(%error, "a body broke off");
                    return Err(answer!(
                        IncompleteBody,
                        "the body is incomplete, or its signature is wrong"
                    ));
                }
            };
            hasher.update(&bytes);
            writer.write(&bytes).await.map_err(s3_error)?;
        }
        // s3s does not compare a body in chunks with its announced length.
        let announced = self.headers.get("x-amz-decoded-content-length");
        if announced.is_some_and(|bytes| *bytes != writer.len().to_string()) {
            return Err(answer!(
                IncompleteBody,
                "x-amz-decoded-content-length is not the length of the body"
            ));
        }
        let sums = hasher.finish();
        self.check_sums(&sums, trailers)?;
        Ok(sums)
    }

    fn check_sums(&self, sums: &ContentSums, trailers: Option<&TrailingHeaders>) -> S3Result<()> {
        if self.md5.is_some_and(|sent| sent != sums.md5) {
            return Err(answer!(BadDigest, "Content-MD5 does not match the body"));
        }
        for kind in &self.kinds {
            let name = header_of(*kind);
            let matches =
                |all: &HeaderMap| all.get(&name).map(|sent| sent == sums.to_base64(*kind));
            let after = trailers.and_then(|trailers| trailers.read(matches).flatten());
            if matches(self.headers).or(after) != Some(true) {
                return Err(answer!(BadDigest, "{name} does not match the body"));
            }
        }
        Ok(())
    }
}

/// A copy of the beginning of a body, which s3s reads before an operation sees the request.
#[derive(Clone, Default)]
pub struct BodyCopy(Arc<Mutex<Vec<u8>>>);

/// An XML document. s3s limits its size.
#[derive(Clone)]
pub struct SentDocument(pub BodyCopy);

/// The fields of an HTML form, and the beginning of its file.
#[derive(Clone)]
pub struct SentForm(pub BodyCopy);

impl BodyCopy {
    /// Returns a body that has the same bytes, and copies the first ones on their way.
    pub fn tee_body(body: Body, bytes_max: usize) -> (Self, Body) {
        let copy = Self::default();
        let (seen, mut room) = (copy.0.clone(), bytes_max);
        let body = body.map_err(io::Error::other).inspect_ok(move |bytes| {
            let kept = &bytes[..room.min(bytes.len())];
            room -= kept.len();
            seen.lock().extend_from_slice(kept);
        });
        (copy, StreamingBlob::wrap(body).into())
    }

    /// Takes what s3s has read so far.
    pub fn take_bytes(&self) -> Vec<u8> {
        std::mem::take(&mut *self.0.lock())
    }
}

impl SentDocument {
    /// Refuses a document that has changed on its way, or that s3s has read only in part.
    pub fn check_integrity(&self, headers: &HeaderMap) -> S3Result<()> {
        let document = self.0.take_bytes();
        let expected = ExpectedSums::from_headers(headers)?;
        let mut hasher = ContentHasher::new(&expected.kinds);
        hasher.update(&document);
        expected.check_sums(&hasher.finish(), None)?;
        refuse_unknown_elements(&document)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn check(headers: &[(&'static str, &str)]) -> Result<(), String> {
        let headers = headers.iter();
        let headers = headers.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        let (copy, body) = BodyCopy::tee_body("hello".to_owned().into(), 5);
        assert_eq!(body.try_collect::<Vec<_>>().await.unwrap(), ["hello"]);
        let checked = SentDocument(copy).check_integrity(&headers.collect());
        checked.map_err(|error| error.code().as_str().to_owned())
    }

    #[tokio::test]
    async fn a_body_is_accepted_only_if_its_sums_are_right() {
        let right = [
            ("content-md5", "XUFAKrxLKna5cZ2REBfFkg=="),
            ("x-amz-checksum-crc32", "NhCmhg=="),
            ("x-amz-checksum-sha1", "qvTGHdzF6KLavt4PO0gs2a6pQ00="),
        ];
        assert_eq!(check(&right).await, Ok(()));
        assert_eq!(check(&[]).await, Ok(()));
        let wrong = [
            ("content-md5", "AAAAAAAAAAAAAAAAAAAAAA==", "BadDigest"),
            ("content-md5", "AAAAAA==", "InvalidDigest"),
            ("x-amz-checksum-crc32", "AAAAAA==", "BadDigest"),
            ("x-amz-trailer", "x-amz-checksum-crc32", "BadDigest"),
            ("x-amz-trailer", "x-amz-checksum-sha512", "NotImplemented"),
        ];
        for (name, value, code) in wrong {
            assert_eq!(check(&[(name, value)]).await, Err(code.into()), "{name}");
        }
    }
}
