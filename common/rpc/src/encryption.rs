//! TLS 1.3 on connections, without certificates.
//!
//! Both sides know a secret and prove it in the [handshake](crate::handshake). So the server needs
//! no name: it makes a key when it starts, and the client accepts any key. The proofs then include
//! a value that only the two ends of one TLS session share
//! ([RFC 9266](https://www.rfc-editor.org/rfc/rfc9266)). An attacker in the middle has two
//! sessions, so its proofs do not match.

use std::fmt;
use std::io;
use std::net::IpAddr;
use std::str::FromStr;
use std::sync::{Arc, LazyLock};

use eggs_proto::MessageKind;
use eggs_proto::hello::Nonces;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ClientConfig, Resumption};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{
    CertificateDer, PrivatePkcs8KeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::server::{AlwaysResolvesServerRawPublicKeys, ServerConfig};
use rustls::sign::CertifiedKey;
use rustls::{CipherSuite, DigitallySignedStruct, SignatureScheme, version};
use tokio::io::BufReader;
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

/// Size of the buffer below TLS, in bytes. The TLS library itself reads 4 KiB at a time.
const BUFFER_BYTES: usize = 64 << 10;
/// Maximum size of encrypted data that wait for the socket, in bytes. More means fewer system
/// calls.
const SEND_BYTES_MAX: usize = 256 << 10;
/// Separates our exported values from those of other protocols.
const EXPORT_LABEL: &[u8] = b"EXPORTER-eggsfs-hello";

/// What precedes the 32 bytes of an Ed25519 key in PKCS #8
/// ([RFC 8410](https://www.rfc-editor.org/rfc/rfc8410#section-7)).
const ED25519_PREFIX: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// An encrypted connection.
pub(crate) type EncryptedStream = TlsStream<BufReader<TcpStream>>;

/// Which connections a server encrypts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Encryption {
    /// None, unless the peer requires it.
    Off,
    /// Those from other hosts, if the peer can. The kernel client cannot.
    #[default]
    Network,
    /// All. The server refuses peers that cannot. Clients can require it, too.
    Required,
    /// Like `Required`, except to block servers: there like `Off`.
    Metadata,
}

/// Not a choice of [`Encryption`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("use off, network, metadata or required")]
pub struct BadEncryption;

impl FromStr for Encryption {
    type Err = BadEncryption;

    fn from_str(text: &str) -> Result<Self, BadEncryption> {
        match text {
            "off" => Ok(Self::Off),
            "network" => Ok(Self::Network),
            "required" => Ok(Self::Required),
            "metadata" => Ok(Self::Metadata),
            _ => Err(BadEncryption),
        }
    }
}

impl fmt::Display for Encryption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Off => "off",
            Self::Network => "network",
            Self::Required => "required",
            Self::Metadata => "metadata",
        })
    }
}

/// What a server wants for one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EncryptionWish {
    Plain,
    IfPossible,
    Required,
}

impl Encryption {
    /// Returns the choice for connections that carry only messages of this kind.
    #[must_use]
    pub fn for_messages(self, kind: MessageKind) -> Self {
        match self {
            Self::Metadata if kind == MessageKind::Block => Self::Off,
            Self::Metadata => Self::Required,
            Self::Off | Self::Network | Self::Required => self,
        }
    }

    /// Returns what the server wants for a connection from `peer`.
    pub(crate) fn wish(self, peer: IpAddr) -> EncryptionWish {
        match self {
            Self::Network if !peer.to_canonical().is_loopback() => EncryptionWish::IfPossible,
            Self::Off | Self::Network => EncryptionWish::Plain,
            Self::Required | Self::Metadata => EncryptionWish::Required,
        }
    }
}

/// Starts TLS as the client.
pub(crate) async fn connect(stream: TcpStream) -> io::Result<EncryptedStream> {
    let name = ServerName::from(stream.peer_addr()?.ip());
    let stream = BufReader::with_capacity(BUFFER_BYTES, stream);
    let connecting = TlsConnector::from(CLIENT.clone()).connect(name, stream);
    let mut stream = connecting.await?;
    stream.get_mut().1.set_buffer_limit(Some(SEND_BYTES_MAX));
    Ok(stream.into())
}

