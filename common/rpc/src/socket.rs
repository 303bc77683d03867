//! Socket options.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpSocket, TcpStream};

/// Approximate time until a dead peer is detected, also while data is in flight.
const DEAD_AFTER: Duration = Duration::from_secs(20);

/// Congestion control for loopback connections.
///
/// Loopback has no congestion, but a host may use BBR for its networks. BBR paces packets with
/// timers, which cost more than sending them. Every Linux kernel has Reno and lets all users choose
/// it.
#[cfg(target_os = "linux")]
const LOOPBACK_CONGESTION: &[u8] = b"reno";

/// Opens a socket to connect from or to listen on. Accepted connections inherit its options.
///
/// Congestion control must be set before connecting, because a connection that starts with BBR
/// stays paced.
pub(crate) fn open(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    #[cfg(target_os = "linux")]
    if address.ip().is_loopback() {
        // The connection works without it, but costs more CPU time.
        if let Err(error) = SockRef::from(&socket).set_tcp_congestion(LOOPBACK_CONGESTION) {
            tracing::debug!(%error, "cannot turn off packet pacing on loopback connections");
        }
    }
    Ok(socket)
}

/// Returns true if the peer has closed its end, also if its last bytes are still unread.
pub(crate) fn has_peer_left(stream: &TcpStream) -> bool {
    let mut watched = [PollFd::new(stream, PollFlags::RDHUP)];
    poll(&mut watched, Some(&Timespec::default())).is_ok_and(|ready| ready > 0)
}

/// The packets of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PacketSize {
    /// As large as the route allows.
    Full,
    /// So small that they pass each tunnel. The peer learns the limit when the connection opens.
    Small,
}

/// With its headers, such a segment fits the 1,280 bytes that IPv6 demands of each link.
const SMALL_SEGMENT_BYTES: u32 = 1200;

/// Opens a connection with the options of [`configure`].
pub(crate) async fn connect(address: SocketAddr, packets: PacketSize) -> io::Result<TcpStream> {
    let socket = open(address)?;
    if packets == PacketSize::Small {
        SockRef::from(&socket).set_tcp_mss(SMALL_SEGMENT_BYTES)?;
    }
    let stream = socket.connect(address).await?;
    configure(&stream)?;
    Ok(stream)
}

/// Disables Nagle's algorithm and enables the detection of dead peers.
pub(crate) fn configure(stream: &TcpStream) -> io::Result<()> {
    let socket = SockRef::from(stream);
    socket.set_tcp_nodelay(true)?;
    let keepalive = TcpKeepalive::new()
        .with_time(DEAD_AFTER / 2)
        .with_interval(DEAD_AFTER / 8)
        .with_retries(4);
    socket.set_tcp_keepalive(&keepalive)?;
    socket.set_tcp_user_timeout(Some(DEAD_AFTER))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn neither_end_of_a_connection_over_loopback_is_paced() {
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let listening = open(any).unwrap();
        listening.bind(any).unwrap();
        let listener = listening.listen(1).unwrap();
        let address = listener.local_addr().unwrap();
        let connecting = open(address).unwrap().connect(address);
        let (near, accepted) = tokio::join!(connecting, listener.accept());
        for end in [near.unwrap(), accepted.unwrap().0] {
            let name = SockRef::from(&end).tcp_congestion().unwrap();
            assert_eq!(
                name.split(|byte| *byte == 0).next(),
                Some(LOOPBACK_CONGESTION)
            );
        }
    }
}
