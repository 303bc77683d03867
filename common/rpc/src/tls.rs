//! Mutual TLS 1.3 with the certificates of the cluster's authority.
//!
//! `rustls` verifies chains, key usages and signatures, but as of 1970. A host with a wrong clock
//! learns the date through these connections (ADR 69). [`crate::Credentials::check_peer`] checks
//! the expiry right after the handshake.

use std::io;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use eggs_proto::authority::{PrivateKey, SignedCertificate};
use rustls::client::{ClientConfig, Resumption};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ServerConfig, WebPkiClientVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::time_provider::TimeProvider;
use rustls::{RootCertStore, version};
use tokio::io::BufReader;
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use crate::credentials::x509::SERVER_NAME;

/// Size of the buffer below TLS, in bytes. The TLS library itself reads 4 KiB at a time.
const BUFFER_BYTES: usize = 64 << 10;
/// Maximum size of encrypted data that wait for the socket, in bytes. More means fewer system
/// calls.
const SEND_BYTES_MAX: usize = 256 << 10;
const EPOCH: UnixTime = UnixTime::since_unix_epoch(Duration::ZERO);

pub(crate) type EncryptedStream = TlsStream<BufReader<TcpStream>>;

static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    Arc::new(CryptoProvider {
        // AES-128 is as strong as the keys, and each kernel with TLS has it.
        cipher_suites: vec![aws_lc_rs::cipher_suite::TLS13_AES_128_GCM_SHA256],
        ..aws_lc_rs::default_provider()
    })
});

#[derive(Debug)]
struct EpochClock;

impl TimeProvider for EpochClock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(EPOCH)
    }
}

/// Both sides of TLS for one credential.
#[derive(Debug)]
pub(crate) struct TlsConfigs {
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
    verifier: Arc<dyn ClientCertVerifier>,
}

impl TlsConfigs {
    /// Returns `None` unless the key, the certificate and the authority fit together.
    pub(crate) fn new(key: &PrivateKey, signed: &SignedCertificate) -> Option<Self> {
        let trust = &signed.trust;
        let mut roots = RootCertStore::empty();
        for root in [&trust.current].into_iter().chain(&trust.previous) {
            roots.add(root[..].into()).ok()?;
        }
        let roots = Arc::new(roots);
        let chain = [&signed.certificate]
            .into_iter()
            .chain(&trust.cross_certificate);
        let chain: Vec<CertificateDer<'_>> = chain.map(|der| der.clone().into()).collect();
        let key = PrivatePkcs8KeyDer::from(key.0.clone()).into();
        let own = rustls::sign::CertifiedKey::from_der(chain.clone(), key, &PROVIDER).ok()?;
        let own = Arc::new(SingleCertAndKey::from(own));
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), PROVIDER.clone());
        let verifier = verifier.build().ok()?;

        let mut client = ClientConfig::builder_with_details(PROVIDER.clone(), Arc::new(EpochClock))
            .with_protocol_versions(&[&version::TLS13])
            .ok()?
            .with_root_certificates(roots)
            .with_client_cert_resolver(own.clone());
        client.enable_secret_extraction = true; // for the kernel client
        let mut server = ServerConfig::builder_with_details(PROVIDER.clone(), Arc::new(EpochClock))
            .with_protocol_versions(&[&version::TLS13])
            .ok()?
            .with_client_cert_verifier(verifier.clone())
            .with_cert_resolver(own);
        // A resumed session would skip the certificates.
        client.resumption = Resumption::disabled();
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        let configs = Self {
            client: client.into(),
            server: server.into(),
            verifier,
        };
        configs.trusts_chain(&chain).then_some(configs)
    }

    /// Returns true if a trusted authority has signed the first certificate.
    pub(crate) fn trusts_chain(&self, chain: &[CertificateDer<'_>]) -> bool {
        chain.split_first().is_some_and(|(first, rest)| {
            self.verifier.verify_client_cert(first, rest, EPOCH).is_ok()
        })
    }

    /// Starts TLS as the client.
    pub(crate) async fn connect(&self, stream: TcpStream) -> io::Result<EncryptedStream> {
        let name = ServerName::try_from(SERVER_NAME).map_err(io::Error::other)?;
        let stream = BufReader::with_capacity(BUFFER_BYTES, stream);
        let mut stream = TlsConnector::from(self.client.clone())
            .connect(name, stream)
            .await?;
        stream.get_mut().1.set_buffer_limit(Some(SEND_BYTES_MAX));
        Ok(stream.into())
    }

    /// Starts TLS as the server.
    pub(crate) async fn accept(&self, stream: TcpStream) -> io::Result<EncryptedStream> {
        stream.readable().await?; // a silent peer gets no buffer
        let stream = BufReader::with_capacity(BUFFER_BYTES, stream);
        let mut stream = TlsAcceptor::from(self.server.clone())
            .accept(stream)
            .await?;
        stream.get_mut().1.set_buffer_limit(Some(SEND_BYTES_MAX));
        Ok(stream.into())
    }
}

/// Leaves TLS without a message. The peer must have sent nothing that was not read yet.
pub(crate) fn leave_tls(stream: EncryptedStream) -> io::Result<(TcpStream, rustls::Connection)> {
    let (buffered, session) = match stream {
        TlsStream::Client(stream) => {
            let (buffered, session) = stream.into_inner();
            (buffered, session.into())
        }
        TlsStream::Server(stream) => {
            let (buffered, session) = stream.into_inner();
            (buffered, session.into())
        }
    };
    if !buffered.buffer().is_empty() {
        return Err(io::Error::other("the peer sent more than its handshake"));
    }
    Ok((buffered.into_inner(), session))
}
