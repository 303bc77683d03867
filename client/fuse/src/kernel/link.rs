//! What the mount asks of the kernel, beside answering its requests.

use std::ffi::{CStr, CString};
use std::io;
use std::ops::Range;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;

use eggs_open_file::ProcessFacts;
use fuser::INodeNo;
use futures::future::{BoxFuture, FutureExt as _};

use crate::kernel::device::{FuseDevice, invalidation};
use crate::kernel::outside_call::OutsideCall;
use crate::kernel::process;

/// The mount answers this attribute at once, and the kernel checks no permission for it.
pub(crate) const QUEUE_MARKER: &CStr = c"security.eggsfs";

/// The kernel below a mount: Linux, or its model in the simulator.
pub trait HostKernel: Send + Sync {
    /// Returns when the mount has read all requests that the kernel has queued so far.
    fn read_queue(self: Arc<Self>) -> BoxFuture<'static, ()>;
    /// Drops the pages of a range, or all with an empty one. That waits for reads of these pages.
    fn drop_pages(self: Arc<Self>, node: INodeNo, range: Range<u64>) -> BoxFuture<'static, ()>;
    /// Makes the kernel ask for the attributes of a node again. That never waits.
    fn drop_attributes(&self, node: INodeNo);
    /// Describes a thread that closes a hidden file with one of these inode numbers.
    fn inspect_closer(&self, thread: u32, creator: u32, numbers: &[u64]) -> ProcessFacts;
}

/// Linux's side of one mount.
pub(crate) struct KernelLink {
    /// A clone from which no request is read, so that a blocked notification keeps none alive.
    notices: FuseDevice,
    point: CString,
}

impl KernelLink {
    pub(crate) fn new(device: &FuseDevice, point: &Path) -> io::Result<Arc<Self>> {
        Ok(Arc::new(Self {
            notices: device.clone_connection()?,
            point: CString::new(point.as_os_str().as_bytes())?,
        }))
    }
}

impl HostKernel for KernelLink {
    /// The kernel has no call for that. So this sends a request of its own through the mount point.
    /// The queue is first in, first out: when the answer arrives, all earlier requests were read.
    fn read_queue(self: Arc<Self>) -> BoxFuture<'static, ()> {
        let ask = move || {
            let (path, name) = (&*self.point, QUEUE_MARKER);
            OutsideCall::GetXattr { path, name }.run();
        };
        tokio::task::spawn_blocking(ask).map(drop).boxed()
    }

    fn drop_pages(self: Arc<Self>, node: INodeNo, range: Range<u64>) -> BoxFuture<'static, ()> {
        // A file has at most 2^60 bytes.
        let notice = invalidation(node, range.start as i64, (range.end - range.start) as i64);
        let send = move || OutsideCall::Write(self.notices.as_fd(), &notice).run();
        tokio::task::spawn_blocking(send).map(drop).boxed()
    }

    fn inspect_closer(&self, thread: u32, creator: u32, numbers: &[u64]) -> ProcessFacts {
        process::inspect_closer(thread, creator, numbers)
    }

    fn drop_attributes(&self, node: INodeNo) {
        let _may_be_forgotten = self.notices.send(&invalidation(node, -1, 0));
    }
}
