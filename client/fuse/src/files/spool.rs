//! A local file without a name, for files that are not written front to back.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use crate::kernel::errno::{Errno, FsResult};

/// The local file. It disappears with its last user, also when the process is killed.
#[derive(Clone, Debug)]
pub struct SpoolFile(pub(crate) Arc<File>);

impl SpoolFile {
    /// Makes an empty one in `dir`.
    pub async fn create(dir: Arc<Path>) -> FsResult<Self> {
        run_blocking(move || Ok(Self(Arc::new(tempfile::tempfile_in(dir)?)))).await
    }

    pub async fn write(&self, offset: u64, data: Bytes) -> FsResult<()> {
        let file = self.0.clone();
        run_blocking(move || file.write_all_at(&data, offset)).await
    }

    /// Reads exactly `len` bytes, which must be there.
    pub async fn read(&self, offset: u64, len: usize) -> FsResult<Bytes> {
        let file = self.0.clone();
        run_blocking(move || {
            let mut data = vec![0; len];
            file.read_exact_at(&mut data, offset)?;
            Ok(data.into())
        })
        .await
    }
}

pub(super) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> FsResult<T> {
    let ended = tokio::task::spawn_blocking(work).await;
    Ok(ended.map_err(|_| Errno::IO)??)
}
