//! Opens a connection: mutual TLS, and then the two messages of [`eggs_proto::hello`].
//!
//! **Invariant:** no byte of a peer reaches our own parsers before `rustls` has verified its
//! certificate.

use std::io;
use std::os::fd::{AsRawFd as _, RawFd};
use std::sync::Arc;

use eggs_proto::credential::CertificateClaims;
use eggs_proto::hello::{Hello, HelloWishes, PeerRole, ToldGeneration, Welcome, WireProtection};
use eggs_proto::{
    AdmissionVerdict, BadHeader, Direction, HEADER_BYTES, Header, MessageKind, PROTOCOL_VERSION,
    PROTOCOL_VERSION_MIN, TraceField, encode,
};
use rustls::pki_types::CertificateDer;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::credentials::x509::read_claims;
use crate::frame_reader::FrameReader;
use crate::generation_gate::GatePass;
use crate::tls::{self, EncryptedStream};
use crate::transport::{self, WriteSide};
use crate::{CertifiedKey, Credentials};

/// Maximum size of a handshake message, in bytes.
const MESSAGE_BYTES_MAX: u32 = 1024;
/// Maximum length of a program name, in bytes.
const PROGRAM_BYTES_MAX: usize = 64;
/// The frame format requires a deadline. Each side limits the whole handshake itself.
const DEADLINE_MS: u32 = 5_000;

/// Why a handshake failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    #[error("connection lost: {0}")]
    Io(io::Error),
    #[error("TLS failed: {0}")]
    Tls(rustls::Error),
    #[error("{0}")]
    Header(#[from] BadHeader),
    #[error("malformed handshake")]
    Malformed,
    #[error("no protocol version in common: peer speaks {min} to {max}")]
    Version { min: u8, max: u8 },
    #[error("the certificates of the two ends have different authorities")]
    Unauthorized,
    #[error("{0}")]
    NotAdmitted(AdmissionVerdict),
    #[error("the server is {name}, but {verdict}")]
    InvalidServer {
        name: String,
        verdict: AdmissionVerdict,
    },
    #[error("the two servers belong to different generations of the cluster")]
    OtherGeneration,
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> Self {
        use rustls::AlertDescription::{BadCertificate, DecryptError, UnknownCA};
        use rustls::Error::{AlertReceived, InvalidCertificate};
        match error.downcast() {
            Ok(
                InvalidCertificate(_) | AlertReceived(UnknownCA | BadCertificate | DecryptError),
            ) => Self::Unauthorized,
            Ok(other) => Self::Tls(other),
            Err(error) => Self::Io(error),
        }
    }
}

#[derive(Debug)]
pub(crate) struct PeerCertificate {
    pub(crate) claims: CertificateClaims,
    pub(crate) chain: Vec<CertificateDer<'static>>,
    /// Our own credential during the handshake.
    pub(crate) verified_by: Arc<CertifiedKey>,
}

/// A connection whose ends know each other.
pub(crate) struct TlsSession {
    /// Boxed, because it is large and moves through several futures.
    stream: Box<EncryptedStream>,
    pub(crate) peer: Arc<PeerCertificate>,
    pub(crate) protection: WireProtection,
    /// Set if this process has a gate.
    pub(crate) pass: Option<GatePass>,
}

pub(crate) struct HandshakeConnection {
    pub(crate) reader: FrameReader,
    pub(crate) writer: WriteSide,
    /// Set if this process has a gate.
    pub(crate) pass: Option<GatePass>,
}

/// An open connection that another program takes over, such as the kernel.
pub struct DetachedConnection {
    /// The socket, which blocks. Its next bytes are those of a request.
    pub socket: std::net::TcpStream,
    /// The keys of AES-128-GCM; `None` if a block server goes on in the clear.
    pub secrets: Option<rustls::ExtractedSecrets>,
}

