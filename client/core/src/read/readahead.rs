//! Decides which ranges of a file to fetch ahead, and which of them to keep
//! (`docs/design/performance.md`).
//!
//! A *run* is a series of sequential reads. The window of the first run is twice its length, up to
//! a limit. A reader that has jumped gets no window until its run is longer than a random read.
//! Tensors tend to have equal sizes, so after two long runs the window reaches at once as far as
//! the shorter of them did.
//!
//! What a jump leaves behind stays, because a loader comes back for it. And readahead stops at
//! bytes that the reader has had.
//!
//! Pure: the caller supplies what stands for a request.
//!
//! **Invariant:** segments do not overlap, and those outside the window have at most
//! [`KEPT_BYTES_MAX`].
//! **Invariant:** readahead pauses while it has wasted a sixteenth of the bytes that were read.

use std::collections::BTreeMap;
use std::ops::Range;

use rangemap::RangeSet;

/// The largest window that a link with short round trips needs, in bytes.
pub(super) const WINDOW_MAX: u64 = 32 << 20;
/// Smallest window, in bytes.
const WINDOW_MIN: u64 = 512 << 10;
/// Concurrent reads arrive so far out of order, in bytes.
const BEHIND: u64 = 1 << 20;
/// A run of this length may be one random read, which the kernel has split and extended.
const RANDOM_BYTES_MAX: u64 = 4 << 20;
/// Most bytes that earlier runs have left behind.
const KEPT_BYTES_MAX: u64 = 48 << 20;
const RUNS_MAX: usize = 4096;
/// Requests end at multiples of this if they can, in bytes.
const GRAIN: u64 = 1 << 20;
/// Sizes of requests, in bytes. Few different sizes make buffers reusable. They divide an extent of
/// the default policy evenly, and the larger ones read most cells whole.
const PIECES: [u64; 4] = [GRAIN, 2 << 20, 5 << 20, 10 << 20];

/// The readahead of one reader. `T` is a request.
pub(super) struct Readahead<T> {
    run: Range<u64>,
    /// The lengths of the two runs before it; `None` until the first jump.
    earlier_runs: Option<[u64; 2]>,
    /// The bytes that the reader has had.
    delivered: RangeSet<u64>,
    /// By their first byte.
    segments: BTreeMap<u64, ReadaheadSegment<T>>,
    read: u64,
    /// The bytes that were fetched, and dropped unread after a jump.
    wasted: u64,
    /// What the link and the memory allow now, in bytes.
    pub(super) window_max: u64,
    /// The reader is going to stop here.
    end: u64,
}

struct ReadaheadSegment<T> {
    end: u64,
    request: T,
}

impl<T> Default for Readahead<T> {
    fn default() -> Self {
        Self {
            run: 0..0,
            earlier_runs: None,
            delivered: RangeSet::new(),
            segments: BTreeMap::new(),
            read: 0,
            wasted: 0,
            window_max: WINDOW_MAX,
            end: u64::MAX,
        }
    }
}

impl<T: Clone> Readahead<T> {
    /// The readahead of a reader that is going to read just this range, in order.
    pub(super) fn within(Range { start, end }: Range<u64>) -> Self {
        Self {
            run: start..start,
            end,
            ..Self::default()
        }
    }

    /// Records a read in a file of `size` bytes, and starts the requests that it implies.
    ///
    /// `start` gets a range and a limit. It requests bytes from the beginning of the range, at most
    /// up to the limit, and tells where they end. Returns the requests that cover the read, and
    /// their first byte. With `None` the caller reads by itself.
    pub(super) fn record_read(
        &mut self,
        range: Range<u64>,
        size: u64,
        mut start: impl FnMut(Range<u64>, u64) -> Option<(u64, T)>,
    ) -> Option<(u64, Vec<T>)> {
        let size = size.min(self.end);
        let ahead = self.follow_run(&range).min(size);
        let is_touched = self
            .segments
            .range(..range.end)
            .next_back()
            .is_some_and(|(_, it)| it.end > range.start);
        if ahead <= self.run.end && !is_touched {
            return None;
        }
        let third = (ahead - self.run.end) / 3;
        let piece = PIECES.into_iter().rfind(|it| *it <= third).unwrap_or(GRAIN);
        let is_final = ahead == size || self.expected_end().is_some();
        let piece = if is_final {
            piece.max(PIECES[2])
        } else {
            piece
        };
        // A late read of the run does not move the window.
        let (mut at, ahead) = (
            range.start,
            if range.end < self.run.end {
                range.end
            } else {
                ahead
            },
        );
        while let Some(gap) = self.next_gap(at..ahead) {
            let end = gap.end.min(gap.start / GRAIN * GRAIN + piece);
            // The window is going to grow, so a short request can wait.
            let may_wait =
                end == ahead && end - gap.start < piece && gap.start > range.end && !is_final;
            let limit = self.next_gap(gap.start..size).map_or(end, |it| it.end);
            let started = (!may_wait).then(|| start(gap.start..end, limit));
            let Some((end, request)) = started.flatten() else {
                break;
            };
            self.segments
                .insert(gap.start, ReadaheadSegment { end, request });
            at = end;
        }
        let first = *self.segments.range(..=range.start).next_back()?.0;
        let parts = self
            .segments
            .range(first..range.end)
            .map(|(_, it)| it.request.clone());
        self.next_gap(range)
            .is_none()
            .then(|| (first, parts.collect()))
    }

