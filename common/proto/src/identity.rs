//! Client identities: what a restricted client may do (ADR 57).
//!
//! The [certificate](crate::credential) of the client contains the identity. So a server can verify
//! a client without knowing the identity beforehand.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{InodeId, Time, XattrName, XattrNamespace};

/// Most identities that the registry remembers.
pub const IDENTITIES_MAX: usize = 10_000;
/// Longest name of an identity, in bytes.
pub const IDENTITY_NAME_BYTES_MAX: usize = 64;
pub const IDENTITY_ROOTS_MAX: usize = 16;
/// Most users of an identity. With groups, users and groups together are one fewer.
pub const IDENTITY_USERS_MAX: usize = 32;

/// What an identity may do below a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum AccessRight {
    /// Read names, attributes, content and old versions.
    Read,
    /// Also change them.
    Write,
}

/// A directory that an identity may use, with everything below it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdentityRoot {
    pub dir: InodeId,
    /// What the identity may do there.
    pub right: AccessRight,
}

/// Whether a client may renew its credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RenewalRule {
    /// Only an operator may.
    ByOperator,
    /// The client may, until it is revoked.
    ByClient,
}

/// A restricted client: a host, a team or a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientIdentity {
    /// Its name, for logs: letters, digits, `.`, `_` and `-`.
    pub name: String,
    /// Number of the credential. Later credentials of the same name have larger numbers.
    pub serial: u64,
    /// The directories that it may use.
    pub roots: Vec<IdentityRoot>,
    /// The users whose files it may create and change; empty for all users.
    pub uids: Vec<u32>,
    /// The groups of these users. With groups, servers also check the modes of files.
    pub gids: Vec<u32>,
    /// Whether the client may renew the credential.
    pub renewal: RenewalRule,
    pub expires: Time,
}

/// Why an identity is not valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadIdentity {
    /// The name is empty, too long, or has other characters.
    #[error("a name has 1 to 64 letters, digits, dots, underscores and hyphens")]
    Name,
    /// No root, too many roots, or a root that is no directory.
    #[error("an identity has 1 to 16 directories")]
    Roots,
    /// Too many users and groups, or groups without users.
    #[error("an identity has at most 32 users and groups together, and groups only with users")]
    Users,
}

impl ClientIdentity {
    pub fn check(&self) -> Result<(), BadIdentity> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        let bytes = self.name.as_bytes();
        if !(1..=IDENTITY_NAME_BYTES_MAX).contains(&bytes.len())
            || !bytes.iter().copied().all(is_plain)
        {
            return Err(BadIdentity::Name);
        }
        if !(1..=IDENTITY_ROOTS_MAX).contains(&self.roots.len())
            || !self.roots.iter().all(|root| root.dir.is_directory())
        {
            return Err(BadIdentity::Roots);
        }
        if self.uids.len() + self.gids.len() > IDENTITY_USERS_MAX
            || self.uids.is_empty() && !self.gids.is_empty()
        {
            return Err(BadIdentity::Users);
        }
        Ok(())
    }

    /// Returns true if this directory itself gives the identity a right.
    pub fn has_right(&self, dir: InodeId, right: AccessRight) -> bool {
        let mut roots = self.roots.iter();
        roots.any(|root| root.dir == dir && root.right >= right)
    }

    /// Returns true if the identity may create and change files of this user.
    pub fn may_own(&self, uid: u32) -> bool {
        self.uids.is_empty() || self.uids.contains(&uid) || self.is_root()
    }

    /// Returns true if servers check the modes of files for this identity.
    pub fn obeys_modes(&self) -> bool {
        !self.gids.is_empty() && !self.is_root()
    }

    /// Returns true if the identity acts only as some users, none of whom is root.
    pub fn is_unprivileged(&self) -> bool {
        !self.uids.is_empty() && !self.is_root()
    }

    /// Returns true if the identity may set and remove this attribute, on some files.
    pub fn may_set_xattr(&self, name: &XattrName) -> bool {
        !self.is_unprivileged()
            || matches!(name.namespace(), XattrNamespace::User | XattrNamespace::Acl)
    }

    /// Returns true if the identity may learn that a file has this attribute.
    pub fn may_see_xattr(&self, name: &XattrName) -> bool {
        !self.is_unprivileged() || name.namespace() != XattrNamespace::Trusted
    }

    /// Without groups, user 0 is a user like any other, as in version 0.1.
    fn is_root(&self) -> bool {
        !self.gids.is_empty() && self.uids.contains(&0)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssuedIdentity {
    /// The newest credential.
    pub identity: ClientIdentity,
    /// Credentials with smaller serial numbers are revoked.
    pub valid_from: u64,
}

impl IssuedIdentity {
    /// Returns true if no credential of this name is valid.
    pub const fn is_revoked(&self) -> bool {
        self.identity.serial < self.valid_from
    }
}

/// What a server decides about the certificate of a new connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum AdmissionVerdict {
    #[error("accepted")]
    Accepted,
    #[error("the credential has expired")]
    Expired,
    #[error("the credential was revoked")]
    Revoked,
    /// The server does not know yet which identities are revoked, or has another generation.
    #[error("the server is not ready")]
    NotReady,
    #[error("the server does not serve this role")]
    Unsupported,
}

