//! Tracks which bytes of a file differ from its base.

use std::ops::Range;

use rangemap::RangeSet;
use serde::{Deserialize, Serialize};

/// The changes of a file. They can be laid over any content.
///
/// **Invariant:** a byte that was written has the written value. Any other byte comes from the
/// base, unless it is beyond the end of the base or a truncation has cut it off. Then it is zero.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedBytes {
    #[serde(with = "range_list")]
    written: RangeSet<u64>,
    /// The smallest size to which the file was cut.
    cut: Option<u64>,
    /// The size that the writes and size changes give the file if the base is empty.
    end: u64,
}

/// Where a range of a changed file comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ByteSource {
    /// The content below the changes.
    Base,
    Written,
    /// The range reads as zeros.
    Hole,
}

impl ChangedBytes {
    pub(crate) fn record_write(&mut self, range: Range<u64>) {
        self.end = self.end.max(range.end);
        self.written.insert(range);
    }

    pub(crate) fn truncate(&mut self, size: u64) {
        self.written.remove(size..u64::MAX);
        self.cut = Some(self.cut.map_or(size, |cut| cut.min(size)));
        self.end = size;
    }

    pub(crate) fn extend(&mut self, size: u64) {
        self.end = self.end.max(size);
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The number of bytes at the start of a base of this size that no truncation has cut off.
    pub fn kept_bytes(&self, base_size: u64) -> u64 {
        self.cut.map_or(base_size, |cut| cut.min(base_size))
    }

    /// The size of the file if the base has this size.
    pub fn size(&self, base_size: u64) -> u64 {
        self.end.max(self.kept_bytes(base_size))
    }

    /// The ranges that programs have written, in order.
    pub fn written(&self) -> impl Iterator<Item = Range<u64>> {
        self.written.iter().cloned()
    }

    /// The total length of the written ranges, in bytes.
    pub fn written_bytes(&self) -> u64 {
        self.written().map(|range| range.end - range.start).sum()
    }

    /// The longest prefix of `range` whose bytes all come from one source. `range` must not be
    /// empty.
    pub fn first_piece(&self, range: &Range<u64>, base_size: u64) -> (Range<u64>, ByteSource) {
        let (from, first) = (range.start, self.written.overlapping(range).next());
        if let Some(written) = first.filter(|written| written.start <= from) {
            return (from..written.end.min(range.end), ByteSource::Written);
        }
        let end = first.map_or(range.end, |written| written.start);
        match self.kept_bytes(base_size) {
            kept if from < kept => (from..end.min(kept), ByteSource::Base),
            _ => (from..end, ByteSource::Hole),
        }
    }

    /// Returns true if no byte is written, and the file was resized to a size other than zero.
    pub(crate) fn is_mere_resize(&self) -> bool {
        self.written.is_empty() && self.end > 0
    }

    /// The written bytes, if they directly follow a base of this size and nothing else has changed.
    pub(crate) fn growth(&self, base_size: u64) -> Option<Range<u64>> {
        let only = self.written.first().filter(|_| self.written.len() == 1)?;
        (self.cut.is_none() && *only == (base_size..self.end)).then(|| only.clone())
    }
}

/// Encodes a set as the list of its ranges.
mod range_list {
    use serde::{Deserializer, Serializer};

    use super::{Deserialize, Range, RangeSet};

    pub(super) fn serialize<S: Serializer>(set: &RangeSet<u64>, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(Vec::from_iter(set.iter()))
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<RangeSet<u64>, D::Error> {
        let ranges = Vec::<Range<u64>>::deserialize(from)?.into_iter();
        Ok(ranges.filter(|range| !range.is_empty()).collect())
    }
}
