//! A transient file and its cleanup.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use eggs_proto::shard::{
    AbortTransient, CertifyExtent, CreateTransient, CreateWithExtent, ExtentProofs, KeepAlive,
    NewExtent, NewTransient, PlacedBlock, ShardChange, ShardReply, StartedFile,
};
use eggs_proto::{Cookie, InodeId, NewAttributes, ShardId};
use eggs_trace::inherit;

use crate::client::Client;
use crate::error::ClientError;

/// Time without a change after which a writer extends the deadline of its file.
pub(super) const KEEP_ALIVE_PERIOD: Duration = Duration::from_secs(120);

/// A transient file. Dropping the last handle aborts it in the background, unless it was published
/// or aborted.
pub(super) struct TransientFile {
    pub(super) client: Client,
    pub(super) file: InodeId,
    pub(super) cookie: Cookie,
    is_disarmed: AtomicBool,
}

/// A file that will be created together with its first extent.
#[derive(Clone)]
pub(super) struct NewFile {
    pub(super) client: Client,
    pub(super) dir: InodeId,
    pub(super) shard: ShardId,
    pub(super) attributes: NewAttributes,
    pub(super) note: String,
}

impl NewFile {
    /// Takes a file from the pool of reserved inodes. It gets its attributes when it is published.
    pub(super) async fn take_reserved(self) -> Result<Arc<TransientFile>, ClientError> {
        let (file, cookie) = self.client.reserved_file(self.shard, self.dir).await?;
        Ok(TransientFile::new(self.client, file, cookie))
    }

    /// Creates the file without content.
    pub(super) async fn create(self) -> Result<Arc<TransientFile>, ClientError> {
        let change = ShardChange::CreateTransient(CreateTransient {
            dir: self.client.inner.shards.existing_directory(self.dir),
            attributes: self.attributes,
            note: self.note,
        });
        let (transient, _) = spawn_create(self.client, self.shard, change).await?;
        Ok(transient)
    }

    /// Creates the file with its first extent.
    pub(super) async fn create_with(
        self,
        extent: NewExtent,
    ) -> Result<(Arc<TransientFile>, Vec<PlacedBlock>), ClientError> {
        let change = ShardChange::CreateWithExtent(CreateWithExtent {
            dir: self.client.inner.shards.existing_directory(self.dir),
            attributes: self.attributes,
            note: self.note,
            extent,
        });
        spawn_create(self.client, self.shard, change).await
    }
}

/// Runs in its own task. So if the caller is cancelled, the new file is still aborted.
async fn spawn_create(
    client: Client,
    shard: ShardId,
    change: ShardChange,
) -> Result<(Arc<TransientFile>, Vec<PlacedBlock>), ClientError> {
    let runtime = client.inner.runtime.clone();
    let making = runtime.spawn(inherit(async move {
        let (file, cookie, blocks) = match client.shard_change(shard, change).await? {
            ShardReply::Transient(NewTransient { file, cookie }) => (file, cookie, Vec::new()),
            ShardReply::Started(StartedFile {
                file,
                cookie,
                blocks,
            }) => (file, cookie, blocks),
            _other => return Err(ClientError::from_shard(shard, "no transient file")),
        };
        Ok((TransientFile::new(client, file, cookie), blocks))
    }));
    making
        .await
        .unwrap_or_else(|_| Err(ClientError::shutting_down()))
}

impl TransientFile {
    pub(super) fn new(client: Client, file: InodeId, cookie: Cookie) -> Arc<Self> {
        Arc::new(Self {
            client,
            file,
            cookie,
            is_disarmed: AtomicBool::new(false),
        })
    }

    /// Sends the proofs of a stored extent to the shard, which makes the extent readable.
    pub(super) async fn certify_extent(&self, extent: ExtentProofs) -> Result<(), ClientError> {
        let change = CertifyExtent {
            file: self.file,
            cookie: self.cookie,
            offset: extent.offset,
            proofs: extent.proofs,
        };
        self.client.shard_change(self.file.shard(), change).await
    }

    /// Marks the file as published or aborted, so that dropping it does nothing.
    pub(super) fn disarm_abort(&self) {
        self.is_disarmed.store(true, Ordering::Release);
    }

    /// Extends the deadline of the file again and again, while its blocks travel.
    pub(super) async fn keep_alive_for_ever(&self) -> std::convert::Infallible {
        loop {
            tokio::time::sleep(KEEP_ALIVE_PERIOD).await;
            Box::pin(self.keep_alive()).await;
        }
    }

    /// Extends the deadline of the file. A later call makes up for a failure.
    pub(super) async fn keep_alive(&self) {
        let change = KeepAlive {
            file: self.file,
            cookie: self.cookie,
        };
        if let Err(error) = self.client.shard_change(self.file.shard(), change).await {
            tracing::debug!(file = %self.file, %error, "cannot extend the deadline of a transient file");
        }
    }

    pub(super) async fn abort(&self) -> Result<(), ClientError> {
        self.disarm_abort();
        abort_file(&self.client, self.file, self.cookie).await
    }
}

impl Drop for TransientFile {
    fn drop(&mut self) {
        if *self.is_disarmed.get_mut() {
            return;
        }
        let (client, file, cookie) = (self.client.clone(), self.file, self.cookie);
        let runtime = client.inner.runtime.clone();
        runtime.spawn(async move {
            if let Err(error) = abort_file(&client, file, cookie).await {
                tracing::debug!(%file, %error, "cannot abort a transient file; it will expire");
            }
        });
    }
}

async fn abort_file(client: &Client, file: InodeId, cookie: Cookie) -> Result<(), ClientError> {
    let change = AbortTransient { file, cookie };
    client.shard_change(file.shard(), change).await
}
