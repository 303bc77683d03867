//! Extents of a file.

use crate::metadata::ExtentSource;
use eggs_proto::{Extent, InodeId};

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Returns all extents of a published file, in order. If another client changes a file with
    /// more than about 500 extents meanwhile, they may be those of several versions.
    ///
    /// # Errors
    /// `NotFound`, `IsDirectory`. Also the [common errors](crate#errors). A retry is safe.
    pub async fn extents(&self, file: InodeId) -> Result<Vec<Extent>, ClientError> {
        let (source, deadline) = (ExtentSource::current(file), self.deadline());
        let mut all: Vec<Extent> = Vec::new();
        loop {
            let offset = all.last().map_or(0, Extent::end);
            let page = self
                .inner
                .metadata
                .fetch_many_extents(source, offset, deadline);
            let page = page.await?;
            let nothing_new = page.extents.is_empty();
            if let Some(first) = page.extents.first() {
                // An append may have merged the last ones meanwhile.
                all.truncate(all.partition_point(|known| known.offset < first.offset));
            }
            all.extend(page.extents);
            if nothing_new || !page.more {
                return Ok(all);
            }
        }
    }
}
