//! Checks owners and modes for a request of a restricted client. [`Ownership`] has the rules.
//!
//! **Invariant:** a program never gets the setgid bit with a foreign group, even if requests race.
//! Only a new file or new content brings the bit, and a file never changes to a foreign group.

use std::time::Duration;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{GetXattr, LookupName, ShardQuery, ShardReply, StatInode};
use eggs_proto::{
    AccessDenial, AccessProblem, AccessRight, AclKind, ClientIdentity, DEPTH_MAX, DirectoryUse,
    InodeId, InodeKind, Ownership, Refusal, XattrName, XattrNamespace,
};

use super::check::{STALE, is_below};
use super::{AccessStop, InodeUse};
use crate::parents::ParentView;

/// The checks for one request, with what is known so far. Each refuses with `Denied`.
pub(super) struct PermissionCheck<'a> {
    pub parents: &'a ParentView,
    pub answers: &'a [(ShardQuery, Result<ShardReply, Refusal>)],
    pub identity: &'a ClientIdentity,
    /// When the request arrived.
    pub began: Duration,
}

/// A directory that refuses a request, and its owner. Or the query that has to come first.
type ClosedDirectory = Result<Option<(InodeId, u32)>, ShardQuery>;

/// Returns the directory if `refuses` holds for it. The request itself finds out that a directory
/// does not exist.
fn closed_if(
    view: &ParentView,
    dir: InodeId,
    since: Duration,
    refuses: impl Fn(&Ownership) -> bool,
) -> ClosedDirectory {
    let closed = view.ownership(dir, since)?.filter(|it| refuses(it));
    Ok(closed.map(|closed| (dir, closed.uid)))
}

