//! The file with the access keys.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use s3s::auth::SecretKey;
use serde::Deserialize;

/// Largest file that is read, in bytes.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// An access key as it is written down.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct AccessEntry {
    /// What clients call the access key id.
    pub id: String,
    pub secret: SecretKey,
    /// The directory below that of the server whose directories are the buckets of this key; empty
    /// for that of the server.
    #[serde(default)]
    pub root: String,
    /// Whether requests with it may only read.
    #[serde(default)]
    pub read_only: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct AccessFile {
    pub key: Vec<AccessEntry>,
    /// The buckets of the server's directory whose objects any client may list and read.
    pub public_buckets: Vec<String>,
}

/// The access keys cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum AccessFileError {
    /// The file cannot be read.
    #[error("read the access keys in {}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("{} has mode {mode:o}, so others may read the secrets in it: chmod 600 it", path.display())]
    Exposed { path: PathBuf, mode: u32 },
    /// It is not what docs/use/s3.md describes. The source is left out: it could show a secret.
    #[error(
        "line {line} of {} is invalid: a [[key]] has an id and a secret, and may have a root and read-only; public-buckets comes before the keys",
        path.display()
    )]
    Malformed { path: PathBuf, line: usize },
}

pub fn read(path: &Path) -> Result<AccessFile, AccessFileError> {
    let failed = |source| AccessFileError::Read {
        path: path.to_owned(),
        source,
    };
    let file = File::open(path).map_err(failed)?;
    let mode = file.metadata().map_err(failed)?.mode() & 0o7777;
    if mode & 0o077 != 0 {
        let path = path.to_owned();
        return Err(AccessFileError::Exposed { path, mode });
    }
    let mut text = String::new();
    let mut file = file.take(FILE_BYTES_MAX);
    file.read_to_string(&mut text).map_err(failed)?;
    parse(&text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start));
        AccessFileError::Malformed {
            path: path.to_owned(),
            line: before.unwrap_or_default().split('\n').count(),
        }
    })
}

fn parse(text: &str) -> Result<AccessFile, toml::de::Error> {
    toml::from_str(text)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    const TEXT: &str = r#"
        [[key]]
        id = "writer"
        secret = "one"

        [[key]]
        id = "reader"
        secret = "two"
        root = "public"
        read-only = true
    "#;

    #[test]
    fn keys_have_a_place_and_rights() {
        let keys = parse(TEXT).unwrap().key;
        let shown: Vec<_> = keys
            .iter()
            .map(|key| (&*key.id, &*key.root, key.read_only))
            .collect();
        assert_eq!(shown, [("writer", "", false), ("reader", "public", true)]);
        assert!(
            parse(&TEXT.replace("read-only", "readonly")).is_err(),
            "a typo gives no rights"
        );
    }

    #[test]
    fn a_file_that_others_may_read_is_refused_and_no_error_shows_a_secret() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "[[key]]\nid = \"a\"\nread-only = \"hidden\"").unwrap();
        let open = |mode| {
            let mode = std::fs::Permissions::from_mode(mode);
            std::fs::set_permissions(file.path(), mode).unwrap();
            read(file.path()).unwrap_err()
        };
        assert!(matches!(
            open(0o640),
            AccessFileError::Exposed { mode: 0o640, .. }
        ));
        let malformed = open(0o600);
        assert!(matches!(
            malformed,
            AccessFileError::Malformed { line: 3, .. }
        ));
        assert!(!format!("{malformed:?} {malformed}").contains("hidden"));
    }
}