/// Starts TLS as the server.
pub(crate) async fn accept(stream: TcpStream) -> io::Result<EncryptedStream> {
    let stream = BufReader::with_capacity(BUFFER_BYTES, stream);
    let accepting = TlsAcceptor::from(SERVER.clone()).accept(stream);
    let mut stream = accepting.await?;
    stream.get_mut().1.set_buffer_limit(Some(SEND_BYTES_MAX));
    Ok(stream.into())
}

/// Returns nonces that only the two ends of this TLS session know.
pub(crate) fn session_nonces(stream: &EncryptedStream, nonces: &Nonces) -> io::Result<Nonces> {
    let context = [nonces.connecting, nonces.accepting].concat();
    let context = Some(&context[..]);
    let exported = match stream {
        TlsStream::Client(stream) => {
            let session = stream.get_ref().1;
            session.export_keying_material([0; 32], EXPORT_LABEL, context)
        }
        TlsStream::Server(stream) => {
            let session = stream.get_ref().1;
            session.export_keying_material([0; 32], EXPORT_LABEL, context)
        }
    };
    let exported = exported.map_err(io::Error::other)?;
    let (connecting, accepting) = exported.split_at(16);
    let half = |bytes: &[u8]| bytes.try_into().expect("16 of 32 bytes");
    Ok(Nonces {
        connecting: half(connecting),
        accepting: half(accepting),
    })
}

static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    let mut provider = aws_lc_rs::default_provider();
    // AES-128 is as strong as the key exchange, and has 10 rounds instead of 14.
    provider
        .cipher_suites
        .sort_by_key(|suite| suite.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
    Arc::new(provider)
});

static CLIENT: LazyLock<Arc<ClientConfig>> = LazyLock::new(|| {
    let mut config = ClientConfig::builder_with_provider(PROVIDER.clone())
        .with_protocol_versions(&[&version::TLS13])
        .expect("the provider has TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyKey))
        .with_no_client_auth();
    config.resumption = Resumption::disabled();
    Arc::new(config)
});

static SERVER: LazyLock<Arc<ServerConfig>> = LazyLock::new(|| {
    let mut config = ServerConfig::builder_with_provider(PROVIDER.clone())
        .with_protocol_versions(&[&version::TLS13])
        .expect("the provider has TLS 1.3")
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(new_key())));
    config.send_tls13_tickets = 0; // sessions are not resumed
    Arc::new(config)
});

/// Makes an Ed25519 key for the life of this process.
fn new_key() -> Arc<CertifiedKey> {
    let mut key = [0; ED25519_PREFIX.len() + 32];
    let (prefix, random) = key.split_at_mut(ED25519_PREFIX.len());
    prefix.copy_from_slice(&ED25519_PREFIX);
    getrandom::fill(random).expect("the system has random numbers");
    let key = PrivatePkcs8KeyDer::from(key.to_vec()).into();
    let key = PROVIDER.key_provider.load_private_key(key);
    let key = key.expect("each 32 bytes are a private key");
    let public = key.public_key().expect("the provider knows the public key");
    let certificate = CertificateDer::from(public.to_vec());
    Arc::new(CertifiedKey::new(vec![certificate], key))
}

/// Accepts the key of any server: the handshake proves who has the session.
#[derive(Debug)]
struct AnyKey;

impl ServerCertVerifier for AnyKey {
    fn verify_server_cert(
        &self,
        _key: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _key: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        key: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let key = SubjectPublicKeyInfoDer::from(key.as_ref());
        let algorithms = &PROVIDER.signature_verification_algorithms;
        verify_tls13_signature_with_raw_key(message, &key, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }

    fn requires_raw_public_keys(&self) -> bool {
        true
    }
}
