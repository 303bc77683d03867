//! Requests of the kernel: each is timed, and has an id that all processes log.

use std::time::Instant;

use eggs_trace::TraceContext;
use fuser::{FileHandle, Request};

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
        Self::in_trace(eggs_trace::new_id(), operation, request)
    }

    fn in_trace(id: eggs_proto::TraceId, operation: MountOperation, request: &Request) -> Self {
        Self {
            operation,
            process: request.pid(),
            context: TraceContext::sampled(id, MountOperation::LABELS[operation as usize])
                .for_user(request.uid().unwrap_or(crate::answers::OVERFLOW_ID)),
            began: Instant::now(),
            is_safe: request.request_id().0 & RESENT == 0 || !must_happen_once(operation),
        }
    }

    /// A request for an open file. All of them have the same id.
    pub(crate) fn of_file(operation: MountOperation, request: &Request, file: FileHandle) -> Self {
        Self::in_trace(eggs_trace::id_of_file(file.0), operation, request)
    }

    /// Attributes the request to the user who opened the file. The kernel sends a release, and
    /// pages that it writes back, with user id 0.
    pub(crate) fn for_opener(mut self, handles: &HandleTable, file: FileHandle) -> Self {
        if let Some(uid) = handles.file(file.0).ok().and_then(|open| open.opener) {
            self.context = self.context().for_user(uid);
        }
        self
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