impl TlsSession {
    pub(crate) async fn connect(
        stream: TcpStream,
        credentials: &Credentials,
        program: &str,
        wishes: HelloWishes,
    ) -> Result<Self, HandshakeError> {
        let own = credentials.current();
        let mut session = Self::new(Box::pin(own.tls.connect(stream)).await?, &own)?;
        let server = session.peer.clone();
        let verdict = credentials.check_peer(&server.claims);
        if verdict != AdmissionVerdict::Accepted {
            let name = server.claims.subject.to_string();
            return Err(HandshakeError::InvalidServer { name, verdict });
        }
        let gate = credentials.gate.as_ref();
        let hello = Hello {
            version_min: PROTOCOL_VERSION_MIN,
            version_max: PROTOCOL_VERSION,
            program: sanitize_name(program),
            generation: gate.map(|gate| gate.own_generation(&own)),
        };
        session
            .send_message(Direction::Request, &(&hello, wishes))
            .await?;
        let (welcome, _): (Welcome, _) = session.receive_message(Direction::Answer).await?;
        if !(PROTOCOL_VERSION_MIN..=PROTOCOL_VERSION).contains(&welcome.version) {
            let (min, max) = (welcome.version, welcome.version);
            return Err(HandshakeError::Version { min, max });
        }
        if let Some(gate) = gate {
            gate.learn_from(&server, welcome.generation)?;
            // The peer has judged the generation that it was told, not one that was learned since.
            let told = hello.generation.map(|told| told.generation);
            let agrees = welcome
                .generation
                .is_none_or(|heard| Some(heard.generation) == told);
            let pass = gate.admit_peer(told).filter(|_| agrees);
            session.pass = Some(pass.ok_or(HandshakeError::OtherGeneration)?);
        }
        if welcome.verdict != AdmissionVerdict::Accepted {
            return Err(HandshakeError::NotAdmitted(welcome.verdict));
        }
        let may_be_clear = credentials.subject().peer_role() == PeerRole::Client
            && server.claims.subject.may_answer(MessageKind::Block);
        match (welcome.protection, wishes.relay_to) {
            (WireProtection::Clear, None) if !may_be_clear => {
                return Err(HandshakeError::Malformed);
            }
            (WireProtection::Encrypted, Some(_)) => {
                return Err(io::Error::other("the server is no relay").into());
            }
            (WireProtection::Clear, _) | (WireProtection::Encrypted, None) => {}
        }
        session.protection = welcome.protection;
        Ok(session)
    }

    /// Runs the accepting side up to the peer's message. [`Self::send_welcome`] must follow.
    pub(crate) async fn accept(
        stream: TcpStream,
        credentials: &Credentials,
    ) -> Result<(Self, Hello, HelloWishes), HandshakeError> {
        let own = credentials.current();
        let mut session = Self::new(Box::pin(own.tls.accept(stream)).await?, &own)?;
        let (mut hello, rest): (Hello, _) = session.receive_message(Direction::Request).await?;
        let (min, max) = (hello.version_min, hello.version_max);
        if !(min..=max).contains(&PROTOCOL_VERSION) {
            session
                .send_welcome(AdmissionVerdict::Unsupported, None)
                .await?;
            return Err(HandshakeError::Version { min, max });
        }
        hello.program = sanitize_name(&hello.program);
        Ok((
            session,
            hello,
            postcard::from_bytes(&rest).unwrap_or_default(),
        ))
    }

    fn new(stream: EncryptedStream, own: &Arc<CertifiedKey>) -> Result<Self, HandshakeError> {
        let chain = stream
            .get_ref()
            .1
            .peer_certificates()
            .unwrap_or_default()
            .to_vec();
        let claims = chain
            .first()
            .and_then(read_claims)
            .ok_or(HandshakeError::Malformed)?;
        Ok(Self {
            stream: Box::new(stream),
            peer: Arc::new(PeerCertificate {
                claims,
                chain,
                verified_by: own.clone(),
            }),
            protection: WireProtection::Encrypted,
            pass: None,
        })
    }

    /// Compares the generations. A server with an older one learns the newer one before it is
    /// refused. Returns what [`Self::send_welcome`] has to tell the peer.
    pub(crate) async fn pass_gate(
        &mut self,
        credentials: &Credentials,
        hello: &Hello,
    ) -> Result<Option<ToldGeneration>, HandshakeError> {
        let Some(gate) = &credentials.gate else {
            return Ok(None);
        };
        let heard = hello
            .generation
            .filter(|_| self.peer.claims.subject.peer_role() == PeerRole::Server);
        gate.learn_from(&self.peer, heard)?;
        self.pass = gate.admit_peer(heard.map(|told| told.generation));
        let own = heard.map(|_| gate.own_generation(&self.peer.verified_by));
        if self.pass.is_none() {
            self.send_welcome(AdmissionVerdict::NotReady, own).await?;
            return Err(HandshakeError::OtherGeneration);
        }
        Ok(own)
    }

    pub(crate) async fn send_welcome(
        &mut self,
        verdict: AdmissionVerdict,
        generation: Option<ToldGeneration>,
    ) -> Result<(), HandshakeError> {
        let welcome = Welcome {
            version: PROTOCOL_VERSION,
            verdict,
            generation,
            protection: self.protection,
        };
        self.send_message(Direction::Answer, &welcome).await
    }

