//! The frame: a fixed little-endian header, a postcard body, then the bulk payload.
//!
//! ```text
//! offset size
//!      0    4  magic "EGG1"
//!      4    1  version of the protocol
//!      5    1  flags: bit 0 set in an answer; bits 1 and 2: [`TraceField`]
//!      6    2  message number
//!      8    8  request id, unique among the requests in flight of one connection
//!     16    4  time-out, milliseconds after the frame has arrived; 0 in an answer
//!     20    4  length of the body in bytes
//!     24    4  length of the payload in bytes
//!     28    4  low half of XXH64 (seed 0) over bytes 0..28
//! ```
//!
//! **Invariant:** a header is used only after its checksum, version and lengths were checked.

use xxhash_rust::xxh64::xxh64;

use crate::{BODY_BYTES_MAX, PAYLOAD_BYTES_MAX, RequestOrigin};

/// Length of a header in bytes.
pub const HEADER_BYTES: usize = 32;
/// First bytes of every frame.
pub const MAGIC: [u8; 4] = *b"EGG1";
/// The protocol version that this build speaks.
pub const PROTOCOL_VERSION: u8 = 14;
/// The oldest protocol version that this build understands.
pub const PROTOCOL_VERSION_MIN: u8 = 14;

/// Kind of a message. Numbers never change, and retired ones stay in the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u16)]
pub enum MessageKind {
    /// First messages of a connection: [`crate::hello`].
    Hello = 1,
    /// [`crate::ShardCall`], answered by `CallResult<ShardReply>`.
    Shard = 16,
    /// [`crate::CdcRequest`], answered by `CallResult<CdcReply>`.
    Cdc = 17,
    /// [`crate::BlockRequest`], answered by [`crate::block::BlockResult`].
    Block = 18,
    /// [`crate::RegistryCall`], answered by `CallResult<RegistryReply>`.
    Registry = 19,
    /// [`crate::meta::MetaRequest`], answered by `CallResult<MetaReply>`.
    Meta = 20,
    /// [`crate::authority::AuthorityRequest`], answered by `CallResult<AuthorityReply>`.
    Authority = 21,
    /// Any bytes, which the server sends back. It tests a path. Servers of 0.3.0 treat it as
    /// unknown, which tests one direction.
    Echo = 22,
    /// Between replicas of Raft groups; the body belongs to `common/raft`.
    Raft = 64,
    /// A number that this program does not know. The answer has number 0 and says
    /// [`crate::Refusal::Unsupported`].
    Unknown = 0,
}

impl MessageKind {
    pub const fn from_u16(number: u16) -> Self {
        match number {
            1 => Self::Hello,
            16 => Self::Shard,
            17 => Self::Cdc,
            18 => Self::Block,
            19 => Self::Registry,
            20 => Self::Meta,
            21 => Self::Authority,
            22 => Self::Echo,
            64 => Self::Raft,
            _ => Self::Unknown,
        }
    }
}

/// Whether a frame is a request or an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Request,
    /// The answer to the request with the same id.
    Answer,
}

/// What precedes the message in the body of a frame. The length of the body includes it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u8)]
pub enum TraceField {
    #[default]
    Absent = 0,
    /// In a request: a [`RequestOrigin`].
    Id = 1,
    /// In a request: the same, and the answer shall begin with steps. In an answer: the steps,
    /// see [`crate::take_steps`].
    Steps = 2,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// Asks or answers.
    pub direction: Direction,
    pub kind: MessageKind,
    /// What the body begins with.
    pub trace: TraceField,
    /// Matches an answer to its request.
    pub request: u64,
    /// Timeout of the caller, in milliseconds after sending.
    pub deadline_ms: u32,
    pub body_bytes: u32,
    /// Bytes of payload after the body.
    pub payload_bytes: u32,
}

/// Why a header is refused. The connection is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadHeader {
    #[error("the peer does not speak the EggsFS protocol")]
    Magic,
    #[error("protocol version {0} is not understood (this build speaks {PROTOCOL_VERSION})")]
    Version(u8),
    /// The checksum over the header does not match.
    #[error("header checksum mismatch")]
    Checksum,
    #[error("unknown flags {0:#x}")]
    Flags(u8),
    /// A message that does not belong here, such as a second hello.
    #[error("unexpected message number {0}")]
    Message(u16),
    /// The body is too short for the id of the trace.
    #[error("the id of the trace is missing")]
    TraceId,
    #[error("frame of {body} + {payload} bytes exceeds the limit")]
    Oversized {
        /// Announced body length.
        body: u32,
        /// Announced payload length.
        payload: u32,
    },
}

