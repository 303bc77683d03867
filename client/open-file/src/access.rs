//! What the policy `edit` lets a handle do. It is decided in `open`, so that a refused program has
//! changed nothing and a commit never fails because of the policy.

use eggs_proto::EditPolicy;
use serde::{Deserialize, Serialize};

/// How a program has opened a file for writing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteMode {
    /// With `O_APPEND`.
    Append,
    /// With `O_WRONLY`. Editors open a file like this and then truncate it.
    WriteOnly,
    /// With `O_RDWR`.
    ReadWrite,
}

/// The rights of a handle that writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteAccess {
    pub mode: WriteMode,
    /// The policy of the file's directory at that time.
    pub policy: EditPolicy,
    /// It may not change stored bytes before this offset, until the file is truncated to nothing.
    pub fixed_bytes: u64,
}

impl WriteAccess {
    /// The rights to a file that has no stored byte, or that the open truncates.
    pub const fn unrestricted(policy: EditPolicy, mode: WriteMode) -> Self {
        Self {
            mode,
            policy,
            fixed_bytes: 0,
        }
    }

    /// The rights to a file with `size` bytes of content. `None` if the open fails with `EROFS`.
    pub const fn by_policy(policy: EditPolicy, mode: WriteMode, size: u64) -> Option<Self> {
        let fixed_bytes = match (policy, mode) {
            (EditPolicy::On, _) => 0,
            (EditPolicy::Append, _) => size,
            (EditPolicy::Off, WriteMode::WriteOnly) => u64::MAX,
            (EditPolicy::Off, WriteMode::Append | WriteMode::ReadWrite) => return None,
        };
        Some(Self {
            mode,
            policy,
            fixed_bytes,
        })
    }

    /// Returns true if emptying the file through this handle begins a replacement. That is the only
    /// way in which it can change stored bytes.
    pub(crate) fn replaces_by_truncation(self) -> bool {
        self.mode == WriteMode::WriteOnly
            || (self.mode == WriteMode::ReadWrite && self.fixed_bytes > 0)
    }

    /// Returns true if no replacement may be hidden while this handle is open.
    pub(crate) fn hides_nothing(self) -> bool {
        self.mode == WriteMode::Append || self.policy == EditPolicy::On
    }
}
