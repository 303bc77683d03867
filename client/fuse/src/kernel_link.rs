//! What the mount asks of the kernel, beside answering its requests.

use std::ffi::{CStr, CString};
use std::io;
use std::ops::Range;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;

use fuser::INodeNo;

use crate::device::{FuseDevice, invalidation};
use crate::outside_call::OutsideCall;

/// The mount answers this attribute at once, and the kernel checks no permission for it.
pub(crate) const QUEUE_MARKER: &CStr = c"security.eggsfs";

/// The kernel's side of one mount.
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

    /// Returns when the mount has read all requests that the kernel has queued so far.
    ///
    /// The kernel has no call for that. So this sends a request of its own through the mount point.
    /// The queue is first in, first out: when the answer arrives, all earlier requests were read.
    pub(crate) async fn read_queue(self: Arc<Self>) {
        let ask = move || {
            let (path, name) = (&*self.point, QUEUE_MARKER);
            OutsideCall::GetXattr { path, name }.run();
        };
        let _ = tokio::task::spawn_blocking(ask).await;
    }

    /// Drops the pages of a range, or all with an empty one. That waits for reads of these pages.
    pub(crate) async fn drop_pages(self: Arc<Self>, node: INodeNo, range: Range<u64>) {
        // A file has at most 2^60 bytes.
        let notice = invalidation(node, range.start as i64, (range.end - range.start) as i64);
        let send = move || OutsideCall::Write(self.notices.as_fd(), &notice).run();
        let _ = tokio::task::spawn_blocking(send).await;
    }

    /// Makes the kernel ask for the attributes of a node again. That never waits.
    pub(crate) fn drop_attributes(&self, node: INodeNo) {
        let _may_be_forgotten = self.notices.send(&invalidation(node, -1, 0));
    }
}
