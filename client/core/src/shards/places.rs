//! Where files are. A restricted client tells the shard of a file, which may not know it (ADR 57).
//!
//! A shard knows the directory of a file unless the file has moved there from another shard, or has
//! names in several directories. So the client remembers only the names of such files, and of
//! frozen files, which several snapshots may share.

use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{
    Dentry, FilePlace, NewTransient, QueryInput, QueryRequest, ShardQuery, ShardReply, StartedFile,
};
use eggs_proto::{Cookie, InodeId, Name};
use parking_lot::Mutex;
use quick_cache::UnitWeighter;
use quick_cache::unsync::Cache;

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

impl FilePlaces {
    /// Returns where a file is, if its shard may not know.
    pub(crate) fn get(&self, file: InodeId) -> Option<FilePlace> {
        self.0.lock().get(&file).cloned()
    }

    /// Returns all places that the client remembers.
    pub(crate) fn list_all(&self) -> Vec<(InodeId, FilePlace)> {
        let places = self.0.lock();
        let all = places.iter();
        all.map(|(file, place)| (*file, place.clone())).collect()
    }

    pub(crate) fn put(&self, file: InodeId, place: FilePlace) {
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

    /// Notes the files in a reply. `query` is the query that it answers, and `None` for a change.
    pub(crate) fn learn_reply(&self, query: Option<&ShardQuery>, reply: &ShardReply) {
        use ShardReply as R;
        let input = query.map(|query| query.footprint().input);
        let dir = input.and_then(QueryInput::subject);
        match reply {
            R::Dentry(dentry) => {
                if let Some(QueryInput::Entry(dir, name)) = input {
                    self.put_name(dir, name, dentry);
                }
            }
            R::Walked(walked) => {
                if let Some(QueryInput::Path(mut at, names)) = input {
                    for (name, dentry) in names.iter().zip(&walked.dentries) {
                        self.put_name(at, name, dentry);
                        at = dentry.inode;
                    }
                }
            }
            R::Listing(page) => {
                let Some(dir) = dir else { return };
                for entry in &page.entries {
                    self.put_name(dir, &entry.name, &entry.dentry);
                }
            }
            R::Sorted(page) => {
                let Some(dir) = dir else { return };
                for entry in &page.entries {
                    if let Some(dentry) = &entry.dentry {
                        self.put_name(dir, &entry.name, dentry);
                    }
                }
            }
            R::Versions(page) => {
                let Some(dir) = dir else { return };
                for old in (page.versions.iter()).filter(|old| old.inode.shard() != dir.shard()) {
                    let name = old.key.name.clone();
                    self.put(old.inode, FilePlace::Name(EntryName { dir, name }));
                }
            }
            R::Transient(NewTransient { file, cookie })
            | R::Started(StartedFile { file, cookie, .. }) => self.put_writer(*file, *cookie),
            R::Preallocated(files) => {
                for started in files {
                    self.put_writer(started.file, started.cookie);
                }
            }
            R::Reserved(files) => {
                for (file, cookie) in files {
                    self.put_writer(*file, *cookie);
                }
            }
            // These lead a restricted client to no file whose place it does not know yet.
            R::Done
            | R::Attributes(_)
            | R::Target(_)
            | R::Extents(_)
            | R::Directory(_)
            | R::Transients(_)
            | R::Inodes(_)
            | R::Garbage(_)
            | R::Usage(_)
            | R::Placed(_)
            | R::Published(_)
            | R::Progress(_)
            | R::DentryLocked(_)
            | R::Xattr(_)
            | R::Xattrs(_)
            | R::Fsck(_)
            | R::Tree(_)
            | R::TreesTaken(_)
            | R::TreeFsck(_)
            | R::Shared(_)
            | R::Leased(_)
            | R::Committed(_)
            | R::LockConflict(_)
            | R::Recall(_)
            | R::Watched(_)
            | R::Owners(_)
            | R::Delegated(_)
            | R::Snapshot(_)
            | R::Frozen(_)
            | R::Catalog(_)
            | R::Snapshots(_)
            | R::FrozenInodes(_)
            | R::FrozenEntries(_)
            | R::HeldSpace(_)
            | R::Quotas(_)
            | R::Removed(_)
            | R::Renamed(_)
            | R::Ancestors(_)
            | R::ManyLeased(_)
            | R::Quiet(_)
            | R::Images(_)
            | R::HoldingFiles(_)
            | R::Settled(_)
            | R::Settings(_)
            | R::Forms(_)
            | R::Schedule(_)
            | R::Uses(_)
            | R::LoggedReads(_)
            | R::FlashQueue(_) => {}
        }
    }

    /// Notes the new name of a file with several names.
    pub(crate) fn learn_hard_link(&self, operation: &CdcOperation) {
        if let CdcOperation::Link { file, target, .. } = operation {
            self.put(*file, FilePlace::Name(target.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::LookupName;
    use eggs_proto::{InodeKind, ShardId, Time};

    use super::*;

    #[test]
    fn only_files_of_other_shards_are_remembered_and_not_for_ever() {
        let places = FilePlaces::default();
        let (dir, name) = (InodeId::ROOT, Name::new("a").unwrap());
        let query = ShardQuery::Lookup(LookupName { dir, name });
        let dentry = |kind, number| Dentry {
            inode: InodeId::new(kind, ShardId(3), number),
            created: Time(0),
            attributes: None,
        };
        let learn = |dentry| places.learn_reply(Some(&query), &ShardReply::Dentry(dentry));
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
