//! Readahead window: 0 until access is sequential, then twice the bytes read so far, up to a limit.
//!
//! What was read ahead is wasted when the reader jumps. So a reader that has left a window behind
//! gets a much smaller part of its run from then on: a program that loads the tensors of a mapped
//! file in any order would otherwise fetch each byte three times. But tensors tend to have equal
//! sizes. So the window reaches at once as far as the shorter of the last two runs did.
//!
//! The size of requests grows with the window. So one request to each block service returns its
//! cells of several stripes.
//!
//! Pure.

use std::ops::Range;

/// Maximum window, in bytes.
const WINDOW_MAX: u64 = 32 << 20;
/// First window, in bytes.
const WINDOW_MIN: u64 = 512 << 10;
/// Concurrent reads arrive so far behind the last one, in bytes.
pub(super) const BEHIND: u64 = 1 << 20;
/// After a jump, the window is the run divided by this.
const RUN_PER_WINDOW: u64 = 8;
/// Requests start and end at multiples of this, or at the end of an extent, in bytes.
pub(super) const GRAIN: u64 = 1 << 20;
/// Sizes of requests, in bytes. Few different sizes make buffers reusable. They divide an extent of
/// the default policy evenly.
const PIECES: [u64; 4] = [GRAIN, 2 << 20, 5 << 20, 10 << 20];

#[derive(Clone, Debug, Default)]
pub(super) struct Readahead {
    /// Expected position of the next read.
    next: u64,
    /// Number of bytes read sequentially.
    run: u64,
    /// How far to read ahead, in bytes.
    window: u64,
    /// Whether the reader has left an open window.
    has_jumped: bool,
    /// The lengths of the two runs before this one, in bytes.
    earlier_runs: [u64; 2],
}

impl Readahead {
    /// Records a read of `offset..end`. Returns the bytes that should be in flight now.
    ///
    /// Returns `None` if access is not sequential. Concurrent reads may arrive slightly out of
    /// order.
    pub(super) fn record_read(&mut self, offset: u64, end: u64, size: u64) -> Option<Range<u64>> {
        let len = end - offset;
        let slack = self.window.max(len);
        let behind = slack.min(BEHIND.max(len) * 4);
        if offset > self.next + slack || offset + behind < self.next {
            self.has_jumped |= self.window > 0 && self.next < size;
            self.earlier_runs = [self.run, self.earlier_runs[0]];
            (self.next, self.run, self.window) = (end, len, 0);
            return None;
        }
        if end > self.next {
            self.run += end - self.next;
            if self.has_jumped {
                let expected = self.earlier_runs[0].min(self.earlier_runs[1]);
                self.window = match expected.checked_sub(self.run) {
                    Some(rest) => rest.clamp(WINDOW_MIN, WINDOW_MAX),
                    None => (self.run / RUN_PER_WINDOW).clamp(GRAIN, WINDOW_MAX),
                };
            } else if self.window > 0 || self.next > 0 {
                self.window = (self.run * 2).clamp(WINDOW_MIN, WINDOW_MAX);
            }
            self.next = end;
        }
        if self.window == 0 {
            return None; // the first read may want only the header of the file
        }
        Some(offset..(self.next + self.window).min(size).max(end))
    }

    /// Returns the request size, which keeps about three requests in flight.
    pub(super) fn request_bytes(&self) -> u64 {
        let third = self.window / 3;
        let fitting = PIECES.into_iter().rev().find(|piece| *piece <= third);
        fitting.unwrap_or(GRAIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIZE: u64 = 1 << 30;
    const LEN: u64 = 128 << 10;

    #[test]
    fn sequential_reads_grow_the_window_up_to_its_limit() {
        let mut ahead = Readahead::default();
        assert_eq!(ahead.record_read(0, LEN, SIZE), None);
        let mut far = 0;
        for i in 1..100 {
            let range = ahead.record_read(i * LEN, (i + 1) * LEN, SIZE).unwrap();
            assert!(range.end >= far, "never shrinks");
            far = range.end;
            assert!(range.end - (i + 1) * LEN <= WINDOW_MAX);
        }
        assert_eq!(
            far,
            100 * LEN + 2 * 100 * LEN,
            "as far again as twice what was read"
        );
        for i in 100..400 {
            far = ahead.record_read(i * LEN, (i + 1) * LEN, SIZE).unwrap().end;
        }
        assert_eq!(
            (far, ahead.request_bytes()),
            (400 * LEN + WINDOW_MAX, PIECES[3])
        );
    }

    #[test]
    fn reads_out_of_order_are_still_sequential() {
        let mut ahead = Readahead::default();
        for i in [0, 1, 2, 4, 3, 6, 5, 7] {
            let _ = ahead.record_read(i * LEN, (i + 1) * LEN, SIZE);
        }
        assert!(ahead.record_read(8 * LEN, 9 * LEN, SIZE).is_some());
    }

    #[test]
    fn a_jump_closes_the_window() {
        let mut ahead = Readahead::default();
        for i in 0..10 {
            let _ = ahead.record_read(i * LEN, (i + 1) * LEN, SIZE);
        }
        assert_eq!(ahead.record_read(SIZE / 2, SIZE / 2 + 4096, SIZE), None);
        assert_eq!(ahead.record_read(SIZE / 4, SIZE / 4 + 4096, SIZE), None);
        // Readahead starts anew from there.
        let range = ahead
            .record_read(SIZE / 4 + 4096, SIZE / 4 + 8192, SIZE)
            .unwrap();
        assert_eq!(range.end, SIZE / 4 + 8192 + GRAIN);
        assert_eq!(ahead.request_bytes(), GRAIN);
    }

    #[test]
    fn parts_in_any_order_are_fetched_little_more_than_once() {
        const PART: u64 = 8 << 20;
        let (mut ahead, mut wasted) = (Readahead::default(), 0);
        for part in (0..64).map(|number| number * 27 % 64) {
            let mut far = 0;
            for offset in (part * PART..(part + 1) * PART).step_by(LEN as usize) {
                far = ahead
                    .record_read(offset, offset + LEN, SIZE)
                    .map_or(0, |it| it.end);
            }
            wasted += far - (part + 1) * PART;
        }
        assert!(wasted < 64 * PART / 5, "{wasted}");
    }

    #[test]
    fn the_third_part_of_equal_size_is_fetched_at_once() {
        const PART: u64 = 8 << 20;
        let mut ahead = Readahead::default();
        for part in [40, 10] {
            for offset in (part * PART..(part + 1) * PART).step_by(LEN as usize) {
                let _ = ahead.record_read(offset, offset + LEN, SIZE);
            }
        }
        assert_eq!(ahead.record_read(0, LEN, SIZE), None);
        assert_eq!(ahead.record_read(LEN, 2 * LEN, SIZE), Some(LEN..PART));
    }

    #[test]
    fn readahead_stops_at_end_of_file() {
        let mut ahead = Readahead::default();
        let size = 3 * LEN;
        let _ = ahead.record_read(0, LEN, size);
        assert_eq!(ahead.record_read(LEN, 2 * LEN, size), Some(LEN..size));
    }
}
