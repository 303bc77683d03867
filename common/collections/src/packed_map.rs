//! A map for the idle entries of a table of inodes. Its owner takes an entry out to use it.
//!
//! A page has neighbouring inodes of one shard: first the distances between their keys, then the
//! values as in `packed_list.rs`. Taking an entry only marks it, so that it costs no encoding.
//!
//! **Invariant:** the keys of two pages do not interleave, and each page has an entry left.

use std::collections::BTreeMap;
use std::marker::PhantomData;

use eggs_proto::{InodeId, decode, encode};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::packed_list::{INTACT, RecordReader, append_number, append_records, take_number};

const PAGE_ENTRIES_MAX: usize = u32::BITS as usize;
/// A larger value has a page of its own. This bounds the cost of taking a small one.
const PAGE_BYTES_MAX: usize = 8 << 10;
/// Approximate memory of a page besides its content.
const PAGE_OVERHEAD_BYTES: usize = 128;

/// Values by inode, in a fraction of their usual memory.
#[derive(Debug)]
pub struct PackedMap<V> {
    /// By their first keys.
    pages: BTreeMap<u64, PackedPage>,
    /// The first keys of the pages by their serial numbers, so the oldest page comes first.
    ages: BTreeMap<u64, u64>,
    bytes: usize,
    values: PhantomData<V>,
}

#[derive(Debug)]
struct PackedPage {
    content: Box<[u8]>,
    serial: u64,
    count: u8,
    /// A bit for each entry that has not been taken.
    left: u32,
}

/// The lowest byte of an inode is its shard. The files of a directory have one shard.
const fn to_key(inode: InodeId) -> u64 {
    inode.get().rotate_right(u8::BITS)
}

fn to_inode(key: u64) -> InodeId {
    InodeId::try_from(key.rotate_left(u8::BITS)).expect(INTACT)
}

impl PackedPage {
    /// Returns the keys, and a reader of their values.
    fn read_keys(&self, first: u64) -> ([u64; PAGE_ENTRIES_MAX], RecordReader<'_>) {
        let (mut keys, mut rest) = ([first; PAGE_ENTRIES_MAX], &self.content[..]);
        for at in 1..usize::from(self.count) {
            keys[at] = keys[at - 1] + take_number(&mut rest);
        }
        (keys, RecordReader::new(rest))
    }

    const fn has_entry(&self, at: usize) -> bool {
        self.left & (1 << at) != 0
    }
}

impl<V> Default for PackedMap<V> {
    fn default() -> Self {
        Self {
            pages: BTreeMap::new(),
            ages: BTreeMap::new(),
            bytes: 0,
            values: PhantomData,
        }
    }
}

impl PackedMap<()> {
    /// Sorts inodes so that each slice of them falls into few pages.
    pub fn sort_inodes(inodes: &mut [InodeId]) {
        inodes.sort_unstable_by_key(|inode| to_key(*inode));
    }
}

impl<V: Serialize + DeserializeOwned> PackedMap<V> {
    /// The approximate memory of the map, in bytes.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds entries, or replaces them.
    pub fn insert_all(&mut self, entries: impl IntoIterator<Item = (InodeId, V)>) {
        let entries = entries.into_iter();
        let mut new = BTreeMap::from_iter(entries.map(|(it, value)| (to_key(it), encode(&value))));
        while let Some((&last, _)) = new.last_key_value() {
            let first = self.pages.range(..=last).next_back().map(|(it, _)| *it);
            let mut merged = first.map(|it| self.remove_page(it)).unwrap_or_default();
            merged.append(&mut new.split_off(&first.unwrap_or(0)));
            self.add_pages(merged);
        }
    }

    /// Removes an entry, and returns its value.
    pub fn take(&mut self, inode: InodeId) -> Option<V> {
        let key = to_key(inode);
        let (&first, page) = self.pages.range_mut(..=key).next_back()?;
        let (keys, mut values) = page.read_keys(first);
        let at = keys.iter().position(|it| *it == key);
        let at = at.filter(|at| page.has_entry(*at))?;
        for _ in 0..at {
            values.read_next();
        }
        let value = decode(values.read_next()?).expect(INTACT);
        page.left &= !(1 << at);
        if page.left == 0 {
            self.remove_page(first);
        }
        Some(value)
    }

