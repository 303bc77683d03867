//! Cached extents of one open file.
//!
//! The bytes of a version never change. But repair and draining move blocks, and appends merge the
//! last extents. So the client can drop or refresh what it knows.
//!
//! **Invariant:** the client refreshes a layout at most once per [`REFRESH_PAUSE`]. The old one is
//! valid until the answer arrives.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eggs_cluster::Deadline;
use eggs_proto::Extent;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::client::Inner;
use crate::error::ClientError;
use crate::metadata::ExtentSource;

/// Maximum number of cached extents per open file.
pub(super) const EXTENTS_MAX: usize = 4096;
/// Pause between two refreshes. Repairing a reported block takes about as long.
const REFRESH_PAUSE: Duration = Duration::from_secs(10);
/// Time-out of a refresh.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct FileLayout {
    pub(super) source: ExtentSource,
    known: Mutex<BTreeMap<u64, Arc<Extent>>>,
    refreshed: Mutex<Option<Instant>>,
}

impl FileLayout {
    pub(super) fn new(source: ExtentSource) -> Self {
        Self {
            source,
            known: Mutex::default(),
            refreshed: Mutex::default(),
        }
    }

    pub(super) fn cache_extents(&self, extents: Vec<Extent>) {
        let mut known = self.known.lock();
        if known.len() + extents.len() > EXTENTS_MAX {
            known.clear();
        }
        if let (Some(first), Some(last)) = (extents.first(), extents.last()) {
            let covered = known.range(first.offset..last.end().max(first.offset));
            for offset in covered.map(|(offset, _)| *offset).collect::<Vec<_>>() {
                known.remove(&offset);
            }
        }
        known.extend(
            extents
                .into_iter()
                .map(|extent| (extent.offset, Arc::new(extent))),
        );
    }

    /// Drops the extent at `offset`.
    pub(super) fn forget_extent(&self, inner: &Inner, offset: u64) {
        inner.metadata.forget_extents(self.source.file);
        let mut known = self.known.lock();
        known.remove(&offset);
    }

    /// Refreshes the extents from `offset` on in the background, because a block seems to have
    /// moved.
    pub(super) fn refresh_in_background(self: &Arc<Self>, inner: &Inner, offset: u64) {
        if !self.is_refresh_due(Instant::now()) {
            return;
        }
        inner.metadata.forget_extents(self.source.file);
        let (layout, metadata) = (self.clone(), inner.metadata.clone());
        inner.runtime.spawn(eggs_trace::inherit(async move {
            let file = layout.source.file;
            let deadline = Deadline::after(REFRESH_TIMEOUT);
            match metadata
                .fetch_extents(layout.source, offset, deadline)
                .await
            {
                Ok(page) => layout.cache_extents(page.extents),
                Err(error) => tracing::debug!(%file, %error, "cannot refresh the layout of a file"),
            }
        }));
    }

    fn is_refresh_due(&self, now: Instant) -> bool {
        let mut refreshed = self.refreshed.lock();
        let due = refreshed.is_none_or(|at| now >= at + REFRESH_PAUSE);
        if due {
            *refreshed = Some(now);
        }
        due
    }

    /// Returns the extent that contains byte `offset`, which must lie within the file.
    pub(super) async fn extent_at(
        &self,
        inner: &Inner,
        offset: u64,
        deadline: Deadline,
    ) -> Result<Arc<Extent>, ClientError> {
        if let Some(known) = self.known_extent(offset) {
            return Ok(known);
        }
        let page = inner
            .metadata
            .fetch_extents(self.source, offset, deadline)
            .await?;
        self.cache_extents(page.extents);
        self.known_extent(offset).ok_or(ClientError::Damaged {
            file: self.source.file,
            offset,
        })
    }

    /// Returns the end of the extent that contains byte `offset`, if it is cached.
    pub(super) fn end_of_extent(&self, offset: u64) -> Option<u64> {
        Some(self.known_extent(offset)?.end())
    }

    pub(super) fn known_extent(&self, offset: u64) -> Option<Arc<Extent>> {
        let known = self.known.lock();
        let (_, extent) = known.range(..=offset).next_back()?;
        (offset < extent.end()).then(|| extent.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layout_refresh_is_rate_limited() {
        let layout = FileLayout::new(ExtentSource {
            file: eggs_proto::InodeId::ROOT,
            cookie: None,
            version: None,
        });
        let began = Instant::now();
        let tenth = Duration::from_millis(100);
        let looks = (0..301).filter(|n| layout.is_refresh_due(began + tenth * *n));
        assert_eq!(looks.collect::<Vec<_>>(), [0, 100, 200, 300]);
    }
}
