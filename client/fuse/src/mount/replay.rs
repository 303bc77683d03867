//! Starts `fuser` on a connection that is initialized already.
//!
//! `fuser` insists on reading FUSE_INIT first, and the kernel sends that once. So `fuser` begins on
//! a socket, where it reads a copy of FUSE_INIT and of the requests that wait for locks. Then the
//! device takes the place of the socket.

#![allow(unsafe_code)]

use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::{io, thread};

use eggs_proto::shard::{LockKind, LockSpace};
use fuser::{Config, InitFlags, Session};
use rustix::net::{AddressFamily, SendFlags, SocketFlags, SocketType, socketpair};
use tokio::sync::oneshot;

use crate::adapter::FuseAdapter;
use crate::kernel::device::FuseDevice;
use crate::kernel::pause::LockWaiter;
use crate::ledger::KernelOffer;

const FUSE_FORGET: u32 = 2;
const FUSE_GETXATTR: u32 = 22;
const FUSE_INIT: u32 = 26;
const FUSE_SETLKW: u32 = 33;
/// The number of requests that the kernel has not sent.
const OWN_REQUEST: u64 = u64::MAX >> 2 << 1;
/// The session sends only short answers and notifications to the socket.
const ANSWER_BYTES_MAX: usize = 256;

/// The requests that an earlier daemon has read and not answered.
pub(crate) enum UnansweredRequests {
    /// No others than these, which wait for locks.
    LockWaits(Vec<LockWaiter>),
    /// The daemon has crashed, and the kernel can queue its requests again, from Linux 6.9 on.
    KeptByKernel,
}

impl UnansweredRequests {
    pub(crate) const NONE: Self = Self::LockWaits(Vec::new());
}

/// Serves a device in a thread of its own. The receiver tells when that thread has ended.
pub(crate) fn serve_device(
    adapter: FuseAdapter,
    config: Config,
    device: &FuseDevice,
    offer: KernelOffer,
    unanswered: UnansweredRequests,
) -> io::Result<oneshot::Receiver<io::Result<()>>> {
    let (kind, flags) = (SocketType::SEQPACKET, SocketFlags::CLOEXEC);
    let (socket, other_end) = socketpair(AddressFamily::UNIX, kind, flags, None)?;
    send_request(&socket, FUSE_INIT, OWN_REQUEST, &init_body(offer))?;
    let session = Session::from_fd(adapter, other_end, config.acl, config)?;
    forward_answers(&socket, device);
    let waiters = match unanswered {
        UnansweredRequests::LockWaits(waiters) => waiters,
        UnansweredRequests::KeptByKernel => {
            // The session writes this to the socket. It must reach the kernel before the session
            // reads the device, or the kernel would also repeat requests that this daemon has read.
            session.notifier().resend()?;
            let mut notification = [0; ANSWER_BYTES_MAX];
            let len = rustix::io::retry_on_intr(|| rustix::io::read(&socket, &mut notification))?;
            device.send(&notification[..len])?;
            Vec::new()
        }
    };
    let number = session.as_fd().as_raw_fd();
    let (sender, ended) = oneshot::channel();
    thread::Builder::new()
        .name("fuse-reader".to_owned())
        // The receiver may be gone.
        .spawn(move || drop(sender.send(session.run())))?;
    let is_alive = thread::scope(|scope| {
        let forwarder = scope.spawn(|| forward_answers(&socket, device));
        let mut sent = waiters
            .iter()
            .map(|waiter| send_request(&socket, FUSE_SETLKW, waiter.request, &lock_body(waiter)));
        let last = b"\0\0\0\0\0\0\0\0security.last\0";
        let sent = sent
            .try_for_each(|sent| sent)
            .and_then(|()| send_request(&socket, FUSE_GETXATTR, OWN_REQUEST, last));
        if sent.is_err() {
            let _ends_forwarder = rustix::net::shutdown(&socket, rustix::net::Shutdown::Both);
        }
        sent.map(|()| forwarder.join().unwrap_or(false))
    })?;
    if !is_alive {
        return Err(io::Error::other("the thread that reads requests has ended"));
    }
    // SAFETY: the session owns `number` until it ends. It has answered the last request, and only a
    // further request can end it. It may use any kind of file by that number.
    if unsafe { libc::dup3(device.as_fd().as_raw_fd(), number, libc::O_CLOEXEC) } < 0 {
        return Err(io::Error::last_os_error());
    }
    // The thread may be waiting on the socket still. This request has no effect and no answer.
    let _has_left = send_request(&socket, FUSE_FORGET, OWN_REQUEST, &[0; 8]);
    forward_answers(&socket, device);
    Ok(ended)
}

/// Passes answers and notifications on to the kernel. Returns true at the answer to an own request,
/// and false when no thread uses the other end any more.
fn forward_answers(socket: &OwnedFd, device: &FuseDevice) -> bool {
    let mut answer = [0; ANSWER_BYTES_MAX];
    loop {
        match rustix::io::read(socket, &mut answer) {
            // A reset reports an unread request, and comes before the remaining answers.
            Err(rustix::io::Errno::INTR | rustix::io::Errno::CONNRESET) => {}
            Ok(0) | Err(_) => return false,
            Ok(_) if answer[8..16] == OWN_REQUEST.to_ne_bytes() => return true,
            Ok(len) => drop(device.send(&answer[..len])),
        }
    }
}

/// Sends a `fuse_in_header` for the root, and a body.
fn send_request(socket: &OwnedFd, opcode: u32, request: u64, body: &[u8]) -> io::Result<()> {
    let uid = rustix::process::geteuid().as_raw();
    let message = [
        [40 + body.len() as u32, opcode]
            .map(u32::to_ne_bytes)
            .concat(),
        [request, 1].map(u64::to_ne_bytes).concat(),
        [uid, 0, 0, 0].map(u32::to_ne_bytes).concat(),
        body.to_vec(),
    ];
    let send = || rustix::net::send(socket, &message.concat(), SendFlags::NOSIGNAL);
    Ok(rustix::io::retry_on_intr(send).map(drop)?)
}

/// `fuse_init_in`.
fn init_body(offer: KernelOffer) -> Vec<u8> {
    // `fuser` reads the upper 32 bits only with `FUSE_INIT_EXT`, which it leaves out of the offer.
    let offered = InitFlags::from_bits_retain(offer.capabilities) | InitFlags::FUSE_INIT_EXT;
    // With this flag, `fuser` would hide the caller's ids also where the kernel sends them.
    let bits = offered.difference(InitFlags::FUSE_ALLOW_IDMAP).bits();
    let (low, high) = (bits as u32, (bits >> 32) as u32);
    let mut words = [0; 16];
    words[..5].copy_from_slice(&[7, offer.minor_version, 128 << 10, low, high]);
    words.map(u32::to_ne_bytes).concat()
}

/// `fuse_lk_in`.
fn lock_body(LockWaiter { lock, .. }: &LockWaiter) -> Vec<u8> {
    let kind = match lock.range.kind {
        LockKind::Shared => libc::F_RDLCK,
        LockKind::Exclusive => libc::F_WRLCK,
    };
    let is_flock = lock.range.space == LockSpace::Flock;
    let long = [lock.handle, lock.owner, lock.range.first, lock.range.last];
    let short = [kind.cast_unsigned(), lock.process, is_flock.into(), 0];
    [
        long.map(u64::to_ne_bytes).concat(),
        short.map(u32::to_ne_bytes).concat(),
    ]
    .concat()
}
