//! The versions of a key: its object, and the old versions of its name.

use eggs_client::{FileTime, InodeId, InodeKind, OldVersion, Time, VersionKind, was_published};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use crate::object_error::key_error;
use crate::{
    FoundObject, ObjectError, ObjectKey, ObjectTree, ObjectVersion, VersionId, Versioning,
};

/// Versions that are described at the same time.
const IN_FLIGHT: usize = 16;

/// All versions and delete markers of a key, the newest one first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyHistory {
    pub key: String,
    /// The entries. [`ObjectTree::resolve_entries`] describes them.
    pub entries: Vec<HistoryEntry>,
}

/// A version or delete marker that is not described yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HistoryEntry {
    /// An object that was found under the key.
    Found(FoundObject),
    /// An old version or a delete marker.
    Old(OldVersion),
    /// The key has no object, although no marker follows this version.
    Absence(OldVersion),
}

/// A described version or delete marker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyVersion {
    Object(FoundObject),
    Marker {
        id: VersionId,
        /// Its number in the history of the name.
        inode: InodeId,
        /// When the key was deleted.
        time: FileTime,
    },
}

impl KeyVersion {
    pub fn id(&self) -> VersionId {
        match self {
            Self::Object(object) => VersionId::of_object(object),
            Self::Marker { id, .. } => *id,
        }
    }
}

impl HistoryEntry {
    const fn inode(&self) -> InodeId {
        match self {
            Self::Found(object) => object.inode,
            Self::Old(old) | Self::Absence(old) => old.inode,
        }
    }
}

/// Returns true for a version or a delete marker.
fn is_listed(old: &OldVersion, since: Time) -> bool {
    let is_file = old.inode.kind() == InodeKind::File;
    old.removed > since
        && match old.kind {
            VersionKind::Version => is_file && old.owned && !old.collecting && was_published(old),
            VersionKind::Marker | VersionKind::NullMarker => true,
            VersionKind::Discarded => false,
        }
}

/// Puts together what three reads have found: the object before, the old versions in the order of
/// their removal, and the object after. A version that has become current in between, or has ceased
/// to be, appears exactly once.
fn merge_history(
    before: Option<FoundObject>,
    old: Vec<OldVersion>,
    after: Option<FoundObject>,
    since: Time,
) -> Vec<HistoryEntry> {
    let current = after.as_ref().map(|object| object.inode);
    let before = before.filter(|object| {
        Some(object.inode) != current && old.iter().all(|old| old.inode != object.inode)
    });
    let found = after.into_iter().chain(before).map(HistoryEntry::Found);
    let old = old.into_iter().rev();
    let old = old.filter(|old| is_listed(old, since) && Some(old.inode) != current);
    let mut entries: Vec<_> = found.chain(old.map(HistoryEntry::Old)).collect();
    if let Some(HistoryEntry::Old(newest)) = entries.first()
        && newest.kind == VersionKind::Version
    {
        entries.insert(0, HistoryEntry::Absence(newest.clone()));
    }
    entries
}

impl ObjectTree {
    /// The versions of a key. Without versioning, these are all old versions that the policy still
    /// keeps.
    ///
    /// # Errors
    /// `Failed` beyond 65,536 versions. Also the [common errors](crate#errors). A retry is safe.
    pub async fn history(&self, key: &ObjectKey) -> Result<KeyHistory, ObjectError> {
        let before = self.current_object(key).await?;
        let route = self.follow_to_directory(key.directories()).await;
        let dir = route.map_err(key_error(key))?.map(|route| route.dir());
        self.history_in(dir.filter(|_| !key.is_directory()), key, before)
            .await
    }

    /// The same, if the caller has just seen the object and knows the directory.
    pub(crate) async fn history_in(
        &self,
        dir: Option<InodeId>,
        key: &ObjectKey,
        before: Option<FoundObject>,
    ) -> Result<KeyHistory, ObjectError> {
        let old = match dir {
            Some(dir) => self.client.history(dir, key.name()).await,
            None => Ok(Vec::new()),
        };
        let old = old.map_err(key_error(key))?;
        let after = self.current_object(key).await?;
        Ok(KeyHistory {
            key: key.to_string(),
            entries: merge_history(before, old, after, self.versioning.since()),
        })
    }

