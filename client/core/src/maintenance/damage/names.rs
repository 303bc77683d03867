//! Finds all paths of files: hard links, old versions, snapshots, and those below removed
//! directories.
//!
//! An inode knows its directories, but not its names. So this lists each directory on the way to
//! the root, once for all files.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::shard::FileStage;
use eggs_proto::snapshot::CATALOG_NAME;
use eggs_proto::{DEPTH_MAX, InodeId, Name, Time};
use futures::TryStreamExt as _;
use futures::future::try_join_all;

use crate::error::ClientError;
use crate::maintenance::Maintenance;
use crate::tree::OptionalResult as _;

/// Requests at the same time.
const PARALLEL: usize = 16;

/// One name of a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileName {
    /// What the name means.
    pub kind: NameKind,
    /// The absolute path. It begins with an inode number if a directory on the way has no name.
    pub path: Vec<u8>,
}

/// How a path refers to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NameKind {
    /// The path leads to the file.
    Current,
    /// A mount has saved the file for this path, and will publish it.
    Draft,
    /// The file is the old version that was removed or replaced at this time.
    Old(Time),
    /// The path is a directory `.snapshots`. At least one snapshot in it holds the content.
    Snapshot,
}

/// Directories, each with the children whose names are wanted.
type WantedNames = BTreeMap<InodeId, BTreeSet<InodeId>>;
/// A directory, a child, and its name there.
type FoundName = (InodeId, InodeId, Name, NameKind);

impl Maintenance<'_> {
    /// Finds the names of files, current ones first. A file that is gone has no entry. The list of
    /// a file is empty for a second after it has moved to a directory of another shard.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn file_names(
        self,
        files: &[InodeId],
    ) -> Result<BTreeMap<InodeId, Vec<FileName>>, ClientError> {
        let mut names: BTreeMap<InodeId, Vec<FileName>> = BTreeMap::new();
        let (mut wanted, mut found) = (WantedNames::new(), Vec::new());
        let catalog = Name::new(CATALOG_NAME).expect("the constant is a valid name");
        for some in files.chunks(PARALLEL) {
            let mut asked = Vec::new();
            for file in some {
                asked.push(self.fetch_owners(*file));
            }
            for (file, owners) in some.iter().zip(try_join_all(asked).await?) {
                let Some(owners) = owners else { continue };
                names.insert(*file, Vec::new());
                for dir in owners.dirs {
                    wanted.entry(dir).or_default().insert(*file);
                }
                for tree in owners.trees {
                    wanted.entry(tree).or_default();
                    found.push((tree, *file, catalog.clone(), NameKind::Snapshot));
                }
                if let FileStage::Draft(place) = owners.stage {
                    wanted.entry(place.dir).or_default();
                    found.push((place.dir, *file, place.name, NameKind::Draft));
                }
            }
        }
        self.add_ancestors(&mut wanted).await?;
        for (dir, children) in wanted.iter().filter(|(_, children)| !children.is_empty()) {
            match self.find_names(*dir, children).await {
                Err(error) if error.is_not_found() => {}
                in_dir => found.extend(in_dir?),
            }
        }
        // A directory has one name. It may have an old one too, if it was restored meanwhile.
        let mut parents = BTreeMap::new();
        for (dir, child, name, _) in found.iter().filter(|found| found.1.is_directory()) {
            parents.entry(*child).or_insert((*dir, name));
        }
        for (dir, file, name, kind) in &found {
            if let Some(of_file) = names.get_mut(file) {
                let (kind, path) = (*kind, path_of(&parents, *dir, name));
                of_file.push(FileName { kind, path });
            }
        }
        names.values_mut().for_each(|of_file| of_file.sort());
        Ok(names)
    }

    async fn add_ancestors(self, wanted: &mut WantedNames) -> Result<(), ClientError> {
        let mut open: Vec<InodeId> = wanted.keys().copied().collect();
        while let Some(dir) = open.pop() {
            let parent = match self.directory_info(dir).await {
                Err(error) if error.is_not_found() => continue,
                info => info?.parent,
            };
            if parent != dir {
                if !wanted.contains_key(&parent) {
                    open.push(parent);
                }
                wanted.entry(parent).or_default().insert(dir);
            }
        }
        Ok(())
    }

    /// Reads the entries of a directory, and then its old versions.
    async fn find_names(
        self,
        dir: InodeId,
        children: &BTreeSet<InodeId>,
    ) -> Result<Vec<FoundName>, ClientError> {
        let mut found = Vec::new();
        // A file may have more names, so only directories end the search.
        let mut open = children.clone();
        let mut entries = self.stream_entries(dir);
        // A removed directory has no entries, but it has old versions.
        while let Some(entry) = entries.try_next().await.if_found()?.flatten() {
            let child = entry.dentry.inode;
            if open.contains(&child) {
                found.push((dir, child, entry.name, NameKind::Current));
                if child.is_directory() && open.remove(&child) && open.is_empty() {
                    return Ok(found);
                }
            }
        }
        let mut versions = self.stream_old_versions(dir);
        while let Some(old) = versions.try_next().await? {
            if old.owned && open.contains(&old.inode) {
                found.push((dir, old.inode, old.key.name, NameKind::Old(old.removed)));
            }
        }
        Ok(found)
    }
}

fn path_of(parents: &BTreeMap<InodeId, (InodeId, &Name)>, dir: InodeId, name: &Name) -> Vec<u8> {
    let (mut at, mut way) = (dir, vec![name.as_bytes()]);
    while let Some((parent, name)) = parents.get(&at).filter(|_| way.len() <= DEPTH_MAX) {
        way.push(name.as_bytes());
        at = *parent;
    }
    let top = if at == InodeId::ROOT {
        String::new()
    } else {
        at.to_string()
    };
    way.push(top.as_bytes());
    way.reverse();
    way.join(&b'/')
}
