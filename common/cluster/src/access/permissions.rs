//! Checks owners and modes for a request of a restricted client. [`Ownership`] has the rules.
//!
//! **Invariant:** a program never gets the setgid bit with a foreign group, even if requests race.
//! Only a new file or new content brings the bit, and a file never changes to a foreign group.

use std::time::Duration;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{ShardQuery, ShardReply};
use eggs_proto::{
    AccessProblem, CallError, CallResult, ClientIdentity, DEPTH_MAX, DirectoryUse, InodeId,
    InodeKind, Ownership, Refusal,
};

use super::AccessWatch;
use super::watch::{STALE, denied, unknown};
use crate::Deadline;
use crate::parents::ParentView;

/// The checks for one request. Each refuses with `Denied`.
pub(super) struct PermissionCheck<'a> {
    pub watch: &'a AccessWatch,
    pub identity: &'a ClientIdentity,
    pub deadline: Deadline,
}

/// A directory that refuses a request, and its owner. Or the query that has to come first.
type ClosedDirectory = Result<Option<(InodeId, u32)>, ShardQuery>;

/// Returns the directory if `refuses` holds for it. The request itself finds out that a directory
/// does not exist.
fn closed_if(
    view: &ParentView,
    (dir, since): (InodeId, Duration),
    refuses: impl Fn(&Ownership) -> bool,
) -> ClosedDirectory {
    let closed = view.ownership(dir, since)?.filter(refuses);
    Ok(closed.map(|closed| (dir, closed.uid)))
}

