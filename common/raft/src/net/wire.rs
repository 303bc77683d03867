//! The body of a [`eggs_proto::MessageKind::Raft`] frame.
//!
//! A request frame holds a version (1 byte) and the receiver's process id (8), then for each
//! request: group (2), length (4), request. A response frame holds a version (1) and a status (1),
//! then for each request in the same order: length (4), response. Integers are little-endian.
//! Requests and responses are encoded with postcard. The payload is a chunk of a checkpoint, or
//! empty.
//!
//! Between processes, each body ends with a stamp, see [`crate::history::stamp`].
//!
//! **Invariant:** a frame holds at most [`FRAME_REQUESTS_MAX`] requests. No allocation depends on a
//! length that a peer claims.

use bytes::{BufMut, Bytes, BytesMut};
use eggs_proto::meta::StateDigest;
use eggs_proto::registry::SpaceLevel;
use eggs_proto::{GroupId, NodeId};
use serde::{Deserialize, Serialize};

use super::consensus::{
    AppendAnswer, AppendMessage, CheckpointEnd, TransferMessage, TransferRefusal, VoteAnswer,
    VoteMessage, WireVote,
};
use crate::history::fork::{HistoryClaim, HistoryProof};
use crate::storage::codec::StoredLogId;

/// A process refuses frames of another version, so a new number would stop rolling upgrades. New
/// requests and responses go to the end of their enums instead. The golden file `raft.txt` pins
/// the bytes of each.
const WIRE_VERSION: u8 = 3;
pub(crate) const FRAME_REQUESTS_MAX: usize = 1024;

/// A request of one replica to another of the same group.
#[derive(Serialize, Deserialize)]
pub(crate) enum PeerRequest {
    Append(AppendMessage),
    Vote(VoteMessage),
    PreVote(VoteMessage),
    Transfer(TransferMessage),
    Checkpoint(CheckpointPart),
    ReadIndex,
    Quiesce(QuiesceRequest),
    /// Addressed to a process instead of a replica, with the group [`PROBE_GROUP`].
    Probe(ProbeRequest),
    /// The digest that the replica computed for this system entry.
    Digest {
        id: u64,
    },
    /// The digest of the majority, which differs from the receiver's.
    Differs {
        id: u64,
        right: StateDigest,
    },
    /// The leader's answer to [`PeerResponse::Prove`].
    Proof {
        vote: WireVote,
        proof: HistoryProof,
    },
}

/// The group number of requests to a process instead of a replica.
pub(crate) const PROBE_GROUP: GroupId = GroupId(u16::MAX);

/// Asks a follower to quiesce.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct QuiesceRequest {
    pub(crate) vote: WireVote,
    /// The leader's last entry, which it has applied.
    pub(crate) last_log: StoredLogId,
}

/// Asks if the process is alive.
#[derive(Serialize, Deserialize)]
pub(crate) struct ProbeRequest {
    /// Groups that are quiesced at the sender under the receiver, with their terms. Only some
    /// probes list them.
    pub(crate) quiesced: Vec<(u16, u64)>,
}

/// The process is alive.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ProbeResponse {
    /// The space that is left on the disk of the peer.
    pub(crate) space: SpaceLevel,
    /// Random number of this start of the process.
    pub(crate) incarnation: u64,
    /// Groups of the request that are not quiesced under this process.
    pub(crate) disputed: Vec<u16>,
}

