//! Waits until the mount has read all requests that the kernel has queued so far.
//!
//! The kernel has no call for that. So a thread sends a request of its own through the mount point.
//! The queue is first in, first out: when the answer arrives, all earlier requests were read.

#![allow(unsafe_code)]

use std::io;
use std::path::PathBuf;

use tokio::sync::{mpsc, oneshot};

/// The mount answers this at once, and the kernel checks no permission for it.
const ATTRIBUTE: &str = "security.eggsfs";
/// Callers that may wait at the same time: one for each shard.
const WAITING_MAX: usize = 256;

/// The handle of the thread.
pub(crate) struct KernelQueue(mpsc::Sender<oneshot::Sender<()>>);

impl KernelQueue {
    pub(crate) fn start(point: PathBuf) -> io::Result<Self> {
        let (sender, mut waiting) = mpsc::channel::<oneshot::Sender<()>>(WAITING_MAX);
        let (ask, asked) = std::sync::mpsc::sync_channel::<()>(1);
        let (answer, answered) = std::sync::mpsc::sync_channel::<()>(1);
        let thread = || std::thread::Builder::new().name("fuse-queue".to_owned());
        thread().spawn(move || {
            unshare_descriptors();
            while asked.recv().is_ok() {
                let _no_such_attribute = rustix::fs::getxattr(&point, ATTRIBUTE, &mut [0u8; 0][..]);
                let _ = answer.send(());
            }
        })?;
        // Waking a task takes a descriptor of the runtime, so a second thread does that.
        thread().spawn(move || {
            let mut callers = Vec::new();
            while waiting.blocking_recv_many(&mut callers, WAITING_MAX) > 0 {
                let _ = ask.send(()).map(|()| answered.recv());
                for caller in callers.drain(..) {
                    let _ = caller.send(());
                }
            }
        })?;
        Ok(Self(sender))
    }

    pub(crate) async fn read_to_end(&self) {
        let (sender, receiver) = oneshot::channel();
        if self.0.send(sender).await.is_ok() {
            let _ = receiver.await;
        }
    }
}

/// Gives this thread a table of descriptors without `/dev/fuse`. If the process is killed while the
/// thread waits for the mount, the device is closed all the same, and that ends the wait. Otherwise
/// the process would wait for itself for ever. Before Linux 5.9 this does nothing.
fn unshare_descriptors() {
    // SAFETY: the call unshares the table first, so other threads keep all their descriptors. This
    // thread owns none, and uses none afterwards: it only waits on channels, which are futexes.
    unsafe {
        libc::syscall(
            libc::SYS_close_range,
            3,
            u32::MAX,
            libc::CLOSE_RANGE_UNSHARE,
        );
    }
}
