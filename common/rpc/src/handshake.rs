//! Both sides of the handshake, with the messages of [`eggs_proto::hello`].
//!
//! **Invariant:** before the last message, a peer can make this process read at most
//! [`MESSAGE_BYTES_MAX`] bytes per message.
//!
//! The accepting side proves its secret first. So a correct peer with the wrong secret can report
//! the problem. An attacker learns only an HMAC over two nonces.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use eggs_proto::founding::Founding;
use eggs_proto::hello::{
    Challenge, Confirm, HELLO_VERSION_ENCRYPTED, Hello, Nonces, PeerRole, Side, WANTED_ENCRYPTION,
    Welcome,
};
use eggs_proto::{
    AdmissionVerdict, ClientIdentity, Direction, Header, MessageKind, PROTOCOL_VERSION,
    PROTOCOL_VERSION_MIN, TraceField, decode,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::net::TcpStream;

use crate::encryption::{Encryption, EncryptionWish};
use crate::founding_gate::GatePass;
use crate::frame_reader::{FrameReader, ReadError};
use crate::transport::{ReadSide, WriteSide};
use crate::{Credentials, encryption, transport};

/// Maximum size of a handshake message, in bytes.
const MESSAGE_BYTES_MAX: u32 = 1024;
/// Maximum length of a program name, in bytes.
const PROGRAM_BYTES_MAX: usize = 64;
/// The frame format requires a deadline. Each side limits the whole handshake itself.
const DEADLINE_MS: u32 = 5_000;

/// Why a handshake failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    #[error("{0}")]
    Read(#[from] ReadError),
    #[error("connection lost: {0}")]
    Io(#[from] io::Error),
    #[error("peer closed the connection during the handshake")]
    Closed,
    #[error("message before the handshake")]
    NotHello,
    #[error("malformed handshake")]
    Malformed,
    #[error("no protocol version in common: peer speaks {min} to {max}")]
    Version { min: u8, max: u8 },
    #[error("peer does not know the secret of its role")]
    Unauthorized,
    #[error("{0}")]
    NotAdmitted(AdmissionVerdict),
    #[error("encryption was turned off by somebody on the network")]
    Downgraded,
    #[error("encryption is required, and the server does not offer it: upgrade the server")]
    NotEncrypted,
    #[error("the two servers belong to different foundings of the cluster")]
    OtherFounding,
}

/// What the accepting side knows about its peer.
pub(crate) struct AcceptedPeer {
    pub(crate) connection: HandshakeConnection,
    pub(crate) role: PeerRole,
    pub(crate) identity: Option<Arc<ClientIdentity>>,
    pub(crate) program: String,
    /// The founding that a server has told.
    founding: Option<Founding>,
}

/// A connection during its handshake.
pub(crate) struct HandshakeConnection {
    pub(crate) reader: FrameReader,
    pub(crate) writer: WriteSide,
    /// Set if this process has a gate.
    pub(crate) pass: Option<GatePass>,
}

/// Runs the connecting side.
pub(crate) async fn connect(
    stream: TcpStream,
    credentials: &Credentials,
    program: &str,
) -> Result<HandshakeConnection, HandshakeError> {
    let mut connection = HandshakeConnection::new(transport::split_plain(stream));
    let (role, secret) = (credentials.role(), credentials.own_secret());
    let connecting = nonce()?;
    let insists = matches!(
        credentials.encryption,
        Encryption::Required | Encryption::Metadata
    );
    let hello = Hello {
        version_min: if insists {
            HELLO_VERSION_ENCRYPTED
        } else {
            PROTOCOL_VERSION_MIN
        },
        version_max: HELLO_VERSION_ENCRYPTED,
        role,
        nonce: connecting,
        program: sanitized(program),
    };
    let identity = credentials.identity().map(|known| &known.identity);
    let request = Direction::Request;
    match identity {
        // Servers that know no identities ignore it, and then prove another secret.
        Some(identity) => connection.send(request, 0, &(&hello, identity)).await?,
        None => connection.send(request, 0, &hello).await?,
    }
    let challenge: Challenge = connection.receive(Direction::Answer, 0).await?;
    if !(PROTOCOL_VERSION_MIN..=HELLO_VERSION_ENCRYPTED).contains(&challenge.version) {
        return Err(HandshakeError::Version {
            min: challenge.version,
            max: challenge.version,
        });
    }
    let mut nonces = Nonces {
        connecting,
        accepting: challenge.nonce,
    };
    if !secret.verify(Side::Accepting, role, &nonces, &challenge.proof) {
        return Err(HandshakeError::Unauthorized);
    }
    let encrypts = challenge.version == HELLO_VERSION_ENCRYPTED;
    if encrypts {
        (connection, nonces) = connection.encrypt(Side::Connecting, &nonces).await?;
    } else if challenge.nonce.ends_with(&WANTED_ENCRYPTION) {
        return Err(HandshakeError::Downgraded);
    } else if insists {
        return Err(HandshakeError::NotEncrypted);
    }
    let proof = secret.prove(Side::Connecting, role, &nonces);
    let confirm = Confirm { proof };
    let gate = credentials.gate.as_ref();
    let founding = gate.map(|gate| gate.record().newest);
    match founding {
        Some(founding) => connection.send(request, 1, &(confirm, founding)).await?,
        None => connection.send(request, 1, &confirm).await?,
    }
    if encrypts {
        let Confirm { proof } = connection.receive(Direction::Answer, 1).await?;
        if !secret.verify(Side::Accepting, role, &nonces, &proof) {
            return Err(HandshakeError::Unauthorized);
        }
    }
    if identity.is_none() {
        let (Welcome, heard) = connection.receive_with_founding(Direction::Answer).await?;
        if let Some(gate) = gate {
            heard.map_or(Ok(()), |heard| gate.hear(heard))?;
            // The peer has judged the founding that it was told, not one that was learned since.
            let pass = gate.admit(founding);
            connection.pass = Some(pass.ok_or(HandshakeError::OtherFounding)?);
        }
        return Ok(connection);
    }
    match connection.receive(Direction::Answer, 1).await? {
        AdmissionVerdict::Accepted => Ok(connection),
        AdmissionVerdict::NotReady => Err(HandshakeError::Closed), // a later attempt succeeds
        verdict => Err(HandshakeError::NotAdmitted(verdict)),
    }
}

/// Runs the accepting side until the peer has proved its secret. [`HandshakeConnection::welcome`]
/// or [`HandshakeConnection::tell_verdict`] must follow.
pub(crate) async fn accept(
    stream: TcpStream,
    credentials: &Credentials,
    wish: EncryptionWish,
) -> Result<AcceptedPeer, HandshakeError> {
    let mut connection = HandshakeConnection::new(transport::split_plain(stream));
    let body = connection.receive_body(Direction::Request, 0).await?;
    let (hello, rest) =
        postcard::take_from_bytes::<Hello>(&body).map_err(|_| HandshakeError::Malformed)?;
    let role = hello.role;
    let identity = match (role, rest) {
        (_, []) | (PeerRole::Server, _) => None,
        (PeerRole::Client, rest) => Some(identity_of(rest)?),
    };
    let secret = match &identity {
        Some(identity) => credentials.secret_of_identity(identity),
        None => credentials.secret_of(role),
    };
    let secret = secret.ok_or(HandshakeError::Unauthorized)?;
    let version = version_for(&hello, wish);
    let mut accepting = nonce()?;
    if wish != EncryptionWish::Plain {
        accepting[8..].copy_from_slice(&WANTED_ENCRYPTION);
    }
    let mut nonces = Nonces {
        connecting: hello.nonce,
        accepting,
    };
    let (Ok(offered) | Err(offered)) = version;
    let challenge = Challenge {
        version: offered,
        nonce: accepting,
        proof: secret.prove(Side::Accepting, role, &nonces),
    };
    connection.send(Direction::Answer, 0, &challenge).await?;
    if version.is_err() {
        // The peer knows our version now, and disconnects.
        return Err(HandshakeError::Version {
            min: hello.version_min,
            max: hello.version_max,
        });
    }
    let encrypts = offered == HELLO_VERSION_ENCRYPTED;
    if encrypts {
        (connection, nonces) = connection.encrypt(Side::Accepting, &nonces).await?;
    }
    let received = connection.receive_with_founding(Direction::Request);
    let (confirm, founding): (Confirm, _) = received.await?;
    if !secret.verify(Side::Connecting, role, &nonces, &confirm.proof) {
        return Err(HandshakeError::Unauthorized);
    }
    if encrypts {
        let proof = secret.prove(Side::Accepting, role, &nonces);
        connection
            .send(Direction::Answer, 1, &Confirm { proof })
            .await?;
    }
    Ok(AcceptedPeer {
        connection,
        role,
        identity: identity.map(Arc::new),
        program: sanitized(&hello.program),
        founding: founding.filter(|_| role == PeerRole::Server),
    })
}

/// Returns the version to use. The error is the version to report to a peer that does not know it.
fn version_for(hello: &Hello, wish: EncryptionWish) -> Result<u8, u8> {
    let knows = |version| (hello.version_min..=hello.version_max).contains(&version);
    match wish {
        EncryptionWish::Required | EncryptionWish::IfPossible if knows(HELLO_VERSION_ENCRYPTED) => {
            Ok(HELLO_VERSION_ENCRYPTED)
        }
        EncryptionWish::Required => Err(HELLO_VERSION_ENCRYPTED),
        EncryptionWish::IfPossible | EncryptionWish::Plain if knows(PROTOCOL_VERSION) => {
            Ok(PROTOCOL_VERSION)
        }
        EncryptionWish::Plain if knows(HELLO_VERSION_ENCRYPTED) => Ok(HELLO_VERSION_ENCRYPTED),
        EncryptionWish::IfPossible | EncryptionWish::Plain => Err(PROTOCOL_VERSION),
    }
}

impl AcceptedPeer {
    /// Compares the foundings. A server with an older one learns the newer one before it is
    /// refused. Returns what [`HandshakeConnection::welcome`] has to tell the peer.
    pub(crate) async fn pass_gate(
        &mut self,
        credentials: &Credentials,
    ) -> Result<Option<Founding>, HandshakeError> {
        let Some(gate) = &credentials.gate else {
            return Ok(None);
        };
        self.founding.map_or(Ok(()), |heard| gate.hear(heard))?;
        self.connection.pass = gate.admit(self.founding);
        if self.connection.pass.is_some() {
            return Ok(self.founding);
        }
        let newest = gate.record().newest;
        if self.founding.is_some_and(|heard| heard < newest) {
            self.connection.welcome(Some(newest)).await?;
        }
        Err(HandshakeError::OtherFounding)
    }
}

impl HandshakeConnection {
    fn new((reader, writer): (ReadSide, WriteSide)) -> Self {
        Self {
            reader: FrameReader::new(reader),
            writer,
            pass: None,
        }
    }

    /// Continues in a TLS session. The new nonces are known only to its two ends.
    async fn encrypt(self, side: Side, nonces: &Nonces) -> Result<(Self, Nonces), HandshakeError> {
        let reader = self.reader.into_socket();
        let stream = reader.and_then(|reader| transport::join_plain(reader, self.writer));
        let stream = stream.ok_or(HandshakeError::Malformed)?;
        let stream = match side {
            Side::Connecting => encryption::connect(stream).await?,
            Side::Accepting => encryption::accept(stream).await?,
        };
        let nonces = encryption::session_nonces(&stream, nonces)?;
        Ok((Self::new(transport::split_encrypted(stream)), nonces))
    }

    /// Sends the last message. The connection is open after it.
    pub(crate) async fn welcome(&mut self, own: Option<Founding>) -> Result<(), HandshakeError> {
        match own {
            Some(own) => self.send(Direction::Answer, 1, &(Welcome, own)).await,
            None => self.send(Direction::Answer, 1, &Welcome).await,
        }
    }

    /// Sends the last message to a restricted client. The connection is open if it is accepted.
    pub(crate) async fn tell_verdict(
        &mut self,
        verdict: AdmissionVerdict,
    ) -> Result<(), HandshakeError> {
        self.send(Direction::Answer, 1, &verdict).await
    }

    async fn send<M: Serialize>(
        &mut self,
        direction: Direction,
        step: u64,
        message: &M,
    ) -> Result<(), HandshakeError> {
        let body = postcard::to_stdvec(message).map_err(|_| HandshakeError::Malformed)?;
        let header = Header {
            direction,
            kind: MessageKind::Hello,
            trace: TraceField::Absent,
            request: step,
            deadline_ms: DEADLINE_MS,
            body_bytes: u32::try_from(body.len()).map_err(|_| HandshakeError::Malformed)?,
            payload_bytes: 0,
        };
        let frame = [&header.encode()[..], &body].concat();
        self.writer.write_all(&frame).await?;
        Ok(())
    }

    async fn receive<M: DeserializeOwned>(
        &mut self,
        direction: Direction,
        step: u64,
    ) -> Result<M, HandshakeError> {
        let body = self.receive_body(direction, step).await?;
        postcard::from_bytes(&body).map_err(|_| HandshakeError::Malformed)
    }

    /// Receives the last message of a direction, and the founding that follows it between servers.
    async fn receive_with_founding<M: DeserializeOwned>(
        &mut self,
        direction: Direction,
    ) -> Result<(M, Option<Founding>), HandshakeError> {
        let body = self.receive_body(direction, 1).await?;
        let taken = postcard::take_from_bytes(&body);
        let (message, rest) = taken.map_err(|_| HandshakeError::Malformed)?;
        let founding = (!rest.is_empty()).then(|| decode(rest)).transpose();
        Ok((message, founding.map_err(|_| HandshakeError::Malformed)?))
    }

    async fn receive_body(
        &mut self,
        direction: Direction,
        step: u64,
    ) -> Result<Bytes, HandshakeError> {
        let header = self.reader.header().await?.ok_or(HandshakeError::Closed)?;
        if header.kind != MessageKind::Hello || header.direction != direction {
            return Err(HandshakeError::NotHello);
        }
        let is_plain = header.payload_bytes == 0 && header.trace == TraceField::Absent;
        let expected = header.request == step && is_plain;
        if !expected || header.body_bytes > MESSAGE_BYTES_MAX {
            return Err(HandshakeError::Malformed);
        }
        Ok(self.reader.bytes(header.body_bytes as usize).await?)
    }
}

fn identity_of(bytes: &[u8]) -> Result<ClientIdentity, HandshakeError> {
    let identity: ClientIdentity = decode(bytes).map_err(|_| HandshakeError::Malformed)?;
    identity.check().map_err(|_| HandshakeError::Malformed)?;
    Ok(identity)
}

fn nonce() -> io::Result<[u8; 16]> {
    let mut nonce = [0; 16];
    getrandom::fill(&mut nonce).map_err(io::Error::other)?;
    Ok(nonce)
}

/// Returns a program name that is safe to log.
fn sanitized(program: &str) -> String {
    let mut out = String::new();
    for c in program.chars().filter(|c| c.is_ascii_graphic()) {
        if out.len() == PROGRAM_BYTES_MAX {
            break;
        }
        out.push(c);
    }
    out
}

#[cfg(test)]
mod tests {
    use eggs_proto::HEADER_BYTES;
    use eggs_proto::hello::Secret;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    async fn socket_pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap());
        let (near, far) = tokio::join!(near, listener.accept());
        (near.unwrap(), far.unwrap().0)
    }

    /// What is between the client and the server.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    enum Network {
        Honest,
        /// An attacker with a TLS session on each side, who forwards everything.
        TwoSessions,
        /// An attacker who removes the offer to encrypt.
        StripsOffer,
    }

    /// Forwards a frame, and limits the versions if it is a `Hello`.
    async fn forward_frame(from: &mut TcpStream, to: &mut TcpStream, version_max: Option<u8>) {
        let mut frame = vec![0; HEADER_BYTES];
        from.read_exact(&mut frame).await.unwrap();
        let header = Header::decode(frame[..].try_into().unwrap()).unwrap();
        frame.resize(HEADER_BYTES + header.body_bytes as usize, 0);
        let body = &mut frame[HEADER_BYTES..];
        from.read_exact(body).await.unwrap();
        if let Some(version_max) = version_max {
            let hello: Hello = postcard::from_bytes(body).unwrap();
            let hello = Hello {
                version_max,
                ..hello
            };
            body.copy_from_slice(&postcard::to_stdvec(&hello).unwrap());
        }
        to.write_all(&frame).await.unwrap();
    }

    async fn handshake(
        network: Network,
        wish: EncryptionWish,
    ) -> (Result<bool, HandshakeError>, Result<bool, HandshakeError>) {
        let secret = Secret::new([7; 32]);
        let client = Credentials::client(secret.derive_client());
        let server = Credentials::server(secret);
        let ((client_end, mut near), (mut far, server_end)) =
            tokio::join!(socket_pair(), socket_pair());
        tokio::spawn(async move {
            if network == Network::StripsOffer {
                forward_frame(&mut near, &mut far, Some(PROTOCOL_VERSION)).await;
            }
            if network == Network::TwoSessions {
                forward_frame(&mut near, &mut far, None).await;
                forward_frame(&mut far, &mut near, None).await;
                let sessions = tokio::join!(encryption::accept(near), encryption::connect(far));
                let (mut near, mut far) = (sessions.0.unwrap(), sessions.1.unwrap());
                let _ = tokio::io::copy_bidirectional(&mut near, &mut far).await;
            } else {
                let _ = tokio::io::copy_bidirectional(&mut near, &mut far).await;
            }
        });
        let is_encrypted = |connection: &HandshakeConnection| {
            matches!(connection.writer, WriteSide::Encrypted { .. })
        };
        let accepting = async {
            let mut peer = accept(server_end, &server, wish).await?;
            peer.connection.welcome(None).await?;
            Ok(is_encrypted(&peer.connection))
        };
        let connecting = async { Ok(is_encrypted(&connect(client_end, &client, "test").await?)) };
        tokio::join!(connecting, accepting)
    }

    #[tokio::test]
    async fn attackers_on_the_network_are_noticed() {
        use EncryptionWish::{IfPossible, Plain, Required};
        for (wish, encrypts) in [(Plain, false), (IfPossible, true), (Required, true)] {
            let (client, server) = handshake(Network::Honest, wish).await;
            assert_eq!((client.unwrap(), server.unwrap()), (encrypts, encrypts));
        }
        for wish in [IfPossible, Required] {
            let (client, server) = handshake(Network::TwoSessions, wish).await;
            assert!(matches!(server, Err(HandshakeError::Unauthorized)));
            assert!(client.is_err());
        }
        let (client, server) = handshake(Network::StripsOffer, IfPossible).await;
        assert!(matches!(client, Err(HandshakeError::Downgraded)));
        assert!(server.is_err());
    }

    #[test]
    fn program_names_are_short_and_printable() {
        assert_eq!(sanitized("eggsfuse"), "eggsfuse");
        assert_eq!(sanitized("a\n\x1b[31mb ü"), "a[31mb");
        assert_eq!(sanitized(&"x".repeat(1000)).len(), 64);
    }
}
