//! Requests for locks.

use std::ops::RangeInclusive;

use eggs_open_file::{HeldLock, LockRequest};
use eggs_proto::shard::{LockKind, LockRange, LockSpace};
use fuser::{FileHandle, LockOwner, ReplyEmpty, ReplyLock, Request};

use super::FuseAdapter;
use crate::answers::answer_empty;
use crate::errno::Errno;
use crate::mount_metrics::MountOperation;
use crate::mount_request::MountRequest;
use crate::ops::lock_request;
use crate::takeover::LockWaiter;

/// A lock as the kernel describes it, without its kind.
pub(super) const fn lock_of(
    space: LockSpace,
    handle: FileHandle,
    owner: LockOwner,
    process: u32,
    bytes: RangeInclusive<u64>,
) -> HeldLock {
    HeldLock {
        owner: owner.0,
        handle: handle.0,
        process,
        range: LockRange {
            space,
            first: *bytes.start(),
            last: *bytes.end(),
            kind: LockKind::Exclusive,
        },
    }
}

impl FuseAdapter {
    /// Takes or ends a lock. With `waits`, the process blocks until it has the lock.
    pub(super) fn set_lock(
        &self,
        req: &Request,
        lock: HeldLock,
        kind: i32,
        waits: bool,
        reply: ReplyEmpty,
    ) {
        let request = MountRequest::of_file(
            MountOperation::Lock,
            req,
            &self.fs.handles,
            FileHandle(lock.handle),
        );
        let signal = waits.then(|| self.interrupts.watch_signals(req));
        let (wanted, number) = (lock_request(lock, kind), req.request_id().0);
        self.answer_inline(request, &[], |fs| async move {
            let set = async { fs.set_lock(lock.handle, wanted?, signal).await };
            match (set.await, wanted) {
                (Err(Errno::HANDED_OVER), Ok(LockRequest::Take(lock))) => {
                    let request = number;
                    fs.pause.waiters.lock().push(LockWaiter { request, lock });
                    std::mem::forget(reply); // dropping it would answer
                }
                (outcome, _) => answer_empty(reply, outcome),
            }
        });
    }

    /// Finds a lock that is in the way.
    pub(super) fn test_lock(&self, req: &Request, lock: HeldLock, kind: i32, reply: ReplyLock) {
        let request = MountRequest::of_file(
            MountOperation::Lock,
            req,
            &self.fs.handles,
            FileHandle(lock.handle),
        );
        let Ok(LockRequest::Take(wanted)) = lock_request(lock, kind) else {
            return reply.error(Errno::INVAL.into());
        };
        self.answer_query(request, req, &[], |fs| async move {
            match fs.test_lock(&wanted).await {
                Ok(None) => reply.locked(0, 0, libc::F_UNLCK, 0),
                Ok(Some(HeldLock { range, process, .. })) => {
                    let kind = match range.kind {
                        LockKind::Shared => libc::F_RDLCK,
                        LockKind::Exclusive => libc::F_WRLCK,
                    };
                    reply.locked(range.first, range.last.min(i64::MAX as u64), kind, process);
                }
                Err(errno) => reply.error(errno.into()),
            }
        });
    }
}
