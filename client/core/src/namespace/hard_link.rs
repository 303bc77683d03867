//! Hard links.

use eggs_proto::InodeId;
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::HardLink;

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Gives a file or symlink another name, like `link(2)`.
    ///
    /// One shard does so within the first directory of the file. The coordinator (CDC) gives names
    /// in other directories.
    ///
    /// # Errors
    /// `Exists` if `target` is taken, `NotFound` if `source` is free, `Changed` if it names another
    /// inode, `IsDirectory`, `TooManyLinks` beyond 65,000 names, `CrossesRetention`. Also the
    /// [common errors](crate#errors). A retry is safe, but fails with `Exists` if the first attempt
    /// succeeded.
    pub async fn hard_link(
        &self,
        source: EntryName,
        target: EntryName,
        file: InodeId,
    ) -> Result<(), ClientError> {
        if source.dir == target.dir && file.shard() == source.dir.shard() {
            let change = HardLink {
                dir: source.dir,
                source: source.name,
                name: target.name,
                file,
                over: None,
            };
            return self.shard_change(file.shard(), change).await.map(drop);
        }
        let operation = CdcOperation::Link {
            file,
            source,
            target,
        };
        self.run_transaction(operation).await
    }
}
