//! Credentials: the role of this process and the secret that proves it.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use eggs_proto::ClientIdentity;
use eggs_proto::hello::{BadSecret, PeerRole, Secret};

use crate::encryption::{BadEncryption, Encryption};
use crate::founding_gate::FoundingGate;
use crate::identity_credential::{BadCredential, IdentityCredential};

/// A larger file is certainly something else, in bytes.
const FILE_BYTES_MAX: u64 = 8192;

/// A role and its secret. Servers derive the secrets of all clients from the cluster secret.
#[derive(Clone, Debug)]
pub struct Credentials {
    role: PeerRole,
    secret: Secret,
    /// Of a restricted client.
    identity: Option<Arc<IdentityCredential>>,
    pub(crate) encryption: Encryption,
    /// Of a server.
    pub(crate) gate: Option<FoundingGate>,
}

/// Why a secret file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// Reading the file failed.
    #[error("read secret file {path}: {source}")]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// Users other than the owner may read the file.
    #[error("secret file {path} may be read by others (mode {mode:04o}): run `chmod 600 {path}`")]
    Exposed {
        /// The file.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The file does not contain a secret.
    #[error("secret file {path}: {source}")]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The problem.
        source: BadSecret,
    },
    /// The file contains a damaged credential of an identity.
    #[error("secret file {path}: {source}")]
    Identity {
        /// The file.
        path: PathBuf,
        /// The problem.
        source: BadCredential,
    },
    /// The environment asks for an unknown kind of encryption.
    #[error("EGGS_ENCRYPTION has an unknown value: {0}")]
    Encryption(BadEncryption),
}

/// Reads a secret from a file. Fails if users other than its owner may access it.
pub fn read_secret(path: &Path) -> Result<Secret, CredentialsError> {
    secret_of(path, &read_private(path)?)
}

fn secret_of(path: &Path, text: &str) -> Result<Secret, CredentialsError> {
    Secret::from_hex(text).map_err(|source| CredentialsError::Malformed {
        path: path.to_owned(),
        source,
    })
}

