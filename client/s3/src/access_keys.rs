//! Access keys and their rights.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use eggs_object_store::{ObjectError, ObjectKey};
use parking_lot::RwLock;
use s3s::access::{S3Access, S3AccessContext};
use s3s::auth::{S3Auth, SecretKey};
use s3s::{S3Result, s3_error};

use crate::access_file::{self, AccessEntry, AccessFile, AccessFileError};
use crate::request_rules::{AccessLevel, access_level, check_expiry, refuse_unknown};

/// Time between two reads of the file with the keys.
const RELOAD: Duration = Duration::from_secs(2);
/// Shortest secret. A single signed request lets an eavesdropper try secrets offline.
const SECRET_BYTES_MIN: usize = 16;

/// Who may use the server.
pub struct AccessKeys {
    /// The access keys, by their ids.
    keys: BTreeMap<String, AccessKey>,
    public_buckets: Vec<String>,
}

struct AccessKey {
    secret: SecretKey,
    /// Where the buckets are, below the directory of the server; `None` for that one.
    root: Option<ObjectKey>,
    read_only: bool,
}

/// The list of access keys makes no sense.
#[derive(Debug, thiserror::Error)]
pub enum BadAccessKeys {
    #[error("the access key '{0}' is defined twice")]
    Twice(String),
    #[error("an access key needs an id")]
    NoId,
    /// The secret could be guessed.
    #[error(
        "the secret of the access key '{0}' has fewer than {SECRET_BYTES_MIN} bytes: make one with `openssl rand -hex 16`"
    )]
    ShortSecret(String),
    /// Not a directory below that of the server.
    #[error("the root of the access key '{id}' is not a valid path")]
    Root { id: String, source: ObjectError },
}

impl AccessKeys {
    pub fn new(file: AccessFile) -> Result<Self, BadAccessKeys> {
        let mut keys = BTreeMap::new();
        for entry in file.key {
            let AccessEntry { id, secret, .. } = entry;
            if id.is_empty() {
                return Err(BadAccessKeys::NoId);
            }
            if secret.expose().len() < SECRET_BYTES_MIN {
                return Err(BadAccessKeys::ShortSecret(id));
            }
            let root = match entry.root.trim_matches('/') {
                "" => None,
                root => Some(ObjectKey::new(root).map_err(|source| BadAccessKeys::Root {
                    id: id.clone(),
                    source,
                })?),
            };
            let key = AccessKey {
                secret,
                root,
                read_only: entry.read_only,
            };
            if keys.insert(id.clone(), key).is_some() {
                return Err(BadAccessKeys::Twice(id));
            }
        }
        Ok(Self {
            keys,
            public_buckets: file.public_buckets,
        })
    }

