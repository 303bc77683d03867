//! Waiting for uploads.

use super::writer::FileWriter;
use crate::error::ClientError;

impl FileWriter {
    /// Waits until all full extents are durable on their disks. Reports failed uploads.
    ///
    /// Bytes that do not fill an extent stay in memory. Uploading them now would create a small
    /// extent for good, and no reader could find it before the file is published.
    ///
    /// # Errors
    /// As [`FileWriter::write`]. A failed upload cannot be retried: start a new writer.
    pub async fn sync(&mut self) -> Result<(), ClientError> {
        self.check_open()?;
        match &self.uploader {
            Some(uploader) => uploader.wait_stored().await.map(drop),
            None => Ok(()),
        }
    }
}