    /// Describes entries of the history of a key. Leaves out those that were collected meanwhile.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn resolve_entries(
        &self,
        key: &str,
        entries: &[HistoryEntry],
    ) -> Result<Vec<KeyVersion>, ObjectError> {
        let each: Vec<_> = entries
            .iter()
            .map(|entry| self.resolve_entry(key, entry))
            .collect();
        let all: Vec<_> = stream::iter(each).buffered(IN_FLIGHT).try_collect().await?;
        Ok(all.into_iter().flatten().collect())
    }

    async fn resolve_entry(
        &self,
        key: &str,
        entry: &HistoryEntry,
    ) -> Result<Option<KeyVersion>, ObjectError> {
        let marker = |id, old: &OldVersion| {
            let (inode, time) = (old.inode, old.removed.into());
            Ok(Some(KeyVersion::Marker { id, inode, time }))
        };
        let mut object = match entry {
            HistoryEntry::Found(object) => object.clone(),
            HistoryEntry::Absence(old) => return marker(VersionId::Absence(old.inode), old),
            HistoryEntry::Old(old) => match old.kind {
                VersionKind::Marker => return marker(VersionId::Marker(old.inode), old),
                VersionKind::NullMarker => return marker(VersionId::Null, old),
                VersionKind::Version | VersionKind::Discarded => {
                    let own = match self.client.stat(old.inode).await {
                        Err(error) if error.is_not_found() => return Ok(None),
                        found => found.map_err(key_error(&key))?,
                    };
                    let (version, named) = (own.content().into(), old.key.created.into());
                    let mut object = FoundObject::new(key.to_owned(), old.inode, version, named);
                    object.mtime = own.mtime;
                    object
                }
            },
        };
        match self.describe_object(&mut object).await {
            Err(ObjectError::NotFound { .. }) => Ok(None),
            described => described.map(|_| Some(KeyVersion::Object(object))),
        }
    }

    /// Finds the version or marker with an id, and its position in a history.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn locate_version(
        &self,
        history: &KeyHistory,
        id: VersionId,
    ) -> Result<Option<(usize, KeyVersion)>, ObjectError> {
        let likely = match id {
            VersionId::Null => None,
            VersionId::Content(version) => Some(version.id),
            VersionId::Marker(inode) | VersionId::Absence(inode) => Some(inode),
        };
        let (mut order, others): (Vec<_>, Vec<_>) =
            (0..history.entries.len()).partition(|at| Some(history.entries[*at].inode()) == likely);
        // A content keeps its id when an edit moves it to another inode, so the inode is a hint.
        if matches!(id, VersionId::Null | VersionId::Content(_)) {
            order.extend(others);
        }
        let each = order.into_iter().map(|at| async move {
            let version = self
                .resolve_entry(&history.key, &history.entries[at])
                .await?;
            Ok::<_, ObjectError>(version.map(|version| (at, version)))
        });
        let mut each = stream::iter(each.collect::<Vec<_>>()).buffered(IN_FLIGHT);
        while let Some(found) = each.try_next().await? {
            if let Some(found) = found.filter(|(_, version)| version.id() == id) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The version or marker of a key that has an id. Without versioning, `null` is the only id.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn get_version(
        &self,
        key: &ObjectKey,
        id: VersionId,
    ) -> Result<Option<KeyVersion>, ObjectError> {
        if self.versioning != Versioning::Off {
            let found = self.locate_version(&self.history(key).await?, id).await?;
            return Ok(found.map(|(_, version)| version));
        }
        match self.current_object(key).await? {
            Some(object) if id == VersionId::Null => {
                let entry = HistoryEntry::Found(object);
                self.resolve_entry(key.as_str(), &entry).await
            }
            Some(_) | None => Ok(None),
        }
    }

    /// Finds a current or old version of a key. If its file has grown since, the object is the
    /// beginning of the file.
    ///
    /// # Errors
    /// `NotFound` if the key has no such version. Also the [common errors](crate#errors). A retry
    /// is safe.
    pub async fn find_version(
        &self,
        key: &ObjectKey,
        version: ObjectVersion,
    ) -> Result<FoundObject, ObjectError> {
        if let Some(current) = self.current_object(key).await?
            && let Some(found) = self.as_version(current, version).await?
        {
            return Ok(found);
        }
        let mut entries = self.history(key).await?.entries;
        entries.sort_by_key(|entry| entry.inode() != version.id);
        for entry in &entries {
            if let Some(KeyVersion::Object(old)) = self.resolve_entry(key.as_str(), entry).await?
                && let Some(found) = self.as_version(old, version).await?
            {
                return Ok(found);
            }
        }
        Err(key.not_found())
    }

    /// The object as it was when it had this version; `None` if it never had, or that is gone.
    async fn as_version(
        &self,
        found: FoundObject,
        version: ObjectVersion,
    ) -> Result<Option<FoundObject>, ObjectError> {
        let size = found.version.size;
        let is_same = found.version.id == version.id;
        // The first content of a file has the id of the file. When it is replaced it gets another
        // one, which only the shard knows.
        let is_first = found.inode == version.id && !found.inode.is_directory();
        let wanted = match found.version == version {
            true => found,
            false => found.as_earlier(version),
        };
        let size = match (is_same, is_first) {
            (true, _) => size,
            (false, false) => return Ok(None),
            (false, true) => match self.open_reader(&wanted).await {
                Err(ObjectError::NotFound { .. }) => return Ok(None),
                reader => reader?.size(),
            },
        };
        Ok((size >= version.size).then_some(wanted))
    }
}

#[cfg(test)]
mod tests {
    use eggs_client::{Name, ShardId, VersionKey};

    use super::*;

    fn inode(number: u64) -> InodeId {
        InodeId::new(InodeKind::File, ShardId(0), number)
    }

    fn object(number: u64) -> Option<FoundObject> {
        let id = inode(number);
        let version = ObjectVersion { id, size: 1 };
        Some(FoundObject::new("a".into(), id, version, FileTime(0)))
    }

    fn old(number: u64, kind: VersionKind) -> OldVersion {
        let name = Name::new("a").unwrap();
        OldVersion {
            key: VersionKey {
                hash: name.hash_in(InodeId::ROOT),
                name,
                created: Time(number * 10),
            },
            removed: Time(number * 10 + 5),
            removed_steady: Time(0),
            inode: inode(number),
            owned: true,
            collecting: false,
            reference: None,
            kind,
        }
    }

    fn shown(entries: &[HistoryEntry]) -> String {
        let each = entries.iter().map(|entry| {
            let number = (1..9).find(|number| inode(*number) == entry.inode());
            let gone = matches!(entry, HistoryEntry::Absence(_)).then_some("-");
            format!("{}{}", gone.unwrap_or_default(), number.unwrap())
        });
        each.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn version_is_listed_once_despite_concurrent_changes() {
        let versions = |last| (1..=last).map(|at| old(at, VersionKind::Version)).collect();
        let merged = |before, old, after| shown(&merge_history(before, old, after, Time(0)));
        assert_eq!(merged(object(2), versions(1), object(2)), "2 1");
        assert_eq!(merged(object(2), versions(1), object(3)), "3 2 1");
        assert_eq!(merged(object(2), versions(2), object(3)), "3 2 1");
        assert_eq!(merged(None, versions(2), object(2)), "2 1");
        assert_eq!(merged(None, versions(2), None), "-2 2 1");
    }

    #[test]
    fn history_hides_discarded_versions_and_those_before_versioning() {
        let all = vec![
            old(1, VersionKind::Version),
            old(2, VersionKind::Version),
            old(3, VersionKind::Discarded),
            old(4, VersionKind::Marker),
        ];
        assert_eq!(shown(&merge_history(None, all, None, Time(20))), "4 2");
    }
}
