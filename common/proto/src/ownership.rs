//! What owner, group and mode of an inode permit an identity with users and groups (ADR 57).
//!
//! Requests name no user, because a client may lie. So an identity may do what any of its users may
//! do as a member of all its groups.

use crate::{Attributes, ClientIdentity, NewAttributes};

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
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ownership {
    /// The owner.
    pub uid: u32,
    /// The group.
    pub gid: u32,
    /// The permission bits.
    pub mode: u32,
}

impl From<&Attributes> for Ownership {
    fn from(attributes: &Attributes) -> Self {
        Self {
            uid: attributes.uid,
            gid: attributes.gid,
            mode: attributes.mode,
        }
    }
}

impl From<&NewAttributes> for Ownership {
    fn from(attributes: &NewAttributes) -> Self {
        Self {
            uid: attributes.uid,
            gid: attributes.gid,
            mode: attributes.mode,
        }
    }
}

impl Ownership {
    /// Returns true if a program with this mode runs with the rights of its group.
    pub const fn sets_group(mode: u32) -> bool {
        mode & SET_GID != 0
    }

    /// Returns true if the identity may give this file new content with the ownership `new`.
    /// Another user's file keeps its ownership, and loses its set-id bits.
    pub fn is_rewritable_by(self, identity: &ClientIdentity, new: Self) -> bool {
        if identity.may_own(self.uid) {
            return identity.may_own(new.uid);
        }
        let mode = self.mode & !(SET_UID | SET_GID);
        identity.obeys_modes()
            && self.bits_of(identity) & WRITE != 0
            && new == Self { mode, ..self }
    }

    /// Returns true if the identity may use this directory.
    pub fn permits(self, identity: &ClientIdentity, used: DirectoryUse) -> bool {
        let needed = match used {
            DirectoryUse::Search => EXECUTE,
            DirectoryUse::List => READ | EXECUTE,
            DirectoryUse::Change => WRITE | EXECUTE,
        };
        self.bits_of(identity) & needed == needed
    }

    /// Returns true if the identity may read this file. A host has to read a program to run it.
    pub fn is_readable_by(self, identity: &ClientIdentity) -> bool {
        self.bits_of(identity) & (READ | EXECUTE) != 0
    }

    /// Returns true if the identity may remove only its own files from this directory.
    pub fn is_sticky_for(self, identity: &ClientIdentity) -> bool {
        self.mode & STICKY != 0 && !identity.may_own(self.uid)
    }

    /// An owner has all rights: it can change the mode, and its open files outlast a `chmod`.
    fn bits_of(self, identity: &ClientIdentity) -> u32 {
        if identity.may_own(self.uid) {
            0o7
        } else if identity.gids.contains(&self.gid) {
            self.mode >> 3 & 0o7
        } else {
            self.mode & 0o7
        }
    }
}