/// One part of a checkpoint. The chunk itself is the payload.
#[derive(Serialize, Deserialize)]
pub(crate) struct CheckpointPart {
    pub(crate) transfer: u64,
    /// Number of the chunk, from zero.
    pub(crate) sequence: u32,
    /// Set in the last part, which has no chunk.
    pub(crate) finish: Option<CheckpointEnd>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum PeerResponse {
    Append(AppendAnswer),
    Vote(VoteAnswer),
    Transfer(Result<(), TransferRefusal>),
    /// The receiver expects the next part.
    CheckpointNext,
    /// The receiver does not know this transfer, or no longer.
    CheckpointRestart,
    /// The receiver's vote after the installation.
    CheckpointDone(WireVote),
    /// The replica has just restarted and grants no votes yet.
    VotesPaused,
    NoSuchGroup,
    Stopped,
    /// The request does not decode.
    Malformed,
    /// The request took too long.
    Late,
    /// The read index: it covers every command that was answered before the request arrived.
    ReadIndex(u64),
    /// This replica does not lead. `leader` may lead.
    NotLeading {
        leader: Option<u64>,
    },
    /// The follower is quiesced from now on.
    Quiesced,
    /// The follower does not quiesce, because its state differs from the leader's request.
    StaysAwake,
    /// The replica follows a live leader and grants no pre-vote.
    HasLeader,
    Probe(ProbeResponse),
    /// The replica's state was deleted, so it needs a checkpoint.
    Reclaimed,
    /// `None` if the replica has no digest, or none yet.
    Digest(Option<StateDigest>),
    /// The receiver is installing a checkpoint. The sender asks again.
    Installing,
    /// The follower takes nothing from this leader until it has seen these entries of its log.
    Prove(HistoryClaim),
    /// The follower accepts the proof.
    Proven,
    /// The replica has entries that the leader lacks, and does not follow it.
    Forked,
}

/// The frame cannot be read, or is addressed to another process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BadFrame {
    #[error("another version of the replica protocol")]
    Version,
    #[error("malformed")]
    Malformed,
    #[error("the peer cannot decode the frame")]
    Refused,
    #[error("another process has this address")]
    Misdirected,
}

const STATUS_ANSWERS: u8 = 0;
const STATUS_MALFORMED: u8 = 1;
const STATUS_MISDIRECTED: u8 = 2;

impl PeerRequest {
    pub(crate) fn encode(&self) -> Bytes {
        eggs_proto::encode(self).into()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        eggs_proto::decode(bytes).ok()
    }
}

pub(crate) fn encode_requests<'a>(
    to: NodeId,
    requests: impl Iterator<Item = (GroupId, &'a Bytes)>,
) -> Bytes {
    let mut body = BytesMut::new();
    body.put_u8(WIRE_VERSION);
    body.put_u64_le(to.get());
    for (group, request) in requests {
        body.put_u16_le(group.0);
        put_part(&mut body, request);
    }
    body.freeze()
}

/// Decodes the requests of a frame, if it is addressed to `me`.
pub(crate) fn decode_requests(
    me: NodeId,
    mut body: &[u8],
) -> Result<Vec<(GroupId, &[u8])>, BadFrame> {
    check_version(&mut body)?;
    let (to, rest) = body.split_first_chunk::<8>().ok_or(BadFrame::Malformed)?;
    if u64::from_le_bytes(*to) != me.get() {
        return Err(BadFrame::Misdirected);
    }
    body = rest;
    let mut requests = Vec::new();
    while let Some((group, rest)) = body.split_first_chunk::<2>() {
        body = rest;
        let request = take_part(&mut body)?;
        if requests.len() == FRAME_REQUESTS_MAX {
            return Err(BadFrame::Malformed);
        }
        requests.push((GroupId(u16::from_le_bytes(*group)), request));
    }
    if body.is_empty() {
        Ok(requests)
    } else {
        Err(BadFrame::Malformed)
    }
}

pub(crate) fn encode_answers(answers: &[PeerResponse]) -> Bytes {
    let mut body = BytesMut::new();
    body.put_u8(WIRE_VERSION);
    body.put_u8(STATUS_ANSWERS);
    for answer in answers {
        put_part(&mut body, &eggs_proto::encode(answer));
    }
    body.freeze()
}

pub(crate) fn encode_refusal(cause: BadFrame) -> Bytes {
    Bytes::from_static(match cause {
        BadFrame::Misdirected => &[WIRE_VERSION, STATUS_MISDIRECTED],
        BadFrame::Version | BadFrame::Malformed | BadFrame::Refused => {
            &[WIRE_VERSION, STATUS_MALFORMED]
        }
    })
}

/// True if the peer has refused the whole frame.
pub(crate) fn is_refusal(answer: &[u8]) -> bool {
    matches!(answer, [_, STATUS_MALFORMED | STATUS_MISDIRECTED])
}

/// True if the request has reached the wrong process.
pub(crate) fn is_misdirected(answer: &[u8]) -> bool {
    answer == [WIRE_VERSION, STATUS_MISDIRECTED]
}

