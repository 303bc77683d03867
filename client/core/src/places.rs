//! Where files are. A restricted client tells the shard of a file, which may not know it (ADR 57).
//!
//! A shard knows the directory of a file unless the file has moved there from another shard, or has
//! names in several directories. So the client remembers only the names of such files, and of
//! frozen files, which several snapshots may share.

use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{
    CommitContent, Dentry, FilePlace, NewTransient, RemoveXattr, RenewDraft, SaveDraft,
    SetAttributes, SetLocks, SetXattr, ShardChange, ShardQuery, ShardReply, ShareExtents,
    StartedFile,
};
use eggs_proto::{Cookie, InodeId, Name};
use parking_lot::Mutex;
use quick_cache::UnitWeighter;
use quick_cache::unsync::Cache;

use crate::client::Client;
use crate::memory_cache::bounded_cache;

const PLACES_MAX: usize = 65_536;

/// The places of recently used files.
#[derive(Debug)]
pub(crate) struct FilePlaces(Mutex<Cache<InodeId, FilePlace>>);

impl Default for FilePlaces {
    fn default() -> Self {
        Self(bounded_cache(PLACES_MAX, PLACES_MAX, UnitWeighter).into())
    }
}

impl Client {
    /// Returns where a restricted client has seen the files that their shards may not find.
    pub fn file_places(&self) -> Vec<(InodeId, FilePlace)> {
        let Some(places) = &self.inner.places else {
            return Vec::new();
        };
        let places = places.0.lock();
        let all = places.iter();
        all.map(|(file, place)| (*file, place.clone())).collect()
    }

    /// Tells a restricted client where an earlier process has seen a file. The shard checks that.
    pub fn note_file_place(&self, file: InodeId, place: FilePlace) {
        if let Some(places) = &self.inner.places {
            places.put(file, place);
        }
    }
}

impl FilePlaces {
    /// Returns where a file is, if its shard may not know.
    pub(crate) fn get(&self, file: InodeId) -> Option<FilePlace> {
        self.0.lock().get(&file).cloned()
    }

    fn put(&self, file: InodeId, place: FilePlace) {
        self.0.lock().insert(file, place);
    }

    fn put_name(&self, dir: InodeId, name: &Name, dentry: &Dentry) {
        let has_one_name = dentry.attributes.is_some_and(|known| known.links == 1);
        let is_known_there = has_one_name && !dentry.inode.is_frozen();
        if !dentry.inode.is_directory() && !is_known_there {
            let name = name.clone();
            self.put(dentry.inode, FilePlace::Name(EntryName { dir, name }));
        }
    }

    fn put_writer(&self, file: InodeId, cookie: Cookie) {
        self.put(file, FilePlace::Writer(cookie));
    }

    /// Notes the names in an answer.
    pub(crate) fn learn_names(&self, query: &ShardQuery, reply: &ShardReply) {
        match (query, reply) {
            (ShardQuery::Lookup { dir, name }, ShardReply::Dentry(dentry)) => {
                self.put_name(*dir, name, dentry);
            }
            (ShardQuery::Walk { dir, names }, ShardReply::Walked { dentries, .. }) => {
                let mut at = *dir;
                for (name, dentry) in names.iter().zip(dentries) {
                    self.put_name(at, name, dentry);
                    at = dentry.inode;
                }
            }
            (ShardQuery::List { dir, .. }, ShardReply::Listing { entries, .. }) => {
                for entry in entries {
                    self.put_name(*dir, &entry.name, &entry.dentry);
                }
            }
            (ShardQuery::ListSorted(listing), ShardReply::Sorted(page)) => {
                for entry in &page.entries {
                    if let Some(dentry) = &entry.dentry {
                        self.put_name(listing.dir, &entry.name, dentry);
                    }
                }
            }
            (ShardQuery::Versions { dir, .. }, ShardReply::Versions { versions, .. }) => {
                let elsewhere = |inode: InodeId| inode.shard() != dir.shard();
                for old in versions.iter().filter(|old| elsewhere(old.inode)) {
                    let (dir, name) = (*dir, old.key.name.clone());
                    self.put(old.inode, FilePlace::Name(EntryName { dir, name }));
                }
            }
            (_, _) => {}
        }
    }

    /// Notes files that this client writes.
    pub(crate) fn learn_written(&self, reply: &ShardReply) {
        match reply {
            ShardReply::Transient(NewTransient { file, cookie })
            | ShardReply::Started(StartedFile { file, cookie, .. }) => {
                self.put_writer(*file, *cookie);
            }
            ShardReply::Preallocated(preallocations) => preallocations
                .iter()
                .for_each(|it| self.put_writer(it.file, it.cookie)),
            ShardReply::Reserved(files) => {
                for (file, cookie) in files {
                    self.put_writer(*file, *cookie);
                }
            }
            _other => {}
        }
    }

    /// Notes the new name of a file with several names.
    pub(crate) fn learn_hard_link(&self, operation: &CdcOperation) {
        if let CdcOperation::Link { file, target, .. } = operation {
            self.put(*file, FilePlace::Name(target.clone()));
        }
    }
}

/// The file whose place a change needs.
pub(crate) const fn subject_of(change: &ShardChange) -> Option<InodeId> {
    match change {
        ShardChange::SetAttributes(SetAttributes { inode, .. })
        | ShardChange::SetXattr(SetXattr { inode, .. })
        | ShardChange::RemoveXattr(RemoveXattr { inode, .. })
        | ShardChange::Commit(CommitContent { file: inode, .. })
        | ShardChange::SetLocks(SetLocks { file: inode, .. })
        | ShardChange::ShareExtents(ShareExtents { from: inode, .. }) => Some(*inode),
        ShardChange::SaveDraft(SaveDraft { terms, .. })
        | ShardChange::RenewDraft(RenewDraft { terms, .. }) => terms.replaces,
        _other => None,
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, ShardId, Time};

    use super::*;

    #[test]
    fn only_files_of_other_shards_are_remembered_and_not_for_ever() {
        let places = FilePlaces::default();
        let (dir, name) = (InodeId::ROOT, Name::new("a").unwrap());
        let query = ShardQuery::Lookup { dir, name };
        let dentry = |kind, number| Dentry {
            inode: InodeId::new(kind, ShardId(3), number),
            created: Time(0),
            attributes: None,
        };
        let learn = |dentry| places.learn_names(&query, &ShardReply::Dentry(dentry));
        let (file, dir) = (dentry(InodeKind::File, 1), dentry(InodeKind::Directory, 2));
        learn(file);
        learn(dir);
        assert!(matches!(places.get(file.inode), Some(FilePlace::Name(_))));
        assert_eq!(places.get(dir.inode), None);
        for number in 2..2 * PLACES_MAX as u64 {
            learn(dentry(InodeKind::File, number));
        }
        assert!(places.0.lock().len() <= PLACES_MAX);
        let recent = dentry(InodeKind::File, 2 * PLACES_MAX as u64 - 30_000);
        assert!(places.get(recent.inode).is_some());
    }
}
