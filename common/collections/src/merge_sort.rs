//! An external merge sort (Knuth, TAOCP 3, section 5.4): sorted runs in files, merged in levels.
//!
//! **Invariant:** memory holds one run, and one buffer for each file. The number of files grows
//! with the logarithm of the number of records.
//! **Invariant:** records with equal keys keep their order.

use std::io::{self, BufRead as _, BufReader, BufWriter, Cursor, Read, Seek, Write};
use std::iter::Peekable;

use eggs_proto::{decode, encode};
use itertools::Itertools as _;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Runs of one level that are merged into one of the next.
const FAN_IN: usize = if cfg!(test) { 2 } else { 16 };
const BUFFER_BYTES: usize = 64 << 10;

/// A temporary file for a sorted run.
pub trait RunFile: Read + Write + Seek + Send {}
impl<T: Read + Write + Seek + Send> RunFile for T {}

/// Creates the temporary files of a sort. A sort of a single run needs none.
#[derive(Clone, Copy)]
pub struct ScratchSpace(pub fn() -> io::Result<Box<dyn RunFile>>);

impl ScratchSpace {
    /// Keeps all runs in memory.
    pub const MEMORY: Self = Self(|| Ok(Box::new(Cursor::new(Vec::new()))));
}

/// A key or a value of a sort.
pub trait SortRecord: Serialize + DeserializeOwned + Send + 'static {}
impl<T: Serialize + DeserializeOwned + Send + 'static> SortRecord for T {}

type SortedRun<K, V> = Box<dyn Iterator<Item = io::Result<(K, V)>> + Send>;

/// Sorts any number of records. Its methods fail only if the [`ScratchSpace`] does.
pub struct MergeSort<K, V> {
    space: ScratchSpace,
    run_records: usize,
    unsorted: Vec<(K, V)>,
    /// The oldest first, each after its level.
    runs: Vec<(u32, SortedRun<K, V>)>,
}

impl<K: SortRecord + Ord, V: SortRecord> MergeSort<K, V> {
    /// Begins a sort that keeps at most `run_records` in memory.
    pub const fn new(space: ScratchSpace, run_records: usize) -> Self {
        Self {
            space,
            run_records,
            unsorted: Vec::new(),
            runs: Vec::new(),
        }
    }

    /// Adds a record.
    pub fn push(&mut self, key: K, value: V) -> io::Result<()> {
        self.unsorted.push((key, value));
        if self.unsorted.len() < self.run_records {
            return Ok(());
        }
        let (mut level, mut run) = (0, self.sort_in_memory());
        loop {
            self.runs.push((level, write_run(self.space, run)?));
            let first = self.runs.partition_point(|(other, _)| *other > level);
            if self.runs.len() - first < FAN_IN {
                return Ok(());
            }
            run = merge_runs(self.runs.split_off(first));
            level += 1;
        }
    }

    /// Returns all records in the order of their keys.
    pub fn finish(mut self) -> io::Result<MergedRuns<K, V>> {
        let last = self.sort_in_memory();
        self.runs.push((0, last));
        Ok(MergedRuns(merge_runs(self.runs).peekable()))
    }

    /// Like [`MergeSort::finish`], for a caller that keeps many results at once. Each holds only
    /// one file, or less than one run in memory.
    pub fn finish_in_one_run(self) -> io::Result<MergedRuns<K, V>> {
        let (space, is_one_run) = (self.space, self.runs.is_empty());
        let sorted = self.finish()?;
        Ok(match is_one_run {
            true => sorted,
            false => MergedRuns(write_run(space, Box::new(sorted))?.peekable()),
        })
    }

    fn sort_in_memory(&mut self) -> SortedRun<K, V> {
        self.unsorted.sort_by(|a, b| a.0.cmp(&b.0));
        Box::new(std::mem::take(&mut self.unsorted).into_iter().map(Ok))
    }
}

