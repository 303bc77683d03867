//! Datagrams with descriptors, and the packets that keepers exchange.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::Path;
use std::time::Duration;

use rustix::io::retry_on_intr;
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{
    AddressFamily, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, ReturnFlags,
    SendAncillaryBuffer, SendAncillaryMessage, SendFlags, SocketAddrUnix, SocketFlags, SocketType,
    recvmsg, sendmsg, socket_with,
};
use serde::{Deserialize, Serialize};

use super::{DESCRIPTORS_MAX, KeeperState};
use crate::host::StageKey;

const PACKET_BYTES_MAX: usize = 16 << 10;
const CONTROL_BYTES: usize = rustix::cmsg_space!(ScmRights(DESCRIPTORS_MAX));
/// Longest wait for one packet of another process.
const PACKET_WAIT_MAX: Duration = Duration::from_secs(5);

/// A packet as JSON. The caller sends sets, and then `Fetch` or `Confirm`. The other process
/// answers `Fetch` with all its sets, and both with `Done`.
///
/// **Invariant:** an upgrade depends on the exchange between two releases, so the bytes stay.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum KeeperPacket {
    /// All descriptors of a volume. The packet carries one for each name.
    Set {
        key: StageKey,
        version: u64,
        names: Vec<String>,
    },
    Fetch,
    Confirm,
    Done(KeeperState),
}

/// Receives one datagram with its descriptors. A truncated one is an error.
pub(crate) fn receive_datagram(socket: impl AsFd) -> io::Result<(Vec<u8>, Vec<OwnedFd>)> {
    let mut bytes = vec![0; PACKET_BYTES_MAX];
    let mut space = [MaybeUninit::uninit(); CONTROL_BYTES];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let received = retry_on_intr(|| {
        let parts = &mut [IoSliceMut::new(&mut bytes)];
        recvmsg(&socket, parts, &mut control, RecvFlags::CMSG_CLOEXEC)
    })?;
    let mut descriptors = Vec::new();
    for message in control.drain() {
        if let RecvAncillaryMessage::ScmRights(rights) = message {
            descriptors.extend(rights);
        }
    }
    if (received.flags).intersects(ReturnFlags::TRUNC | ReturnFlags::CTRUNC) {
        return Err(io::Error::other(
            "a datagram has too many bytes or descriptors",
        ));
    }
    bytes.truncate(received.bytes);
    Ok((bytes, descriptors))
}

pub(super) fn packet_socket() -> io::Result<OwnedFd> {
    let (family, kind) = (AddressFamily::UNIX, SocketType::SEQPACKET);
    Ok(socket_with(family, kind, SocketFlags::CLOEXEC, None)?)
}

/// A blocking connection between two keepers.
pub(super) struct KeeperConnection(OwnedFd);

impl KeeperConnection {
    pub(super) fn with_timeouts(socket: OwnedFd) -> io::Result<Self> {
        for direction in [Timeout::Recv, Timeout::Send] {
            set_socket_timeout(&socket, direction, Some(PACKET_WAIT_MAX))?;
        }
        Ok(Self(socket))
    }

    pub(super) fn connect_to(path: &Path) -> io::Result<Self> {
        let connection = Self::with_timeouts(packet_socket()?)?;
        rustix::net::connect(&connection.0, &SocketAddrUnix::new(path)?)?;
        Ok(connection)
    }

    pub(super) fn send_packet(&self, packet: &KeeperPacket, fds: &[BorrowedFd]) -> io::Result<()> {
        let bytes = serde_json::to_vec(packet)?;
        let mut space = [MaybeUninit::uninit(); CONTROL_BYTES];
        let mut control = SendAncillaryBuffer::new(&mut space);
        if !fds.is_empty() && !control.push(SendAncillaryMessage::ScmRights(fds)) {
            return Err(io::Error::other("a volume has too many descriptors"));
        }
        let parts = [IoSlice::new(&bytes)];
        retry_on_intr(|| sendmsg(&self.0, &parts, &mut control, SendFlags::NOSIGNAL))?;
        Ok(())
    }

    pub(super) fn receive_packet(&self) -> io::Result<(KeeperPacket, Vec<OwnedFd>)> {
        let (bytes, descriptors) = receive_datagram(&self.0)?;
        Ok((serde_json::from_slice(&bytes)?, descriptors))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::descriptors::KeeperRole;

    #[test]
    fn packets_keep_their_bytes() {
        let packets = [
            KeeperPacket::Set {
                key: StageKey::for_path(Path::new("")),
                version: 7,
                names: vec!["fuse".into()],
            },
            KeeperPacket::Fetch,
            KeeperPacket::Confirm,
            KeeperPacket::Done(KeeperState {
                role: KeeperRole::Mounts,
                is_stopping: true,
            }),
        ];
        let pinned = r#"[{"set":{"key":"af1349b9f5f9a1a6a0404dea","version":7,"names":["fuse"]}},"fetch","confirm",{"done":{"role":"mounts","is_stopping":true}}]"#;
        assert_eq!(serde_json::to_string(&packets).unwrap(), pinned);
    }
}
