//! Makes the directories of a restore, and gives them their attributes when they are full.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::mem::take;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::sync::Arc;

use eggs_proto::cdc::EntryName;
use eggs_proto::{AttributeChange, Attributes, InodeId, NewTime, ShardId, XattrMode};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::original::{OriginalInode, attributes_for_copy, has_ownership_of};
use super::{FILES_IN_FLIGHT, RestoreAction, RunningRestore, remove_directory, temporary_name};
use crate::client::Client;
use crate::error::ClientError;
use crate::tree::{EntryPath, PathContext as _, PathError, own_attributes};

/// The permissions that the owner needs to fill a directory.
const OWNER_BITS: u32 = 0o700;

/// A directory and its original.
pub(super) struct DirectoryPair {
    pub(super) dir: InodeId,
    pub(super) original: OriginalInode,
    pub(super) path: PathBuf,
    /// True if the restore has made the directory.
    pub(super) is_new: bool,
}

/// Makes a directory on the shard of its original, where the files of that usually are.
pub(super) async fn make_directory(
    client: &Client,
    entry: EntryName,
    original: &Attributes,
) -> Result<InodeId, ClientError> {
    let mut attributes = attributes_for_copy(client, original);
    attributes.mode |= OWNER_BITS;
    let shard = Some(original.inode.shard());
    client.make_directory_on(shard, entry, attributes).await
}

/// A scratch directory with its inode, once it exists.
type ScratchCell = Arc<OnceCell<(EntryPath, InodeId)>>;

/// Temporary directories on the shards of files that were moved, by their parents and shards. Each
/// is within the directory of its files, so it has the same policies.
#[derive(Default)]
pub(super) struct ScratchDirectories(Mutex<HashMap<(InodeId, ShardId), ScratchCell>>);

impl ScratchDirectories {
    /// Returns a directory on `shard` beside this entry.
    pub(super) async fn provide(
        &self,
        client: &Client,
        beside: &EntryPath,
        shard: ShardId,
    ) -> Result<InodeId, ClientError> {
        let dir = beside.dir;
        let cell = self.0.lock().entry((dir, shard)).or_default().clone();
        let made = cell.get_or_try_init(async || {
            let name = temporary_name("scratch");
            let path = (beside.path).with_file_name(OsStr::from_bytes(name.as_bytes()));
            let mut attributes = own_attributes(OWNER_BITS);
            let uids = client.identity().map(|identity| &identity.uids[..]);
            attributes.uid = uids
                .and_then(<[_]>::first)
                .map_or(attributes.uid, |uid| *uid);
            let entry = EntryName {
                dir,
                name: name.clone(),
            };
            let made = client.make_directory_on(Some(shard), entry, attributes);
            Ok::<_, ClientError>((EntryPath { dir, name, path }, made.await?))
        });
        Ok(made.await?.1)
    }

    pub(super) async fn remove_all(&self, client: &Client) -> Result<(), PathError> {
        let cells = take(&mut *self.0.lock());
        let removals = stream::iter(cells.values().filter_map(|cell| cell.get()));
        let removals = removals.map(|(entry, inode)| remove_directory(client, entry, *inode));
        let removals = removals.buffer_unordered(FILES_IN_FLIGHT);
        removals.try_collect().await
    }
}

impl RunningRestore<'_> {
    pub(super) async fn top_pair(&self) -> Result<DirectoryPair, PathError> {
        let path = self.request.path.to_owned();
        let original = self.client.stat(self.request.source).await;
        Ok(DirectoryPair {
            dir: self.request.target,
            original: OriginalInode::new(original.with_path("read the snapshot of", &path)?),
            path,
            is_new: false,
        })
    }

    /// Lets an identity for which modes count change its own read-only directory.
    pub(super) async fn open_directory(&self, dir: InodeId) -> Result<(), ClientError> {
        let identity = self.client.identity().filter(|it| it.obeys_modes());
        let is_whole = self.request.only.is_empty(); // otherwise the mode might stay
        let Some(identity) = identity.filter(|_| is_whole && !self.is_dry_run()) else {
            return Ok(());
        };
        let live = self.client.stat(dir).await?;
        if identity.may_own(live.uid) && live.mode & OWNER_BITS != OWNER_BITS {
            let change = AttributeChange {
                mode: Some(live.mode | OWNER_BITS),
                ..AttributeChange::default()
            };
            self.client.set_attributes(dir, change).await?;
            self.opened.lock().insert(dir, live.mode);
        }
        Ok(())
    }

    /// Sets the attributes of all directories. The deepest ones come first, because a mode may
    /// close the way to them.
    pub(super) async fn finish_directories(
        &self,
        levels: Vec<Vec<DirectoryPair>>,
    ) -> Result<(), PathError> {
        for (depth, mut level) in levels.into_iter().enumerate().rev() {
            // The directories that only lead to the requested entry stay as they are.
            level.retain(|pair| pair.is_new || depth >= self.request.only.len());
            level.retain(|pair| !(pair.is_new && self.is_dry_run()));
            let updates = stream::iter(level).map(async |pair| {
                let action = self.finish_directory(&pair).await;
                let action = action.with_path("set the attributes of", &pair.path)?;
                if !pair.is_new {
                    self.count_entry(action, &pair.path);
                }
                Ok::<_, PathError>(())
            });
            let updates = updates.buffer_unordered(FILES_IN_FLIGHT);
            updates.try_collect::<()>().await?;
        }
        Ok(())
    }

    /// A different modification time alone does not count as a change: it follows from the entries.
    async fn finish_directory(&self, pair: &DirectoryPair) -> Result<RestoreAction, ClientError> {
        let (client, dir, frozen) = (self.client, pair.dir, &pair.original.attributes);
        let (live, wanted) = (client.stat(dir).await?, pair.original.xattrs(client).await?);
        let present = match pair.is_new {
            true => Vec::new(),
            false => client.xattrs(dir).await?,
        };
        let has_ownership = has_ownership_of(client, &live, frozen);
        let mode = self.opened.lock().get(&dir).map_or(live.mode, |mode| *mode);
        let had_ownership = has_ownership_of(client, &Attributes { mode, ..live }, frozen);
        let action = match had_ownership && present == wanted {
            true => RestoreAction::Keep,
            false => RestoreAction::Change,
        };
        if self.is_dry_run() {
            return Ok(action);
        }
        for extra in present.iter().filter(|xattr| !wanted.contains(xattr)) {
            client.remove_xattr(dir, &extra.name).await?;
        }
        for missing in wanted.into_iter().filter(|xattr| !present.contains(xattr)) {
            client.set_xattr(dir, missing, XattrMode::Set).await?;
        }
        let new = Some(attributes_for_copy(client, frozen)).filter(|_| !has_ownership);
        let may_touch = client.identity().is_none_or(|it| it.may_own(live.uid));
        let change = AttributeChange {
            mode: new.map(|new| new.mode),
            uid: new.map(|new| new.uid),
            gid: new.map(|new| new.gid),
            mtime: (may_touch && live.mtime != frozen.mtime).then_some(NewTime::At(frozen.mtime)),
            atime: None,
        };
        if change != AttributeChange::default() {
            client.set_attributes(dir, change).await?;
        }
        Ok(action)
    }
}
