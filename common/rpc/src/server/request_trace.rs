//! The trace that a received request belongs to.

use bytes::Bytes;
use eggs_proto::{RequestOrigin, TRACE_STEPS_MAX, TraceField};
use eggs_trace::{StepRecorder, TraceContext};

/// The trace of a request.
#[derive(Default)]
pub(super) struct RequestTrace {
    pub(super) context: TraceContext,
    /// Records the steps of this server, if the client asked for them.
    pub(super) recorder: Option<StepRecorder>,
}

impl RequestTrace {
    /// Removes the ids of trace and user from the beginning of a request.
    pub(super) fn take(field: TraceField, body: &mut Bytes) -> Self {
        if field == TraceField::Absent {
            return Self::default();
        }
        // The header was refused unless the body has room for them.
        let Some(origin) = RequestOrigin::read(body) else {
            return Self::default();
        };
        *body = body.slice(RequestOrigin::BYTES..);
        let (context, recorder) = match origin.trace {
            Some(id) if field == TraceField::Steps => {
                let (context, recorder) = TraceContext::recording(id, TRACE_STEPS_MAX);
                (context, Some(recorder))
            }
            id => (id.map(TraceContext::new).unwrap_or_default(), None),
        };
        let context = context.for_user(origin.uid);
        Self { context, recorder }
    }
}
