//! A secret file: a comment and some blocks of PEM. `openssl x509 -text -in FILE` reads it.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::Path;

use eggs_proto::authority::{PrivateKey, SignedCertificate};
use eggs_proto::{decode, encode};
use pem::{EncodeConfig, LineEnding, Pem};

use super::{BadCredential, CertifiedKey, CredentialsError};

/// A larger file is certainly something else, in bytes. The longest list of revocations fits.
const FILE_BYTES_MAX: u64 = 4 << 20;

const KEY: &str = "PRIVATE KEY";
const CERTIFICATE: &str = "CERTIFICATE";
const TRUST: &str = "EGGSFS TRUST";
const AUTHORITY_KEY: &str = "EGGSFS AUTHORITY KEY";

/// What happens to a file that a credential is written to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExistingFile {
    /// It must not exist.
    Refuse,
    /// It is replaced. It keeps its owner, and symbolic links to it stay.
    Replace,
}

impl CertifiedKey {
    /// Reads a secret file. Fails if users other than its owner may access it.
    pub fn read_file(path: &Path) -> Result<Self, CredentialsError> {
        Self::parse_file(path, &read_private(path)?)
    }

    pub(super) fn parse_file(path: &Path, text: &str) -> Result<Self, CredentialsError> {
        Self::from_text(text).map_err(|problem| problem.in_file(path))
    }

    /// Writes a secret file for its owner alone, atomically and durably.
    pub fn write_file(&self, path: &Path, existing: ExistingFile) -> io::Result<()> {
        let path = fs::canonicalize(path).or_else(|_| std::path::absolute(path))?;
        let dir = path.parent().ok_or(io::ErrorKind::IsADirectory)?;
        let mut new = tempfile::NamedTempFile::new_in(dir)?;
        new.write_all(self.to_text().as_bytes())?;
        if let Ok(old) = fs::metadata(&path)
            && old.uid() != new.as_file().metadata()?.uid()
        {
            fchown(&new, Some(old.uid()), Some(old.gid()))?;
        }
        new.as_file().sync_all()?;
        match existing {
            ExistingFile::Refuse => new.persist_noclobber(&path)?,
            ExistingFile::Replace => new.persist(&path)?,
        };
        File::open(dir)?.sync_all()
    }

    /// Returns the content of a secret file, private key included.
    pub fn to_text(&self) -> String {
        let SignedCertificate {
            certificate,
            trust,
            authority_key,
        } = &self.signed;
        let mut blocks = vec![
            Pem::new(KEY, &self.key.0[..]),
            Pem::new(CERTIFICATE, &certificate[..]),
            Pem::new(TRUST, encode(trust)),
        ];
        blocks.extend(
            authority_key
                .iter()
                .map(|key| Pem::new(AUTHORITY_KEY, &key.0[..])),
        );
        let blocks =
            pem::encode_many_config(&blocks, EncodeConfig::new().set_line_ending(LineEnding::LF));
        format!("# EggsFS credential: see `eggscli access secret show`. Keep it secret.\n{blocks}")
    }

    /// Parses the content of a secret file.
    pub fn from_text(text: &str) -> Result<Self, BadCredential> {
        let blocks = pem::parse_many(text).map_err(|_| BadCredential::Damaged)?;
        let find = |tag| {
            let block = blocks.iter().find(|block| block.tag() == tag);
            block
                .map(|block| block.contents().to_vec())
                .ok_or(BadCredential::Damaged)
        };
        let signed = SignedCertificate {
            certificate: find(CERTIFICATE)?,
            trust: decode(&find(TRUST)?).map_err(|_| BadCredential::Damaged)?,
            authority_key: find(AUTHORITY_KEY).ok().map(PrivateKey),
        };
        let read = Self::from_parts(PrivateKey(find(KEY)?), signed)?;
        let is_whole = read.claims().subject.is_authority() == read.signed.authority_key.is_some();
        is_whole.then_some(read).ok_or(BadCredential::Damaged)
    }
}

/// Reads a file that only its owner may access.
pub(super) fn read_private(path: &Path) -> Result<String, CredentialsError> {
    let failed = |source| CredentialsError::Read {
        path: path.to_owned(),
        source,
    };
    let file = File::open(path).map_err(failed)?;
    let mode = file.metadata().map_err(failed)?.mode() & 0o7777;
    if mode & 0o077 != 0 {
        return Err(CredentialsError::Exposed {
            path: path.to_owned(),
            mode,
        });
    }
    let mut text = String::new();
    file.take(FILE_BYTES_MAX)
        .read_to_string(&mut text)
        .map_err(failed)?;
    Ok(text)
}
