//! RPC over TCP: multiplexed requests, out-of-order replies, deadlines, mutual authentication and
//! encryption. This crate transports frames and does not interpret messages.
//!
//! Each side of a connection has a reader task and a writer task. The server adds a task per
//! request, or runs short requests on the reader task ([`Handler::runs_inline`]). The writer sends
//! all queued frames in one vectored write.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use std::{sync::Arc, time::Duration};
//!
//! use bytes::Bytes;
//! use eggs_proto::MessageKind;
//! use eggs_rpc::{
//!     Answer, CertifiedKey, Client, ClientLimits, Handler, Peer, Request, Server, ServerLimits,
//! };
//!
//! struct Echo;
//!
//! impl Handler for Echo {
//!     async fn handle(&self, _peer: &Peer, request: Request) -> Answer {
//!         Answer { body: request.body, payload: request.payload.into() }
//!     }
//! }
//!
//! let authority = CertifiedKey::found_cluster()?;
//! let client = authority.issue("client".parse()?)?.into();
//! let address = "127.0.0.1:0".parse()?;
//! let credentials = authority.issue("shard0".parse()?)?.into();
//! let server = Server::bind(address, credentials, ServerLimits::default(), Arc::new(Echo))?;
//! let address = server.local_addr();
//! tokio::spawn(server.run(tokio_util::sync::CancellationToken::new()));
//!
//! let client = Client::new(client, "example", ClientLimits::default());
//! let body = Bytes::from_static(b"hello");
//! let timeout = Duration::from_secs(1);
//! let reply = client.call(address, MessageKind::Shard, timeout, body, Bytes::new()).await?;
//! assert_eq!(&reply.body[..], b"hello");
//! # Ok(())
//! # }
//! ```
//!
//! **Invariant:** each connection begins with mutual TLS. A client sends a request only to a
//! server whose certificate has the role that serves this kind of request.
//!
//! **Invariant:** the server reads a request into memory only after it has checked the header
//! and charged those bytes to [`ServerLimits::payload_bytes_in_flight`].
//!
//! **Invariant:** the server did not execute a request whose error has [`Delivery::NotExecuted`].
//! Any other failed request may have been executed. Repeat it only with the same request id.
//!
//! **Invariant:** a malformed frame closes its connection and affects no other.
//!
//! Read `handler.rs` first.

mod answer;
mod client;
pub mod clock;
mod connection_table;
mod credentials;
mod error;
mod filled_reply;
mod frame_reader;
mod generation_gate;
mod handler;
mod handshake;
mod host_address;
mod https;
mod least_rate;
mod limits;
mod low_water;
mod payload;
mod scatter;
mod send_queue;
mod server;
mod socket;
pub mod test_cluster;
mod tick;
mod tls;
mod token_bucket;
mod trace_prefix;
mod transport;
mod writer;

pub use answer::{Answer, Bulk, PayloadSource};
pub use client::{CallProgress, Client, MemoryNetwork, PathObserver, ProbeResult, Target};
pub use connection_table::{BusyGuard, ConnectionOwner, ConnectionPlace, ConnectionTable};
pub use credentials::{
    BadCredential, CertifiedKey, Credentials, CredentialsError, ExistingFile, NewKey,
};
pub use eggs_proto::hello::PeerRole;
pub use error::{Delivery, RpcError};
pub use filled_reply::FilledReply;
pub use frame_reader::payload_buffer;
pub use generation_gate::GenerationGate;
pub use handler::{Handler, Peer, Reply, Request};
pub use handshake::DetachedConnection;
pub use host_address::{AddressError, HostAddress};
pub use https::{HttpsAcceptor, SelfSignedCertificate};
pub use limits::{ClientLimits, ServerLimits, machine_memory_bytes};
pub use payload::Payload;
pub use server::{ActivityMeter, MetadataOperation, Server};
pub use tick::{next_tick, start_ticks, until_tick};
pub use token_bucket::TokenBucket;