pub(crate) fn decode_answers(mut body: &[u8]) -> Result<Vec<PeerResponse>, BadFrame> {
    check_version(&mut body)?;
    match body.split_first() {
        Some((&STATUS_ANSWERS, rest)) => body = rest,
        Some((&STATUS_MALFORMED, _)) => return Err(BadFrame::Refused),
        Some((&STATUS_MISDIRECTED, _)) => return Err(BadFrame::Misdirected),
        _ => return Err(BadFrame::Malformed),
    }
    let mut answers = Vec::new();
    while !body.is_empty() {
        let part = take_part(&mut body)?;
        if answers.len() == FRAME_REQUESTS_MAX {
            return Err(BadFrame::Malformed);
        }
        answers.push(eggs_proto::decode(part).map_err(|_| BadFrame::Malformed)?);
    }
    Ok(answers)
}

fn check_version(body: &mut &[u8]) -> Result<(), BadFrame> {
    match body.split_first() {
        Some((&WIRE_VERSION, rest)) => {
            *body = rest;
            Ok(())
        }
        Some(_) => Err(BadFrame::Version),
        None => Err(BadFrame::Malformed),
    }
}

fn put_part(body: &mut BytesMut, part: &[u8]) {
    let length = u32::try_from(part.len()).expect("questions and answers are far below 4 GiB");
    body.put_u32_le(length);
    body.put_slice(part);
}

fn take_part<'a>(body: &mut &'a [u8]) -> Result<&'a [u8], BadFrame> {
    let (length, rest) = body.split_first_chunk::<4>().ok_or(BadFrame::Malformed)?;
    let (part, rest) = usize::try_from(u32::from_le_bytes(*length))
        .ok()
        .and_then(|length| rest.split_at_checked(length))
        .ok_or(BadFrame::Malformed)?;
    *body = rest;
    Ok(part)
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;

    use super::*;

    const ME: NodeId = NodeId::new(ProcessRole::Shard, 1);

    #[test]
    fn requests_round_trip_and_garbage_is_rejected() {
        let (one, two) = (Bytes::from_static(b"one"), Bytes::from_static(b""));
        let body = encode_requests(ME, [(GroupId(1), &one), (GroupId(700), &two)].into_iter());
        let read = decode_requests(ME, &body).unwrap();
        assert_eq!(read, [(GroupId(1), &b"one"[..]), (GroupId(700), &b""[..])]);
        for cut in 1..body.len() {
            let whole = decode_requests(ME, &body[..cut]);
            assert!(cut == 9 || cut == 18 || whole.is_err(), "{cut}: {whole:?}");
        }
        assert_eq!(decode_requests(ME, &[]), Err(BadFrame::Malformed));
        assert_eq!(decode_requests(ME, &[9]), Err(BadFrame::Version));
        let mut endless = body[..9].to_vec();
        endless.extend_from_slice(&[0, 0, 255, 255, 255, 255]);
        assert_eq!(decode_requests(ME, &endless), Err(BadFrame::Malformed));
    }

    #[test]
    fn misdirected_frame_is_refused() {
        let other = NodeId::new(ProcessRole::Shard, 2);
        let body = encode_requests(ME, [(GroupId(1), &Bytes::new())].into_iter());
        let read = decode_requests(other, &body);
        assert_eq!(read, Err(BadFrame::Misdirected));
        let answer = encode_refusal(BadFrame::Misdirected);
        assert!(is_misdirected(&answer) && !is_misdirected(&encode_answers(&[])));
        assert!(matches!(
            decode_answers(&answer),
            Err(BadFrame::Misdirected)
        ));
    }

    #[test]
    fn responses_round_trip() {
        let body = encode_answers(&[PeerResponse::VotesPaused, PeerResponse::CheckpointNext]);
        let answers = decode_answers(&body).unwrap();
        assert!(matches!(
            answers[..],
            [PeerResponse::VotesPaused, PeerResponse::CheckpointNext]
        ));
        assert!(matches!(
            decode_answers(&encode_refusal(BadFrame::Malformed)),
            Err(BadFrame::Refused)
        ));
        assert!(decode_answers(&body[..body.len() - 1]).is_err());
    }
}
