//! The key of a bucket: an [age](https://age-encryption.org/v1) identity.
//!
//! age hides content, but all who know the public key can write it. So each hash in a bucket is
//! keyed with a secret that derives from the identity. That proves who wrote the content, and keeps
//! a reader of the bucket from testing for known files.

#![expect(
    deprecated,
    reason = "age prefers post-quantum keys, but existing buckets and release 0.3.0 have X25519 keys"
)]

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;

use age::secrecy::{ExposeSecret as _, SecretString};
use age::x25519::Identity;
use bytes::Bytes;

use crate::error::MirrorError;

const FILE_BYTES_MAX: u64 = 64 << 10;
const HASH_CONTEXT: &str = "EggsFS mirror format 2 hash key";

/// What a hash stands for. No hash is valid for two purposes.
#[derive(Clone, Copy)]
pub(super) enum HashPurpose {
    Blob = 0,
    Record = 1,
    KeyCheck = 2,
}

/// Encrypts and authenticates the objects of a bucket.
pub struct BucketKey {
    identity: Option<Identity>,
    hash_key: [u8; 32],
}

impl BucketKey {
    /// For a bucket without encryption. Hashes still detect damage.
    pub fn unencrypted() -> Self {
        Self {
            identity: None,
            hash_key: blake3::derive_key(HASH_CONTEXT, b""),
        }
    }

    pub(super) fn of_identity(identity: Identity) -> Self {
        let secret = identity.to_string();
        Self {
            hash_key: blake3::derive_key(HASH_CONTEXT, secret.expose_secret().as_bytes()),
            identity: Some(identity),
        }
    }

    /// Reads a file with one identity, as [`Self::create_file`] and `age-keygen` write it.
    pub fn read_file(path: &Path) -> Result<Self, MirrorError> {
        let failed = |error: std::io::Error| key_file_error(path, error);
        let file = File::open(path).map_err(failed)?;
        if file.metadata().map_err(failed)?.mode() & 0o077 != 0 {
            return Err(key_file_error(
                path,
                "other users may access it; run `chmod 600` on it",
            ));
        }
        let mut text = String::new();
        file.take(FILE_BYTES_MAX)
            .read_to_string(&mut text)
            .map_err(failed)?;
        let text = SecretString::from(text);
        let lines = text.expose_secret().lines().map(str::trim);
        let mut keys = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
        match (keys.next().map(str::parse), keys.next()) {
            (Some(Ok(identity)), None) => Ok(Self::of_identity(identity)),
            _ => Err(key_file_error(
                path,
                "it must have one age identity; `eggscli mirror keygen` writes such a file",
            )),
        }
    }

    /// Writes a new identity to a new file that only its owner can read.
    pub fn create_file(path: &Path) -> Result<(), MirrorError> {
        let write = || {
            let mut file = File::options()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(path)?;
            writeln!(file, "{}", Identity::generate().to_string().expose_secret())?;
            file.sync_all()?;
            let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
            File::open(dir.unwrap_or(Path::new(".")))?.sync_all()
        };
        write().map_err(|error| key_file_error(path, format!("{error}; name a new file")))
    }

    pub(super) const fn encrypts(&self) -> bool {
        self.identity.is_some()
    }

    pub(super) fn hash_bytes(&self, purpose: HashPurpose, bytes: &[u8]) -> blake3::Hash {
        let mut hasher = blake3::Hasher::new_keyed(&self.hash_key);
        hasher.update(bytes).update(&[purpose as u8]).finalize()
    }

    pub(super) fn seal_bytes(&self, plain: Bytes) -> Bytes {
        let Some(identity) = &self.identity else {
            return plain;
        };
        let sealed = age::encrypt(&identity.to_public(), &plain);
        sealed
            .expect("age can always encrypt into memory for an X25519 key")
            .into()
    }

    /// Returns `None` if the bytes are damaged, or are for another key.
    pub(super) fn unseal_bytes(&self, sealed: Bytes) -> Option<Bytes> {
        match &self.identity {
            Some(identity) => age::decrypt(identity, &sealed).ok().map(Bytes::from),
            None => Some(sealed),
        }
    }
}

fn key_file_error(path: &Path, problem: impl ToString) -> MirrorError {
    MirrorError::KeyFile {
        path: path.display().to_string(),
        problem: problem.to_string(),
    }
}
