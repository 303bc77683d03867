//! Requests for locks.

use std::ops::RangeInclusive;

use eggs_open_file::{HeldLock, LockRequest};
use eggs_proto::shard::{LockKind, LockRange, LockSpace};
use fuser::{FileHandle, LockOwner, LockType, ReplyEmpty, ReplyLock, Request};

use super::FuseAdapter;
use super::answers::answer_empty;
use super::tasks::RequestSubject;
use crate::kernel::errno::Errno;
use crate::kernel::pause::LockWaiter;
use crate::metrics::MountOperation as Op;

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

const fn lock_request(mut lock: HeldLock, kind: LockType) -> LockRequest {
    lock.range.kind = match kind {
        LockType::Read => LockKind::Shared,
        LockType::Write => LockKind::Exclusive,
        LockType::Unlock => return LockRequest::End(lock.owner, lock.range),
    };
    LockRequest::Take(lock)
}

const fn lock_type(kind: LockKind) -> LockType {
    match kind {
        LockKind::Shared => LockType::Read,
        LockKind::Exclusive => LockType::Write,
    }
}

impl FuseAdapter {
    /// Takes or ends a lock. With `waits`, the process blocks until it has the lock.
    pub(super) fn set_lock(
        &self,
        req: &Request,
        lock: HeldLock,
        kind: LockType,
        waits: bool,
        reply: ReplyEmpty,
    ) {
        let file = RequestSubject::File(FileHandle(lock.handle));
        let signal = waits.then(|| self.interrupts.watch_request(req.request_id(), None));
        let (wanted, request) = (lock_request(lock, kind), req.request_id().0);
        self.serve(Op::Lock, req, file, |fs, _| async move {
            match (fs.set_lock(lock.handle, wanted, signal).await, wanted) {
                (Err(Errno::HANDED_OVER), LockRequest::Take(lock)) => {
                    fs.pause.waiters.lock().push(LockWaiter { request, lock });
                    std::mem::forget(reply); // dropping it would answer
                }
                (outcome, _) => answer_empty(reply, outcome),
            }
        });
    }

    /// Finds a lock that is in the way.
    pub(super) fn test_lock(
        &self,
        req: &Request,
        lock: HeldLock,
        kind: LockType,
        reply: ReplyLock,
    ) {
        let file = RequestSubject::File(FileHandle(lock.handle));
        let LockRequest::Take(wanted) = lock_request(lock, kind) else {
            return reply.error(Errno::INVAL.into());
        };
        self.serve(Op::Lock, req, file, |fs, _| {
            self.interrupts.until_killed(req, async move {
                let Some(held) = take!(fs.locks.test_lock(&wanted).await, reply) else {
                    return reply.locked(0, 0, LockType::Unlock, 0);
                };
                let (first, last) = (held.range.first, held.range.last.min(i64::MAX as u64));
                reply.locked(first, last, lock_type(held.range.kind), held.process);
            })
        });
    }
}
