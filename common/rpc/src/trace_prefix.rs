//! What precedes the body of a frame: the origin of a request, or the steps of a server.

use std::num::NonZeroU64;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use eggs_proto::{RequestOrigin, TRACE_STEPS_MAX, TraceField, encode_steps};
use eggs_trace::{OpenStep, StepRecorder, TraceContext};

/// What precedes the body of a frame.
#[derive(Debug, Default)]
pub(crate) enum TracePrefix {
    #[default]
    Absent,
    /// The request belongs to this trace and user.
    Id(RequestOrigin),
    /// The same, and the exported span of the call. The answer shall begin with the server's steps.
    WantsSteps(RequestOrigin, Option<NonZeroU64>),
    /// The encoded steps of this server.
    Steps(Vec<u8>),
}

impl TracePrefix {
    /// The prefix of the request that `call` waits for.
    pub(crate) fn of_request(call: &OpenStep) -> Self {
        let own_uid = || rustix::process::geteuid().as_raw();
        let (program, directory) = eggs_trace::current_program();
        let origin = RequestOrigin {
            program,
            directory,
            trace: eggs_trace::current_id(),
            uid: eggs_trace::current_uid().unwrap_or_else(own_uid),
        };
        if call.span().is_disabled() {
            Self::Id(origin)
        } else {
            Self::WantsSteps(origin, call.exported_id())
        }
    }

    /// The prefix of an answer, if the client asked for the steps.
    pub(crate) fn of_answer(recorder: Option<&StepRecorder>) -> Self {
        recorder.map_or(Self::Absent, |recorder| {
            Self::Steps(encode_steps(&recorder.steps()))
        })
    }

    /// Returns no prefix if it has more bytes than the frame has room for.
    #[must_use]
    pub(crate) fn limited_to(self, bytes_max: usize) -> Self {
        if self.len() > bytes_max {
            return Self::Absent;
        }
        self
    }

    pub(crate) const fn field(&self) -> TraceField {
        match self {
            Self::Absent => TraceField::Absent,
            Self::Id(_) => TraceField::Id,
            Self::WantsSteps(..) | Self::Steps(_) => TraceField::Steps,
        }
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Absent => 0,
            Self::Id(_) => RequestOrigin::BYTES,
            Self::WantsSteps(..) => RequestOrigin::BYTES + size_of::<u64>(),
            Self::Steps(steps) => steps.len(),
        }
    }

    pub(crate) fn write_to(&self, to: &mut BytesMut) {
        match self {
            Self::Absent => {}
            Self::Id(origin) => to.extend_from_slice(&origin.to_bytes()),
            Self::WantsSteps(origin, span) => {
                to.extend_from_slice(&origin.to_bytes());
                to.put_u64_le(span.map_or(0, u64::from));
            }
            Self::Steps(steps) => to.extend_from_slice(steps),
        }
    }
}

#[derive(Default)]
pub(crate) struct RequestTrace {
    pub(crate) context: TraceContext,
    /// Records the steps of this server, if the client asked for them.
    pub(crate) recorder: Option<StepRecorder>,
}

impl RequestTrace {
    /// Removes the prefix from the body of a request.
    pub(crate) fn strip_from(field: TraceField, body: &mut Bytes) -> Self {
        // A header that announces an origin was refused unless the body has room for it.
        let Some(origin) = RequestOrigin::from_bytes(body).filter(|_| field != TraceField::Absent)
        else {
            return Self::default();
        };
        body.advance(RequestOrigin::BYTES);
        let caller = (field == TraceField::Steps).then(|| body.try_get_u64_le());
        let (context, recorder) = match (origin.trace, caller) {
            (Some(id), Some(Ok(caller))) => {
                let caller = NonZeroU64::new(caller);
                let (context, recorder) = TraceContext::recording(id, caller, TRACE_STEPS_MAX);
                (context, Some(recorder))
            }
            (id, _) => (id.map(TraceContext::new).unwrap_or_default(), None),
        };
        let context = context
            .for_user(origin.uid)
            .for_program(origin.program, origin.directory);
        Self { context, recorder }
    }
}