impl PermissionCheck<'_> {
    /// The identity may search all directories above `dir`, up to one of its roots.
    pub async fn reach(&self, dir: InodeId, is_root: impl Fn(InodeId) -> bool) -> CallResult<()> {
        let refuses = |above: &Ownership| !above.permits(self.identity, DirectoryUse::Search);
        let find = |view: &ParentView, since| {
            let mut at = dir;
            for _ in 0..DEPTH_MAX {
                if is_root(at) {
                    return Ok(None);
                }
                let Some(parent) = view.parent(at, since)? else {
                    break;
                };
                if let Some(closed) = closed_if(view, (parent, since), refuses)? {
                    return Ok(Some(closed));
                }
                at = parent;
            }
            Ok(Some((at, 0))) // it has just left the root
        };
        self.refuse(self.find_closed(find).await?)
    }

    /// The mode of a directory permits this.
    pub async fn use_directory(&self, dir: InodeId, used: DirectoryUse) -> CallResult<()> {
        let refuses = |own: &Ownership| !own.permits(self.identity, used);
        let find = |view: &_, since| closed_if(view, (dir, since), refuses);
        self.refuse(self.find_closed(find).await?)
    }

    /// Files may belong to this user.
    pub fn own(&self, uid: u32) -> CallResult<()> {
        if self.identity.may_own(uid) {
            return Ok(());
        }
        Err(denied(self.identity, AccessProblem::User(uid), None))
    }

    /// A new file may have this group and mode.
    pub fn create_with(&self, new: Ownership) -> CallResult<()> {
        self.forbid_if(Ownership::sets_group(new.mode) && !self.identity.gids.contains(&new.gid))
    }

    /// A file may get this mode.
    pub fn change_mode(&self, mode: u32) -> CallResult<()> {
        self.forbid_if(Ownership::sets_group(mode))
    }

    /// An inode may get this group. A directory may also keep a foreign one.
    pub async fn change_group(&self, inode: InodeId, gid: u32) -> CallResult<()> {
        if !self.identity.obeys_modes() || self.identity.gids.contains(&gid) {
            return Ok(());
        }
        self.forbid_if(!inode.is_directory())?;
        let current = self.ownership(inode).await?;
        self.forbid_if(current.is_some_and(|current| current.gid != gid))
    }

    /// A new file may take a name. Or it is the next version of a file that the identity may write:
    /// that needs no permission to change the directory.
    pub async fn place(&self, entry: &EntryName, new: Ownership) -> CallResult<()> {
        let as_new_file = async {
            self.own(new.uid)?;
            self.use_directory(entry.dir, DirectoryUse::Change).await?;
            self.displace(entry).await
        };
        match as_new_file.await {
            Err(denial @ CallError::Refused(Refusal::Denied(_))) => match self.lookup(entry).await?
            {
                Some(old) if old.kind() == InodeKind::File => self.rewrite(old, new).await,
                Some(_) | None => Err(denial),
            },
            answer => answer,
        }
    }

    /// A file may get new content and ownership.
    pub async fn rewrite(&self, file: InodeId, new: Ownership) -> CallResult<()> {
        if self.identity.uids.is_empty() {
            return Ok(());
        }
        let old = self.ownership(file).await?.ok_or(Refusal::NotFound)?;
        let refuses = !old.is_rewritable_by(self.identity, new);
        self.refuse(refuses.then_some((file, old.uid)))
    }

    /// The sticky bit does not protect a name.
    pub async fn displace(&self, entry: &EntryName) -> CallResult<()> {
        if self.is_sticky(entry.dir).await?
            && let Some(inode) = self.lookup(entry).await?
        {
            self.own_inode(inode).await?;
        }
        Ok(())
    }

    /// The sticky bit of a directory does not protect an old version.
    pub async fn restore(&self, dir: InodeId, inode: InodeId) -> CallResult<()> {
        if self.is_sticky(dir).await? {
            self.own_inode(inode).await?;
        }
        Ok(())
    }

    async fn is_sticky(&self, dir: InodeId) -> CallResult<bool> {
        let is_sticky = |own: &Ownership| own.is_sticky_for(self.identity);
        let find = |view: &_, since| closed_if(view, (dir, since), is_sticky);
        Ok(self.find_closed(find).await?.is_some())
    }

    async fn own_inode(&self, inode: InodeId) -> CallResult<()> {
        let owner = self.ownership(inode).await?.map(|found| found.uid);
        let other = owner.filter(|uid| !self.identity.may_own(*uid));
        self.refuse(other.map(|uid| (inode, uid)))
    }

    /// Looks for a directory whose mode refuses a request. Only current knowledge refuses, because
    /// programs use a directory right after `chmod`.
    async fn find_closed(
        &self,
        find: impl Fn(&ParentView, Duration) -> ClosedDirectory,
    ) -> CallResult<Option<(InodeId, u32)>> {
        if !self.identity.obeys_modes() {
            return Ok(None);
        }
        match self.watch.learn(&find, STALE, self.deadline).await {
            Ok(Some(_)) => self.watch.learn(&find, Duration::ZERO, self.deadline).await,
            other => other,
        }
        .map_err(unknown)
    }

    async fn lookup(&self, entry: &EntryName) -> CallResult<Option<InodeId>> {
        let EntryName { dir, name } = entry.clone();
        Ok(match self.ask(ShardQuery::Lookup { dir, name }).await? {
            Some(ShardReply::Dentry(dentry)) => Some(dentry.inode),
            Some(_) | None => None,
        })
    }

    async fn ownership(&self, inode: InodeId) -> CallResult<Option<Ownership>> {
        Ok(match self.ask(ShardQuery::Stat { inode }).await? {
            Some(ShardReply::Attributes(attributes)) => Some(Ownership::from(&attributes)),
            Some(_) | None => None,
        })
    }

    /// Returns `None` if the name or inode does not exist.
    async fn ask(&self, query: ShardQuery) -> CallResult<Option<ShardReply>> {
        match self.watch.ask(&query, self.deadline).await? {
            Err(Refusal::Locked) => Err(Refusal::Locked.into()), // the client tries again
            answer => Ok(answer.ok()),
        }
    }

    /// Refuses because of an inode of another user.
    fn refuse(&self, closed: Option<(InodeId, u32)>) -> CallResult<()> {
        closed.map_or(Ok(()), |(inode, uid)| {
            Err(denied(self.identity, AccessProblem::User(uid), Some(inode)))
        })
    }

    fn forbid_if(&self, holds: bool) -> CallResult<()> {
        if holds && self.identity.obeys_modes() {
            return Err(denied(self.identity, AccessProblem::Request, None));
        }
        Ok(())
    }
}
