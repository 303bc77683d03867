//! The first messages of a connection. They follow a handshake of mutual TLS 1.3, in which both
//! ends have proved their [certificates](crate::credential).
//!
//! 1. client → server: [`Hello`]
//! 2. server → client: [`Welcome`]

use hmac::{Hmac, KeyInit as _, Mac as _};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use subtle::ConstantTimeEq as _;

use crate::authority::PrivateKey;
use crate::generation::ClusterGeneration;
use crate::{AdmissionVerdict, encode};

/// What a connection may ask of shards, the coordinator and disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum PeerRole {
    /// Reads and changes files.
    Client,
    /// A metadata server, a collector or the operator: may also ask for what only servers need.
    Server,
}

/// First message of the connecting end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    pub version_min: u8,
    pub version_max: u8,
    /// Name of the program, for the other end's log; at most 64 bytes are used.
    pub program: String,
    /// The generation of a server process.
    pub generation: Option<ToldGeneration>,
}

/// Follows [`Hello`] in its frame. Servers of 0.3.0 ignore it, and its clients do not send it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HelloWishes {
    /// The client cannot reach this server, and asks the accepting end to pass all further bytes
    /// on to it. That end agrees with [`WireProtection::Clear`]. The client then begins a new
    /// handshake, so the relay can neither read nor change its requests.
    pub relay_to: Option<std::net::SocketAddr>,
    /// The client reports its reads under a policy on use. For any other client, a shard counts
    /// each file as read that the client may have cached (ADR 133).
    pub reports_reads: bool,
}

/// The answer of the accepting end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Welcome {
    /// The version to be used. If the connecting end does not know it, both ends close.
    pub version: u8,
    /// Whether the connection is open.
    pub verdict: AdmissionVerdict,
    /// The generation of the accepting end, if the other end has sent its own.
    pub generation: Option<ToldGeneration>,
    /// How all further frames travel.
    pub protection: WireProtection,
}

/// How frames travel after the handshake.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum WireProtection {
    /// In the TLS session.
    #[default]
    Encrypted,
    /// Directly on the socket. Only a relay may choose this, or a block server for a client.
    Clear,
}

/// A generation, as one server sends it to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ToldGeneration {
    /// The newest that the sender knows.
    pub generation: ClusterGeneration,
    /// The authority adds it, and block servers pass it on. A newer generation ends metadata
    /// servers, so they do not take a block server's word for it.
    pub seal: Option<GenerationSeal>,
}

/// HMAC-SHA256 of a generation under the key of the authority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GenerationSeal(pub [u8; 32]);

impl GenerationSeal {
    pub fn new(authority_key: &PrivateKey, generation: ClusterGeneration) -> Self {
        let mac = Hmac::<Sha256>::new_from_slice(&authority_key.0);
        let mac = mac.expect("HMAC takes a key of any length");
        Self(
            mac.chain_update(encode(&("eggsfs generation", generation)))
                .finalize()
                .into_bytes()
                .into(),
        )
    }

    /// Compares in constant time.
    pub fn matches(&self, other: &Self) -> bool {
        self.0.ct_eq(&other.0).into()
    }
}
