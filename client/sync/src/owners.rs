//! The attributes that a copy gets, with the rights that its maker has.

use eggs_client::{Client, own_attributes};
use eggs_proto::{
    AclKind, ClientIdentity, InodeKind, MODE_MASK, NewAttributes, PosixAcl, SpecialKind, Xattr,
};

use crate::{NodeFacts, OwnerRule};

/// The permissions that the owner needs to fill a directory.
pub(crate) const OWNER_BITS: u32 = 0o700;
/// The permissions with which the group and all others read and search.
pub(crate) const READ_BITS: u32 = 0o055;
const SETUID: u32 = 0o4000;
const SETGID: u32 = 0o2000;
pub(crate) const SET_ID_BITS: u32 = SETUID | SETGID;

/// The owners and groups that copies may get. The first one stands in for all others. An empty
/// list permits any.
#[derive(Default)]
pub(crate) struct OwnerRights {
    uids: Vec<u32>,
    gids: Vec<u32>,
    /// The identity that writes the copy.
    identity: Option<ClientIdentity>,
    /// False for a new file of this user, which has the mode of its source like one of `cp`.
    keeps_rights: bool,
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

/// SELinux gives each local file a label of its own.
pub(crate) fn is_label(xattr: &Xattr) -> bool {
    xattr.name.as_bytes() == b"security.selinux"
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
            let identity = Some(identity.clone());
            return Self {
                uids,
                gids,
                identity,
                keeps_rights: true,
            };
        }
        if rule == OwnerRule::Any || rustix::process::geteuid().is_root() {
            return Self::default();
        }
        let (mut rights, groups) = (
            Self::only_own(),
            rustix::process::getgroups().unwrap_or_default(),
        );
        rights.gids.extend(groups.iter().map(|gid| gid.as_raw()));
        rights.keeps_rights = true;
        rights
    }

    pub(crate) fn only_own() -> Self {
        let own = own_attributes(0);
        Self {
            uids: vec![own.uid],
            gids: vec![own.gid],
            identity: None,
            keeps_rights: false,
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

    pub(crate) fn may_set_xattr(&self, xattr: &Xattr) -> bool {
        (self.identity.as_ref()).is_none_or(|it| it.may_set_xattr(&xattr.name))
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
        if kept_gid.is_none() && self.keeps_rights {
            facts.close_to_other_group();
        }
        WantedFacts {
            facts,
            kept_uid,
            kept_gid,
            inherits: false,
        }
    }
}

/// The mode that a copy has while it goes from the rights `now` to the rights `wanted`. No user
/// but the owner can read with it who cannot read with both.
pub(crate) fn narrowed_mode(now: &NodeFacts, wanted: &NodeFacts) -> u32 {
    if wanted.is_public() {
        return now.mode;
    }
    let has_same_classes =
        (now.uid, now.gid, now.access_acl()) == (wanted.uid, wanted.gid, wanted.access_acl());
    let closed = match has_same_classes {
        true => !wanted.mode & READ_BITS,
        false => 0o077, // Linux ignores an ACL whose mask is empty
    };
    now.mode & !closed
}

impl NodeFacts {
    /// Returns true if all users may read it.
    pub(crate) fn is_public(&self) -> bool {
        let needed = match self.kind() {
            InodeKind::Directory => READ_BITS,
            InodeKind::File | InodeKind::Symlink => 0o044,
        };
        self.mode & needed == needed && self.access_acl().is_none()
    }

    fn access_acl(&self) -> Option<&Xattr> {
        let name = AclKind::Access.to_name();
        self.xattrs.iter().find(|it| it.name == name)
    }

    /// The copy gets another group than its source. Members of that group, and of the former one,
    /// may then read only if all of them could.
    fn close_to_other_group(&mut self) {
        let name = AclKind::Access.to_name();
        let Some(xattr) = self.xattrs.iter_mut().find(|it| it.name == name) else {
            let (group, others) = (self.mode >> 3 & 0o7, self.mode & 0o7);
            if (group ^ others) & READ_BITS != 0 {
                self.mode = self.mode & !0o077 | ((group & others) * 0o011);
            }
            return;
        };
        if let Some(acl) = PosixAcl::decode(&xattr.value).map(PosixAcl::for_other_group) {
            self.mode = acl.apply_to(self.mode) & !AclKind::Access.mode_bit();
            *xattr = acl.to_xattr(AclKind::Access).unwrap_or(xattr.clone());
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
