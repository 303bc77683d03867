//! The attributes that a copy gets, with the rights that its maker has.

use eggs_client::{Client, own_attributes};
use eggs_proto::{AclKind, InodeKind, MODE_MASK, NewAttributes, SpecialKind, Xattr};

use crate::{NodeFacts, OwnerRule};

/// The permissions that the owner needs to fill a directory.
pub(crate) const OWNER_BITS: u32 = 0o700;
const SETUID: u32 = 0o4000;
const SETGID: u32 = 0o2000;
pub(crate) const SET_ID_BITS: u32 = SETUID | SETGID;

/// The owners and groups that copies may get. The first one stands in for all others. An empty
/// list permits any.
#[derive(Default)]
pub(crate) struct OwnerRights {
    uids: Vec<u32>,
    gids: Vec<u32>,
}

#[derive(Clone)]
pub(crate) struct WantedFacts {
    pub(crate) facts: NodeFacts,
    /// The owner, if the copy keeps that of its source. Otherwise a local file system chooses it.
    pub(crate) kept_uid: Option<u32>,
    pub(crate) kept_gid: Option<u32>,
    /// Whether a new file takes the default ACL of its directory, as with `cp` without `-a`.
    pub(crate) inherits: bool,
}

/// A local file system interprets these attributes itself, and a cluster does not.
pub(crate) fn is_system_xattr(xattr: &Xattr) -> bool {
    xattr.name.as_bytes().starts_with(b"system.") && !is_acl(xattr)
}

pub(crate) fn is_acl(xattr: &Xattr) -> bool {
    AclKind::of_name(xattr.name.as_bytes()).is_some()
}

impl OwnerRights {
    /// `client` is that of a target in a cluster.
    pub(crate) fn new(rule: OwnerRule, client: Option<&Client>) -> Self {
        if let Some(identity) = client.and_then(Client::identity)
            && !identity.may_own(u32::MAX)
        {
            let (mut uids, mut gids, own) = (
                identity.uids.clone(),
                identity.gids.clone(),
                own_attributes(0),
            );
            uids.sort_by_key(|uid| *uid != own.uid);
            gids.sort_by_key(|gid| *gid != own.gid);
            return Self { uids, gids };
        }
        if rule == OwnerRule::Any || rustix::process::geteuid().is_root() {
            return Self::default();
        }
        let (mut rights, groups) = (
            Self::only_own(),
            rustix::process::getgroups().unwrap_or_default(),
        );
        rights.gids.extend(groups.iter().map(|gid| gid.as_raw()));
        rights
    }

    pub(crate) fn only_own() -> Self {
        let own = own_attributes(0);
        Self {
            uids: vec![own.uid],
            gids: vec![own.gid],
        }
    }

    /// The attributes of a file that only the maker of the copy can read.
    pub(crate) fn private_attributes(&self) -> NewAttributes {
        let own = own_attributes(0o600);
        NewAttributes {
            uid: *self.uids.first().unwrap_or(&own.uid),
            gid: *self.gids.first().unwrap_or(&own.gid),
            ..own
        }
    }

    /// Returns true if modes can stand in the way of the copy.
    pub(crate) const fn is_limited(&self) -> bool {
        !self.uids.is_empty()
    }

    pub(crate) fn may_own(&self, uid: u32) -> bool {
        self.uids.is_empty() || self.uids.contains(&uid)
    }

    /// `live` is the inode that gets the attributes, unless that is new. A program with another
    /// owner loses its set-id bit, because it must not run with the rights of that one.
    pub(crate) fn choose_facts(&self, source: &NodeFacts, live: Option<&NodeFacts>) -> WantedFacts {
        let choose = |permitted: &[u32], wanted: u32, present: Option<u32>| match permitted {
            [first, ..] if !permitted.contains(&wanted) => present.unwrap_or(*first),
            _ => wanted,
        };
        let mut facts = source.clone();
        facts.uid = choose(&self.uids, source.uid, live.map(|it| it.uid));
        facts.gid = choose(&self.gids, source.gid, live.map(|it| it.gid));
        let kept_uid = (facts.uid == source.uid).then_some(source.uid);
        let kept_gid = (facts.gid == source.gid).then_some(source.gid);
        if source.kind() != InodeKind::Directory {
            facts.mode &= !(kept_uid.map_or(SETUID, |_| 0) | kept_gid.map_or(SETGID, |_| 0));
        }
        WantedFacts {
            facts,
            kept_uid,
            kept_gid,
            inherits: false,
        }
    }
}

impl WantedFacts {
    /// For an inode that is visible before it has its ACL. Only its owner has rights until then.
    pub(crate) fn to_first_attributes(&self) -> NewAttributes {
        let mut new = self.to_attributes();
        if self.facts.xattrs.iter().any(is_acl) {
            new.mode &= !0o077;
        }
        new
    }

    pub(crate) fn to_attributes(&self) -> NewAttributes {
        let NodeFacts {
            mode,
            uid,
            gid,
            mtime,
            ..
        } = self.facts;
        let mode = SpecialKind::of_mode(mode).map_or(mode & MODE_MASK, |_| mode);
        NewAttributes {
            mtime: Some(mtime),
            umask: self.inherits.then_some(0),
            ..NewAttributes::new(mode, uid, gid)
        }
    }
}
