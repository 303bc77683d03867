//! Uploads from HTML forms: <https://docs.aws.amazon.com/AmazonS3/latest/API/RESTObjectPOST.html>.

use hyper::HeaderMap;
use hyper::header::{ETAG, HeaderName, HeaderValue};
use s3s::dto::{PostObjectInput, PostObjectOutput, PutObjectInput, Tagging};
use s3s::post_policy::{PostPolicy, PostPolicyCondition};
use s3s::xml::{Deserialize as _, Deserializer};
use s3s::{S3ErrorCode, S3Result, s3_error as answer};

use super::get::VERSION_ID;
use super::tags::header_of_tags;
use crate::conditions::whole_seconds;
use crate::form_fields::{FormFields, read_fields};
use crate::object_service::S3Call;
use crate::request_rules::{check_lifetime, refuse_unknown_elements};
use crate::unsupported::{check_acl, refuse_feature};

/// The fields `x-amz-*` that the server carries out, without that prefix and without metadata.
const FIELDS: [&str; 14] = [
    "acl",
    "algorithm",
    "checksum-algorithm",
    "checksum-crc32",
    "checksum-crc32c",
    "checksum-crc64nvme",
    "checksum-sha1",
    "checksum-sha256",
    "credential",
    "date",
    "sdk-checksum-algorithm",
    "signature",
    "storage-class",
    "tagging",
];

impl S3Call {
    pub async fn post_object(&self, input: PostObjectInput) -> S3Result<PostObjectOutput> {
        let beginning = self.form.as_ref().map(|form| form.0.take_bytes());
        let fields = read_fields(&self.headers, beginning.unwrap_or_default().into()).await?;
        check_fields(&fields)?;
        let tagging = fields.get("tagging").map(|document| parse_tags(document));
        let put = PutObjectInput {
            acl: input.acl,
            body: input.body,
            bucket: input.bucket,
            bucket_key_enabled: input.bucket_key_enabled,
            cache_control: input.cache_control,
            checksum_algorithm: input.checksum_algorithm,
            content_disposition: input.content_disposition,
            content_encoding: input.content_encoding,
            content_language: input.content_language,
            content_type: input.content_type,
            expires: input.expires,
            if_match: input.if_match,
            if_none_match: input.if_none_match,
            key: input.key,
            metadata: input.metadata,
            storage_class: input.storage_class,
            tagging: tagging.transpose()?.or(input.tagging),
            ..PutObjectInput::default()
        };
        let stored = match self.store_object(put, &sums_as_headers(&fields)?).await {
            Err(error) if *error.code() == S3ErrorCode::IncompleteBody => Err(answer!(
                IncompleteBody,
                "the form is incomplete, or has a field after its file: make the file the last field"
            )),
            stored => stored,
        }?;
        // s3s writes neither header for a form.
        let e_tag = (stored.e_tag.as_ref()).map(|tag| format!("\"{}\"", tag.value()));
        let named = [(ETAG, e_tag), (VERSION_ID, stored.version_id)].into_iter();
        let named = named.filter_map(|(name, text)| Some((name, text?.parse().ok()?)));
        self.added.lock().extend(HeaderMap::from_iter(named));
        Ok(PostObjectOutput {
            e_tag: stored.e_tag,
            ..PostObjectOutput::default()
        })
    }
}

fn check_fields(fields: &FormFields) -> S3Result<()> {
    let policy = fields.get("policy").map(|it| PostPolicy::from_base64(it));
    let Some(Ok(policy)) = policy else {
        return Err(answer!(AccessDenied, "the form has no policy"));
    };
    check_lifetime(whole_seconds(&policy.expiration))?;
    let names_bucket = policy.conditions.iter().any(|it| match it {
        PostPolicyCondition::Eq { field, .. } | PostPolicyCondition::StartsWith { field, .. } => {
            field == "bucket"
        }
        PostPolicyCondition::ContentLengthRange { .. } => false,
    });
    if !names_bucket {
        return Err(answer!(AccessDenied, "the policy must name the bucket"));
    }
    for field in fields.keys() {
        let is_known = |short: &str| FIELDS.contains(&short) || short.starts_with("meta-");
        let is_unknown = field.strip_prefix("x-amz-").is_some_and(|it| !is_known(it));
        refuse_feature(is_unknown, &format!("the field '{field:.64}'"))?;
    }
    check_acl(fields.get("acl").map(String::as_str))
}

/// Turns the XML document in the field `tagging` into the text of the header `x-amz-tagging`.
fn parse_tags(document: &str) -> S3Result<String> {
    refuse_unknown_elements(document.as_bytes())?;
    let parsed = Tagging::deserialize(&mut Deserializer::new(document.as_bytes()));
    let parsed = parsed.map_err(|_| answer!(MalformedXML, "the field 'tagging' is malformed"))?;
    header_of_tags(parsed.tag_set)
}

/// The sums of the file, as a `PUT` would have them.
fn sums_as_headers(fields: &FormFields) -> S3Result<HeaderMap> {
    let is_sum = |name: &str| name == "content-md5" || name.starts_with("x-amz-checksum-");
    let sums = fields.iter().filter(|(name, _)| is_sum(name));
    sums.map(|(name, text)| {
        let header = HeaderName::try_from(name).ok();
        let header = header.zip(HeaderValue::try_from(text).ok());
        header.ok_or_else(|| answer!(InvalidDigest, "{name} is not in base64"))
    })
    .collect()
}
