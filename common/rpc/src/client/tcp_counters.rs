//! What the kernel knows about the bytes of a connection.
//!
//! A write ends when the socket has the bytes, and they may wait there for seconds. A read ends
//! only with a whole record of TLS. So only the kernel knows whether bytes still move.

use std::os::fd::RawFd;
use std::time::Duration;

/// See `tcp_info` in tcp(7).
#[derive(Clone, Copy, Debug)]
pub(super) struct TcpCounters {
    /// All bytes that the peer has acknowledged.
    pub acknowledged: u64,
    /// Bytes that the socket has taken, and that the peer has not acknowledged.
    pub unacknowledged: u64,
    pub since_acknowledgement: Duration,
    pub since_data: Duration,
    pub round_trip: Duration,
}

impl TcpCounters {
    /// The caller must keep the socket open during this call.
    #[allow(unsafe_code)]
    pub(super) fn read(socket: RawFd) -> Option<Self> {
        let mut info = std::mem::MaybeUninit::<libc::tcp_info>::zeroed();
        let mut length = size_of::<libc::tcp_info>() as libc::socklen_t;
        let mut queued: libc::c_int = 0;
        // SAFETY: the kernel writes at most `length` bytes to the struct, and one integer. All
        // zeros are a valid `tcp_info`, so it is initialized whatever the kernel fills in.
        let (failed, info) = unsafe {
            let to = info.as_mut_ptr().cast();
            let failed = libc::getsockopt(socket, libc::SOL_TCP, libc::TCP_INFO, to, &mut length)
                | libc::ioctl(socket, libc::TIOCOUTQ, &raw mut queued);
            (failed, info.assume_init())
        };
        (failed == 0).then(|| Self {
            acknowledged: info.tcpi_bytes_acked,
            unacknowledged: u64::try_from(queued).unwrap_or(0),
            since_acknowledgement: Duration::from_millis(info.tcpi_last_ack_recv.into()),
            since_data: Duration::from_millis(info.tcpi_last_data_recv.into()),
            round_trip: Duration::from_micros(info.tcpi_min_rtt.into()),
        })
    }
}
