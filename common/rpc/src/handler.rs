//! The interface between a server and its request handler.

use std::fmt::Display;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use eggs_proto::credential::{CertificateClaims, CertificateSubject};
use eggs_proto::hello::PeerRole;
use eggs_proto::settings::RateLimits;
use eggs_proto::{AdmissionVerdict, ClientIdentity, MessageKind};
use tokio::time::Instant;

use crate::CertifiedKey;
use crate::answer::Answer;
use crate::handshake::PeerCertificate;

#[derive(Clone, Debug)]
pub struct Request {
    pub kind: MessageKind,
    pub body: Bytes,
    /// Bulk data of the request.
    pub payload: Bytes,
    /// When the client stops waiting.
    pub deadline: Instant,
}

/// A reply. Refusals are replies, too; the body contains them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reply {
    pub body: Bytes,
    /// Bulk data of the reply.
    pub payload: Bytes,
}

/// The client of a request. Its role is authenticated, its program name is not.
#[derive(Clone, Debug)]
pub struct Peer {
    /// Authenticated role.
    pub role: PeerRole,
    /// Authenticated identity of a restricted client; `None` for all others. The handler must check
    /// each of its requests.
    pub identity: Option<Arc<ClientIdentity>>,
    pub address: SocketAddr,
    /// Program name that the client claims, for logs.
    pub program: String,
    /// False for servers and collectors. It is for statistics, not for rights.
    pub is_client: bool,
    /// What it claims in [`HelloWishes`](eggs_proto::hello::HelloWishes).
    pub reports_reads: bool,
    pub(crate) certificate: Arc<PeerCertificate>,
    pub(crate) log: Arc<PeerLog>,
}

impl Peer {
    pub fn claims(&self) -> &CertificateClaims {
        &self.certificate.claims
    }

    /// The authenticated name and role.
    pub fn subject(&self) -> &CertificateSubject {
        &self.claims().subject
    }

    /// Verifies the certificate again. Its authority may have been retired since the handshake.
    pub fn is_trusted_by(&self, own: &CertifiedKey) -> bool {
        own.tls.trusts_chain(&self.certificate.chain)
    }

    /// Logs a refused request that no correct program sends. Writes at most one line per host every
    /// ten seconds.
    pub fn log_violation(&self, reason: &dyn Display) {
        if let Some(suppressed) = self.log.admit_line(self.address) {
            let (peer, program) = (self.address, self.program.as_str());
            tracing::warn!(%peer, program, %reason, suppressed, "request refused");
        }
    }
}

/// Handles the requests of a server.
///
/// A handler cannot fail and is never cancelled. It runs to its end even if the connection closes
/// or the deadline passes; then the server drops its reply.
///
/// The server stops reading from a connection with too many requests in flight. So a handler must
/// not wait for another request of the same connection.
pub trait Handler: Send + Sync + 'static {
    fn handle(&self, peer: &Peer, request: Request) -> impl Future<Output = Answer> + Send;

    /// Decides whether a restricted client may connect. The server asks again every second, and
    /// closes the connection when the client may not. It checks the expiry of the credential
    /// itself. The default refuses all.
    fn admit_client(&self, _identity: &ClientIdentity) -> AdmissionVerdict {
        AdmissionVerdict::Unsupported
    }

    /// The limits of a restricted client. The server asks again every second. The default is none.
    fn limits_of(&self, _identity: &ClientIdentity) -> RateLimits {
        RateLimits::default()
    }

    /// Returns true if this server passes connections on to the process at this address, for
    /// clients that cannot reach it. The default is false.
    fn relays_to(&self, _address: SocketAddr) -> bool {
        false
    }

    /// Returns true if requests are short. The server then polls them on the reader task and spawns
    /// a task only for those that block.
    ///
    /// The connection reads nothing else meanwhile, so an inline request must not occupy the thread
    /// for long. The default is false.
    fn runs_inline(&self) -> bool {
        false
    }
}

/// Logs one line per misbehaving host every ten seconds.
#[derive(Debug, Default)]
pub(crate) struct PeerLog(eggs_trace::LogLimiter<std::net::IpAddr, 1>);

impl PeerLog {
    /// Logs why a connection was closed.
    pub(crate) fn log_close(&self, peer: SocketAddr, reason: &dyn std::fmt::Display) {
        if let Some(suppressed) = self.admit_line(peer) {
            tracing::warn!(%peer, %reason, suppressed, "connection closed");
        }
    }

    fn admit_line(&self, peer: SocketAddr) -> Option<u64> {
        self.0.admit_line(peer.ip(), std::time::Instant::now())
    }
}