/// A refused request of a restricted client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessDenial {
    pub identity: String,
    pub problem: AccessProblem,
    /// The directory or file; `None` if the request names none.
    pub inode: Option<InodeId>,
}

/// Why an identity has no access.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AccessProblem {
    /// The inode is not below any root with the necessary right.
    Outside,
    /// The inode or its new attributes belong to another user, and its mode does not permit the
    /// request.
    User(u32),
    /// No restricted client may send this request.
    Request,
}

impl fmt::Display for AccessDenial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            identity,
            problem,
            inode,
        } = self;
        write!(f, "permission denied: identity {identity} ")?;
        match problem {
            AccessProblem::Outside => f.write_str("has no right to this")?,
            AccessProblem::User(uid) => write!(f, "may not do this with a file of user {uid}")?,
            AccessProblem::Request => f.write_str("may not send this request")?,
        }
        match inode {
            Some(inode) => write!(f, " (inode {inode})"),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{InodeKind, ShardId};

    const DIR: InodeId = InodeId::new(InodeKind::Directory, ShardId(7), 5);

    fn identity() -> ClientIdentity {
        ClientIdentity {
            name: "team-a".into(),
            serial: 1,
            roots: vec![IdentityRoot {
                dir: DIR,
                right: AccessRight::Read,
            }],
            uids: vec![1000],
            gids: Vec::new(),
            renewal: RenewalRule::ByOperator,
            expires: Time(5),
        }
    }

    #[test]
    fn limits_are_checked() {
        assert_eq!(identity().check(), Ok(()));
        for name in ["", "a b", "a/b", "ä", &"x".repeat(65)] {
            let bad = ClientIdentity {
                name: name.into(),
                ..identity()
            };
            assert_eq!(bad.check(), Err(BadIdentity::Name), "{name:?}");
        }
        let file = IdentityRoot {
            dir: InodeId::new(InodeKind::File, ShardId(7), 5),
            right: AccessRight::Read,
        };
        for roots in [vec![], vec![file], vec![identity().roots[0]; 17]] {
            let bad = ClientIdentity {
                roots,
                ..identity()
            };
            assert_eq!(bad.check(), Err(BadIdentity::Roots));
        }
        let bad = ClientIdentity {
            uids: vec![1; 33],
            ..identity()
        };
        assert_eq!(bad.check(), Err(BadIdentity::Users));
    }

    #[test]
    fn check_limits_users_and_groups() {
        let with = |uids: &[u32], gids: &[u32]| ClientIdentity {
            uids: uids.to_vec(),
            gids: gids.to_vec(),
            ..identity()
        };
        for identity in [with(&[], &[]), with(&[1], &[]), with(&[1; 16], &[3; 16])] {
            assert_eq!(identity.check(), Ok(()));
            let decoded = crate::decode::<ClientIdentity>(&crate::encode(&identity));
            assert_eq!(decoded.unwrap(), identity);
        }
        for bad in [with(&[], &[3]), with(&[1; 16], &[3; 17])] {
            assert_eq!(bad.check(), Err(BadIdentity::Users));
        }
    }

    #[test]
    fn a_right_to_write_includes_reading() {
        let reader = identity();
        assert!(reader.has_right(DIR, AccessRight::Read));
        assert!(!reader.has_right(DIR, AccessRight::Write));
        assert!(!reader.has_right(InodeId::ROOT, AccessRight::Read));
        let mut writer = identity();
        writer.roots[0].right = AccessRight::Write;
        assert!(
            writer.has_right(DIR, AccessRight::Read) && writer.has_right(DIR, AccessRight::Write)
        );
    }

    #[test]
    fn a_denial_names_identity_and_inode() {
        let denial = AccessDenial {
            identity: "team-a".into(),
            problem: AccessProblem::Outside,
            inode: Some(DIR),
        };
        let text = denial.to_string();
        assert!(
            text.contains("team-a") && text.contains(&DIR.to_string()),
            "{text}"
        );
    }
}
