//! `struct eggs_order` of `kmod/net/helper.h`.

use std::net::{Ipv6Addr, SocketAddr, SocketAddrV6};

use eggs_proto::{MessageKind, NodeId};
use eggs_rpc::Target;

pub(super) const ORDER_BYTES: usize = 40;

// Offsets of the fields.
const PROCESS: usize = 0;
const IP: usize = 8;
const SCOPE: usize = 24;
const PORT: usize = 28;
const KIND: usize = 30;
const RESULT: usize = 36;

/// The module's request for one connection.
pub(super) struct ConnectionOrder(pub(super) [u8; ORDER_BYTES]);

impl ConnectionOrder {
    fn field<const BYTES: usize>(&self, offset: usize) -> [u8; BYTES] {
        std::array::from_fn(|index| self.0[offset + index])
    }

    pub(super) fn kind(&self) -> MessageKind {
        MessageKind::from_u16(u16::from_ne_bytes(self.field(KIND)))
    }

    /// Returns true if the module only reports a silent connection, and expects no answer.
    pub(super) fn is_report(&self) -> bool {
        i32::from_ne_bytes(self.field(RESULT)) != 0
    }

    /// Returns `None` if the number of a block server is not valid.
    pub(super) fn target(&self) -> Option<Target> {
        let ip = Ipv6Addr::from(self.field::<16>(IP));
        let port = u16::from_ne_bytes(self.field(PORT));
        let address = match ip.to_ipv4_mapped() {
            Some(ip) => SocketAddr::from((ip, port)),
            None => SocketAddrV6::new(ip, port, 0, u32::from_ne_bytes(self.field(SCOPE))).into(),
        };
        let process = if self.kind() == MessageKind::Block {
            Some(NodeId::from_u64(u64::from_ne_bytes(self.field(PROCESS)))?)
        } else {
            None
        };
        Some(Target { address, process })
    }

    /// The answer with a descriptor, or with a negative errno.
    pub(super) fn encode_answer(mut self, result: i32) -> [u8; ORDER_BYTES] {
        self.0[RESULT..].copy_from_slice(&result.to_ne_bytes());
        self.0
    }
}
