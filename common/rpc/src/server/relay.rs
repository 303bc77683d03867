//! Passes the connection of a client on to a server that the client cannot reach (ADR 125).
//!
//! **Invariant:** the relay copies bytes and nothing else. Client and server prove their
//! certificates to each other, so the relay lends the client no right.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use eggs_proto::AdmissionVerdict;
use eggs_proto::hello::WireProtection;
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::handshake::{HandshakeError, TlsSession};
use crate::socket::{self, PacketSize};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A client, and the server that it has asked for.
pub(super) struct RelayedConnection([TcpStream; 2]);

impl RelayedConnection {
    /// Connects to the server, and then welcomes the client.
    pub(super) async fn open(
        mut client: TlsSession,
        to: SocketAddr,
    ) -> Result<Self, HandshakeError> {
        let connecting = timeout(CONNECT_TIMEOUT, socket::connect(to, PacketSize::Full));
        let server = connecting.await.map_err(io::Error::from)??;
        client.protection = WireProtection::Clear;
        client
            .send_welcome(AdmissionVerdict::Accepted, None)
            .await?;
        Ok(Self([client.into_socket()?, server]))
    }

    /// Runs until one end closes. The server does so if the client is idle or no longer admitted.
    pub(super) async fn copy_bytes(mut self) {
        let [client, server] = &mut self.0;
        let (mut from_client, mut to_client) = client.split();
        let (mut from_server, mut to_server) = server.split();
        let _each_end_notices = tokio::select! {
            copied = tokio::io::copy(&mut from_client, &mut to_server) => copied,
            copied = tokio::io::copy(&mut from_server, &mut to_client) => copied,
        };
    }
}
