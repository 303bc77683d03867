//! The versions of a path in all directories that it has led through.
//!
//! A name on the way may have stood for several directories, one after another. The S3 server, for
//! example, removes a directory with its last key and makes a new one for the next key. Each of
//! them keeps its own old versions.

use std::collections::BTreeSet;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::OldVersion;
use eggs_proto::{InodeId, Name, Refusal};
use futures::stream::{self, StreamExt as _};

use super::resolve_old::Versions;
use super::walk::{PathStep, PathWalk};
use crate::client::Client;
use crate::error::ClientError;
use crate::namespace::is_kept;

/// Most directories that a search follows for one name on the way. It takes the newest ones.
const DIRECTORIES_MAX: usize = 4096;
/// Number of directories to read concurrently.
const IN_FLIGHT: usize = 16;

/// A directory on the way to a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WayDirectory {
    /// Its parent and its name.
    pub entry: EntryName,
    /// The directory.
    pub inode: InodeId,
    /// The old version that owns it, if it is removed.
    pub removed: Option<OldVersion>,
}

/// The versions of the last name of a path in one directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathVersions {
    /// The directories on the way, from the top down.
    pub way: Vec<WayDirectory>,
    /// The versions in the last one.
    pub versions: Versions,
}

impl Client {
    /// Returns the versions of a path in its current and its former directories, the newest
    /// directory first. The list is never empty.
    ///
    /// For each name on the way, it follows at most 4,096 directories.
    ///
    /// # Errors
    /// As [`Client::versions`]. A retry is safe.
    pub async fn path_history(
        &self,
        path: impl AsRef<[u8]>,
    ) -> Result<Vec<PathVersions>, ClientError> {
        let mut walk = PathWalk::new(path.as_ref())?;
        let last = walk.split_last().ok_or(Refusal::NotFound)?;
        let start = self.inner.start.enter_root(&mut walk)?;
        let mut ways = vec![Vec::new()];
        while let Some(step) = walk.next_step() {
            ways = match step {
                PathStep::Up => ascend_ways(ways),
                PathStep::Down(name) => descend_ways(&self.read_ways(start, ways, &name).await?)?,
            };
        }
        self.read_ways(start, ways, &last).await
    }

    /// Reads the versions of a name at the end of each way. Leaves out former directories that the
    /// collector has just removed, or that this client may not read.
    async fn read_ways(
        &self,
        start: InodeId,
        ways: Vec<Vec<WayDirectory>>,
        name: &Name,
    ) -> Result<Vec<PathVersions>, ClientError> {
        let read = |way: Vec<WayDirectory>| async move {
            let dir = way.last().map_or(start, |last| last.inode);
            let versions = self.name_versions(dir, name.clone()).await?;
            Ok::<_, ClientError>(PathVersions { way, versions })
        };
        let mut answers = stream::iter(ways).map(read).buffered(IN_FLIGHT);
        let mut found = Vec::new();
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(place) => found.push(place),
                Err(ClientError::Refused(Refusal::NotFound | Refusal::Denied(_)))
                    if !found.is_empty() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(found)
    }
}

/// Shortens each way by its last directory.
fn ascend_ways(mut ways: Vec<Vec<WayDirectory>>) -> Vec<Vec<WayDirectory>> {
    let mut seen = BTreeSet::new();
    ways.retain_mut(|way| {
        way.pop();
        seen.insert(way.last().map(|last| last.inode))
    });
    ways
}

/// Extends each way by each directory that the name refers to or stood for.
fn descend_ways(places: &[PathVersions]) -> Result<Vec<Vec<WayDirectory>>, Refusal> {
    let mut ways = Vec::new();
    for PathVersions { way, versions } in places {
        let current = versions.current.map(|dentry| (dentry.inode, None));
        let kept = versions.old.iter().rev().filter(|old| is_kept(old));
        let all = current
            .into_iter()
            .chain(kept.map(|old| (old.inode, Some(old))));
        let directories = all.filter(|(inode, _)| inode.is_directory());
        for (inode, removed) in directories.take(DIRECTORIES_MAX - ways.len()) {
            let mut longer = way.clone();
            longer.push(WayDirectory {
                entry: versions.entry.clone(),
                inode,
                removed: removed.cloned(),
            });
            ways.push(longer);
        }
    }
    if !ways.is_empty() {
        Ok(ways)
    } else if places.iter().any(|place| place.versions.current.is_some()) {
        Err(Refusal::NotDirectory)
    } else {
        Err(Refusal::NotFound)
    }
}
