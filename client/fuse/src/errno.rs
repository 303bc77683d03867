//! What a system call returns when it fails.

use std::fmt;

use eggs_client::{BadName, ClientError, Refusal};

use crate::mount_metrics;

/// An errno value of Linux. The reasons behind it are logged where they are known.
#[derive(Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub struct Errno(pub i32);

/// The result of an operation of the mount.
pub type FsResult<T> = Result<T, Errno>;

impl Errno {
    /// Not permitted.
    pub const PERM: Self = Self(libc::EPERM);
    /// Permission denied.
    pub const ACCES: Self = Self(libc::EACCES);
    /// No such file or directory.
    pub const NOENT: Self = Self(libc::ENOENT);
    /// A signal came first.
    pub const INTR: Self = Self(libc::EINTR);
    /// An I/O error.
    pub const IO: Self = Self(libc::EIO);
    /// Not an open file of the right kind.
    pub const BADF: Self = Self(libc::EBADF);
    /// Another handle is writing the file.
    pub const BUSY: Self = Self(libc::EBUSY);
    /// The name is taken.
    pub const EXIST: Self = Self(libc::EEXIST);
    /// No data, or no hole, there.
    pub const NXIO: Self = Self(libc::ENXIO);
    /// Invalid argument.
    pub const INVAL: Self = Self(libc::EINVAL);
    /// Too large.
    pub const FBIG: Self = Self(libc::EFBIG);
    /// No such extended attribute.
    pub const NODATA: Self = Self(libc::ENODATA);
    /// A quota has no room.
    pub const DQUOT: Self = Self(libc::EDQUOT);
    /// No room.
    pub const NOSPC: Self = Self(libc::ENOSPC);
    /// Too long or too large.
    pub const RANGE: Self = Self(libc::ERANGE);
    /// The policy `edit` forbids the change, or the file system is read-only.
    pub const ROFS: Self = Self(libc::EROFS);
    /// A lock cannot be had, or was lost.
    pub const NOLCK: Self = Self(libc::ENOLCK);
    /// Not empty.
    pub const NOTEMPTY: Self = Self(libc::ENOTEMPTY);
    /// Not supported.
    pub const OPNOTSUPP: Self = Self(libc::EOPNOTSUPP);
    /// The kernel holds an outdated inode and should look the name up again.
    pub const STALE: Self = Self(libc::ESTALE);
    /// No program gets this: the next daemon answers the request.
    pub const HANDED_OVER: Self = Self(libc::ERESTART);
}

impl fmt::Display for Errno {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        std::io::Error::from_raw_os_error(self.0).fmt(f)
    }
}

impl fmt::Debug for Errno {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Errno({self})")
    }
}

impl From<std::io::Error> for Errno {
    fn from(error: std::io::Error) -> Self {
        error.raw_os_error().map_or(Self::IO, Self)
    }
}

impl From<BadName> for Errno {
    fn from(bad: BadName) -> Self {
        match bad {
            BadName::TooLong => Self(libc::ENAMETOOLONG),
            BadName::Empty => Self::NOENT,
            BadName::Dots | BadName::Separator => Self::INVAL,
        }
    }
}

impl From<ClientError> for Errno {
    /// Logs and counts failures of the cluster, because the program learns only their number.
    fn from(error: ClientError) -> Self {
        match error {
            // Another host has replaced the version that a reader has open, and it is gone.
            ClientError::Refused(Refusal::NoVersion) => return Self::STALE,
            ClientError::Refused(_)
            | ClientError::Name(_)
            | ClientError::TooManyLinks
            | ClientError::Closed(_) => {}
            ClientError::Block { .. }
            | ClientError::Unreachable { .. }
            | ClientError::Deadline { .. }
            | ClientError::Unauthorized { .. }
            | ClientError::UnknownService(_)
            | ClientError::Protocol { .. }
            | ClientError::Damaged { .. }
            | ClientError::SnapshotDamaged { .. }
            | ClientError::TooFewBlocks { .. } => {
                tracing::warn!(%error, "a request failed");
                mount_metrics::add_to(|all| &all.failures, 1);
            }
        }
        Self(error.errno())
    }
}
