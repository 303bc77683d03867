//! Checks reads when they are served.

use std::collections::BTreeMap;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    DescribeDirectory, DirectoryCursor, ExtentPage, GetXattr, ListDirectory, ListEntry,
    ListExtents, ListXattrs, ListingPage, LookupName, ShardQuery, ShardReply, WalkPath, WalkedPath,
};
use eggs_proto::{InodeId, Name, NameHash, PolicyKind, Refusal, ShardId, XattrName};

use super::content::contains;
use crate::world::World;

impl World {
    /// Checks that a read returns what the model contains.
    pub(crate) fn watch_read(
        &mut self,
        shard: ShardId,
        query: &ShardQuery,
        answer: &Result<ShardReply, Refusal>,
    ) {
        if *answer == Err(Refusal::Locked) {
            return; // says nothing; that it ends is checked at the end
        }
        let seen = self.see_frozen_read(query, answer);
        if let Err(what) = seen.unwrap_or_else(|| self.see_read(query, answer)) {
            self.violate(|| {
                format!("shard {shard}: a reader saw that {what} ({query:?} -> {answer:?})")
            });
        }
    }

    fn see_read(
        &self,
        query: &ShardQuery,
        answer: &Result<ShardReply, Refusal>,
    ) -> Result<(), String> {
        match query {
            ShardQuery::Lookup(LookupName { dir, name }) => self.see_lookup(*dir, name, answer),
            ShardQuery::List(ListDirectory { dir, after, .. }) => {
                let entries = self.oracle.names.attached(*dir).map(|of| &of.entries);
                compare_page(*dir, entries, after.as_ref(), answer)
            }
            ShardQuery::Walk(WalkPath { dir, names }) => self.see_walk(*dir, names, answer),
            ShardQuery::Extents(ListExtents {
                file,
                cookie: None,
                version,
                ..
            }) => self.see_extents(*file, *version, answer),
            ShardQuery::GetXattr(GetXattr { inode, name }) => self.see_value(*inode, name, answer),
            ShardQuery::ListXattrs(ListXattrs { inode }) => self.see_values(*inode, answer),
            ShardQuery::Directory(DescribeDirectory { dir }) => self.see_policies(*dir, answer),
            // Other checks cover these replies, or they have no lasting meaning.
            ShardQuery::Extents(ListExtents {
                cookie: Some(_), ..
            })
            | ShardQuery::Stat(_)
            | ShardQuery::ReadLink(_)
            | ShardQuery::Versions(_)
            | ShardQuery::ListSorted(_)
            | ShardQuery::VisitTransients(_)
            | ShardQuery::VisitDirectories(_)
            | ShardQuery::VisitVersionDirectories(_)
            | ShardQuery::VisitFiles(_)
            | ShardQuery::VisitGarbage(_)
            | ShardQuery::Owners(_)
            | ShardQuery::FilesOnDisk(_)
            | ShardQuery::Usage(_)
            | ShardQuery::TestLock(_)
            | ShardQuery::Fsck(_)
            | ShardQuery::Tree(_)
            | ShardQuery::Catalog(_)
            | ShardQuery::Schedule(_)
            | ShardQuery::QueuedVersions(_)
            | ShardQuery::VisitFlashQueues(_)
            | ShardQuery::FlashQueue(_)
            | ShardQuery::Uses(_)
            | ShardQuery::VisitCatalogs(_)
            | ShardQuery::VisitSnapshots(_)
            | ShardQuery::DescribeFrozen(_)
            | ShardQuery::ListFrozen(_)
            | ShardQuery::HeldSpace(_)
            | ShardQuery::Settings(_)
            | ShardQuery::Policies(_)
            | ShardQuery::Forms(_)
            | ShardQuery::HoldingFiles(_)
            | ShardQuery::ListImages(_)
            | ShardQuery::Subdirectories(_)
            | ShardQuery::FsckTrees(_) => Ok(()),
        }
    }

    fn see_lookup(
        &self,
        dir: InodeId,
        name: &Name,
        answer: &Result<ShardReply, Refusal>,
    ) -> Result<(), String> {
        let entry = EntryName::new(dir, name.clone());
        let expected = self.oracle.names.get(&entry);
        let seen = match answer {
            Ok(ShardReply::Dentry(dentry)) => {
                let created = self.oracle.created.get(&dentry.inode);
                if created.is_some_and(|created| *created != dentry.created) {
                    let seen = dentry.created;
                    return Err(format!(
                        "{entry:?} was made at {seen} and not at {created:?}"
                    ));
                }
                Some(dentry.inode)
            }
            Ok(_) | Err(_) => None,
        };
        if seen == expected {
            return Ok(());
        }
        Err(format!("{entry:?} is {seen:?} and not {expected:?}"))
    }

