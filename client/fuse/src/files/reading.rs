//! Reads stored content for one handle. Each handle reads ahead by itself.
//!
//! When readahead fails, the kernel asks once more for the first page that a program needs. Each
//! request may take as long as the client waits for servers. So a failure is repeated for a moment,
//! and the program does not wait twice.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use eggs_client::FileReader;
use parking_lot::Mutex;

use crate::kernel::errno::{Errno, FsResult};

/// How long a failure is repeated. The kernel asks again within microseconds.
const REPEAT_MAX: Duration = Duration::from_millis(500);
/// Most failures remembered: readahead is split into few requests.
const FAILURES_MAX: usize = 16;

/// The readahead state and the recent read errors of one handle.
#[derive(Default)]
pub(crate) struct HandleReader {
    own: Mutex<Option<Arc<FileReader>>>,
    failed: Mutex<Vec<(Range<u64>, Errno, Instant)>>,
}

impl HandleReader {
    pub(crate) fn for_content(&self, stored: &FileReader) -> Arc<FileReader> {
        let mut own = self.own.lock();
        own.take_if(|own| own.content() != stored.content());
        own.get_or_insert_with(|| stored.fork()).clone()
    }

    pub(crate) async fn read(&self, stored: &FileReader, offset: u64, len: u32) -> FsResult<Bytes> {
        let range = offset..offset.saturating_add(len.into());
        if let Some(errno) = self.recent_failure(&range) {
            return Err(errno);
        }
        let read = self.for_content(stored).read_at(offset, len as usize).await;
        read.map_err(Errno::from).inspect_err(|&errno| {
            let mut failed = self.failed.lock();
            if failed.len() < FAILURES_MAX {
                failed.push((range, errno, Instant::now()));
            }
        })
    }

    fn recent_failure(&self, range: &Range<u64>) -> Option<Errno> {
        let mut failed = self.failed.lock();
        failed.retain(|(_, _, at)| at.elapsed() < REPEAT_MAX);
        let overlaps = |other: &Range<u64>| other.start < range.end && range.start < other.end;
        Some(failed.iter().find(|(other, ..)| overlaps(other))?.1)
    }
}