    /// Removes the oldest page if the map takes more than `bytes_max`, and returns its entries.
    pub fn pop_beyond(&mut self, bytes_max: usize) -> Option<Vec<(InodeId, V)>> {
        let oldest = self.ages.values().next().filter(|_| self.bytes > bytes_max);
        let entries = self.remove_page(*oldest?).into_iter();
        let entries = entries.map(|(key, value)| (to_inode(key), decode(&value).expect(INTACT)));
        Some(entries.collect())
    }

    /// Returns the entries that the page had left.
    fn remove_page(&mut self, first: u64) -> BTreeMap<u64, Vec<u8>> {
        let page = self.pages.remove(&first).expect("the caller has found it");
        self.ages.remove(&page.serial);
        self.bytes -= PAGE_OVERHEAD_BYTES + page.content.len();
        let ((keys, mut values), mut entries) = (page.read_keys(first), BTreeMap::new());
        for (at, key) in keys
            .iter()
            .enumerate()
            .take_while(|it| page.left >> it.0 != 0)
        {
            let value = values.read_next().expect(INTACT);
            entries.extend(page.has_entry(at).then(|| (*key, value.to_vec())));
        }
        entries
    }

    /// The pages get equal shares. Otherwise each entry in the midst of a full page would add one.
    fn add_pages(&mut self, entries: BTreeMap<u64, Vec<u8>>) {
        let share = (entries.len()).div_ceil(entries.len().div_ceil(PAGE_ENTRIES_MAX));
        let mut entries = entries.into_iter().peekable();
        while let Some(first) = entries.next() {
            let (mut bytes, mut page) = (first.1.len(), vec![first]);
            while page.len() < share
                && let Some(next) = entries.next_if(|it| bytes + it.1.len() <= PAGE_BYTES_MAX)
            {
                bytes += next.1.len();
                page.push(next);
            }
            self.add_page(page);
        }
    }

    fn add_page(&mut self, entries: Vec<(u64, Vec<u8>)>) {
        let (first, count) = (entries[0].0, entries.len());
        let distances = entries.windows(2).map(|pair| pair[1].0 - pair[0].0);
        let keys = distances.fold(Vec::new(), append_number);
        let content = append_records(keys, entries.into_iter().map(|(_, value)| value));
        let page = PackedPage {
            content: content[..].into(), // a copy, because shrinking would leave gaps in the heap
            serial: self.ages.last_key_value().map_or(0, |(last, _)| last + 1),
            count: count as u8,
            left: u32::MAX >> (PAGE_ENTRIES_MAX - count),
        };
        self.bytes += PAGE_OVERHEAD_BYTES + page.content.len();
        self.ages.insert(page.serial, first);
        self.pages.insert(first, page);
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, ShardId};

    use super::*;

    fn file(number: u64) -> InodeId {
        InodeId::new(InodeKind::File, ShardId((number % 3) as u8), number)
    }

    #[test]
    fn map_agrees_with_a_plain_one() {
        let (mut packed, mut plain) = (PackedMap::default(), BTreeMap::new());
        for round in 0..200_u64 {
            let draw = |step: u64| (round * 613 + step * step * 7919) % 1009;
            let length = |step| if draw(step) == 7 { 9000 } else { step };
            let entry = |step| (file(draw(step)), vec![round as u8; length(step) as usize]);
            packed.insert_all((0..round % 70).map(entry));
            plain.extend((0..round % 70).map(entry));
            for inode in (50..100).map(draw).map(file) {
                assert_eq!(packed.take(inode), plain.remove(&inode));
            }
        }
        let rest = BTreeMap::from_iter(std::iter::from_fn(|| packed.pop_beyond(0)).flatten());
        assert!(rest == plain && plain.len() > 100);
        assert_eq!((packed.bytes(), packed.pages.len()), (0, 0));
    }

    #[test]
    fn full_map_drops_its_oldest_page() {
        let mut packed = PackedMap::default();
        for numbers in [320..352, 0..32] {
            packed.insert_all(numbers.map(|it| (file(3 * it), ())));
        }
        assert_eq!(packed.pop_beyond(packed.bytes()), None);
        let dropped = packed.pop_beyond(packed.bytes() - 1).unwrap();
        assert_eq!((dropped.len(), dropped[0].0), (32, file(3 * 320)));
    }
}
