//! Finding data and holes, like `SEEK_DATA` and `SEEK_HOLE` of lseek(2).

use eggs_proto::ExtentBody;

use super::reader::FileReader;
use crate::error::ClientError;

/// What [`FileReader::seek`] looks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeekTarget {
    /// Stored bytes.
    Data,
    /// A range of zeros without storage. The end of the file counts as a hole.
    Hole,
}

impl FileReader {
    /// Returns the first position of data or of a hole at or after `offset`, in bytes.
    ///
    /// Returns `None` if there is none, or if `offset` is not within the file. Needs one request
    /// for every 64 extents that it passes.
    ///
    /// # Errors
    /// `NotFound` or `NoVersion` if this version was collected. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn seek(&self, offset: u64, sought: SeekTarget) -> Result<Option<u64>, ClientError> {
        let size = self.size();
        let mut at = offset;
        while at < size {
            let extent = self.extent_at(at).await?;
            let found = match extent.body {
                ExtentBody::Hole => SeekTarget::Hole,
                ExtentBody::Inline(_) | ExtentBody::Blocks { .. } => SeekTarget::Data,
            };
            if found == sought {
                return Ok(Some(at));
            }
            at = extent.end();
        }
        Ok((sought == SeekTarget::Hole && offset < size).then_some(size))
    }
}
