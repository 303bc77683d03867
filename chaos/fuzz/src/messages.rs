//! Packs several messages into one input.

use eggs_proto::{decode, encode};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Most messages per input. More would only slow the fuzzer down.
const MESSAGES_MAX: usize = 48;

/// A message, with a tag that says how to handle it.
pub struct Message<'a> {
    /// Its meaning depends on the family.
    pub tag: u8,
    pub body: &'a [u8],
}

/// Splits an input into messages. Each has a tag, a length of two bytes (little-endian), and its
/// content.
pub fn split(mut input: &[u8]) -> Vec<Message<'_>> {
    let mut found = Vec::new();
    while let [tag, low, high, rest @ ..] = input
        && found.len() < MESSAGES_MAX
    {
        let length = usize::from(u16::from_le_bytes([*low, *high]));
        let (body, later) = rest.split_at(length.min(rest.len()));
        found.push(Message { tag: *tag, body });
        input = later;
    }
    found
}

/// Appends a message for [`split`].
pub fn push(input: &mut Vec<u8>, tag: u8, body: &[u8]) {
    let length = u16::try_from(body.len()).expect("seeds are small");
    input.push(tag);
    input.extend(length.to_le_bytes());
    input.extend(body);
}

/// Decodes a message like a server. A decoded message must survive encoding and decoding.
pub(crate) fn read<T>(bytes: &[u8]) -> Option<T>
where
    T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug,
{
    let message: T = decode(bytes).ok()?;
    let again: T = decode(&encode(&message)).expect("what was written can be read");
    assert_eq!(message, again);
    Some(message)
}
