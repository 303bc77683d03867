//! POSIX ACLs, as acl(5) defines them and as Linux passes them in extended attributes (ADR 116).
//!
//! **Invariant:** the mode of an inode says which ACLs it has, so that others cost no request. Its
//! access ACL names a user or a group, or has a mask, and agrees with its permission bits.

use serde::{Deserialize, Serialize};

use crate::{InodeKind, NewAttributes, Ownership, SpecialKind, Xattr, XattrName};

/// The bits of [`Attributes::mode`](crate::Attributes::mode) that [`AclKind::mode_bit`] returns.
pub const ACL_MASK: u32 = AclKind::Access.mode_bit() | AclKind::Default.mode_bit();
/// Most entries of an ACL. ext4 holds 507.
pub const ACL_ENTRIES_MAX: usize = 511;
const VERSION: [u8; 4] = 2u32.to_le_bytes();
const SET_GID: u32 = 0o2000;

// The tags of entries, in their order.
const OWNER: u8 = 0x01;
const USER: u8 = 0x02;
const OWNING_GROUP: u8 = 0x04;
const GROUP: u8 = 0x08;
const MASK: u8 = 0x10;
const OTHERS: u8 = 0x20;

/// The two ACLs of an inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AclKind {
    /// It decides who may use the inode.
    Access,
    /// A directory passes it on to new inodes.
    Default,
}

