//! What the leader needs to know about drafts, to recall them from their owners (ADR 67).

use eggs_machine::{Fault, StoreRead};
use eggs_proto::shard::{DraftTerms, LockRange, SetLocks};
use eggs_proto::{InodeId, Name, ShardId, Time};

use crate::records::InodeRecord;
use crate::state::StateReader;

/// What a request looks at.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DraftSubject {
    /// A name in a directory, and the file of this shard that it refers to.
    Name(InodeId, Name),
    Directory(InodeId),
    File(InodeId),
    /// The delegation of a directory. Its holder counts as the owner of a draft.
    Delegation(InodeId),
    /// The locks of a file that a client wants. Each holder that is in their way counts as the
    /// owner of a draft, if it answers recalls.
    Locks {
        file: InodeId,
        client: u64,
        wanted: Vec<LockRange>,
        now: Time,
    },
}

/// The owners of the drafts that would change the subject, each once. Abandoned drafts have none.
pub fn draft_owners(
    shard: ShardId,
    store: &dyn StoreRead,
    subject: &DraftSubject,
) -> Result<Vec<u64>, Fault> {
    let read = StateReader::new(shard, store);
    let drafts = match subject {
        DraftSubject::Delegation(dir) => {
            return Ok(Vec::from_iter(read.delegation(*dir)?.map(|it| it.holder)));
        }
        DraftSubject::Locks {
            file,
            client,
            wanted,
            now,
        } => {
            let mut holders = read.other_locks(*file, *client, *now)?;
            holders.retain(|held| {
                held.ranges.contains(&LockRange::RECALLABLE) && held.find_conflict(wanted).is_some()
            });
            let owners = holders.iter().map(|it| SetLocks::recall_owner(it.client));
            return Ok(owners.collect());
        }
        DraftSubject::Directory(inode) | DraftSubject::File(inode) => read.drafts(*inode)?,
        DraftSubject::Name(dir, name) => {
            let mut drafts = read.drafts(*dir)?;
            let hash = name.hash_in(*dir);
            drafts.retain(|draft| draft.hash == hash);
            let named = read.dentry(*dir, name)?.and_then(|dentry| dentry.inode());
            if let Some(file) = named.filter(|inode| !read.is_child(*inode)) {
                drafts.append(&mut read.drafts(file)?);
            }
            drafts
        }
    };
    let mut owners: Vec<u64> = drafts.iter().map(|draft| draft.owner).collect();
    owners.sort_unstable();
    owners.dedup();
    Ok(owners)
}

/// The terms of a draft, or `None` if the inode is none. The owner of an abandoned draft is 0.
pub fn draft_terms(
    shard: ShardId,
    store: &dyn StoreRead,
    file: InodeId,
) -> Result<Option<DraftTerms>, Fault> {
    Ok(match StateReader::new(shard, store).inode(file)? {
        Some(InodeRecord::File(record)) => record.draft().cloned(),
        Some(InodeRecord::Directory(_)) | None => None,
    })
}
