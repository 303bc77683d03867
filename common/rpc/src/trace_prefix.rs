//! What precedes the body of a frame: the origin of a request, or the steps of a server.

use bytes::BytesMut;
use eggs_proto::{RequestOrigin, TraceField, encode_steps};
use eggs_trace::{OpenStep, StepRecorder};

/// What precedes the body of a frame.
#[derive(Debug, Default)]
pub(crate) enum TracePrefix {
    #[default]
    Absent,
    /// The request belongs to this trace and user.
    Id(RequestOrigin),
    /// The same, and the answer shall begin with the server's steps.
    WantsSteps(RequestOrigin),
    /// The encoded steps of this server.
    Steps(Vec<u8>),
}

impl TracePrefix {
    /// The prefix of the request that `call` waits for.
    pub(crate) fn of_request(call: &OpenStep) -> Self {
        let own_uid = || rustix::process::geteuid().as_raw();
        let origin = RequestOrigin {
            trace: call.id(),
            uid: eggs_trace::current_uid().unwrap_or_else(own_uid),
        };
        if call.is_recorded() {
            Self::WantsSteps(origin)
        } else {
            Self::Id(origin)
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
    pub(crate) fn within(self, bytes_max: usize) -> Self {
        if self.len() > bytes_max {
            return Self::Absent;
        }
        self
    }

    pub(crate) const fn field(&self) -> TraceField {
        match self {
            Self::Absent => TraceField::Absent,
            Self::Id(_) => TraceField::Id,
            Self::WantsSteps(_) | Self::Steps(_) => TraceField::Steps,
        }
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Absent => 0,
            Self::Id(_) | Self::WantsSteps(_) => RequestOrigin::BYTES,
            Self::Steps(steps) => steps.len(),
        }
    }

    pub(crate) fn write(&self, to: &mut BytesMut) {
        match self {
            Self::Absent => {}
            Self::Id(origin) | Self::WantsSteps(origin) => to.extend_from_slice(&origin.to_bytes()),
            Self::Steps(steps) => to.extend_from_slice(steps),
        }
    }
}
