//! What a system call returns when it fails.

use std::fmt;

use eggs_client::{BadName, ClientError, Refusal};

use crate::metrics;

/// An errno value of Linux. The reasons behind it are logged where they are known.
#[derive(Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{}", std::io::Error::from_raw_os_error(*.0))]
pub struct Errno(pub i32);

/// The result of an operation of the mount.
pub type FsResult<T> = Result<T, Errno>;

macro_rules! errnos {
    ($($name:ident)*) => {$(
        #[doc = concat!("`E", stringify!($name), "` of errno(3).")]
        pub const $name: Self = Self(rustix::io::Errno::$name.raw_os_error());
    )*};
}

impl Errno {
    errnos!(BADF BUSY DQUOT EXIST FBIG INTR INVAL IO NODATA NOENT NOLCK NOSPC NOTEMPTY NXIO);
    errnos!(OPNOTSUPP PERM RANGE ROFS);
    pub const ACCES: Self = Self(libc::EACCES);
    /// The kernel holds an outdated inode and should look the name up again.
    pub const STALE: Self = Self(libc::ESTALE);
    /// No program gets this: the next daemon answers the request.
    pub const HANDED_OVER: Self = Self(libc::ERESTART);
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
            | ClientError::UnknownDisk(_)
            | ClientError::Protocol { .. }
            | ClientError::Damaged { .. }
            | ClientError::SnapshotDamaged { .. }
            | ClientError::TooFewBlocks { .. } => {
                tracing::warn!(%error, "a request failed");
                metrics::add_to(|all| &all.failures, 1);
            }
        }
        Self(error.errno())
    }
}