impl PermissionCheck<'_> {
    /// The identity has a right in `dir`, and may search all directories above it, up to its root.
    pub fn check_enter(&self, dir: InodeId, right: AccessRight) -> Result<(), AccessStop> {
        let is_root = |at| self.identity.has_right(at, right);
        if !is_below(self.parents, dir, self.began.saturating_sub(STALE), is_root)? {
            return Err(self.denied(AccessProblem::Outside, Some(dir)));
        }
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
                if let Some(closed) = closed_if(view, parent, since, refuses)? {
                    return Ok(Some(closed));
                }
                at = parent;
            }
            Ok(Some((at, 0))) // it has just left the root
        };
        self.refuse_closed(self.find_closed(find)?)
    }

    /// The mode of a directory permits this.
    pub fn check_directory(&self, dir: InodeId, used: DirectoryUse) -> Result<(), AccessStop> {
        let refuses = |own: &Ownership| !own.permits(self.identity, used);
        let find = |view: &_, since| closed_if(view, dir, since, refuses);
        self.refuse_closed(self.find_closed(find)?)
    }

    /// Files may belong to this user.
    pub fn check_owner(&self, uid: u32) -> Result<(), AccessStop> {
        if self.identity.may_own(uid) {
            return Ok(());
        }
        Err(self.denied(AccessProblem::User(uid), None))
    }

    /// A new file may have this group and mode.
    pub fn check_create(&self, new: &Ownership) -> Result<(), AccessStop> {
        self.forbid_if(Ownership::sets_group(new.mode) && !self.identity.gids.contains(&new.gid))
    }

    /// A file may get this mode.
    pub fn check_chmod(&self, mode: u32) -> Result<(), AccessStop> {
        self.forbid_if(Ownership::sets_group(mode))
    }

    /// An inode may get this group. A directory may also keep a foreign one.
    pub fn check_chgrp(&self, inode: InodeId, gid: u32) -> Result<(), AccessStop> {
        if !self.identity.obeys_modes() || self.identity.gids.contains(&gid) {
            return Ok(());
        }
        self.forbid_if(!inode.is_directory())?;
        let current = self.ownership(inode)?;
        self.forbid_if(current.is_some_and(|current| current.gid != gid))
    }

    /// A new file may take a name. Or it is the next version of a file that the identity may write:
    /// that needs no permission to change the directory.
    pub fn check_place(&self, entry: &EntryName, new: &Ownership) -> Result<(), AccessStop> {
        let as_new_file = || {
            self.check_owner(new.uid)?;
            self.check_directory(entry.dir, DirectoryUse::Change)?;
            self.check_displace(entry)
        };
        match as_new_file() {
            Err(denial @ AccessStop::Refuse(Refusal::Denied(_))) => match self.lookup(entry)? {
                // A new inode would not have the ACL.
                Some(old)
                    if old.kind() == InodeKind::File
                        && self.ownership(old)?.is_none_or(|it| it.acl.is_none()) =>
                {
                    self.check_rewrite(old, new)
                }
                Some(_) | None => Err(denial),
            },
            answer => answer,
        }
    }

    /// A draft for a file may have this ownership: that of the identity, or that of the file.
    pub fn check_draft(&self, file: InodeId, new: &Ownership) -> Result<(), AccessStop> {
        self.check_owner(new.uid)
            .or_else(|_| self.check_rewrite(file, new))
    }

    /// The owner and mode of an inode permit this use.
    ///
    /// New content keeps the mode. So a program with set-id bits accepts it only from an identity
    /// that could have created the program.
    pub fn check_inode(
        &self,
        id: InodeId,
        inode: &Ownership,
        used: InodeUse,
    ) -> Result<(), AccessStop> {
        let reads = !self.identity.obeys_modes() || inode.is_readable_by(self.identity);
        let writes = inode.is_rewritable_by(self.identity, inode);
        let is_open_to_others = match used {
            InodeUse::Attributes => true,
            InodeUse::Content => reads,
            InodeUse::Lock => reads || writes,
            InodeUse::Write => {
                self.check_create(inode)?;
                writes
            }
            InodeUse::Annotate if id.is_directory() && inode.is_sticky_for(self.identity) => false,
            InodeUse::Touch | InodeUse::Annotate => {
                self.identity.obeys_modes() && inode.is_writable_by(self.identity)
            }
            InodeUse::Change => false,
        };
        if is_open_to_others {
            return Ok(());
        }
        self.check_owner(inode.uid)
    }

    /// A file may get a next version with this ownership.
    fn check_rewrite(&self, file: InodeId, new: &Ownership) -> Result<(), AccessStop> {
        if self.identity.uids.is_empty() {
            return Ok(());
        }
        let old = self.ownership(file)?.ok_or(Refusal::NotFound)?;
        let refuses = !old.is_rewritable_by(self.identity, new);
        self.refuse_closed(refuses.then_some((file, old.uid)))
    }

    /// A file may get another name. Only its owner may link a symlink or a special file.
    pub fn check_link(&self, file: InodeId) -> Result<(), AccessStop> {
        self.check_unless(file, |own| match file.kind() {
            InodeKind::File => own.is_linkable_by(self.identity),
            InodeKind::Symlink | InodeKind::Directory => self.identity.may_own(own.uid),
        })
    }

    /// A directory gets another parent only from a user that may write it, as in rename(2).
    pub fn check_reparent(&self, entry: &EntryName) -> Result<(), AccessStop> {
        if self.identity.obeys_modes()
            && let Some(dir) = self.lookup(entry)?.filter(|it| it.is_directory())
        {
            self.check_unless(dir, |own| own.is_writable_by(self.identity))?;
        }
        Ok(())
    }

    /// An inode may have this attribute. Symlinks and special files have no `user.*`.
    pub fn check_xattr(&self, inode: InodeId, name: &XattrName) -> Result<(), AccessStop> {
        let is_of_user = name.namespace() == XattrNamespace::User;
        self.forbid_if(is_of_user && inode.kind() == InodeKind::Symlink)?;
        self.require(self.identity.may_set_xattr(name))
    }

    /// Refuses a request of an identity that obeys modes, unless the inode permits it.
    fn check_unless(
        &self,
        inode: InodeId,
        permits: impl Fn(&Ownership) -> bool,
    ) -> Result<(), AccessStop> {
        if !self.identity.obeys_modes() {
            return Ok(());
        }
        let closed = self.ownership(inode)?.filter(|own| !permits(own));
        self.refuse_closed(closed.map(|own| (inode, own.uid)))
    }

    /// The sticky bit does not protect a name.
    pub fn check_displace(&self, entry: &EntryName) -> Result<(), AccessStop> {
        if self.is_sticky(entry.dir)?
            && let Some(inode) = self.lookup(entry)?
        {
            self.check_inode_owner(inode)?;
        }
        Ok(())
    }

    /// The sticky bit of a directory does not protect an old version.
    pub fn check_restore(&self, dir: InodeId, inode: InodeId) -> Result<(), AccessStop> {
        if self.is_sticky(dir)? {
            self.check_inode_owner(inode)?;
        }
        Ok(())
    }

    /// The sticky bit of a directory protects none of its old versions.
    pub fn check_restore_any(&self, dir: InodeId) -> Result<(), AccessStop> {
        self.forbid_if(self.is_sticky(dir)?)
    }

    fn is_sticky(&self, dir: InodeId) -> Result<bool, AccessStop> {
        let is_sticky = |own: &Ownership| own.is_sticky_for(self.identity);
        let find = |view: &_, since| closed_if(view, dir, since, is_sticky);
        Ok(self.find_closed(find)?.is_some())
    }

    fn check_inode_owner(&self, inode: InodeId) -> Result<(), AccessStop> {
        let owner = self.ownership(inode)?.map(|found| found.uid);
        let other = owner.filter(|uid| !self.identity.may_own(*uid));
        self.refuse_closed(other.map(|uid| (inode, uid)))
    }

    /// Looks for a directory whose mode refuses a request. Only current knowledge refuses, because
    /// programs use a directory right after `chmod`.
    fn find_closed(
        &self,
        find: impl Fn(&ParentView, Duration) -> ClosedDirectory,
    ) -> Result<Option<(InodeId, u32)>, AccessStop> {
        if !self.identity.obeys_modes() {
            return Ok(None);
        }
        if find(self.parents, self.began.saturating_sub(STALE))?.is_none() {
            return Ok(None);
        }
        Ok(find(self.parents, self.began)?)
    }

    pub fn lookup(&self, entry: &EntryName) -> Result<Option<InodeId>, AccessStop> {
        let EntryName { dir, name } = entry.clone();
        Ok(
            match self.answer_to(ShardQuery::Lookup(LookupName { dir, name }))? {
                Some(ShardReply::Dentry(dentry)) => Some(dentry.inode),
                Some(_) | None => None,
            },
        )
    }

    fn ownership(&self, inode: InodeId) -> Result<Option<Ownership>, AccessStop> {
        let Some(ShardReply::Attributes(attributes)) =
            self.answer_to(ShardQuery::Stat(StatInode { inode }))?
        else {
            return Ok(None);
        };
        let (own, name) = (Ownership::from(attributes), AclKind::Access.to_name());
        if AclKind::Access.is_in(own.mode)
            && let Some(ShardReply::Xattr(acl)) =
                self.answer_to(ShardQuery::GetXattr(GetXattr { inode, name }))?
        {
            return Ok(Some(own.with_acl(&acl.0)));
        }
        Ok(Some(own))
    }

    /// Returns `None` if the name or inode does not exist.
    pub fn answer_to(&self, query: ShardQuery) -> Result<Option<&ShardReply>, AccessStop> {
        match self.answers.iter().find(|(asked, _)| *asked == query) {
            None => Err(query.into()),
            Some((_, Err(Refusal::Locked))) => Err(Refusal::Locked.into()), // the client retries
            Some((_, answer)) => Ok(answer.as_ref().ok()),
        }
    }

    /// The refusal of the request.
    pub fn denied(&self, problem: AccessProblem, inode: Option<InodeId>) -> AccessStop {
        let denial = AccessDenial {
            identity: self.identity.name.clone(),
            problem,
            inode,
        };
        Refusal::Denied(Box::new(denial)).into()
    }

    /// Refuses because of an inode of another user.
    fn refuse_closed(&self, closed: Option<(InodeId, u32)>) -> Result<(), AccessStop> {
        closed.map_or(Ok(()), |(inode, uid)| {
            Err(self.denied(AccessProblem::User(uid), Some(inode)))
        })
    }

    fn forbid_if(&self, holds: bool) -> Result<(), AccessStop> {
        self.require(!holds || !self.identity.obeys_modes())
    }

    /// Refuses the request as such, unless a condition holds.
    pub fn require(&self, holds: bool) -> Result<(), AccessStop> {
        match holds {
            true => Ok(()),
            false => Err(self.denied(AccessProblem::Request, None)),
        }
    }
}
