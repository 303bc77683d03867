//! The stamp at the end of each frame: what its sender knows about both stores.
//!
//! A stamp is encoded with postcard, and followed by its length (1 byte). Refusals have none.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eggs_proto::NodeId;
use eggs_proto::replicas::StorePosition;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::witness::{ResetVerdict, ResetWitness};
use crate::net::PeerServer;
use crate::net::wire::{self, BadFrame};
use crate::{Transport, TransportError};

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct RequestStamp {
    from: NodeId,
    to: NodeId,
    /// The last position that the sender has seen of the receiver.
    seen: Option<StorePosition>,
}

#[derive(Serialize, Deserialize)]
struct ResponseStamp {
    /// The responder's position. It covers all that the responses acknowledge.
    position: Option<StorePosition>,
    /// How the responder's store compares with the stamp of the request.
    verdict: ResetVerdict,
    /// The last position that the responder has seen of the requester.
    seen: Option<StorePosition>,
}

fn attach_stamp(body: Bytes, stamp: &impl Serialize) -> Bytes {
    let before = body.len();
    let mut frame = eggs_proto::encode_after(body.into(), stamp);
    frame.push(u8::try_from(frame.len() - before).expect("a stamp has at most five numbers"));
    frame.into()
}

fn detach_stamp<T: DeserializeOwned>(frame: &Bytes) -> Option<(Bytes, T)> {
    let (length, rest) = frame.split_last()?;
    let (body, stamp) = rest.split_at(rest.len().checked_sub(usize::from(*length))?);
    Some((frame.slice(..body.len()), eggs_proto::decode(stamp).ok()?))
}

/// Stamps the requests of a process, and checks the stamps of their responses.
pub(crate) struct StampedTransport {
    pub(crate) node: NodeId,
    pub(crate) witness: Arc<ResetWitness>,
    pub(crate) inner: Arc<dyn Transport>,
}

#[async_trait::async_trait]
impl Transport for StampedTransport {
    async fn send(
        &self,
        to: NodeId,
        body: Bytes,
        payload: Bytes,
        deadline: Duration,
    ) -> Result<(Bytes, Bytes), TransportError> {
        let (from, seen) = (self.node, self.witness.seen_position(to));
        let request = attach_stamp(body, &RequestStamp { from, to, seen });
        let (frame, payload) = self.inner.send(to, request, payload, deadline).await?;
        if wire::is_refusal(&frame) {
            return Ok((frame, payload));
        }
        let failed = |cause: &str| TransportError::Unreachable(to, cause.into());
        let (body, stamp): (_, ResponseStamp) =
            detach_stamp(&frame).ok_or_else(|| failed("its response has no stamp"))?;
        if self.witness.check_reset(Some(to), stamp.seen) == ResetVerdict::Reset {
            return Err(failed("the store of this process was reset"));
        }
        self.witness
            .record_position(to, stamp.position, stamp.verdict);
        Ok((body, payload))
    }
}

/// Answers a stamped frame to the process `node`, unless its store was reset.
pub(crate) async fn answer_stamped(
    node: NodeId,
    witness: &ResetWitness,
    server: &PeerServer,
    frame: &Bytes,
    payload: &[u8],
) -> Bytes {
    let Some((body, stamp)) = detach_stamp::<RequestStamp>(frame) else {
        return wire::encode_refusal(BadFrame::Malformed);
    };
    if stamp.to != node {
        return wire::encode_refusal(BadFrame::Misdirected);
    }
    let verdict = witness.check_reset(Some(stamp.from), stamp.seen);
    if verdict == ResetVerdict::Reset {
        return wire::encode_refusal(BadFrame::Refused);
    }
    let answers = server.answer_frame(&body, payload).await;
    if wire::is_refusal(&answers) {
        return answers;
    }
    let response = ResponseStamp {
        position: witness.position(),
        verdict,
        seen: witness.seen_position(stamp.from),
    };
    attach_stamp(answers, &response)
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;

    use super::*;

    #[test]
    fn stamp_round_trips_and_a_truncated_one_is_rejected() {
        let stamp = RequestStamp {
            from: NodeId::new(ProcessRole::Shard, 1),
            to: NodeId::new(ProcessRole::Shard, 2),
            seen: Some(StorePosition { run: 3, batch: 4 }),
        };
        let frame = attach_stamp(Bytes::from_static(b"body"), &stamp);
        assert_eq!(
            detach_stamp(&frame),
            Some((Bytes::from_static(b"body"), stamp))
        );
        for cut in 0..frame.len() {
            assert_eq!(
                detach_stamp::<RequestStamp>(&frame.slice(..cut)),
                None,
                "{cut}"
            );
        }
    }
}
