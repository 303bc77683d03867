//! The life of a request: it is timed, gets an id that all processes log, waits for earlier closes,
//! and runs in the thread that reads requests or in a task.
//!
//! A request that is dropped without an answer fails with `EIO`.

use std::sync::Arc;
use std::time::Instant;

use eggs_trace::TraceContext;
use fuser::{FileHandle, INodeNo, Request};
use futures::FutureExt as _;
use futures::future::BoxFuture;

use super::FuseAdapter;
use crate::file_system::FileSystem;
use crate::kernel::attr::to_inode;
use crate::kernel::caller::{Caller, OVERFLOW_ID, UNNAMED_ID};
use crate::metrics::{self, MountOperation as Op};

/// Marks a request that a crashed daemon has read before: `FUSE_UNIQUE_RESEND`.
const RESENT: u64 = 1 << 63;

#[derive(Clone, Copy)]
pub(super) enum RequestSubject<'a> {
    /// It waits for these nodes as [`FileSystem::wait_for_closes`] says.
    Nodes(&'a [INodeNo]),
    /// All requests for an open file have one id, and the user who opened it: the kernel does not
    /// name one for all of them.
    File(FileHandle),
}

/// Counts and logs a request when it is dropped.
pub(super) struct RequestTimer(Op, u32, Instant);

impl RequestTimer {
    pub(super) fn start(operation: Op, request: &Request) -> Self {
        Self(operation, request.pid(), Instant::now())
    }
}

impl Drop for RequestTimer {
    fn drop(&mut self) {
        let (operation, process, took) = (self.0, self.1, self.2.elapsed());
        metrics::time_request(operation, took);
        eggs_trace::log_request(&operation, &format_args!("process {process}"), took);
    }
}

/// Returns true if a second execution could do harm, or fail because of the first one.
const fn must_happen_once(operation: Op) -> bool {
    matches!(operation, Op::Create | Op::Mknod | Op::Mkdir | Op::Symlink)
        || matches!(operation, Op::Link | Op::Unlink | Op::Rmdir | Op::Rename)
        || matches!(operation, Op::Write | Op::Setxattr | Op::Removexattr)
}

impl FuseAdapter {
    /// Starts the work on a request, unless a crashed daemon may have done it.
    pub(super) fn serve<F: Future<Output = ()> + Send + 'static>(
        &self,
        op: Op,
        request: &Request,
        subject: RequestSubject<'_>,
        work: impl FnOnce(Arc<FileSystem>, Caller) -> F,
    ) {
        let (fs, timer) = (&self.fs, RequestTimer::start(op, request));
        if request.request_id().0 & RESENT != 0 && must_happen_once(op) {
            return;
        }
        let who = Caller {
            pid: request.pid(),
            umask: 0,
            uid: request.uid().unwrap_or(UNNAMED_ID),
            gid: request.gid().unwrap_or(UNNAMED_ID),
        };
        // The audit log has no line for these, and they are too frequent to ask for their user.
        let is_audited = !matches!(op, Op::Lookup | Op::Getattr | Op::Getxattr | Op::Statfs);
        let (mut directory, thread) = (None, crate::kernel::process::describe_thread(who.pid));
        let mut program = thread.map(|it| it.1);
        let (id, uid, touched) = match subject {
            RequestSubject::Nodes(nodes) => {
                let inodes = nodes.iter().flat_map(|it| to_inode(fs.own_node(*it)));
                let uid = is_audited.then(|| who.identified().uid);
                (eggs_trace::new_id(), uid, inodes.collect())
            }
            RequestSubject::File(FileHandle(file)) => {
                let open = fs.files.handles.any_file(file).ok();
                directory = open.as_ref().and_then(|it| {
                    Some(fs.mount.names.lock().place_near(it.node.id, fs.root)?.dir)
                });
                program = program.or(open.as_ref().map(|it| it.program));
                let opener = open.and_then(|open| open.opener);
                (eggs_trace::id_of_file(file), opener, Vec::new())
            }
        };
        let uid = uid
            .or(request.uid())
            .or(thread.map(|it| it.0))
            .unwrap_or(OVERFLOW_ID);
        let context = TraceContext::sampled(id, Op::LABELS[op as usize])
            .for_user(uid)
            .for_program(program.unwrap_or_default(), directory);
        let changes_directory = matches!(
            op,
            Op::Setattr | Op::Mkdir | Op::Rmdir | Op::Mknod | Op::Symlink
        ) && touched.iter().all(|inode| inode.is_directory());
        let closes = match changes_directory {
            true => fs.mount.gates.unordered_for(&touched).left_future(),
            false => fs.wait_for_closes(&touched).right_future(),
        };
        let work = work(fs.clone(), who);
        let task = context.scope(async move {
            closes.await;
            work.await;
            drop(timer);
        });
        self.run_task(op, request, task.boxed());
    }

    fn run_task(&self, op: Op, request: &Request, mut task: BoxFuture<'static, ()>) {
        let only_reads = matches!(op, Op::Lookup | Op::Getattr | Op::Readlink | Op::Readdir)
            || matches!(op, Op::Statfs | Op::Getxattr | Op::Listxattr);
        let may_be_local = matches!(op, Op::Open | Op::Create | Op::Write | Op::Release)
            || matches!(op, Op::Lock | Op::Unlink | Op::Rename | Op::Fsyncdir)
            || matches!(op, Op::Setattr | Op::Mkdir | Op::Rmdir);
        if only_reads {
            task = self.interrupts.until_killed(request, task).boxed();
        }
        // These start here, because waking another thread costs more than an answer from memory.
        let _runtime = self.runtime.enter();
        if !(only_reads || may_be_local) || (&mut task).now_or_never().is_none() {
            self.tasks.spawn(task);
        }
    }
}
