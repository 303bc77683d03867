//! Reads requests, and tells requests of newer programs from malformed ones.
//!
//! **Invariant:** a request of a kind that this program does not know gets
//! [`Refusal::Unsupported`]. So a newer program can do without it.

use serde::de::DeserializeOwned;

use crate::block::BlockRequest;
use crate::cdc::{CdcOperation, CdcRequest};
use crate::meta::MetaRequest;
use crate::registry::{RegistryCall, RegistryRequest};
use crate::shard::{FilePlace, QueryRoute, ShardCall, ShardChange, ShardQuery, Urgency};
use crate::{CallError, Refusal, RequestId, ShardId, decode};

/// A message that asks for an answer.
pub trait RequestMessage: DeserializeOwned {
    /// Returns false if the kind of the request is newer than this program. `None` if the bytes end
    /// too early.
    fn has_known_kind(bytes: &[u8]) -> Option<bool>;
}

/// Reads a request. Fails with `Malformed`, or with [`Refusal::Unsupported`] if this program does
/// not know the kind of the request.
pub fn decode_request<T: RequestMessage>(bytes: &[u8]) -> Result<T, CallError> {
    decode(bytes).map_err(|_| match T::has_known_kind(bytes) {
        Some(false) => Refusal::Unsupported.into(),
        Some(true) | None => CallError::Malformed,
    })
}

/// Reads the first value of a message. Returns it with the rest.
fn decode_first<T: DeserializeOwned>(bytes: &[u8]) -> Option<(T, &[u8])> {
    postcard::take_from_bytes(bytes).ok()
}

/// Returns true if the message begins with the number of one of these variants.
fn is_one_of(bytes: &[u8], kinds: &[&str]) -> Option<bool> {
    let (kind, _): (u32, _) = decode_first(bytes)?;
    Some((kind as usize) < kinds.len())
}

impl RequestMessage for RegistryCall {
    fn has_known_kind(bytes: &[u8]) -> Option<bool> {
        is_one_of(bytes, RegistryRequest::KINDS)
    }
}

impl RequestMessage for BlockRequest {
    fn has_known_kind(bytes: &[u8]) -> Option<bool> {
        is_one_of(bytes, Self::KINDS)
    }
}

impl RequestMessage for MetaRequest {
    fn has_known_kind(bytes: &[u8]) -> Option<bool> {
        is_one_of(bytes, Self::KINDS)
    }
}

impl RequestMessage for CdcRequest {
    fn has_known_kind(bytes: &[u8]) -> Option<bool> {
        let (kind, rest): (u32, _) = decode_first(bytes)?;
        match kind {
            0 => {
                let (_, operation): (RequestId, _) = decode_first(rest)?;
                is_one_of(operation, CdcOperation::KINDS)
            }
            1..=3 => Some(true),
            _ => Some(false),
        }
    }
}

impl RequestMessage for ShardCall {
    fn has_known_kind(bytes: &[u8]) -> Option<bool> {
        let ((_, kind), rest): ((ShardId, u32), _) = decode_first(bytes)?;
        match kind {
            0 => {
                let (_, query): ((QueryRoute, Option<FilePlace>), _) = decode_first(rest)?;
                is_one_of(query, ShardQuery::KINDS)
            }
            1 => {
                let (_, change): ((RequestId, Option<u64>, Option<FilePlace>, Urgency), _) =
                    decode_first(rest)?;
                is_one_of(change, ShardChange::KINDS)
            }
            2..=5 => Some(true),
            _ => Some(false),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard::{AdvanceTime, ShardRequest};
    use crate::{Cookie, encode};

    const ID: RequestId = RequestId {
        client: 300,
        sequence: 1,
    };

    /// The answer to a message with the last of these bytes replaced by an unknown number.
    fn answer<T: RequestMessage + serde::Serialize>(known: &T, kinds: usize) -> Option<CallError> {
        let mut bytes = encode(known);
        *bytes.last_mut().unwrap() = u8::try_from(kinds).unwrap();
        decode_request::<T>(&bytes).err()
    }

    #[test]
    fn an_unknown_request_is_not_supported() {
        let unsupported = Some(CallError::Refused(Refusal::Unsupported));
        let registry = [RegistryRequest::KINDS.len() as u8];
        assert_eq!(decode_request::<RegistryCall>(&registry).err(), unsupported);
        let meta = MetaRequest::Standing;
        assert_eq!(answer(&meta, MetaRequest::KINDS.len()), unsupported);
        assert_eq!(answer(&CdcRequest::Status, 4), unsupported);
        let change = || AdvanceTime.into();
        let requests = [
            ShardRequest::change(ID, change()),
            ShardRequest::Change {
                id: ID,
                client: Some(300),
                place: None,
                change: change(),
                urgency: Urgency::Immediate,
            },
            ShardRequest::Change {
                id: ID,
                client: None,
                place: Some(FilePlace::Writer(Cookie(300))),
                change: change(),
                urgency: Urgency::Immediate,
            },
        ];
        for request in requests {
            let call = ShardCall {
                shard: ShardId(200),
                request,
            };
            assert_eq!(decode_request(&encode(&call)), Ok(call.clone()));
            assert_eq!(answer(&call, ShardChange::KINDS.len()), unsupported);
        }
        for route in [0, 1] {
            let bytes = [200, 0, route, 0, ShardQuery::KINDS.len() as u8];
            assert_eq!(decode_request::<ShardCall>(&bytes).err(), unsupported);
        }
        let placed = [200, 0, 0, 1, 1, 5, ShardQuery::KINDS.len() as u8];
        assert_eq!(decode_request::<ShardCall>(&placed).err(), unsupported);
        assert_eq!(decode_request::<ShardCall>(&[200, 100]).err(), unsupported);
        let run = [0, 1, 1, CdcOperation::KINDS.len() as u8];
        assert_eq!(decode_request::<CdcRequest>(&run).err(), unsupported);
    }

    #[test]
    fn other_bytes_are_malformed() {
        let malformed = Some(CallError::Malformed);
        for bytes in [&[][..], &[0], &[0, 0, 0], &[0, 2]] {
            assert_eq!(decode_request::<ShardCall>(bytes).err(), malformed);
        }
        assert_eq!(decode_request::<RegistryCall>(&[1, 1]).err(), malformed);
    }
}