    /// Leaves TLS, as both ends have agreed.
    pub(crate) fn into_socket(self) -> io::Result<TcpStream> {
        Ok(tls::leave_tls(*self.stream)?.0)
    }

    pub(crate) fn descriptor(&self) -> RawFd {
        self.stream.get_ref().0.get_ref().as_raw_fd()
    }

    pub(crate) fn split(self) -> io::Result<HandshakeConnection> {
        let (reader, writer) = match self.protection {
            WireProtection::Encrypted => transport::split_encrypted(*self.stream),
            WireProtection::Clear => transport::split_plain(tls::leave_tls(*self.stream)?.0),
        };
        Ok(HandshakeConnection {
            reader: FrameReader::new(reader),
            writer,
            pass: self.pass,
        })
    }

    /// Ends the handshake, and leaves the connection to another program.
    pub(crate) fn detach(self) -> io::Result<DetachedConnection> {
        let (socket, session) = tls::leave_tls(*self.stream)?;
        let socket = socket.into_std()?;
        socket.set_nonblocking(false)?;
        let secrets = match self.protection {
            WireProtection::Encrypted => Some(
                session
                    .dangerous_extract_secrets()
                    .map_err(io::Error::other)?,
            ),
            WireProtection::Clear => None,
        };
        Ok(DetachedConnection { socket, secrets })
    }

    async fn send_message(
        &mut self,
        direction: Direction,
        message: &impl Serialize,
    ) -> Result<(), HandshakeError> {
        let body = encode(message);
        let body_bytes = u32::try_from(body.len()).map_err(|_| HandshakeError::Malformed)?;
        let frame = [&hello_header(direction, body_bytes).encode()[..], &body].concat();
        self.stream.write_all(&frame).await?;
        Ok(self.stream.flush().await?)
    }

    /// Also returns the bytes behind the message, which a later version has appended.
    async fn receive_message<M: DeserializeOwned>(
        &mut self,
        direction: Direction,
    ) -> Result<(M, Vec<u8>), HandshakeError> {
        let mut header = [0; HEADER_BYTES];
        self.stream.read_exact(&mut header).await?;
        let header = Header::decode(&header)?;
        let expected = Header {
            deadline_ms: header.deadline_ms,
            ..hello_header(direction, header.body_bytes.min(MESSAGE_BYTES_MAX))
        };
        if header != expected {
            return Err(HandshakeError::Malformed);
        }
        let mut body = vec![0; header.body_bytes as usize];
        self.stream.read_exact(&mut body).await?;
        let (message, rest) =
            postcard::take_from_bytes(&body).map_err(|_| HandshakeError::Malformed)?;
        Ok((message, rest.to_vec()))
    }
}

const fn hello_header(direction: Direction, body_bytes: u32) -> Header {
    Header {
        direction,
        kind: MessageKind::Hello,
        trace: TraceField::Absent,
        request: 0,
        deadline_ms: DEADLINE_MS,
        body_bytes,
        payload_bytes: 0,
    }
}

/// Returns a program name that is safe to log.
fn sanitize_name(program: &str) -> String {
    program
        .chars()
        .filter(char::is_ascii_graphic)
        .take(PROGRAM_BYTES_MAX)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_cluster::named;

    #[tokio::test]
    async fn a_peer_without_a_common_version_learns_ours() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let (far, server) = (listener.accept().await.unwrap().0, named("shard0"));
        let connecting = async {
            let own = named("client").current();
            let mut session = TlsSession::new(own.tls.connect(near).await?, &own)?;
            let hello = Hello {
                version_min: 200,
                version_max: 209,
                program: "future".into(),
                generation: None,
            };
            session.send_message(Direction::Request, &hello).await?;
            session.receive_message::<Welcome>(Direction::Answer).await
        };
        let (welcome, accepted) = tokio::join!(connecting, TlsSession::accept(far, &server));
        assert_eq!(welcome.unwrap().0.version, PROTOCOL_VERSION);
        assert!(matches!(
            accepted,
            Err(HandshakeError::Version { min: 200, max: 209 })
        ));
    }

    #[test]
    fn program_names_are_short_and_printable() {
        assert_eq!(sanitize_name("eggsfuse"), "eggsfuse");
        assert_eq!(sanitize_name("a\n\x1b[31mb ü"), "a[31mb");
        assert_eq!(sanitize_name(&"x".repeat(1000)).len(), 64);
    }
}
