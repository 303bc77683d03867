//! Delete markers and discarded versions, for the versioning of S3.

use eggs_proto::shard::{DiscardVersion, MarkDeleted, NewDentry};

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Deletes the file of a name, if there is one, and adds a delete marker. Returns the number
    /// and the time of the marker. See [`MarkDeleted`].
    ///
    /// # Errors
    /// `NotFound` for the directory, `Changed` unless the name refers to the expected file. Also
    /// the [common errors](crate#errors). A retry after a time-out may add a second marker.
    pub async fn mark_deleted(&self, change: MarkDeleted) -> Result<NewDentry, ClientError> {
        self.shard_change(change.dir.shard(), change).await
    }

    /// Takes a file or a delete marker off the list of versions of a name. See [`DiscardVersion`].
    ///
    /// A restricted client may discard only markers.
    ///
    /// # Errors
    /// `NotFound` for the directory, `NoVersion` if the name has no such version. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn discard_version(&self, change: DiscardVersion) -> Result<(), ClientError> {
        self.shard_change(change.dir.shard(), change).await
    }
}