    fn see_walk(
        &self,
        dir: InodeId,
        names: &[Name],
        answer: &Result<ShardReply, Refusal>,
    ) -> Result<(), String> {
        let Ok(ShardReply::Walked(WalkedPath { dentries, .. })) = answer else {
            return Ok(());
        };
        let mut at = dir;
        for (name, dentry) in names.iter().zip(dentries) {
            let entry = EntryName::new(at, name.clone());
            let expected = self.oracle.names.get(&entry);
            if expected != Some(dentry.inode) {
                return Err(format!(
                    "{entry:?} is {} and not {expected:?}",
                    dentry.inode
                ));
            }
            at = dentry.inode;
        }
        Ok(())
    }

    fn see_extents(
        &self,
        file: InodeId,
        version: Option<InodeId>,
        answer: &Result<ShardReply, Refusal>,
    ) -> Result<(), String> {
        let (
            Ok(ShardReply::Extents(ExtentPage {
                extents, content, ..
            })),
            Some(parts),
        ) = (answer, self.oracle.contents.get(&file))
        else {
            return Ok(());
        };
        if self.oracle.deadlines.contains_key(&file) {
            return Ok(()); // a server looks at a file being written
        }
        let current = self.stamp(file);
        if let Some(old) = version.filter(|version| *version != current.version) {
            // The checks of all files compare the inode that has this content now.
            return match content.version == old {
                true => Ok(()),
                false => Err(format!("{file} gives {content:?} for the version {old}")),
            };
        }
        if *content != current {
            return Err(format!("{file} has {content:?} and not {current:?}"));
        }
        match extents.iter().find(|extent| !contains(parts, extent)) {
            Some(extent) => Err(format!("{file} holds {extent:?}, which nobody wrote")),
            None => Ok(()),
        }
    }
}

impl World {
    fn see_value(
        &self,
        inode: InodeId,
        name: &XattrName,
        answer: &Result<ShardReply, Refusal>,
    ) -> Result<(), String> {
        let seen = match answer {
            Ok(ShardReply::Xattr(value)) => Some(&value.0),
            Err(Refusal::NoAttribute) => None,
            Ok(_) | Err(_) => return Ok(()),
        };
        let all = self.oracle.xattrs.get(&inode);
        let expected = all.and_then(|all| all.get(name));
        if seen == expected {
            return Ok(());
        }
        Err(format!(
            "{name} of {inode} is {seen:?} and not {expected:?}"
        ))
    }

    fn see_values(
        &self,
        inode: InodeId,
        answer: &Result<ShardReply, Refusal>,
    ) -> Result<(), String> {
        let Ok(ShardReply::Xattrs(all)) = answer else {
            return Ok(());
        };
        let seen = all.iter().map(|one| (&one.name, &one.value));
        let expected = self.oracle.xattrs.get(&inode).into_iter().flatten();
        if seen.eq(expected) {
            return Ok(());
        }
        Err(format!("the extended attributes of {inode} are others"))
    }

    fn see_policies(
        &self,
        dir: InodeId,
        answer: &Result<ShardReply, Refusal>,
    ) -> Result<(), String> {
        let Ok(ShardReply::Directory(info)) = answer else {
            return Ok(());
        };
        let first = (dir, PolicyKind::Retention);
        let last = (dir, PolicyKind::Durability);
        let expected = self.oracle.policies.range(first..=last);
        if expected.map(|(_, policy)| policy).eq(&info.policies) {
            return Ok(());
        }
        Err(format!("the policies of {dir} are {:?}", info.policies))
    }
}

/// Compares a page of a listing with the entries of a directory, if that exists.
pub(super) fn compare_page(
    dir: InodeId,
    all: Option<&BTreeMap<(NameHash, Name), InodeId>>,
    after: Option<&DirectoryCursor>,
    answer: &Result<ShardReply, Refusal>,
) -> Result<(), String> {
    let Ok(ShardReply::Listing(ListingPage { entries, more })) = answer else {
        return match all {
            Some(_) => Err(format!("{dir} cannot be listed")),
            None => Ok(()),
        };
    };
    let is_after = |(hash, name): &(NameHash, Name)| match after {
        None => true,
        Some(cursor) => match &cursor.name {
            None => *hash >= cursor.hash,
            Some(last) => (*hash, name) > (cursor.hash, last),
        },
    };
    let mut expected = all.into_iter().flatten();
    let mut expected = expected.by_ref().filter(|(key, _)| is_after(key));
    for ListEntry { hash, name, dentry } in entries {
        match expected.next() {
            Some(((h, n), inode)) if (h, n, *inode) == (hash, name, dentry.inode) => {}
            other => return Err(format!("{dir} holds {name} instead of {other:?}")),
        }
    }
    match expected.next() {
        Some(missed) if !more => Err(format!("{dir} does not hold {missed:?}")),
        Some(_) | None => Ok(()),
    }
}
