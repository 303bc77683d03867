//! Delta encoding: a record keeps only the bytes in which it differs from the one before.
//!
//! Neighbours in a directory have similar numbers, times and names, and equal owners. A record
//! begins with its length. Each group of eight bytes then has a mask, and the bytes that differ.
//! So a field of varying length belongs at the end, where it shifts no other.

use eggs_proto::{decode, encode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const GROUP_BYTES: usize = u8::BITS as usize;
pub(crate) const INTACT: &str = "this process has packed these bytes";

/// Records that can only be read from the first one on.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct PackedList(Box<[u8]>);

impl PackedList {
    /// Packs records in their order.
    pub fn pack<T: Serialize>(records: impl IntoIterator<Item = T>) -> Self {
        let records = records.into_iter().map(|record| encode(&record));
        Self(append_records(Vec::new(), records).into())
    }

    /// Returns the records, whose type must be the one that was packed.
    pub fn unpack<T: DeserializeOwned>(&self) -> impl Iterator<Item = T> {
        let mut reader = RecordReader::new(&self.0);
        std::iter::from_fn(move || Some(decode(reader.read_next()?).expect(INTACT)))
    }
}

pub(crate) fn append_number(packed: Vec<u8>, number: u64) -> Vec<u8> {
    postcard::serialize_with_flavor(&number, packed).expect("a vector can grow")
}

pub(crate) fn take_number(packed: &mut &[u8]) -> u64 {
    let (number, rest) = postcard::take_from_bytes(packed).expect(INTACT);
    *packed = rest;
    number
}

pub(crate) fn append_records(
    mut packed: Vec<u8>,
    records: impl Iterator<Item = Vec<u8>>,
) -> Vec<u8> {
    let mut before = Vec::new();
    for record in records {
        packed = append_record(packed, before, &record);
        before = record;
    }
    packed
}

fn append_record(packed: Vec<u8>, mut before: Vec<u8>, record: &[u8]) -> Vec<u8> {
    let mut packed = append_number(packed, record.len() as u64);
    before.resize(record.len(), 0);
    for (group, old) in record.chunks(GROUP_BYTES).zip(before.chunks(GROUP_BYTES)) {
        let mask_at = packed.len();
        packed.push(0);
        for (at, (byte, old)) in group.iter().zip(old).enumerate() {
            if byte != old {
                packed[mask_at] |= 1 << at;
                packed.push(*byte);
            }
        }
    }
    packed
}

pub(crate) struct RecordReader<'a> {
    rest: &'a [u8],
    record: Vec<u8>,
}

impl<'a> RecordReader<'a> {
    pub(crate) const fn new(packed: &'a [u8]) -> Self {
        Self {
            rest: packed,
            record: Vec::new(),
        }
    }

    pub(crate) fn read_next(&mut self) -> Option<&[u8]> {
        self.rest.first()?;
        self.record.resize(take_number(&mut self.rest) as usize, 0);
        let mut read = 0;
        for group in self.record.chunks_mut(GROUP_BYTES) {
            let mut mask = self.rest[read];
            read += 1;
            while mask != 0 {
                group[mask.trailing_zeros() as usize] = self.rest[read];
                (mask, read) = (mask & (mask - 1), read + 1);
            }
        }
        self.rest = &self.rest[read..];
        Some(&self.record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_of_any_lengths_come_back() {
        let records = [
            "",
            "abcdefgh",
            "abcdefgh\0\0i",
            "ab",
            "",
            "ab\0\0\0\0\0\0\0\0j",
        ];
        assert!(PackedList::pack(records).unpack::<String>().eq(records));
    }

    #[test]
    fn similar_records_take_their_differences() {
        let packed = PackedList::pack((0..1000).map(|it| format!("sample-{it:09}.json")));
        assert!(packed.0.len() < 6 * 1000, "{} bytes", packed.0.len());
    }
}
