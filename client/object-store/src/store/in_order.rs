//! Uploading the parts of an object by one process.
//!
//! The parts are written one after the other into one file, which needs no parts on disks. Futures
//! of later parts may be polled first: each of them writes all that comes before its part, too, so
//! none waits for a future that is not polled.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt as _;
use object_store::{Error, MultipartUpload, PutPayload, PutResult, Result, UploadPart};
use parking_lot::Mutex as SyncMutex;
use tokio::sync::Mutex;

use super::put_result;
use crate::{ObjectWriter, PutCondition};

/// An upload whose parts come in order.
pub(super) struct UploadInOrder {
    shared: Arc<SharedUpload>,
    /// Bytes of all parts so far.
    len: u64,
}

struct SharedUpload {
    /// Bytes that are not written yet. The callers bound them: they hold a future for each part.
    waiting: SyncMutex<VecDeque<Bytes>>,
    progress: Mutex<WriteProgress>,
}

struct WriteProgress {
    /// `None` once the upload is completed or given up.
    writer: Option<ObjectWriter>,
    /// Bytes written before the first that is waiting.
    done: u64,
}

impl UploadInOrder {
    pub(super) fn new(writer: ObjectWriter) -> Self {
        let progress = WriteProgress {
            writer: Some(writer),
            done: 0,
        };
        Self {
            shared: Arc::new(SharedUpload {
                waiting: SyncMutex::default(),
                progress: Mutex::new(progress),
            }),
            len: 0,
        }
    }
}

impl SharedUpload {
    /// Writes what is waiting, up to a place in the object. May be given up at any time.
    async fn write_to(&self, end: u64) -> Result<()> {
        let mut progress = self.progress.lock().await;
        while progress.done < end {
            let Some(bytes) = self.waiting.lock().front().cloned() else {
                break; // not met: all up to `end` was waiting
            };
            let done = progress.done;
            let writer = progress.writer.as_mut().ok_or_else(upload_ended)?;
            // A future that was dropped may have written the first bytes.
            let begun = usize::try_from(writer.len() - done).unwrap_or(usize::MAX);
            let rest = bytes.get(begun..).unwrap_or_default();
            writer.write(rest).await?;
            progress.done += bytes.len() as u64;
            self.waiting.lock().pop_front();
        }
        Ok(())
    }

    async fn take_writer(&self) -> Result<ObjectWriter> {
        self.progress
            .lock()
            .await
            .writer
            .take()
            .ok_or_else(upload_ended)
    }
}

#[async_trait]
impl MultipartUpload for UploadInOrder {
    fn put_part(&mut self, payload: PutPayload) -> UploadPart {
        self.len += payload.content_length() as u64;
        let (shared, end) = (self.shared.clone(), self.len);
        let mut waiting = shared.waiting.lock();
        waiting.extend(payload.into_iter().filter(|bytes| !bytes.is_empty()));
        drop(waiting);
        async move { shared.write_to(end).await }.boxed()
    }

    async fn complete(&mut self) -> Result<PutResult> {
        self.shared.write_to(self.len).await?;
        let mut writer = self.shared.take_writer().await?;
        Ok(put_result(&writer.finish(PutCondition::Always).await?))
    }

    async fn abort(&mut self) -> Result<()> {
        let writer = self.shared.take_writer().await?;
        Ok(writer.abort().await?)
    }
}

impl fmt::Debug for UploadInOrder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UploadInOrder")
            .field("len", &self.len)
            .finish_non_exhaustive()
    }
}

fn upload_ended() -> Error {
    Error::Generic {
        store: "EggsFS",
        source: "the upload was already completed or aborted".into(),
    }
}
