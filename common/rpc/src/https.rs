//! TLS 1.3 with the operator's certificate, for browsers and S3 clients. Connections within the
//! cluster need no certificates: see `encryption.rs`.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;

/// The files are read again after this time, so that a renewed certificate needs no restart.
const RELOAD: Duration = Duration::from_secs(60);
const HANDSHAKE: Duration = Duration::from_secs(10);

/// A connection after its handshake.
pub type HttpsStream<S> = tokio_rustls::server::TlsStream<S>;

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

    /// Runs the handshake, for ten seconds at most.
    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
    ) -> io::Result<HttpsStream<S>> {
        let handshake = TlsAcceptor::from(self.config()).accept(stream);
        tokio::time::timeout(HANDSHAKE, handshake).await?
    }

    fn config(&self) -> Arc<ServerConfig> {
        let (at, config) = &mut *self.loaded.lock();
        if at.elapsed() >= RELOAD {
            *at = Instant::now();
            match read_config(&self.certificate, &self.key) {
                Ok(new) => *config = new,
                Err(error) => tracing::warn!(%error, "the previous certificate stays in use"),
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
    ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
        .map(Arc::new)
        .map_err(|error| {
            io::Error::other(format!(
                "{chain_name} has no certificate for {key_name}: {error}"
            ))
        })
}