impl Header {
    pub fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut out = [0u8; HEADER_BYTES];
        out[0..4].copy_from_slice(&MAGIC);
        out[4] = PROTOCOL_VERSION;
        let answer = match self.direction {
            Direction::Request => 0,
            Direction::Answer => 1,
        };
        out[5] = answer | (self.trace as u8) << 1;
        out[6..8].copy_from_slice(&(self.kind as u16).to_le_bytes());
        out[8..16].copy_from_slice(&self.request.to_le_bytes());
        out[16..20].copy_from_slice(&self.deadline_ms.to_le_bytes());
        out[20..24].copy_from_slice(&self.body_bytes.to_le_bytes());
        out[24..28].copy_from_slice(&self.payload_bytes.to_le_bytes());
        let sum = header_checksum(&out);
        out[28..32].copy_from_slice(&sum.to_le_bytes());
        out
    }

    /// Reads and checks a header.
    pub fn decode(bytes: &[u8; HEADER_BYTES]) -> Result<Self, BadHeader> {
        if bytes[0..4] != MAGIC {
            return Err(BadHeader::Magic);
        }
        if !(PROTOCOL_VERSION_MIN..=PROTOCOL_VERSION).contains(&bytes[4]) {
            return Err(BadHeader::Version(bytes[4]));
        }
        if le_u32(bytes, 28) != header_checksum(bytes) {
            return Err(BadHeader::Checksum);
        }
        let (direction, trace) = match bytes[5] {
            0b000 => (Direction::Request, TraceField::Absent),
            0b010 => (Direction::Request, TraceField::Id),
            0b100 => (Direction::Request, TraceField::Steps),
            0b001 => (Direction::Answer, TraceField::Absent),
            0b101 => (Direction::Answer, TraceField::Steps),
            other => return Err(BadHeader::Flags(other)),
        };
        let number = u16::from_le_bytes([bytes[6], bytes[7]]);
        let kind = MessageKind::from_u16(number);
        let (body, payload) = (le_u32(bytes, 20), le_u32(bytes, 24));
        if body > BODY_BYTES_MAX || payload > PAYLOAD_BYTES_MAX {
            return Err(BadHeader::Oversized { body, payload });
        }
        let has_id = direction == Direction::Request && trace != TraceField::Absent;
        if has_id && (body as usize) < RequestOrigin::BYTES {
            return Err(BadHeader::TraceId);
        }
        let request = u64::from(le_u32(bytes, 8)) | u64::from(le_u32(bytes, 12)) << 32;
        Ok(Self {
            direction,
            kind,
            trace,
            request,
            deadline_ms: le_u32(bytes, 16),
            body_bytes: body,
            payload_bytes: payload,
        })
    }
}

fn le_u32(bytes: &[u8; HEADER_BYTES], at: usize) -> u32 {
    u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}

fn header_checksum(bytes: &[u8; HEADER_BYTES]) -> u32 {
    (xxh64(&bytes[..28], 0) & 0xffff_ffff) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header() -> Header {
        Header {
            direction: Direction::Request,
            kind: MessageKind::Shard,
            trace: TraceField::Absent,
            request: 0x0102_0304_0506_0708,
            deadline_ms: 5000,
            body_bytes: 12,
            payload_bytes: 4096,
        }
    }

    #[test]
    fn header_round_trips() {
        assert_eq!(Header::decode(&header().encode()), Ok(header()));
    }

    #[test]
    fn a_trace_has_flags_that_fit_its_direction() {
        use Direction::{Answer, Request};
        use TraceField::{Absent, Id, Steps};
        for (direction, trace, flags) in [
            (Request, Absent, 0b000),
            (Request, Id, 0b010),
            (Request, Steps, 0b100),
            (Answer, Absent, 0b001),
            (Answer, Steps, 0b101),
        ] {
            let header = Header {
                direction,
                trace,
                body_bytes: 36,
                ..header()
            };
            let bytes = header.encode();
            assert_eq!((bytes[5], Header::decode(&bytes)), (flags, Ok(header)));
        }
        let answer = Header {
            direction: Answer,
            trace: Id,
            ..header()
        };
        let decoded = Header::decode(&answer.encode());
        assert_eq!(decoded, Err(BadHeader::Flags(0b011)));
    }

    #[test]
    fn request_has_room_for_its_announced_id() {
        let short = Header {
            trace: TraceField::Id,
            body_bytes: 35,
            ..header()
        };
        assert_eq!(Header::decode(&short.encode()), Err(BadHeader::TraceId));
    }

    #[test]
    fn every_flipped_bit_is_seen() {
        let good = header().encode();
        for bit in 0..HEADER_BYTES * 8 {
            let mut bad = good;
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(Header::decode(&bad).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn oversized_frames_are_refused() {
        let bytes = Header {
            body_bytes: BODY_BYTES_MAX + 1,
            ..header()
        }
        .encode();
        assert!(matches!(
            Header::decode(&bytes),
            Err(BadHeader::Oversized { .. })
        ));
    }
}
