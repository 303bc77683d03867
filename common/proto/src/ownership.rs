//! What owner, group and mode of an inode permit an identity with users and groups (ADR 57).
//!
//! Requests name no user, because a client may lie. So an identity may do what any of its users may
//! do as a member of all its groups.

use crate::{ACL_MASK, AclKind, Attributes, ClientIdentity, NewAttributes, PosixAcl};

const READ: u32 = 0o4;
const WRITE: u32 = 0o2;
const EXECUTE: u32 = 0o1;
const STICKY: u32 = 0o1000;
const SET_GID: u32 = 0o2000;
const SET_UID: u32 = 0o4000;

/// What a request does in a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectoryUse {
    /// It uses a name.
    Search,
    /// It learns names and their attributes.
    List,
    /// It adds or removes a name.
    Change,
}

/// Owner, group and mode of an inode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ownership {
    pub uid: u32,
    pub gid: u32,
    pub mode: u32,
    /// Its ACL. If the mode says that it has one, only the owner has rights until this is known.
    pub acl: Option<PosixAcl>,
}

impl From<&Attributes> for Ownership {
    fn from(attributes: &Attributes) -> Self {
        Self {
            uid: attributes.uid,
            gid: attributes.gid,
            mode: attributes.mode,
            acl: None,
        }
    }
}

impl From<&NewAttributes> for Ownership {
    fn from(attributes: &NewAttributes) -> Self {
        Self {
            uid: attributes.uid,
            gid: attributes.gid,
            mode: attributes.mode & !(attributes.umask.unwrap_or(0) & 0o777),
            acl: None,
        }
    }
}

impl Ownership {
    /// Returns true if a program with this mode runs with the rights of its group.
    pub const fn sets_group(mode: u32) -> bool {
        mode & SET_GID != 0
    }

    /// The bits of a mode with which a program runs as its owner or its group. Without the right
    /// of the group to execute, the setgid bit grants nothing.
    pub const fn privileged_bits(mode: u32) -> u32 {
        match mode & EXECUTE << 3 {
            0 => mode & SET_UID,
            _ => mode & (SET_UID | SET_GID),
        }
    }

    /// Returns true if the identity may give this file new content with the ownership `new`.
    /// Another user's file keeps its ownership, and loses its set-id bits.
    pub fn is_rewritable_by(&self, identity: &ClientIdentity, new: &Self) -> bool {
        if identity.may_own(self.uid) {
            return identity.may_own(new.uid);
        }
        let mode = self.mode & !(SET_UID | SET_GID | ACL_MASK);
        identity.obeys_modes()
            && self.grants(identity, WRITE)
            && (new.uid, new.gid, new.mode & !ACL_MASK) == (self.uid, self.gid, mode)
    }

    pub fn permits(&self, identity: &ClientIdentity, used: DirectoryUse) -> bool {
        match used {
            DirectoryUse::Search => self.grants(identity, EXECUTE),
            // Linux checks these two apart, so they may come from different groups of an ACL.
            DirectoryUse::List => self.grants_each(identity, &[READ, EXECUTE]),
            DirectoryUse::Change => self.grants(identity, WRITE | EXECUTE),
        }
    }

    pub fn is_readable_by(&self, identity: &ClientIdentity) -> bool {
        self.grants(identity, READ)
    }

    pub fn is_writable_by(&self, identity: &ClientIdentity) -> bool {
        self.grants(identity, WRITE)
    }

    /// Returns true if the identity may give this regular file another name, by the rule
    /// `protected_hardlinks` of proc_sys_fs(5). A link would keep the file alive in a place that
    /// its owner cannot reach.
    pub fn is_linkable_by(&self, identity: &ClientIdentity) -> bool {
        identity.may_own(self.uid)
            || (Self::privileged_bits(self.mode) == 0 && self.grants(identity, READ | WRITE))
    }

    /// Returns true if the identity may remove only its own files from this directory.
    pub fn is_sticky_for(&self, identity: &ClientIdentity) -> bool {
        self.mode & STICKY != 0 && !identity.may_own(self.uid)
    }

    fn grants(&self, identity: &ClientIdentity, rights: u32) -> bool {
        self.grants_each(identity, &[rights])
    }

    /// Returns true if one user of the identity passes each of these checks. An owner has all
    /// rights: it can change the mode, and its open files outlast a `chmod`.
    fn grants_each(&self, identity: &ClientIdentity, checks: &[u32]) -> bool {
        let passes = |uid| (checks.iter()).all(|it| self.grants_to(uid, &identity.gids, *it));
        identity.may_own(self.uid) || identity.uids.iter().copied().any(passes)
    }

    /// Returns true if a user who is not the owner has all of these rights, as in `0o6` for `rw-`.
    pub fn grants_to(&self, uid: u32, groups: &[u32], rights: u32) -> bool {
        // Linux ignores an ACL whose mask is empty.
        if AclKind::Access.is_in(self.mode) && self.mode & 0o070 != 0 {
            return self
                .acl
                .as_ref()
                .is_some_and(|acl| acl.grants(uid, groups, self.gid, rights));
        }
        let shift = if groups.contains(&self.gid) { 3 } else { 0 };
        self.mode >> shift & rights == rights
    }

    /// Adds the ACL from the value of its extended attribute.
    #[must_use]
    pub fn with_acl(self, value: &[u8]) -> Self {
        Self {
            acl: PosixAcl::decode(value),
            ..self
        }
    }
}
