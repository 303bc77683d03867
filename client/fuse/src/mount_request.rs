//! Requests of the kernel: each is timed, and has an id that all processes log.

use std::time::Instant;

use eggs_proto::TraceId;
use eggs_trace::TraceContext;
use fuser::{FileHandle, Request};

use crate::answers::OVERFLOW_ID;
use crate::file_system::Caller;
use crate::handles::HandleTable;
use crate::mount_metrics::{self, MountOperation};

/// Marks a request that a crashed daemon has read before: `FUSE_UNIQUE_RESEND`.
const RESENT: u64 = 1 << 63;

/// Returns true if a second execution could do harm, or fail because of the first one.
const fn must_happen_once(operation: MountOperation) -> bool {
    use MountOperation::{
        Create, Link, Mkdir, Mknod, Removexattr, Rename, Rmdir, Setxattr, Symlink, Unlink, Write,
    };
    matches!(operation, Create | Mknod | Mkdir | Symlink | Link)
        || matches!(operation, Unlink | Rmdir | Rename)
        || matches!(operation, Write | Setxattr | Removexattr)
}

/// A request of the kernel. It ends when it is dropped.
pub(crate) struct MountRequest {
    operation: MountOperation,
    process: u32,
    context: TraceContext,
    began: Instant,
    /// False if a crashed daemon may have executed it, and it must not be executed again.
    pub(crate) is_safe: bool,
}

impl MountRequest {
    pub(crate) fn new(operation: MountOperation, request: &Request) -> Self {
        use MountOperation::{Forget, Getattr, Getxattr, Lookup, Statfs};
        // The audit log has no line for these, and they are too frequent to ask for their user.
        let uid = match operation {
            Lookup | Getattr | Getxattr | Forget | Statfs => request.uid(),
            _may_be_audited => Some(Caller::from_request(request).identified().uid),
        };
        Self::in_trace(eggs_trace::new_id(), operation, request, uid)
    }

    fn in_trace(
        id: TraceId,
        operation: MountOperation,
        request: &Request,
        uid: Option<u32>,
    ) -> Self {
        Self {
            operation,
            process: request.pid(),
            context: TraceContext::sampled(id, MountOperation::LABELS[operation as usize])
                .for_user(uid.unwrap_or(OVERFLOW_ID)),
            began: Instant::now(),
            is_safe: request.request_id().0 & RESENT == 0 || !must_happen_once(operation),
        }
    }

    /// A request for an open file. All of them have the same id, and the user who opened the file:
    /// the kernel does not name one for all of them.
    pub(crate) fn of_file(
        operation: MountOperation,
        request: &Request,
        handles: &HandleTable,
        file: FileHandle,
    ) -> Self {
        let opener = handles.any_file(file.0).ok().and_then(|open| open.opener);
        let id = eggs_trace::id_of_file(file.0);
        Self::in_trace(id, operation, request, opener.or(request.uid()))
    }

    /// The context for the tasks that answer the request.
    pub(crate) fn context(&self) -> TraceContext {
        self.context.clone()
    }
}

impl Drop for MountRequest {
    fn drop(&mut self) {
        let took = self.began.elapsed();
        mount_metrics::time_request(self.operation, took);
        let process = format_args!("process {}", self.process);
        eggs_trace::log_request(&self.operation, &process, took);
    }
}
