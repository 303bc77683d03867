//! Between the words of S3 and those of the tree.

use eggs_object_store::{
    FoundObject, ObjectProperties, ObjectTags, ObjectTree, VersionId, Versioning,
};
use eggs_proto::FileTime;
use hex_simd::AsciiCase;
use hyper::header::{HeaderName, HeaderValue};
use object_store::Attribute;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use s3s::dto::{ETag, EncodingType, Metadata, Timestamp, TimestampFormat};
use s3s::{S3Result, s3_error};

/// The MD5 sum of no bytes.
const EMPTY_MD5: &str = "d41d8cd98f00b204e9800998ecf8427e";
/// What stays as it is in a key that a client wants encoded.
const KEPT: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~')
    .remove(b'/');

#[derive(Default)]
pub struct ObjectHeaders {
    pub cache_control: Option<String>,
    pub content_disposition: Option<String>,
    pub content_encoding: Option<String>,
    pub content_language: Option<String>,
    pub content_type: Option<String>,
    pub expires: Option<String>,
    /// `x-amz-meta-*`
    pub metadata: Option<Metadata>,
}

/// Takes the [`ObjectHeaders`] out of the input of an operation that writes an object.
macro_rules! object_headers {
    ($input:ident) => {
        $crate::translate::ObjectHeaders {
            cache_control: $input.cache_control,
            content_disposition: $input.content_disposition,
            content_encoding: $input.content_encoding,
            content_language: $input.content_language,
            content_type: $input.content_type,
            expires: $input.expires,
            metadata: $input.metadata,
        }
    };
}
pub(crate) use object_headers;

impl ObjectHeaders {
    /// As the tree keeps them.
    pub fn into_properties(self, tags: ObjectTags) -> ObjectProperties {
        let encoding = self.content_encoding.as_deref().and_then(own_encoding);
        let named = [
            (Attribute::CacheControl, self.cache_control),
            (Attribute::ContentDisposition, self.content_disposition),
            (Attribute::ContentEncoding, encoding),
            (Attribute::ContentLanguage, self.content_language),
            (Attribute::ContentType, self.content_type),
        ];
        let named = named
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)));
        let metadata = self.metadata.unwrap_or_default().into_iter();
        let metadata = metadata.map(|(name, value)| (Attribute::Metadata(name.into()), value));
        ObjectProperties {
            attributes: named.chain(metadata).collect(),
            expires: self.expires,
            tags,
        }
    }

    /// As a client is told them. Leaves out what a mount has stored and no header can hold.
    pub fn from_properties(properties: &ObjectProperties) -> Self {
        let (attributes, expires) = (&properties.attributes, properties.expires.clone());
        let text = |name| {
            let text = attributes.get(&name).map(|value| value.to_string());
            text.filter(|text| HeaderValue::try_from(text).is_ok())
        };
        let metadata = attributes.iter().filter_map(|(name, value)| match name {
            Attribute::Metadata(name) if HeaderName::from_bytes(name.as_bytes()).is_ok() => {
                Some((name.to_string(), value.to_string()))
            }
            _other => None, // non-exhaustive: the others are below
        });
        Self {
            cache_control: text(Attribute::CacheControl),
            content_disposition: text(Attribute::ContentDisposition),
            content_encoding: text(Attribute::ContentEncoding),
            content_language: text(Attribute::ContentLanguage),
            content_type: text(Attribute::ContentType).or(Some("binary/octet-stream".to_owned())),
            expires: expires.filter(|text| HeaderValue::try_from(text).is_ok()),
            metadata: Some(metadata.collect()),
        }
    }
}

/// `aws-chunked` is about the way to us, not about the object.
fn own_encoding(header: &str) -> Option<String> {
    let codings = header.split(',');
    let codings: Vec<_> = codings
        .filter(|coding| !matches!(coding.trim(), "" | "aws-chunked"))
        .collect();
    (!codings.is_empty()).then(|| codings.join(",").trim().to_owned())
}

/// The ETag of a described object. Without a record it is the version, which has a `-` in it: that
/// tells clients that it is no MD5 sum.
pub fn e_tag(object: &FoundObject) -> ETag {
    let Some(record) = &object.record else {
        return ETag::Strong(match object.version.size {
            0 => EMPTY_MD5.to_owned(),
            _ => object.version.to_string(),
        });
    };
    let md5 = hex_simd::encode_to_string(record.digest.md5, AsciiCase::Lower);
    ETag::Strong(match record.digest.parts {
        0 => md5,
        parts => format!("{md5}-{parts}"),
    })
}

