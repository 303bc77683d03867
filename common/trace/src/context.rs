//! The request that a task works for.

use std::cell::Cell;
use std::num::NonZeroU64;

use eggs_proto::{InodeId, ProgramName, TraceId};
use tracing::{Instrument as _, Span};

use crate::recorder::StepRecorder;
use crate::{SPAN_TARGET, export};

tokio::task_local! {
    static CURRENT: TraceContext;
}

/// The request that a task works for. Tasks that it spawns [inherit](crate::inherit) it.
#[derive(Clone, Debug, Default)]
pub struct TraceContext {
    id: Option<TraceId>,
    /// The user of another process that caused the request, for the audit log.
    uid: Option<u32>,
    /// The program of that user, and the directory that it works in, for `eggscli top`.
    program: ProgramName,
    directory: Cell<Option<InodeId>>,
    /// Kind of the request, for the log.
    pub(crate) request: Cell<&'static str>,
    /// Whether the request waits on purpose, so that it is never slow.
    pub(crate) waits: Cell<bool>,
    /// The parent of new spans; `None` if the request is not traced.
    span: Option<Span>,
}

impl TraceContext {
    /// Returns the context of a request that is not traced.
    pub fn new(id: TraceId) -> Self {
        Self {
            id: Some(id),
            ..Self::default()
        }
    }

    /// Returns the context of a request that enters the system in this process. It is traced if
    /// the process exports spans, and the sampler selects it.
    pub fn sampled(id: TraceId, name: &str) -> Self {
        let span = export::is_enabled().then(|| open_root_span(id, name, None));
        let span = span.filter(|span| export::span_id(span).is_some());
        Self {
            span,
            ..Self::new(id)
        }
    }

    /// Returns the context of a traced request, and the recorder of its first `steps_max` steps.
    /// `caller` is the [exported span](crate::OpenStep::exported_id) of another process.
    pub fn recording(
        id: TraceId,
        caller: Option<NonZeroU64>,
        steps_max: usize,
    ) -> (Self, StepRecorder) {
        let span = open_root_span(id, "request", caller);
        let recorder = StepRecorder::attach(&span, steps_max);
        let mut context = Self::new(id);
        context.span = Some(span);
        (context, recorder)
    }

    /// Names the user who caused the request.
    #[must_use]
    pub const fn for_user(mut self, uid: u32) -> Self {
        self.uid = Some(uid);
        self
    }

    /// Names the program that caused the request, and the directory of its file.
    #[must_use]
    pub const fn for_program(mut self, program: ProgramName, directory: Option<InodeId>) -> Self {
        (self.program, self.directory) = (program, Cell::new(directory));
        self
    }

    pub fn current() -> Self {
        let mut context: Self = CURRENT.try_with(Clone::clone).unwrap_or_default();
        context.span = context.span.map(|_| Span::current());
        context
    }

    pub fn scope<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        let span = self.span.clone().unwrap_or_else(Span::none);
        CURRENT.scope(self, future.instrument(span))
    }

    pub fn run<T>(self, function: impl FnOnce() -> T) -> T {
        let _entered = self.span.clone().map(Span::entered);
        CURRENT.sync_scope(self, function)
    }
}

fn open_root_span(id: TraceId, name: &str, caller: Option<NonZeroU64>) -> Span {
    let span = tracing::info_span!(target: SPAN_TARGET, parent: None, "request", otel.name = name);
    TraceContext::new(id).run(|| export::start_root_span(&span, caller));
    span
}

/// Returns true if the current request has spans.
pub(crate) fn is_traced() -> bool {
    CURRENT.try_with(|context| context.span.is_some()) == Ok(true)
}

pub fn current_id() -> Option<TraceId> {
    CURRENT.try_with(|context| context.id).ok().flatten()
}

/// Returns the user that [`TraceContext::for_user`] named for the current request.
pub fn current_uid() -> Option<u32> {
    CURRENT.try_with(|context| context.uid).ok().flatten()
}

/// Returns what [`TraceContext::for_program`] and [`name_directory`] named for the current request.
pub fn current_program() -> (ProgramName, Option<InodeId>) {
    CURRENT
        .try_with(|it| (it.program, it.directory.get()))
        .unwrap_or_default()
}

/// Names the directory whose load the current request adds to.
pub fn name_directory(dir: InodeId) {
    let _ = CURRENT.try_with(|context| context.directory.set(Some(dir)));
}

/// Names the kind of the current request, for the log and for its span.
pub fn name_request(kind: &'static str) {
    // Fails only in a task without a context, whose requests are not logged.
    let _ = CURRENT.try_with(|context| {
        context.request.set(kind);
        if let Some(span) = &context.span {
            export::rename_span(span, kind);
        }
    });
}

/// Marks the current request as waiting on purpose, for a lock or an event. It is not logged as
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
