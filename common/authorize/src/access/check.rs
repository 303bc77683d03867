//! Decides whether a restricted client may send a request. The module does no I/O: it names the
//! queries whose answers it lacks.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    FilePlace, HeldInode, InodeOwner, ListVersions, ShardQuery, ShardReply, VersionKey, VersionPage,
};
use eggs_proto::{
    AccessProblem, AccessRight, ClientIdentity, Cookie, DEPTH_MAX, DirectoryUse, InodeId,
    InvalidArgument, LIST_ENTRIES_MAX, Refusal, Time,
};

use super::permissions::PermissionCheck;
use super::{AccessNeed, InodeUse};
use crate::parents::{ParentView, TimedValue, insert_bounded};

/// Older knowledge does not count. A directory that leaves the roots of an identity is inaccessible
/// after this time.
pub(super) const STALE: Duration = Duration::from_secs(5);
/// Old versions of a name to look at.
const VERSIONS_MAX: u32 = 64;
/// Pages of old versions in which to look for a delete marker.
const MARKER_PAGES_MAX: usize = 32;

/// What a process knows about directories. All times are measured from any fixed moment.
#[derive(Debug, Default)]
pub struct AccessView {
    pub(super) parents: ParentView,
    /// The right that a directory gives to a file of another shard.
    held: BTreeMap<(InodeId, InodeId), TimedValue<AccessRight>>,
}

/// Why a request is not permitted, or not yet.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::From)]
pub enum AccessStop {
    /// The check goes on when [`AccessCheck::record_answer`] has the answer to this query.
    #[from]
    Ask(ShardQuery),
    #[from]
    Refuse(Refusal),
}

#[derive(Debug)]
pub struct AccessCheck<'a> {
    identity: &'a ClientIdentity,
    needs: Vec<AccessNeed>,
    place: Option<&'a FilePlace>,
    began: Duration,
    /// Answers about names and files.
    answers: Vec<(ShardQuery, Result<ShardReply, Refusal>)>,
}

impl<'a> AccessCheck<'a> {
    /// Begins a check. `place` is where the client says that its file is.
    pub const fn new(
        identity: &'a ClientIdentity,
        needs: Vec<AccessNeed>,
        place: Option<&'a FilePlace>,
        now: Duration,
    ) -> Self {
        Self {
            identity,
            needs,
            place,
            began: now,
            answers: Vec::new(),
        }
    }

    /// The inode whose holder [`Self::evaluate`] has to know, and the cookie that the client shows.
    pub fn inode(&self) -> Option<(InodeId, Option<Cookie>)> {
        let placed = match self.place {
            Some(FilePlace::Writer(cookie)) => Some(*cookie),
            Some(FilePlace::Name(_)) | None => None,
        };
        self.needs.iter().find_map(|need| {
            let AccessNeed::Inode(inode, _, cookie) = need else {
                return None;
            };
            Some((*inode, cookie.or(placed)))
        })
    }

    /// Returns `Ok` if the request is permitted. The caller reads `held` anew for each call,
    /// because a file may get its name during the check.
    pub fn evaluate(
        &self,
        view: &mut AccessView,
        held: Option<HeldInode>,
    ) -> Result<(), AccessStop> {
        for need in &self.needs {
            let modes = self.permission_check(view);
            match need {
                AccessNeed::Directory(dir, right) => modes.check_enter(*dir, *right),
                AccessNeed::Mode(dir, used) => modes.check_directory(*dir, *used),
                AccessNeed::Owner(uid) => modes.check_owner(*uid),
                AccessNeed::NewMode(new) => modes.check_create(new),
                AccessNeed::FileMode(mode) => modes.check_chmod(*mode),
                AccessNeed::Group(inode, gid) => modes.check_chgrp(*inode, *gid),
                AccessNeed::Place(entry, new) => modes.check_place(entry, new),
                AccessNeed::Draft(file, new) => modes.check_draft(*file, new),
                AccessNeed::Displace(entry) => modes.check_displace(entry),
                AccessNeed::Restore(dir, inode) => modes.check_restore(*dir, *inode),
                AccessNeed::Link(file) => modes.check_link(*file),
                AccessNeed::Reparent(entry) => modes.check_reparent(entry),
                AccessNeed::ReadXattr(name) => modes.require(self.identity.may_see_xattr(name)),
                AccessNeed::WriteXattr(inode, name) => modes.check_xattr(*inode, name),
                AccessNeed::Marker(entry, inode) => check_marker(&modes, entry, *inode),
                AccessNeed::IgnoresModes => modes.require(!self.identity.obeys_modes()),
                AccessNeed::Unrestricted => modes.require(false),
                AccessNeed::Inode(inode, used, _) => match &held {
                    Some(held) => self.use_inode(view, *inode, *used, held),
                    None => Err(modes.denied(AccessProblem::Outside, Some(*inode))),
                },
            }?;
        }
        Ok(())
    }

    /// Notes the answer to a query that was sent at the time `asked`.
    pub fn record_answer(
        &mut self,
        view: &mut AccessView,
        query: ShardQuery,
        answer: Result<ShardReply, Refusal>,
        asked: Duration,
    ) {
        if let ShardQuery::Directory(_) = query {
            view.parents.record_answer(&query, &answer, asked);
        } else {
            self.answers.push((query, answer));
        }
    }

    fn permission_check<'b>(&'b self, view: &'b AccessView) -> PermissionCheck<'b> {
        PermissionCheck {
            parents: &view.parents,
            answers: &self.answers,
            identity: self.identity,
            began: self.began,
        }
    }

