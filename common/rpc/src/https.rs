//! TLS 1.3 and 1.2 for browsers and S3 clients, with the operator's or a self-signed certificate.
//!
//! The authority of the cluster signs neither: a browser that trusted it would accept its
//! certificates for any site.

use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair, SanType};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;

/// The files are read again after this time, so that a renewed certificate needs no restart.
const RELOAD: Duration = Duration::from_secs(5);
const HANDSHAKE: Duration = Duration::from_secs(10);

/// A self-signed certificate with an ECDSA P-256 key. It does not expire, and is no authority.
pub struct SelfSignedCertificate {
    /// The certificate, as PEM.
    pub certificate: String,
    /// Its private key, as PEM.
    pub key: String,
}

impl SelfSignedCertificate {
    /// Makes a certificate for a server at this address.
    pub fn generate(name: &str, address: IpAddr) -> io::Result<Self> {
        let key =
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(io::Error::other)?;
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.subject_alt_names = vec![SanType::IpAddress(address)];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        Ok(Self {
            certificate: params.self_signed(&key).map_err(io::Error::other)?.pem(),
            key: key.serialize_pem(),
        })
    }
}

/// Accepts TLS connections with a certificate from files.
#[derive(Debug)]
pub struct HttpsAcceptor {
    certificate: PathBuf,
    key: PathBuf,
    loaded: Mutex<(Instant, Arc<ServerConfig>)>,
}

impl HttpsAcceptor {
    /// Reads a chain of certificates and its private key, both as PEM. The error names the file.
    pub fn load(certificate: &Path, key: &Path) -> io::Result<Self> {
        Ok(Self {
            loaded: Mutex::new((Instant::now(), read_config(certificate, key)?)),
            certificate: certificate.into(),
            key: key.into(),
        })
    }

    /// The SHA-256 fingerprint of the certificate in the file, as `openssl x509` prints it.
    pub fn fingerprint(&self) -> io::Result<String> {
        let first = CertificateDer::from_pem_file(&self.certificate).map_err(io::Error::other)?;
        let hash: [u8; 32] = Sha256::digest(&first).into();
        Ok(hash.map(|byte| format!("{byte:02X}")).join(":"))
    }

    /// Runs the handshake, for ten seconds at most.
    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
    ) -> io::Result<tokio_rustls::server::TlsStream<S>> {
        let handshake = TlsAcceptor::from(self.current_config()).accept(stream);
        tokio::time::timeout(HANDSHAKE, handshake).await?
    }

    fn current_config(&self) -> Arc<ServerConfig> {
        let (at, config) = &mut *self.loaded.lock();
        if at.elapsed() >= RELOAD {
            *at = Instant::now();
            match read_config(&self.certificate, &self.key) {
                Ok(new) => *config = new,
                Err(error) => {
                    tracing::warn!(%error, "cannot reload the TLS certificate; the previous one stays in use")
                }
            }
        }
        config.clone()
    }
}

fn read_config(certificate: &Path, key: &Path) -> io::Result<Arc<ServerConfig>> {
    let (chain_name, key_name) = (certificate.display(), key.display());
    let chain: Vec<_> = CertificateDer::pem_file_iter(certificate)
        .and_then(Iterator::collect)
        .map_err(|error| io::Error::other(format!("read the certificate {chain_name}: {error}")))?;
    let key = PrivateKeyDer::from_pem_file(key)
        .map_err(|error| io::Error::other(format!("read the private key {key_name}: {error}")))?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    // Older SDKs need TLS 1.2. rustls has only its ciphers with forward secrecy and AEAD.
    ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13, &rustls::version::TLS12])
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
        .map(Arc::new)
        .map_err(|error| {
            io::Error::other(format!(
                "{chain_name} has no certificate for {key_name}: {error}"
            ))
        })
}
