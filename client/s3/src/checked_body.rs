//! The content that a client sends, checked against the sums that it sends along.
//!
//! `s3s` checks the signature of a body, and that only if the client signs bodies. The sums are up
//! to us: MD5 in a header, and those that newer clients put after the body, where they know them.

use std::time::Duration;

use base64_simd::STANDARD;
use bytes::Bytes;
use futures::TryStreamExt as _;
use hyper::HeaderMap;
use s3s::checksum::ChecksumHasher;
use s3s::crypto::{Checksum as _, Crc32, Crc32c, Crc64Nvme, Md5, Sha1, Sha256};
use s3s::dto::{Checksum, StreamingBlob};
use s3s::{S3Result, TrailingHeaders, s3_error};
use tokio::time::timeout;

/// How long a client may pause within a body.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// Finds a sum among those that were computed.
type FindSum = fn(&Checksum) -> Option<&String>;

/// The sums that may come with a body.
const SUMS: [(&str, FindSum); 5] = [
    ("x-amz-checksum-crc32", |sums| sums.checksum_crc32.as_ref()),
    ("x-amz-checksum-crc32c", |sums| {
        sums.checksum_crc32c.as_ref()
    }),
    ("x-amz-checksum-crc64nvme", |sums| {
        sums.checksum_crc64nvme.as_ref()
    }),
    ("x-amz-checksum-sha1", |sums| sums.checksum_sha1.as_ref()),
    ("x-amz-checksum-sha256", |sums| {
        sums.checksum_sha256.as_ref()
    }),
];

/// A body being read.
pub struct CheckedBody {
    body: Option<StreamingBlob>,
    /// The sums as they came before the body.
    headers: HeaderMap,
    trailers: Option<TrailingHeaders>,
    sums: ChecksumHasher,
    md5: Option<Md5>,
    /// The sums that were right, after the end. Clients expect them in the answer.
    pub verified: Checksum,
}

impl CheckedBody {
    /// Reads the body of a request with these headers.
    pub fn new(
        body: Option<StreamingBlob>,
        headers: HeaderMap,
        trailers: Option<TrailingHeaders>,
    ) -> Self {
        let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
        let later = text("x-amz-trailer")
            .unwrap_or_default()
            .to_ascii_lowercase();
        let later: Vec<&str> = later.split(',').map(str::trim).collect();
        let comes = |name| headers.contains_key(name) || later.contains(&name);
        let sums = ChecksumHasher {
            crc32: comes("x-amz-checksum-crc32").then(Crc32::new),
            crc32c: comes("x-amz-checksum-crc32c").then(Crc32c::new),
            crc64nvme: comes("x-amz-checksum-crc64nvme").then(Crc64Nvme::new),
            sha1: comes("x-amz-checksum-sha1").then(Sha1::new),
            sha256: comes("x-amz-checksum-sha256").then(Sha256::new),
        };
        let md5 = comes("content-md5").then(Md5::new);
        Self {
            body,
            headers,
            trailers,
            sums,
            md5,
            verified: Checksum::default(),
        }
    }

    /// The next bytes; `None` at the end, if all sums are right. An object may only be finished
    /// then.
    pub async fn next(&mut self) -> S3Result<Option<Bytes>> {
        let bytes = match &mut self.body {
            None => None,
            Some(body) => match timeout(IDLE_MAX, body.try_next()).await {
                Ok(Ok(bytes)) => bytes,
                Ok(Err(error)) => {
                    tracing::debug!(%error, "a body broke off");
                    return Err(s3_error!(
                        IncompleteBody,
                        "the body broke off or its signature is wrong"
                    ));
                }
                Err(_) => return Err(s3_error!(RequestTimeout, "the client paused for a minute")),
            },
        };
        match bytes {
            Some(bytes) => {
                self.sums.update(&bytes);
                if let Some(md5) = &mut self.md5 {
                    md5.update(&bytes);
                }
                Ok(Some(bytes))
            }
            None => self.check().map(|()| None),
        }
    }

    fn check(&mut self) -> S3Result<()> {
        let sums = std::mem::take(&mut self.sums).finalize();
        let md5 = self
            .md5
            .take()
            .map(|md5| STANDARD.encode_to_string(md5.finalize()));
        for (name, computed) in SUMS {
            self.compare(name, computed(&sums))?;
        }
        self.verified = sums;
        self.compare("content-md5", md5.as_ref())
    }

    fn compare(&self, name: &str, computed: Option<&String>) -> S3Result<()> {
        let Some(computed) = computed else {
            return Ok(());
        };
        let matches = |headers: &HeaderMap| {
            headers
                .get(name)
                .map(|sent| sent.as_bytes() == computed.as_bytes())
        };
        let after = self
            .trailers
            .as_ref()
            .and_then(|trailers| trailers.read(matches).flatten());
        match matches(&self.headers).or(after) {
            Some(true) => Ok(()),
            Some(false) | None => Err(s3_error!(BadDigest, "{name} is not that of the body")),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::stream;

    use super::*;

    async fn read(headers: &[(&'static str, &str)]) -> S3Result<Vec<u8>> {
        let pieces = ["hel", "lo"].map(|piece| Ok::<_, std::io::Error>(Bytes::from(piece)));
        let headers = headers.iter().map(|(name, value)| {
            let name = hyper::header::HeaderName::from_static(name);
            (name, value.parse().unwrap())
        });
        let body = StreamingBlob::wrap(stream::iter(pieces));
        let mut body = CheckedBody::new(Some(body), headers.collect(), None);
        let mut whole = Vec::new();
        while let Some(bytes) = body.next().await? {
            whole.extend_from_slice(&bytes);
        }
        Ok(whole)
    }

    #[tokio::test]
    async fn a_body_ends_well_only_if_its_sums_are_right() {
        let right = [
            ("content-md5", "XUFAKrxLKna5cZ2REBfFkg=="),
            ("x-amz-checksum-crc32", "NhCmhg=="),
            ("x-amz-checksum-sha1", "qvTGHdzF6KLavt4PO0gs2a6pQ00="),
        ];
        assert_eq!(read(&right).await.unwrap(), b"hello");
        assert_eq!(read(&[]).await.unwrap(), b"hello");
        for (name, _) in right {
            let wrong = read(&[(name, "AAAAAA==")]).await.unwrap_err();
            assert_eq!(wrong.code().as_str(), "BadDigest", "{name}");
        }
        let missing = read(&[("x-amz-trailer", "x-amz-checksum-crc32")]).await;
        assert!(missing.is_err(), "it was announced and did not come");
    }
}
