//! The trace that a received request belongs to.

use bytes::Bytes;
use eggs_proto::{TRACE_STEPS_MAX, TraceField, TraceId};
use eggs_trace::{StepRecorder, TraceContext};

/// The trace of a request.
#[derive(Default)]
pub(super) struct RequestTrace {
    pub(super) context: TraceContext,
    /// Records the steps of this server, if the client asked for them.
    pub(super) recorder: Option<StepRecorder>,
}

impl RequestTrace {
    /// Removes the id of the trace from the beginning of a request.
    pub(super) fn take(field: TraceField, body: &mut Bytes) -> Self {
        if field == TraceField::Absent {
            return Self::default();
        }
        // The header was refused unless the body has room for an id.
        let Some(id) = TraceId::read(body) else {
            return Self::default();
        };
        *body = body.slice(TraceId::BYTES..);
        if field == TraceField::Id {
            return Self {
                context: TraceContext::new(id),
                recorder: None,
            };
        }
        let (context, recorder) = TraceContext::recording(id, TRACE_STEPS_MAX);
        Self {
            context,
            recorder: Some(recorder),
        }
    }
}
