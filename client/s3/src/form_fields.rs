//! The fields of an HTML form.
//!
//! s3s checks the signature of a form and the conditions of its policy. But it passes on neither
//! the policy, nor the fields that it does not know, such as `acl`. So the server keeps the
//! beginning of the body, and reads the fields again with the same parser.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::stream;
use hyper::HeaderMap;
use hyper::header::CONTENT_TYPE;
use s3s::{S3Result, s3_error as answer};
use s3s_multipart::{Boundary, Multipart, parse_content_disposition};

/// Most bytes of the fields of a form, without its file. Amazon allows 20 KB.
pub const FORM_BYTES_MAX: usize = 64 << 10;

/// The values of the fields before the file, by their names in lower case.
pub type FormFields = BTreeMap<String, String>;

/// The boundary between the fields, if a request has the content type of a form.
pub fn find_boundary(headers: &HeaderMap) -> Option<String> {
    let kind: mime::Mime = headers.get(CONTENT_TYPE)?.to_str().ok()?.parse().ok()?;
    Some(kind.get_param(mime::BOUNDARY)?.to_string())
}

/// Reads the fields from the beginning of a body.
pub async fn read_fields(headers: &HeaderMap, beginning: Bytes) -> S3Result<FormFields> {
    let fields = parse_fields(headers, beginning).await;
    fields.ok_or_else(|| {
        answer!(
            MalformedPOSTRequest,
            "a form may have each field only once, and at most 64 KiB before its file"
        )
    })
}

async fn parse_fields(headers: &HeaderMap, beginning: Bytes) -> Option<FormFields> {
    let boundary = Boundary::new(find_boundary(headers)?.as_bytes()).ok()?;
    let mut form = Multipart::new(stream::iter([Ok(beginning)]), &boundary, FORM_BYTES_MAX);
    let mut fields = FormFields::new();
    loop {
        let (mut part, mut name) = (form.next_part().await.ok()??, None);
        while let Some(header) = part.next_header().await.ok()? {
            if header.name.eq_ignore_ascii_case("content-disposition") {
                let given = parse_content_disposition(header.value)?.name?;
                name = Some(std::str::from_utf8(given).ok()?.to_ascii_lowercase());
            }
        }
        let (name, mut value) = (name?, Vec::new());
        if name == "file" {
            return Some(fields);
        }
        while let Some(bytes) = part.next_data().await.ok()? {
            value.extend_from_slice(&bytes);
        }
        if fields
            .insert(name, String::from_utf8(value).ok()?)
            .is_some()
        {
            return None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn fields_end_at_the_file_and_may_not_repeat() {
        let kind = "multipart/form-data; boundary=x".parse().unwrap();
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, kind)]);
        let read = async |names: &[&str]| {
            let field =
                |name| format!("--x\r\nContent-Disposition: form-data; name={name}\r\n\r\n1\r\n");
            let body: String = names.iter().map(field).collect();
            read_fields(&headers, body.into()).await.ok()
        };
        let expected = FormFields::from([("acl".into(), "1".into())]);
        assert_eq!(read(&["ACL", "file"]).await, Some(expected));
        assert_eq!(read(&["acl", "ACL", "file"]).await, None);
        assert_eq!(read(&["acl"]).await, None);
    }
}
