//! Versions of one name.

use eggs_proto::shard::{OldVersion, VersionKey, VersionPage};
use eggs_proto::{InodeId, InvalidArgument, Name, Refusal, Time};

use crate::client::Client;
use crate::error::ClientError;

/// Most old versions that [`Client::history`] reads.
const VERSIONS_MAX: usize = 1 << 16;

impl Client {
    /// Returns the old versions of a name, in the order of their removal. A delete marker follows
    /// the file that it has deleted. The directory itself may be removed.
    ///
    /// # Errors
    /// `NotFound` or `NotDirectory` for `dir`, and `Invalid` beyond 65,536 versions. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn history(&self, dir: InodeId, name: &Name) -> Result<Vec<OldVersion>, ClientError> {
        let mut history = Vec::new();
        let mut after = VersionKey {
            hash: name.hash_in(dir),
            name: name.clone(),
            created: Time(0),
        };
        loop {
            // A page also has the old versions of the next names, so the first one is short.
            let limit = (4 * history.len()).clamp(8, 4096) as u32;
            let VersionPage { versions, more } =
                self.list_versions(dir, Some(after), limit).await?;
            let seen = versions.len();
            let same = versions
                .into_iter()
                .take_while(|version| version.key.name == *name);
            let before = history.len();
            history.extend(same);
            if history.len() > VERSIONS_MAX {
                return Err(Refusal::Invalid(InvalidArgument::List).into());
            }
            let ended = history.len() - before < seen || !more;
            match history.last() {
                Some(last) if !ended => after = last.key.clone(),
                Some(_) | None => break,
            }
        }
        history.sort_by_key(|version| version.removed);
        Ok(history)
    }
}

/// Returns true if the version can be restored.
pub(crate) fn is_kept(version: &OldVersion) -> bool {
    version.owned && !version.collecting
}

/// Returns false for a draft that was set aside, such as the file of a killed writer, and for a
/// delete marker.
pub fn was_published(version: &OldVersion) -> bool {
    version.key.created != version.removed
}

/// Returns true if the version had its name at this time.
pub(crate) fn held_at(version: &OldVersion, time: Time) -> bool {
    version.key.created <= time && time < version.removed
}