/// The version id of a described object. An unversioned bucket names none.
pub fn version_id(tree: &ObjectTree, object: &FoundObject) -> Option<String> {
    (tree.versioning() != Versioning::Off).then(|| VersionId::of_object(object).to_string())
}

/// The same in the answer to a write, which does not name the id `null`.
pub fn new_version_id(tree: &ObjectTree, object: &FoundObject) -> Option<String> {
    version_id(tree, object).filter(|_| VersionId::of_object(object) != VersionId::Null)
}

/// When the key of an object got its content.
pub fn last_modified(object: &FoundObject) -> Timestamp {
    timestamp(object.modified)
}

pub fn http_date(time: &Timestamp) -> String {
    let mut text = Vec::new();
    let written = time.format(TimestampFormat::HttpDate, &mut text);
    written.map_or(String::new(), |()| String::from_utf8_lossy(&text).into())
}

/// A time as S3 has it: in whole seconds, so that a listing and a header name the same one.
pub fn timestamp(FileTime(nanoseconds): FileTime) -> Timestamp {
    let time = time::OffsetDateTime::from_unix_timestamp(nanoseconds.div_euclid(1_000_000_000));
    time.unwrap_or(time::OffsetDateTime::UNIX_EPOCH).into()
}

/// A number of bytes as S3 has it.
pub fn to_size(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

/// How an answer writes keys and prefixes, which XML cannot hold in every case.
#[derive(Clone, Copy)]
pub enum KeyEncoding {
    Plain,
    Url,
}

impl KeyEncoding {
    /// The one that a request asks for.
    pub fn parse(wanted: &Option<EncodingType>) -> S3Result<Self> {
        match wanted.as_ref().map(EncodingType::as_str) {
            None | Some("") => Ok(Self::Plain),
            Some(EncodingType::URL) => Ok(Self::Url),
            Some(_) => Err(s3_error!(InvalidArgument, "encoding-type must be 'url'")),
        }
    }

    pub fn encode(self, text: String) -> String {
        match self {
            Self::Plain => text,
            Self::Url => utf8_percent_encode(&text, KEPT).to_string(),
        }
    }

    pub fn encode_optional(self, text: Option<String>) -> Option<String> {
        text.map(|text| self.encode(text))
    }
}

/// Names the place in a listing after a key.
pub fn token_of(key: &str) -> String {
    hex_simd::encode_to_string(key, AsciiCase::Lower)
}

/// The key of a place in a listing.
pub fn key_of(token: &str) -> S3Result<String> {
    let key = hex_simd::decode_to_vec(token).ok();
    key.and_then(|key| String::from_utf8(key).ok())
        .ok_or_else(|| s3_error!(InvalidArgument, "the continuation token is invalid"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_round_trip_without_aws_chunked() {
        let headers = ObjectHeaders {
            content_encoding: Some("aws-chunked, gzip".to_owned()),
            content_type: Some("text/plain".to_owned()),
            metadata: Some([("a".to_owned(), "b".to_owned())].into_iter().collect()),
            ..ObjectHeaders::default()
        };
        let back = ObjectHeaders::from_properties(&headers.into_properties(ObjectTags::new()));
        assert_eq!(back.content_encoding.as_deref(), Some("gzip"));
        assert_eq!(back.content_type.as_deref(), Some("text/plain"));
        assert_eq!(
            back.metadata.unwrap().get("a").map(String::as_str),
            Some("b")
        );
        assert_eq!(own_encoding("aws-chunked"), None);
    }

    #[test]
    fn attributes_that_no_header_can_hold_are_left_out() {
        let headers = ObjectHeaders {
            cache_control: Some("two\nlines".to_owned()),
            metadata: Some([("a b".to_owned(), "c".to_owned())].into_iter().collect()),
            ..ObjectHeaders::default()
        };
        let back = ObjectHeaders::from_properties(&headers.into_properties(ObjectTags::new()));
        assert!(back.cache_control.is_none() && back.metadata.unwrap().is_empty());
    }

    #[test]
    fn tokens_hold_any_key() {
        for key in ["", "a/b", "é\u{1}"] {
            assert_eq!(key_of(&token_of(key)).unwrap(), key);
        }
        for token in ["0", "xx", "+1", "ff"] {
            assert!(key_of(token).is_err(), "{token}");
        }
    }

    #[test]
    fn keys_are_encoded_on_demand() {
        let encode = |encoding: KeyEncoding| encoding.encode("a b/c+\u{1}".to_owned());
        assert_eq!(encode(KeyEncoding::Url), "a%20b/c%2B%01");
        assert_eq!(encode(KeyEncoding::Plain), "a b/c+\u{1}");
    }
}
