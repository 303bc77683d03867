//! The request that a task works for.

use std::cell::Cell;

use eggs_proto::TraceId;

use crate::recorder::{StepParent, StepRecorder};

tokio::task_local! {
    static CURRENT: TraceContext;
}

/// The request that a task works for. Tasks that it spawns [inherit](crate::inherit) it.
#[derive(Clone, Debug, Default)]
pub struct TraceContext {
    id: Option<TraceId>,
    /// The user of another process that caused the request, for the audit log.
    uid: Option<u32>,
    /// Kind of the request, for the log.
    request: Cell<&'static str>,
    /// Whether the request waits on purpose, so that it is never slow.
    pub(crate) waits: Cell<bool>,
    /// The step that new steps belong to; `None` if nothing is recorded.
    pub(crate) parent: Option<StepParent>,
}

impl TraceContext {
    /// Returns the context of a request.
    pub fn new(id: TraceId) -> Self {
        Self {
            id: Some(id),
            ..Self::default()
        }
    }

    /// Returns the context of a request whose first `steps_max` steps are recorded.
    pub fn recording(id: TraceId, steps_max: usize) -> (Self, StepRecorder) {
        let recorder = StepRecorder::new(steps_max);
        let context = Self {
            parent: Some(recorder.root()),
            ..Self::new(id)
        };
        (context, recorder)
    }

    /// Names the user who caused the request.
    #[must_use]
    pub const fn for_user(mut self, uid: u32) -> Self {
        self.uid = Some(uid);
        self
    }

    /// Returns the context of the current task.
    pub fn current() -> Self {
        CURRENT.try_with(Clone::clone).unwrap_or_default()
    }

    /// Runs a future in this context.
    pub fn scope<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, future)
    }

    /// Runs a function in this context.
    pub fn run<T>(self, function: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self, function)
    }

    /// The id of the request, if it has one.
    pub const fn id(&self) -> Option<TraceId> {
        self.id
    }

    /// Returns true if the steps of the request are recorded.
    pub const fn is_recording(&self) -> bool {
        self.parent.is_some()
    }

    pub(crate) fn request(&self) -> &'static str {
        self.request.get()
    }
}

/// Returns the id of the current request.
pub fn current_id() -> Option<TraceId> {
    CURRENT.try_with(TraceContext::id).ok().flatten()
}

/// Returns the user that [`TraceContext::for_user`] named for the current request.
pub fn current_uid() -> Option<u32> {
    CURRENT.try_with(|context| context.uid).ok().flatten()
}

/// Tells the kind of the current request, for the log.
pub fn name_request(kind: &'static str) {
    // Fails only in a task without a context, whose requests are not logged.
    let _ = CURRENT.try_with(|context| context.request.set(kind));
}

/// Tells that the current request waits on purpose, for a lock or an event. It is not logged as
/// slow.
pub fn expect_waiting() {
    let _ = CURRENT.try_with(|context| context.waits.set(true));
}

/// Runs a future that is about to be spawned in the context of the current task.
pub fn inherit<F: Future>(future: F) -> impl Future<Output = F::Output> {
    TraceContext::current().scope(future)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn spawned_tasks_work_for_the_same_request() {
        assert_eq!(current_id(), None);
        let (outer, inner) = (TraceId(1), TraceId(2));
        let work = async {
            let spawned = tokio::spawn(inherit(async { current_id() }));
            let nested = TraceContext::new(inner).scope(async { current_id() });
            (spawned.await.unwrap(), nested.await, current_id())
        };
        let seen = TraceContext::new(outer).scope(work).await;
        assert_eq!(seen, (Some(outer), Some(inner), Some(outer)));
        assert_eq!(TraceContext::new(inner).run(current_id), Some(inner));
        assert_eq!(current_id(), None);
    }
}
