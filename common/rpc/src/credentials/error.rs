//! Why a credential cannot be used.

use std::io;
use std::path::{Path, PathBuf};

/// Why a secret file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    #[error("read secret file {path}: {source}")]
    Read { path: PathBuf, source: io::Error },
    /// Users other than the owner may read the file.
    #[error("secret file {path} may be read by others (mode {mode:04o}): run `chmod 600 {path}`")]
    Exposed { path: PathBuf, mode: u32 },
    /// The file does not contain the credential that is needed.
    #[error("secret file {path}: {problem}")]
    Malformed {
        path: PathBuf,
        problem: BadCredential,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadCredential {
    /// It cannot be parsed, or its parts do not fit together.
    #[error("this is no credential of EggsFS, or it is damaged: ask the operator for a new one")]
    Damaged,
    /// It cannot sign.
    #[error("only the cluster secret can issue credentials")]
    NoAuthority,
    #[error("this is the credential of {found}, but {needed} is needed")]
    OtherSubject {
        /// The name in the certificate.
        found: String,
        needed: String,
    },
    /// The library has refused a key or a certificate.
    #[error("cannot make a certificate: {0}")]
    Signing(String),
}

impl BadCredential {
    pub(super) fn in_file(self, path: &Path) -> CredentialsError {
        CredentialsError::Malformed {
            path: path.to_owned(),
            problem: self,
        }
    }
}

impl From<rcgen::Error> for BadCredential {
    fn from(error: rcgen::Error) -> Self {
        Self::Signing(error.to_string())
    }
}
