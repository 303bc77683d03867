//! Paths in JSON. Names are bytes, so paths are percent-encoded text, as in a URL.

use eggs_client::{Client, FollowLast};
use eggs_proto::{InodeId, Name};
use percent_encoding::percent_decode_str;
use serde::Deserialize;

use crate::answer::ApiError;

/// Longest path, in bytes. It is that of Linux.
const PATH_BYTES_MAX: usize = 4096;

/// The query of a request about one path.
#[derive(Deserialize)]
pub(crate) struct PathQuery {
    pub(crate) path: String,
}

pub(crate) async fn resolve_directory(client: &Client, path: &str) -> Result<InodeId, ApiError> {
    require_directory(client.resolve(decode(path)?, FollowLast::Yes).await?.inode)
}

pub(crate) fn require_directory(inode: InodeId) -> Result<InodeId, ApiError> {
    let dir = inode.is_directory().then_some(inode);
    dir.ok_or_else(|| ApiError::bad_request("the path is not a directory"))
}

/// Decodes a path that begins with `/`.
pub(crate) fn decode(path: &str) -> Result<Vec<u8>, ApiError> {
    let bytes: Vec<u8> = percent_decode_str(path).collect();
    if !bytes.starts_with(b"/") || bytes.len() > PATH_BYTES_MAX || bytes.contains(&0) {
        let message = "the path must begin with `/` and have at most 4096 bytes";
        return Err(ApiError::bad_request(message));
    }
    Ok(bytes)
}

/// Encodes a name as a part of a path.
pub(crate) fn encode(name: &Name) -> String {
    eggs_admin::format::encode_path(name.as_bytes())
}

pub(crate) fn show_name(name: &[u8]) -> String {
    String::from_utf8_lossy(name).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_round_trips() {
        let all: Vec<u8> = (1..=255).filter(|byte| *byte != b'/').collect();
        for part in all.chunks(200) {
            let name = Name::new(part).unwrap();
            let encoded = encode(&name);
            assert!(encoded.is_ascii() && !encoded.contains(['/', '?', '#', '&', '"']));
            assert_eq!(&decode(&format!("/{encoded}")).unwrap()[1..], part);
        }
    }

    #[test]
    fn malformed_paths_are_refused() {
        let long = format!("/{}", "x".repeat(PATH_BYTES_MAX));
        for bad in ["", "relative", "%2", "/a%00b", &long] {
            assert!(decode(bad).is_err(), "{bad}");
        }
    }
}