    /// Drops all segments after a failure, so that the next read starts anew.
    pub(super) fn clear(&mut self) {
        self.segments.clear();
    }

    /// Drops all segments of a reader that has paused. When it goes on, its window grows anew.
    pub(super) fn release(&mut self) {
        self.segments.clear();
        self.run.start = self.run.end;
    }

    /// Continues the run, or begins another. Returns the end of the window.
    fn follow_run(&mut self, range: &Range<u64>) -> u64 {
        let (len, is_first) = (range.end - range.start, self.read == 0);
        let slack = len.max((self.run.end - self.run.start).min(BEHIND));
        if range.start > self.run.end + slack
            || range.start + 4 * slack.min(BEHIND) < self.run.end
            || range.end <= self.run.start
        {
            let [last, _] = self.earlier_runs.unwrap_or_default();
            self.earlier_runs = Some([self.run.end - self.run.start, last]);
            self.run = range.clone();
            self.limit_leftovers();
        }
        // A long run through bytes that the reader has had begins another pass over the file.
        let is_new_pass = range.end > self.run.end
            && range.end - self.run.start > RANDOM_BYTES_MAX
            && self.delivered.contains(&range.start)
            && self.delivered.contains(&(range.end - 1));
        (self.run.end, self.read) = (self.run.end.max(range.end), self.read + len);
        let passed = self.run.start..range.start.saturating_sub(BEHIND);
        self.segments
            .retain(|start, it| *start < passed.start || it.end > passed.end);
        if self.delivered.len() >= RUNS_MAX || is_new_pass {
            self.delivered.clear();
        }
        self.delivered.insert(range.clone());
        let Range { start, end } = self.run;
        let window = match (self.earlier_runs, self.expected_end()) {
            _ if is_first => 0, // it may want only the header of the file
            (None, _) => (2 * (end - start)).max(WINDOW_MIN),
            (Some(_), _) if self.wasted > self.read / 16 => 0,
            (Some(_), Some(expected)) if end - start > len => expected - end,
            (Some(_), _) if end - start > RANDOM_BYTES_MAX.max(len) => (end - start) / 4,
            (Some(_), _) => 0,
        };
        let ahead = end..end + window.min(self.window_max);
        let known = self.delivered.overlapping(&ahead).next();
        known.map_or(ahead.end, |it| it.start.max(end))
    }

    /// Where the run ends if it is like the last two.
    fn expected_end(&self) -> Option<u64> {
        let shorter = self
            .earlier_runs?
            .into_iter()
            .min()
            .filter(|it| *it > RANDOM_BYTES_MAX)?;
        Some(self.run.start + shorter)
            .filter(|end| (self.run.end..self.run.end + WINDOW_MAX).contains(end))
    }

    /// Keeps the segments with unread bytes, as many as fit.
    fn limit_leftovers(&mut self) {
        let mut room = KEPT_BYTES_MAX;
        self.segments.retain(|start, it| {
            let unread: u64 = self
                .delivered
                .gaps(&(*start..it.end))
                .map(|gap| gap.end - gap.start)
                .sum();
            match room.checked_sub(it.end - start).filter(|_| unread > 0) {
                Some(left) => {
                    room = left;
                    true
                }
                None => {
                    self.wasted += unread;
                    false
                }
            }
        });
    }