/// Writes records to a new file, and returns its reader.
fn write_run<K: SortRecord, V: SortRecord>(
    space: ScratchSpace,
    records: SortedRun<K, V>,
) -> io::Result<SortedRun<K, V>> {
    let mut file = BufWriter::with_capacity(BUFFER_BYTES, (space.0)()?);
    for record in records {
        let bytes = encode(&record?);
        let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
        file.write_all(&length.to_le_bytes())?;
        file.write_all(&bytes)?;
    }
    let mut file = file.into_inner().map_err(io::IntoInnerError::into_error)?;
    file.rewind()?;
    let (mut file, mut bytes) = (BufReader::with_capacity(BUFFER_BYTES, file), Vec::new());
    let mut read_record = move || -> io::Result<Option<(K, V)>> {
        if file.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let mut length = [0; 4];
        file.read_exact(&mut length)?;
        bytes.resize(u32::from_le_bytes(length) as usize, 0);
        file.read_exact(&mut bytes)?;
        let damaged = |_| io::Error::new(io::ErrorKind::InvalidData, "a file is damaged");
        decode(&bytes).map(Some).map_err(damaged)
    };
    Ok(Box::new(std::iter::from_fn(move || {
        read_record().transpose()
    })))
}

/// An error comes first, and of equal keys that of the oldest run.
fn merge_runs<K: SortRecord + Ord, V: SortRecord>(
    runs: Vec<(u32, SortedRun<K, V>)>,
) -> SortedRun<K, V> {
    fn rank<K, V>((record, age): &(io::Result<(K, V)>, u32)) -> (Option<&K>, u32) {
        (record.as_ref().ok().map(|it| &it.0), *age)
    }
    let numbered = (0..)
        .zip(runs)
        .map(|(age, (_, run))| run.zip(std::iter::repeat(age)));
    Box::new(
        numbered
            .kmerge_by(|a: &_, b: &_| rank(a) < rank(b))
            .map(|(record, _)| record),
    )
}

/// The records of a sort, in the order of their keys.
pub struct MergedRuns<K, V>(Peekable<SortedRun<K, V>>);

impl<K: Ord, V> MergedRuns<K, V> {
    /// Returns the key of the next record, or `None` after the last one.
    pub fn peek_key(&mut self) -> io::Result<Option<&K>> {
        self.0.next_if(Result::is_err).transpose()?;
        Ok(self.0.peek().and_then(|it| Some(&it.as_ref().ok()?.0)))
    }

    /// Returns the smallest key with all of its values.
    pub fn next_group(&mut self) -> io::Result<Option<(K, Vec<V>)>> {
        let Some((key, first)) = self.0.next().transpose()? else {
            return Ok(None);
        };
        let mut values = vec![first];
        while let Some(next) = self
            .0
            .next_if(|it| !it.as_ref().is_ok_and(|it| it.0 != key))
        {
            values.push(next?.1);
        }
        Ok(Some((key, values)))
    }
}

impl<K, V> Iterator for MergedRuns<K, V> {
    type Item = io::Result<(K, V)>;

    fn next(&mut self) -> Option<Self::Item> {
        self.0.next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RUN_RECORDS: usize = 3;

    #[test]
    fn many_records_are_sorted_stably_in_few_files() {
        let mut records: Vec<(u32, u32)> = (0..1000).map(|n| (n * 7919 % 101, n)).collect();
        let mut sort = MergeSort::new(ScratchSpace::MEMORY, RUN_RECORDS);
        for (key, value) in &records {
            sort.push(*key, *value).unwrap();
            assert!(sort.unsorted.len() < RUN_RECORDS && sort.runs.len() <= 9);
        }
        records.sort_unstable();
        let sorted: io::Result<Vec<_>> = sort.finish_in_one_run().unwrap().collect();
        assert_eq!(sorted.unwrap(), records);
    }

    #[test]
    fn a_full_disk_is_an_error() {
        let space = ScratchSpace(|| Ok(Box::new(Cursor::new([0; 4]))));
        let mut sort = MergeSort::new(space, RUN_RECORDS);
        assert!((0..3u32).try_for_each(|n| sort.push(n, n)).is_err());
    }
}
