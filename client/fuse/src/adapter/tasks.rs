//! Where requests are worked on: in the thread that reads them, or in tasks.
//!
//! A request that is dropped without an answer fails with `EIO`.

use std::sync::Arc;

use eggs_proto::InodeId;
use fuser::Request;
use futures::FutureExt as _;

use super::FuseAdapter;
use crate::file_system::{Caller, FileSystem};
use crate::mount_request::MountRequest;

/// The work on one request, which ends by sending its reply.
pub(super) trait Answering: Future<Output = ()> + Send + 'static {}
impl<F: Future<Output = ()> + Send + 'static> Answering for F {}

impl FuseAdapter {
    /// Delays `work` as [`FileSystem::wait_for_closes`] says.
    fn in_order<F: Answering>(
        &self,
        request: MountRequest,
        touched: &[InodeId],
        work: impl FnOnce(Arc<FileSystem>) -> F,
    ) -> impl Answering + 'static {
        let closes = self.fs.wait_for_closes(touched);
        let work = work(self.fs.clone());
        request.context().scope(async move {
            closes.await;
            work.await;
            drop(request);
        })
    }

    /// Answers a request in a task of the runtime.
    pub(super) fn answer_later<F: Answering>(
        &self,
        request: MountRequest,
        touched: &[InodeId],
        work: impl FnOnce(Arc<FileSystem>) -> F,
    ) {
        if request.is_safe {
            let task = self.in_order(request, touched, work);
            self.tasks.spawn_on(task, &self.runtime);
        }
    }

    /// Starts on a request in the thread that reads requests, because waking another thread costs
    /// more than a cached answer. If the request has to wait, a task continues it.
    pub(super) fn answer_inline<F: Answering>(
        &self,
        request: MountRequest,
        touched: &[InodeId],
        work: impl FnOnce(Arc<FileSystem>) -> F,
    ) {
        if request.is_safe {
            self.start_task(self.in_order(request, touched, work));
        }
    }

    /// The same for a request that only reads. It ends when the process that waits for it is
    /// killed.
    pub(super) fn answer_query<F: Answering>(
        &self,
        request: MountRequest,
        sent: &Request,
        touched: &[InodeId],
        work: impl FnOnce(Arc<FileSystem>) -> F,
    ) {
        let task = self.in_order(request, touched, work);
        self.start_task(self.interrupts.until_killed(sent, task));
    }

    /// Returns the calling process, and drops its entry in the lookup cache: the system call that
    /// made the lookup has ended.
    pub(super) fn caller(&self, request: &Request) -> Caller {
        self.fs.recent.forget_thread(request.pid());
        Caller::from_request(request)
    }

    fn start_task(&self, task: impl Answering) {
        let mut task = Box::pin(task);
        let _runtime = self.runtime.enter();
        if (&mut task).now_or_never().is_none() {
            self.tasks.spawn_on(task, &self.runtime);
        }
    }
}