    /// Returns true if the server refuses every request.
    fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.public_buckets.is_empty()
    }

    /// Where the buckets of an access key are; `None` for the directory of the server, which also
    /// has the public buckets.
    pub fn root_of(&self, id: Option<&str>) -> S3Result<Option<&ObjectKey>> {
        id.map_or(Ok(None), |id| Ok(self.get(id)?.root.as_ref()))
    }

    /// One access key for each root that is not the directory of the server.
    pub fn one_for_each_root(&self) -> Vec<String> {
        let rooted = self.keys.iter();
        let rooted = rooted.filter_map(|(id, key)| Some((key.root.as_ref()?.as_str(), id.clone())));
        BTreeMap::from_iter(rooted).into_values().collect()
    }

    /// Returns true if any client may read this bucket of the server's directory.
    pub fn is_public(&self, bucket: &str) -> bool {
        self.public_buckets.iter().any(|public| public == bucket)
    }

    fn get(&self, id: &str) -> S3Result<&AccessKey> {
        let key = self.keys.get(id);
        key.ok_or_else(|| s3_error!(InvalidAccessKeyId, "there is no such access key"))
    }

    fn check_access(
        &self,
        id: Option<&str>,
        bucket: Option<&str>,
        level: AccessLevel,
    ) -> S3Result<()> {
        let is_public =
            level == AccessLevel::Public && bucket.is_some_and(|one| self.is_public(one));
        match id.map(|id| self.get(id)).transpose()? {
            None if !is_public => Err(s3_error!(AccessDenied, "the request is not signed")),
            Some(key) if key.read_only && level == AccessLevel::Write => {
                Err(s3_error!(AccessDenied, "the access key may only read"))
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// The keys that their file has now. It plays both roles of the keys in `s3s`.
#[derive(Clone)]
pub struct AccessGate(Arc<RwLock<Arc<AccessKeys>>>);

impl AccessGate {
    /// Reads the file with the keys.
    pub fn open(path: &Path) -> anyhow::Result<Self> {
        let keys = read_keys(path)?;
        anyhow::ensure!(
            !keys.is_empty(),
            "there is no access key: add a [[key]] to {}",
            path.display()
        );
        Ok(Self(Arc::new(RwLock::new(keys))))
    }

    /// The keys at this moment.
    pub fn keys(&self) -> Arc<AccessKeys> {
        self.0.read().clone()
    }

    /// Reads the file again and again. A file with a mistake leaves the keys as they are.
    pub async fn watch_file(self, path: PathBuf) {
        let mut complaint = None;
        loop {
            tokio::time::sleep(RELOAD).await;
            let (gate, path) = (self.clone(), path.clone());
            let read = tokio::task::spawn_blocking(move || gate.reload_keys(&path)).await;
            let error = read
                .ok()
                .and_then(Result::err)
                .map(|error| format!("{error:#}"));
            if error.is_some() && error != complaint {
                tracing::warn!(error, "cannot reload; the previous access keys stay in use");
            }
            complaint = error;
        }
    }

    fn reload_keys(&self, path: &Path) -> anyhow::Result<()> {
        let file = match access_file::read(path) {
            Err(AccessFileError::Read { source, .. })
                if source.kind() == std::io::ErrorKind::NotFound =>
            {
                AccessFile::default()
            }
            read => read?,
        };
        let keys = Arc::new(AccessKeys::new(file)?);
        if keys.is_empty() && !self.keys().is_empty() {
            tracing::warn!("no access key is left, so the server refuses all requests");
        }
        *self.0.write() = keys;
        Ok(())
    }
}

fn read_keys(path: &Path) -> anyhow::Result<Arc<AccessKeys>> {
    Ok(Arc::new(AccessKeys::new(access_file::read(path)?)?))
}

#[async_trait]
impl S3Auth for AccessGate {
    async fn get_secret_key(&self, id: &str) -> S3Result<SecretKey> {
        Ok(self.keys().get(id)?.secret.clone())
    }
}

#[async_trait]
impl S3Access for AccessGate {
    async fn check(&self, context: &mut S3AccessContext<'_>) -> S3Result<()> {
        let id = context.credentials().map(|signed| &*signed.access_key);
        let (operation, query) = (context.s3_op().name(), context.uri().query());
        let bucket = context.s3_path().get_bucket_name();
        let level = access_level(operation, query);
        self.keys().check_access(id, bucket, level)?;
        check_expiry(query)?;
        refuse_unknown(operation, query, context.headers())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(id: &str, root: &str, read_only: bool) -> AccessEntry {
        AccessEntry {
            id: id.to_owned(),
            secret: SecretKey::from("0123456789abcdef"),
            root: root.to_owned(),
            read_only,
        }
    }

    #[test]
    fn read_only_key_cannot_write_and_anonymous_reads_only_public_buckets() {
        let file = AccessFile {
            key: vec![entry("r", "", true), entry("w", "", false)],
            public_buckets: vec!["open".to_owned()],
        };
        let keys = AccessKeys::new(file).unwrap();
        let allowed = |id, bucket| {
            let levels = [AccessLevel::Public, AccessLevel::Read, AccessLevel::Write];
            levels.map(|level| keys.check_access(id, Some(bucket), level).is_ok())
        };
        assert_eq!(allowed(Some("w"), "data"), [true, true, true]);
        assert_eq!(allowed(Some("r"), "data"), [true, true, false]);
        assert_eq!(allowed(Some("x"), "open"), [false, false, false]);
        assert_eq!(allowed(None, "open"), [true, false, false]);
        assert_eq!(allowed(None, "data"), [false, false, false]);
    }

    #[test]
    fn a_reload_adds_and_removes_keys_unless_the_file_has_a_mistake() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let store = |id| {
            std::fs::write(
                &file,
                format!("[[key]]\nid = {id}\nsecret = '0123456789abcdef'"),
            )
            .unwrap()
        };
        store("'old'");
        let gate = AccessGate::open(file.path()).unwrap();
        let known = || ["old", "new"].map(|id| gate.keys().get(id).is_ok());
        store("without quotes");
        assert!(gate.reload_keys(file.path()).is_err());
        assert_eq!(known(), [true, false]);
        store("'new'");
        gate.reload_keys(file.path()).unwrap();
        assert_eq!(known(), [false, true]);
        std::fs::write(&file, "").unwrap();
        gate.reload_keys(file.path()).unwrap();
        assert_eq!(known(), [false, false], "the last key can be removed");
        assert!(AccessGate::open(file.path()).is_err());
        store("'new'");
        gate.reload_keys(file.path()).unwrap();
        std::fs::remove_file(&file).unwrap();
        gate.reload_keys(file.path()).unwrap();
        assert_eq!(known(), [false, false]);
    }

    #[test]
    fn invalid_key_lists_are_refused() {
        let refused = |key| {
            let public_buckets = Vec::new();
            AccessKeys::new(AccessFile {
                key,
                public_buckets,
            })
            .err()
        };
        let short = vec![AccessEntry {
            secret: SecretKey::from("0123456789abcde"),
            ..entry("a", "", true)
        }];
        assert!(matches!(
            refused(short),
            Some(BadAccessKeys::ShortSecret(_))
        ));
        let twice = vec![entry("a", "", true), entry("a", "", false)];
        assert!(matches!(refused(twice), Some(BadAccessKeys::Twice(_))));
        let outside = vec![entry("a", "../b", true)];
        assert!(matches!(refused(outside), Some(BadAccessKeys::Root { .. })));
        assert!(matches!(
            refused(vec![entry("", "", true)]),
            Some(BadAccessKeys::NoId)
        ));
    }
}
