//! Limits of servers and clients. The defaults suit a server with a few gigabytes of memory.

use std::time::Duration;

/// An idle connection takes about a tenth of this.
const MEMORY_PER_CONNECTION: usize = 256 << 10;

/// The memory of this machine, in bytes.
pub fn machine_memory_bytes() -> usize {
    let info = rustix::system::sysinfo();
    (info.totalram as usize).saturating_mul(info.mem_unit as usize)
}

#[derive(Clone, Debug)]
pub struct ServerLimits {
    /// Maximum number of authenticated connections of clients. Servers have as many of their own.
    /// Default: one for each 256 KiB of the machine's memory, at least 16,384.
    pub connections: usize,
    /// Maximum number of concurrent handshakes. A further one displaces another, as
    /// [`crate::ConnectionTable`] decides. Default: 1,024.
    pub handshakes: usize,
    /// Maximum number of requests in flight per connection. Default: 1,024.
    ///
    /// A request counts from before it is read until its reply is written.
    pub in_flight_per_connection: usize,
    /// Maximum size of all requests in memory, in bytes. Default: 512 MiB.
    ///
    /// One identity gets a quarter of it, and all identities together half. A host with the client
    /// secret gets three quarters. Servers have a further quarter as a reserve. A request that is
    /// larger than its limit counts as that limit.
    pub payload_bytes_in_flight: usize,
    /// Size of the unread replies of one identity or host beyond which its requests wait, in bytes.
    /// At four times this size, the server closes connections. Default: 64 MiB.
    pub unread_reply_bytes: usize,
    /// Time-out of a handshake, in milliseconds. Default: 15 seconds, which is longer than any
    /// client waits.
    pub handshake_ms: u64,
    /// The server drops a peer that moves less than 256 KiB of an unfinished frame in this time, in
    /// milliseconds. Default: 30 seconds.
    pub least_rate_ms: u64,
    /// Idle time after which the server closes a connection, in milliseconds. Default: 10 minutes.
    ///
    /// It may take up to twice this time.
    pub idle_ms: u64,
    /// How long a stopping server waits for requests in flight, in milliseconds. Default: 5
    /// seconds.
    pub stop_ms: u64,
}

impl ServerLimits {
    /// The default limits, with another number of connections if one is given.
    pub fn with_connections(most: Option<std::num::NonZeroUsize>) -> Self {
        let limits = Self::default();
        Self {
            connections: most.map_or(limits.connections, usize::from),
            ..limits
        }
    }
}

impl Default for ServerLimits {
    fn default() -> Self {
        Self {
            connections: (machine_memory_bytes() / MEMORY_PER_CONNECTION).max(16_384),
            handshakes: 1024,
            in_flight_per_connection: 1024,
            payload_bytes_in_flight: 512 << 20,
            unread_reply_bytes: 64 << 20,
            handshake_ms: 15_000,
            least_rate_ms: 30_000,
            idle_ms: 600_000,
            stop_ms: 5_000,
        }
    }
}

#[derive(Clone, Debug)]
pub struct ClientLimits {
    /// Maximum number of requests in flight per connection. More wait within their time-out.
    /// Default: 1,024.
    pub in_flight_per_connection: usize,
    /// Time-out of connecting, including the handshake, in milliseconds. Default: 3 seconds.
    /// After time-outs, a handshake goes on in the background for up to four times as long.
    pub connect_ms: u64,
    /// As [`ServerLimits::least_rate_ms`].
    pub least_rate_ms: u64,
    /// The client replaces a connection after a time-out if the server has been silent for this
    /// long, in milliseconds. Default: 2 seconds.
    pub silence_ms: u64,
    /// Idle time after which the client closes a connection, in milliseconds. Default: 4 minutes.
    ///
    /// It may take up to twice this time.
    pub idle_ms: u64,
}

impl Default for ClientLimits {
    fn default() -> Self {
        Self {
            in_flight_per_connection: 1024,
            connect_ms: 3_000,
            least_rate_ms: 30_000,
            silence_ms: 2_000,
            idle_ms: 240_000,
        }
    }
}

pub(crate) const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}