/// Reads a file that only its owner may access.
fn read_private(path: &Path) -> Result<String, CredentialsError> {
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

impl Credentials {
    /// Returns server credentials. They need the cluster secret.
    pub const fn server(cluster_secret: Secret) -> Self {
        Self {
            role: PeerRole::Server,
            secret: cluster_secret,
            identity: None,
            encryption: Encryption::Network,
            gate: None,
        }
    }

    /// Returns client credentials. They need the client secret.
    pub const fn client(client_secret: Secret) -> Self {
        Self {
            role: PeerRole::Client,
            secret: client_secret,
            identity: None,
            encryption: Encryption::Network,
            gate: None,
        }
    }

    /// Returns the credentials of a restricted client.
    pub fn restricted(credential: IdentityCredential) -> Self {
        Self {
            role: PeerRole::Client,
            secret: credential.secret.clone(),
            identity: Some(Arc::new(credential)),
            encryption: Encryption::Network,
            gate: None,
        }
    }

    /// Reads the secret for `role` from a file. Fails if users other than its owner may access it.
    /// The file of a client may also contain the credential of an identity.
    ///
    /// Applies `EGGS_ENCRYPTION` of the environment: see [`Credentials::encrypting`].
    pub fn from_file(path: &Path, role: PeerRole) -> Result<Self, CredentialsError> {
        let wanted = std::env::var_os("EGGS_ENCRYPTION").map(|text| text.to_string_lossy().parse());
        let wanted = wanted.transpose().map_err(CredentialsError::Encryption)?;
        Ok(Self::read(path, role)?.encrypting(wanted.unwrap_or_default()))
    }

    /// With [`Encryption::Required`], this process opens only encrypted connections. With
    /// [`Encryption::Metadata`], block servers decide. Otherwise each server decides.
    #[must_use]
    pub const fn encrypting(mut self, encryption: Encryption) -> Self {
        self.encryption = encryption;
        self
    }

    /// Makes all connections with these credentials pass the gate.
    #[must_use]
    pub fn behind(mut self, gate: &FoundingGate) -> Self {
        self.gate = Some(gate.clone());
        self
    }

    fn read(path: &Path, role: PeerRole) -> Result<Self, CredentialsError> {
        let text = read_private(path)?;
        if role == PeerRole::Client {
            if let Some(found) = IdentityCredential::from_text(&text) {
                let path = path.to_owned();
                let credential =
                    found.map_err(|source| CredentialsError::Identity { path, source })?;
                return Ok(Self::restricted(credential));
            }
        }
        let secret = secret_of(path, &text)?;
        Ok(match role {
            PeerRole::Client => Self::client(secret),
            PeerRole::Server => Self::server(secret),
        })
    }

    /// Returns the credential of a restricted client; `None` for all others.
    pub fn identity(&self) -> Option<&IdentityCredential> {
        self.identity.as_deref()
    }

    /// Returns the role that these credentials prove.
    pub const fn role(&self) -> PeerRole {
        self.role
    }

    /// Returns the id of the cluster, derived from its secret; `None` for clients.
    pub fn cluster_id(&self) -> Option<u64> {
        match self.role {
            PeerRole::Server => Some(self.secret.cluster_id()),
            PeerRole::Client => None,
        }
    }

    /// Returns the secret that a peer of this role must prove, if this process knows it.
    pub(crate) fn secret_of(&self, role: PeerRole) -> Option<Secret> {
        match (self.role, role) {
            (PeerRole::Server, PeerRole::Client) => Some(self.secret.derive_client()),
            (PeerRole::Server, PeerRole::Server) | (PeerRole::Client, PeerRole::Client) => {
                Some(self.secret.clone())
            }
            (PeerRole::Client, PeerRole::Server) => None,
        }
    }

    /// Returns the secret that a restricted client must prove, if this process knows it.
    pub(crate) fn secret_of_identity(&self, identity: &ClientIdentity) -> Option<Secret> {
        match self.role {
            PeerRole::Server => Some(self.secret.derive_identity(identity)),
            PeerRole::Client => None,
        }
    }

    /// Returns the secret that proves the role. It must not be printed or sent.
    pub const fn own_secret(&self) -> &Secret {
        &self.secret
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    fn file(text: &str, mode: u32) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        std::fs::set_permissions(file.path(), std::fs::Permissions::from_mode(mode)).unwrap();
        file
    }

    #[test]
    fn a_private_file_is_read() {
        let good = file(&Secret::new([7; 32]).to_hex(), 0o600);
        let read = Credentials::from_file(good.path(), PeerRole::Server).unwrap();
        assert_eq!(read.role(), PeerRole::Server);
    }

    #[test]
    fn only_clients_take_the_credential_of_an_identity() {
        let credential = crate::identity_credential::tests::credential();
        let file = file(&credential.to_text(), 0o600);
        let read = Credentials::from_file(file.path(), PeerRole::Client).unwrap();
        assert_eq!(read.identity().unwrap().identity, credential.identity);
        let server = Credentials::from_file(file.path(), PeerRole::Server);
        assert!(matches!(server, Err(CredentialsError::Malformed { .. })));
    }

    #[test]
    fn a_file_that_others_may_read_is_refused_with_the_remedy() {
        for mode in [0o640, 0o604, 0o644, 0o620] {
            let exposed = file(&Secret::new([7; 32]).to_hex(), mode);
            let error = Credentials::from_file(exposed.path(), PeerRole::Client).unwrap_err();
            assert!(error.to_string().contains("run `chmod 600 "), "{error}");
        }
    }

    #[test]
    fn missing_and_malformed_files_say_so() {
        let missing = Credentials::from_file(Path::new("/nonexistent"), PeerRole::Client);
        assert!(matches!(missing, Err(CredentialsError::Read { .. })));
        let short = file("abcd", 0o600);
        let malformed = Credentials::from_file(short.path(), PeerRole::Client);
        assert!(matches!(malformed, Err(CredentialsError::Malformed { .. })));
    }
}