impl AclKind {
    const fn text(self) -> &'static [u8] {
        match self {
            Self::Access => b"system.posix_acl_access",
            Self::Default => b"system.posix_acl_default",
        }
    }

    /// The ACL that an extended attribute with this name holds.
    pub fn of_name(name: &[u8]) -> Option<Self> {
        [Self::Access, Self::Default]
            .into_iter()
            .find(|it| it.text() == name)
    }

    pub fn to_name(self) -> XattrName {
        XattrName::new(self.text()).expect("both names are valid")
    }

    /// The shard sets this bit in the mode of an inode with such an ACL.
    pub const fn mode_bit(self) -> u32 {
        match self {
            Self::Access => 1 << 16,
            Self::Default => 1 << 17,
        }
    }

    /// Returns true if an inode with this mode has such an ACL.
    pub const fn is_in(self, mode: u32) -> bool {
        mode & self.mode_bit() != 0
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PosixAcl(Vec<AclEntry>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct AclEntry {
    tag: u8,
    rights: u8,
    id: u32,
}

/// The value of an ACL's extended attribute in a message. It is empty for none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncodedAcl(#[serde(with = "serde_bytes")] pub Vec<u8>);

impl PosixAcl {
    /// Reads the value of an extended attribute. Returns `None` unless Linux would accept it.
    pub fn decode(value: &[u8]) -> Option<Self> {
        let entries =
            value.strip_prefix(&VERSION)?.chunks(8).map(|entry| {
                match <[u8; 8]>::try_from(entry).ok()? {
                    [tag @ (USER | GROUP), 0, rights @ 0..8, 0, id @ ..] if id != [0xff; 4] => {
                        Some(AclEntry {
                            tag,
                            rights,
                            id: u32::from_le_bytes(id),
                        })
                    }
                    [
                        tag @ (OWNER | OWNING_GROUP | MASK | OTHERS),
                        0,
                        rights @ 0..8,
                        0,
                        ..,
                    ] => Some(AclEntry {
                        tag,
                        rights,
                        id: u32::MAX,
                    }),
                    _ => None,
                }
            });
        let all: Vec<AclEntry> = entries.collect::<Option<_>>()?;
        let counts = [OWNER, OWNING_GROUP, OTHERS, MASK]
            .map(|tag| all.iter().filter(|it| it.tag == tag).count());
        let is_valid = all.len() <= ACL_ENTRIES_MAX
            && all.is_sorted_by_key(|it| it.tag)
            && counts == [1, 1, 1, usize::from(all.len() > 3)];
        is_valid.then_some(Self(all))
    }

    /// The extended attribute that holds it. `None` for an access ACL that a mode can express.
    pub fn to_xattr(&self, kind: AclKind) -> Option<Xattr> {
        let entries = self
            .0
            .iter()
            .flat_map(|it| [[it.tag, 0, it.rights, 0], it.id.to_le_bytes()]);
        let value = [VERSION].into_iter().chain(entries).flatten().collect();
        (kind == AclKind::Default || self.0.len() > 3).then(|| Xattr {
            name: kind.to_name(),
            value,
        })
    }

    /// The entries that the permission bits show, each with its shift: the owner, the mask or else
    /// the owning group, and all others.
    fn shown_entries(&self) -> [(usize, u32); 3] {
        [(0, 6), (self.0.len() - 2, 3), (self.0.len() - 1, 0)]
    }

    /// The mode of an inode after it gets this access ACL.
    pub fn apply_to(&self, mode: u32) -> u32 {
        let bits = self
            .shown_entries()
            .map(|(at, shift)| u32::from(self.0[at].rights) << shift);
        let flag = AclKind::Access.mode_bit();
        mode & !(0o777 | flag) | bits.iter().sum::<u32>() | (flag * u32::from(self.0.len() > 3))
    }

    /// This access ACL after a `chmod`.
    #[must_use]
    pub fn with_mode(mut self, mode: u32) -> Self {
        for (at, shift) in self.shown_entries() {
            self.0[at].rights = (mode >> shift & 0o7) as u8;
        }
        self
    }

    /// This access ACL for a copy that gets another owning group. That group and all others keep
    /// only the rights that each of their members is sure to have had.
    #[must_use]
    pub fn for_other_group(mut self) -> Self {
        let common = |tags: &[u8]| {
            let entries = self.0.iter().filter(|it| tags.contains(&it.tag));
            entries.fold(0o7, |all, it| all & it.rights)
        };
        let (others, groups) = (common(&[OWNING_GROUP, MASK, OTHERS]), common(&[GROUP]));
        for entry in &mut self.0 {
            match entry.tag {
                OWNING_GROUP => entry.rights = others & groups,
                OTHERS => entry.rights = others,
                _ => {}
            }
        }
        self
    }

    /// Returns true if a user who is not the owner has all of these rights. `gid` is the group of
    /// the inode.
    pub fn grants(&self, uid: u32, groups: &[u32], gid: u32, rights: u32) -> bool {
        let has_all = |entry: &AclEntry| u32::from(entry.rights) & rights == rights;
        let [_, mask, others] = self.shown_entries().map(|(at, _)| has_all(&self.0[at]));
        if let Some(own) = self.0.iter().find(|it| (it.tag, it.id) == (USER, uid)) {
            return has_all(own) && mask;
        }
        let is_member = |it: &&AclEntry| {
            (it.tag == OWNING_GROUP && groups.contains(&gid))
                || (it.tag == GROUP && groups.contains(&it.id))
        };
        self.0
            .iter()
            .filter(is_member)
            .map(has_all)
            .max()
            .map_or(others, |has| has && mask)
    }
}

impl NewAttributes {
    /// The exact attributes and the ACLs of a new inode. `dir` is its directory, with the *default*
    /// ACL.
    pub fn inherit_from(mut self, dir: &Ownership, kind: InodeKind) -> (Self, Vec<Xattr>) {
        let Some(umask) = self.umask.take() else {
            return (self, Vec::new());
        };
        self.mode &= !ACL_MASK;
        if Ownership::sets_group(dir.mode) {
            match kind {
                InodeKind::Directory => self.mode |= SET_GID,
                InodeKind::File | InodeKind::Symlink if self.gid != dir.gid => {
                    self.mode &= !SET_GID
                }
                InodeKind::File | InodeKind::Symlink => {}
            }
            self.gid = dir.gid;
        }
        if kind == InodeKind::Symlink && SpecialKind::of_mode(self.mode).is_none() {
            return (self, Vec::new());
        }
        let Some(default) = &dir.acl else {
            self.mode &= !(umask & 0o777);
            return (self, Vec::new());
        };
        let access = default.clone().with_mode(default.apply_to(0) & self.mode);
        self.mode = access.apply_to(self.mode);
        let mut acls = Vec::from_iter(access.to_xattr(AclKind::Access));
        if kind == InodeKind::Directory {
            self.mode |= AclKind::Default.mode_bit();
            acls.extend(default.to_xattr(AclKind::Default));
        }
        (self, acls)
    }
}
