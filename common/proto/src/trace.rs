//! What a frame tells about the trace of a request, besides its body.
//!
//! A request may begin with its trace and user. If the client asks for it, the answer begins with
//! the steps in which the server spent its time.

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::{Malformed, TRACE_BYTES_MAX, TRACE_STEPS_MAX, TRACE_TEXT_BYTES_MAX, encode};

/// Names all requests that one action of a user causes, in all processes. The process in which the
/// action begins chooses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Display)]
#[display("{_0:016x}")]
pub struct TraceId(pub u64);

/// What a request begins with. The client asserts it, so it is for logs and never for rights.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestOrigin {
    /// The trace of the request. On the wire, 0 stands for none.
    pub trace: Option<TraceId>,
    /// The user for whom the client sends the request.
    pub uid: u32,
    /// The program for which a mount sends it.
    pub program: ProgramName,
    /// The directory of the file that it is for, if a mount knows that. 0 stands for none.
    pub directory: Option<crate::InodeId>,
}

/// The name of a process as in `/proc/PID/comm`, padded with zeros. All zeros stand for none.
pub type ProgramName = [u8; 16];

impl RequestOrigin {
    /// Length on the wire, in bytes.
    pub const BYTES: usize = 36;

    pub fn to_bytes(self) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        bytes[..8].copy_from_slice(&self.trace.map_or(0, |id| id.0).to_le_bytes());
        bytes[8..12].copy_from_slice(&self.uid.to_le_bytes());
        bytes[12..28].copy_from_slice(&self.program);
        bytes[28..].copy_from_slice(&self.directory.map_or(0, u64::from).to_le_bytes());
        bytes
    }

    /// Reads the first bytes of a request; `None` if there are too few.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (trace, rest) = bytes.split_first_chunk()?;
        let (uid, rest) = rest.split_first_chunk()?;
        let (program, rest) = rest.split_first_chunk()?;
        let trace = u64::from_le_bytes(*trace);
        Some(Self {
            trace: (trace != 0).then_some(TraceId(trace)),
            uid: u32::from_le_bytes(*uid),
            program: *program,
            directory: u64::from_le_bytes(*rest.first_chunk()?).try_into().ok(),
        })
    }
}

/// One step of a traced request. A list of steps is a tree: each step is followed by its parts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceStep {
    /// Level in the tree; 0 at the top.
    pub depth: u8,
    /// What happened, or which process was asked.
    pub name: String,
    /// Begin, in microseconds after the request arrived.
    pub began_us: u32,
    /// Duration in microseconds.
    pub took_us: u32,
    /// Why the step failed; `None` if it did not.
    pub failure: Option<String>,
}

/// Writes the steps that precede the body of an answer. Leaves out what exceeds the limits.
pub fn encode_steps(steps: &[TraceStep]) -> Vec<u8> {
    let sent = steps.iter().take(TRACE_STEPS_MAX).map(|step| TraceStep {
        name: to_printable(&step.name),
        failure: step.failure.as_deref().map(to_printable),
        ..*step
    });
    encode(&sent.collect::<Vec<_>>())
}

/// Reads the steps that precede the body of an answer, and returns their length in bytes.
pub fn take_steps(answer: &[u8]) -> Result<(Vec<TraceStep>, usize), Malformed> {
    let window = &answer[..answer.len().min(TRACE_BYTES_MAX)];
    let taken = postcard::take_from_bytes::<Vec<TraceStep>>(window);
    let (steps, rest) = taken.map_err(|_| Malformed)?;
    let mut depth_max = 0;
    let is_sound = |step: &TraceStep| {
        let is_tree = step.depth <= depth_max;
        depth_max = step.depth.saturating_add(1);
        is_tree && is_printable(&step.name) && step.failure.as_deref().is_none_or(is_printable)
    };
    if steps.len() > TRACE_STEPS_MAX || !steps.iter().all(is_sound) {
        return Err(Malformed);
    }
    Ok((steps, window.len() - rest.len()))
}

/// Other characters could change what a terminal shows.
fn is_plain(char: char) -> bool {
    char == ' ' || char.is_ascii_graphic()
}

fn is_printable(text: &str) -> bool {
    text.len() <= TRACE_TEXT_BYTES_MAX && text.chars().all(is_plain)
}

fn to_printable(text: &str) -> String {
    let plain = |char| if is_plain(char) { char } else { '?' };
    text.chars().take(TRACE_TEXT_BYTES_MAX).map(plain).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(depth: u8, name: &str) -> TraceStep {
        TraceStep {
            depth,
            name: name.to_owned(),
            ..TraceStep::default()
        }
    }

    #[test]
    fn steps_round_trip_before_the_body() {
        let steps = [step(0, "commit"), step(1, "log"), step(0, "sign")];
        let mut answer = encode_steps(&steps);
        let length = answer.len();
        answer.extend_from_slice(b"body");
        assert_eq!(take_steps(&answer), Ok((steps.to_vec(), length)));
        assert_eq!(take_steps(&answer[..length - 1]), Err(Malformed));
    }

    #[test]
    fn encoded_steps_respect_the_limits() {
        let long = step(0, &"\u{1b}[2J\u{fc}".repeat(TRACE_TEXT_BYTES_MAX));
        let (steps, length) = take_steps(&encode_steps(&vec![long; 2 * TRACE_STEPS_MAX])).unwrap();
        assert_eq!(steps.len(), TRACE_STEPS_MAX);
        assert!(steps[0].name.starts_with("?[2J??[2J?"), "{}", steps[0].name);
        assert!(length <= TRACE_BYTES_MAX, "{length}");
    }

    #[test]
    fn hostile_steps_are_refused() {
        let many = vec![TraceStep::default(); TRACE_STEPS_MAX + 1];
        for bad in [
            vec![step(1, "a")],
            vec![step(0, "a"), step(2, "b")],
            vec![step(0, "\u{1b}[2J")],
            vec![step(0, &"a".repeat(TRACE_TEXT_BYTES_MAX + 1))],
            many,
        ] {
            assert_eq!(take_steps(&encode(&bad)), Err(Malformed));
        }
    }
}