    /// The first part of a range that no segment covers.
    fn next_gap(&self, within: Range<u64>) -> Option<Range<u64>> {
        let covering = self.segments.range(..=within.start).next_back();
        let mut start = covering.map_or(0, |(_, it)| it.end).max(within.start);
        while let Some(segment) = self.segments.get(&start) {
            start = segment.end;
        }
        let next = self.segments.range(start..).next();
        let end = next.map_or(within.end, |(next, _)| within.end.min(*next));
        (start < end).then_some(start..end)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::seq::SliceRandom;
    use rand::{RngExt, SeedableRng};

    use super::*;

    const MIB: u64 = 1 << 20;

    /// Reads the pieces in calls of this size. Returns the sizes of all requests.
    fn replay(size: u64, pieces: impl IntoIterator<Item = Range<u64>>, call: u64) -> Vec<u64> {
        let (mut ahead, mut requests) = (Readahead::default(), Vec::new());
        for piece in pieces {
            for offset in piece.clone().step_by(call as usize) {
                let read = offset..piece.end.min(offset + call);
                let start = |range: Range<u64>, _| {
                    requests.push(range.end - range.start);
                    Some((range.end, range))
                };
                match ahead.record_read(read.clone(), size, start) {
                    None => requests.push(read.end - read.start),
                    Some((first, parts)) => {
                        let end = parts
                            .iter()
                            .try_fold(first, |at, it| (it.start == at).then_some(it.end));
                        assert!(first <= read.start && Some(read.end) <= end && end <= Some(size));
                    }
                }
                let held: u64 = ahead
                    .segments
                    .iter()
                    .map(|(start, it)| it.end - start)
                    .sum();
                assert!(held <= KEPT_BYTES_MAX + WINDOW_MAX + PIECES[3] + BEHIND + call);
            }
        }
        requests
    }

    #[test]
    fn a_reader_of_a_range_reads_ahead_only_within_it() {
        let range = 40 * MIB..48 * MIB;
        let (mut ahead, mut requests) = (Readahead::within(range.clone()), Vec::new());
        for offset in range.clone().step_by(MIB as usize) {
            let start = |range: Range<u64>, _| {
                requests.push(range.clone());
                Some((range.end, ()))
            };
            let is_covered = ahead.record_read(offset..offset + MIB, 100 * MIB, start);
            assert_eq!(is_covered.is_some(), offset > range.start);
        }
        assert_eq!(requests.last().map(|it| it.end), Some(range.end));
    }

    #[test]
    fn a_sequential_reader_fetches_each_byte_once_in_large_requests() {
        let swapped = (0..4096)
            .map(|it: u64| if it < 8 { it } else { it ^ 1 })
            .map(|it| it << 17..(it + 1) << 17);
        for requests in [
            replay(512 * MIB, Some(0..512 * MIB), 4096),
            replay(512 * MIB, swapped, MIB),
        ] {
            assert_eq!(requests.iter().sum::<u64>(), 512 * MIB);
            assert!(requests.len() < 80, "{requests:?}");
        }
    }

    #[test]
    fn large_pieces_in_any_order_fetch_at_most_a_tenth_more() {
        for seed in 0..300 {
            let (mut random, mut size, mut pieces) = (StdRng::seed_from_u64(seed), 0, Vec::new());
            let lengths =
                [(); 3].map(|()| random.random_range(MIB..2 * MIB) << random.random_range(0..7));
            for number in 0..random.random_range(2..200) {
                pieces.push(size..size + lengths[number % (1 + seed as usize % 3)]);
                size = pieces[number].end;
            }
            pieces.shuffle(&mut random);
            let fetched: u64 = replay(size, pieces, MIB >> (seed % 4)).iter().sum();
            assert!(
                fetched <= size / 10 * 11,
                "seed {seed}: {fetched} of {size}"
            );
        }
    }

    #[test]
    fn equal_pieces_are_fetched_at_once() {
        let pieces = (0..64)
            .map(|it| it * 27 % 64 * 8 * MIB)
            .map(|at| at..at + 8 * MIB);
        assert!(replay(512 * MIB, pieces, MIB / 2).len() < 4 * 64);
    }

    #[test]
    fn random_reads_fetch_no_more_than_they_ask_for() {
        for len in [4096, 128 << 10, MIB, 4 * MIB] {
            let pieces = (1..100)
                .map(|it| it * 27 % 100 * 10 * MIB)
                .map(|at| at..at + len);
            assert_eq!(
                replay(1000 * MIB, pieces, 128 << 10).iter().sum::<u64>(),
                99 * len
            );
        }
    }
}
