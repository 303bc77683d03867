//! Which directory holds a file. Restricted clients may use a file only by the right to a directory
//! that holds it (ADR 57).
//!
//! The inode of a file names the directory of its names or old versions, as the owner of its cached
//! attributes. It does not know names on other shards, and none if the file has names in several
//! directories.

use eggs_machine::{Fault, StoreRead};
use eggs_proto::shard::{HeldInode, InodeOwner};
use eggs_proto::{AclKind, Cookie, InodeId, Name, Ownership, ShardId};

use crate::queries::snapshots::frozen::{access_acl, read_image};
use crate::records::snapshot::FrozenBody;
use crate::records::{FileLifecycle, FileRecord, InodeRecord};
use crate::result::split_refusal;
use crate::state::StateReader;

/// Finds out what holds an inode of this shard. The cookie is that of a client that writes the
/// file.
pub fn inode_owner(
    shard: ShardId,
    store: &dyn StoreRead,
    inode: InodeId,
    cookie: Option<Cookie>,
) -> Result<HeldInode, Fault> {
    let read = StateReader::new(shard, store);
    if read.check_shard(inode).is_err() {
        let (holder, ownership) = (InodeOwner::Unknown, None);
        return Ok(HeldInode { holder, ownership });
    }
    if inode.is_read_only() {
        return read_only_holder(read, inode);
    }
    let record = read.inode(inode)?;
    let (holder, attributes) = match &record {
        Some(InodeRecord::Directory(record)) => {
            (InodeOwner::Directory(inode), Some(&record.attributes))
        }
        Some(InodeRecord::File(file)) => (holder_of(file, cookie), Some(&file.attributes)),
        None => (InodeOwner::Nameless, None),
    };
    let ownership = attributes
        .map(|own| read.ownership(inode, own, AclKind::Access))
        .transpose()?;
    Ok(HeldInode { holder, ownership })
}

/// A current name of a file in the directory that [`inode_owner`] returns, if the shard knows one.
pub fn file_name(
    shard: ShardId,
    store: &dyn StoreRead,
    inode: InodeId,
) -> Result<Option<Name>, Fault> {
    let read = StateReader::new(shard, store);
    let Some(InodeRecord::File(file)) = read.inode(inode)? else {
        return Ok(None);
    };
    file.cache_owner
        .map_or(Ok(None), |owner| read.owning_name(owner, inode))
}

/// A frozen file with a single entry is held by the oldest copy with that entry. Of the
/// snapshots that share the copy, the last one counts, because pruning usually deletes it last.
fn read_only_holder(read: StateReader<'_>, inode: InodeId) -> Result<HeldInode, Fault> {
    let image = split_refusal(read_image(read, inode))?.ok();
    let dir = match read.find_frozen(inode)?.map(|record| record.body) {
        Some(FrozenBody::File {
            home: Some((series, first)),
            ..
        }) => read
            .copies_from(series, first, 1)?
            .pop()
            .map(|it| it.frozen.at_position(it.range.end - 1)),
        Some(FrozenBody::File { home: None, .. }) => None,
        Some(FrozenBody::Directory { .. }) | None => image.as_ref().map(|_| inode),
    };
    let holder = match (&image, dir) {
        (None, _) => InodeOwner::Nameless,
        (Some(_), Some(dir)) => InodeOwner::Directory(dir),
        (Some(_), None) => InodeOwner::Unknown,
    };
    Ok(HeldInode {
        holder,
        ownership: image
            .map(|image| Ownership::from(&image.attributes).with_acl(&access_acl(image).0)),
    })
}

fn holder_of(file: &FileRecord, cookie: Option<Cookie>) -> InodeOwner {
    match (&file.lifecycle, file.cache_owner) {
        (FileLifecycle::Transient(state), _) if cookie.is_some() && state.cookie == cookie => {
            InodeOwner::Writer
        }
        (FileLifecycle::Transient(_) | FileLifecycle::Held { .. }, _) => InodeOwner::Nameless,
        // Without an owner on this shard, the file has moved to a directory of another one.
        (FileLifecycle::Published { owners: 1.., .. }, Some(owner)) => {
            InodeOwner::Directory(owner.dir)
        }
        (FileLifecycle::Published { .. } | FileLifecycle::CrossLinked { .. }, _) => {
            InodeOwner::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::TRANSIENT_MS;
    use eggs_proto::shard::{
        AbortTransient, NewTransient, RenameDentry, Replace, UndeleteFile, UnlinkFile,
    };

    use super::*;
    use crate::testing::{Bench, ROOT, name};

    fn held(bench: &Bench, inode: InodeId, cookie: Option<Cookie>) -> InodeOwner {
        let found = inode_owner(ROOT.shard(), &bench.store, inode, cookie);
        found.unwrap().holder
    }

    #[test]
    fn a_file_is_held_by_its_directory_through_all_changes_of_its_name() {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        let here = InodeOwner::Directory(ROOT);
        assert_eq!(held(&bench, file, None), here);
        let rename = RenameDentry {
            dir: ROOT,
            source: name("a"),
            target: name("b"),
            replace: Replace::Never,
        };
        bench.change(rename).unwrap();
        assert_eq!(held(&bench, file, None), here);
        let unlink = UnlinkFile::new(ROOT, name("b"));
        bench.change(unlink).unwrap();
        assert_eq!(held(&bench, file, None), here, "an old version");
        let mut versions = bench.versions(ROOT).into_iter();
        let old = versions.find(|version| version.owned).unwrap();
        let undelete = UndeleteFile {
            dir: ROOT,
            key: old.key,
            inode: file,
            name: name("c"),
            replace: Replace::Never,
        };
        bench.change(undelete).unwrap();
        assert_eq!(held(&bench, file, None), here);
        let big = bench.create_big_file("big");
        assert_eq!(held(&bench, big, None), here);
    }

    #[test]
    fn a_file_that_is_being_written_belongs_to_the_client_with_the_cookie() {
        let mut bench = Bench::new();
        let NewTransient { file, cookie } = bench.create_transient();
        assert_eq!(held(&bench, file, Some(cookie)), InodeOwner::Writer);
        let forged = Cookie(cookie.0 ^ 1);
        assert_eq!(held(&bench, file, Some(forged)), InodeOwner::Nameless);
        assert_eq!(held(&bench, file, None), InodeOwner::Nameless);
    }

    #[test]
    fn destroyed_file_is_nameless_even_for_its_writer() {
        let mut bench = Bench::new();
        let NewTransient { file, cookie } = bench.create_transient();
        bench.change(AbortTransient { file, cookie }).unwrap();
        bench.wait_ms(2 * TRANSIENT_MS);
        bench.destroy(file).unwrap();
        assert_eq!(held(&bench, file, Some(cookie)), InodeOwner::Nameless);
    }

    #[test]
    fn directories_hold_themselves_and_other_shards_know_better() {
        let bench = Bench::new();
        assert_eq!(held(&bench, ROOT, None), InodeOwner::Directory(ROOT));
        let elsewhere = InodeId::new(eggs_proto::InodeKind::File, ShardId(9), 5);
        assert_eq!(held(&bench, elsewhere, None), InodeOwner::Unknown);
    }
}