    /// Checks the right to an inode by the directory that holds it.
    fn use_inode(
        &self,
        view: &mut AccessView,
        inode: InodeId,
        used: InodeUse,
        held: &HeldInode,
    ) -> Result<(), AccessStop> {
        let modes = self.permission_check(view);
        let reach = |dir| {
            modes.check_enter(dir, used.right())?;
            if dir == inode {
                return Ok(());
            }
            modes.check_directory(dir, DirectoryUse::Search)
        };
        match (held.holder, self.place) {
            (InodeOwner::Writer, _) => return Ok(()),
            // No right is missing. A mount looks the name up again, which `Denied` would prevent.
            (InodeOwner::Nameless, _) => return Err(Refusal::NotFound.into()),
            // Several snapshots may share a file, and their directories may have different modes.
            (InodeOwner::Directory(dir), Some(FilePlace::Name(entry)))
                if inode.is_frozen() && matches!(reach(dir), Err(AccessStop::Refuse(_))) =>
            {
                reach(entry.dir)?;
                self.check_place(view, entry, inode, used.right())?;
            }
            (InodeOwner::Directory(dir), _) => reach(dir)?,
            (InodeOwner::Unknown, Some(FilePlace::Name(entry))) => {
                reach(entry.dir)?;
                self.check_place(view, entry, inode, used.right())?;
            }
            (InodeOwner::Unknown, Some(FilePlace::Writer(_)) | None) => {
                return Err(modes.denied(AccessProblem::Outside, Some(inode)));
            }
        }
        let modes = self.permission_check(view);
        held.ownership.as_ref().map_or(Ok(()), |ownership| {
            modes.check_inode(inode, ownership, used)
        })
    }

    /// A name stands for a file. To read a file, an old version of the name is enough: the file may
    /// have other names elsewhere by now.
    fn check_place(
        &self,
        view: &mut AccessView,
        place: &EntryName,
        file: InodeId,
        right: AccessRight,
    ) -> Result<(), AccessStop> {
        let (dir, since) = (place.dir, self.began.saturating_sub(STALE));
        let known = view.held.get(&(dir, file));
        if known.is_some_and(|known| known.at >= since && known.value >= right) {
            return Ok(());
        }
        let modes = self.permission_check(view);
        let given = if modes.lookup(place)? == Some(file) {
            AccessRight::Write
        } else if right == AccessRight::Read && was_at(&modes, place, file)? {
            AccessRight::Read
        } else {
            return Err(Refusal::NotFound.into()); // the name was removed or replaced
        };
        insert_bounded(&mut view.held, (dir, file), given, self.began);
        Ok(())
    }
}

/// Permits only a delete marker of the name. Its number never becomes that of a file.
///
/// The absence of an inode would prove nothing, because a client can guess the next number.
fn check_marker(
    modes: &PermissionCheck<'_>,
    entry: &EntryName,
    inode: InodeId,
) -> Result<(), AccessStop> {
    modes.check_restore_any(entry.dir)?;
    let denied = || modes.denied(AccessProblem::Request, None);
    if modes.lookup(entry)? == Some(inode) {
        return Err(denied());
    }
    let mut after = VersionKey {
        hash: entry.name.hash_in(entry.dir),
        name: entry.name.clone(),
        created: Time(0),
    };
    for page in 0..MARKER_PAGES_MAX {
        let query = ShardQuery::Versions(ListVersions {
            dir: entry.dir,
            after: Some(after),
            limit: [VERSIONS_MAX, LIST_ENTRIES_MAX][page.min(1)],
        });
        let Some(ShardReply::Versions(VersionPage { versions, more })) = modes.answer_to(query)?
        else {
            return Err(Refusal::NotFound.into());
        };
        let mut of_name = versions.iter().filter(|old| old.key.name == entry.name);
        if let Some(found) = of_name.find(|old| old.inode == inode) {
            return found.kind.is_marker().then_some(()).ok_or_else(denied);
        }
        match versions.last() {
            Some(last) if *more && last.key.name == entry.name => after = last.key.clone(),
            Some(_) | None => return Err(Refusal::NoVersion.into()),
        }
    }
    Err(Refusal::Invalid(InvalidArgument::List).into())
}

/// Returns true if a file is an old version of a name.
fn was_at(
    modes: &PermissionCheck<'_>,
    place: &EntryName,
    file: InodeId,
) -> Result<bool, AccessStop> {
    let query = ShardQuery::Versions(ListVersions {
        dir: place.dir,
        after: Some(VersionKey {
            hash: place.name.hash_in(place.dir),
            name: place.name.clone(),
            created: Time(0),
        }),
        limit: VERSIONS_MAX,
    });
    let Some(ShardReply::Versions(VersionPage { versions, .. })) = modes.answer_to(query)? else {
        return Ok(false);
    };
    let mut of_name = versions.iter().filter(|old| old.key.name == place.name);
    Ok(of_name.any(|old| old.owned && old.inode == file))
}

/// Returns whether a directory is one of some roots, or below one. `is_root` tells the roots.
/// Returns a query if the view has to know more.
pub(super) fn is_below(
    view: &ParentView,
    dir: InodeId,
    since: Duration,
    is_root: impl Fn(InodeId) -> bool,
) -> Result<bool, ShardQuery> {
    let mut at = dir;
    for _ in 0..DEPTH_MAX {
        if is_root(at) {
            return Ok(true);
        }
        if at == InodeId::ROOT {
            return Ok(false);
        }
        match view.parent(at, since)? {
            Some(parent) => at = parent,
            None => return Ok(false),
        }
    }
    Ok(false)
}
