//! What the policy `edit` lets a handle do.
//!
//! The mount decides this in `open`. So a program that is refused has changed nothing yet, and a
//! commit never fails because of the policy.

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
    /// The policy that the file's directory had when the handle was opened.
    pub policy: EditPolicy,
    /// The handle may not change stored bytes before this offset, unless the file is emptied first.
    pub fixed_bytes: u64,
}

impl WriteAccess {
    /// The rights of a handle if the file has no stored byte, or if the `open` truncates it.
    pub const fn unrestricted(policy: EditPolicy, mode: WriteMode) -> Self {
        Self {
            mode,
            policy,
            fixed_bytes: 0,
        }
    }

    /// The rights of a handle if the file has `size` bytes. `None` if the `open` has to fail with
    /// `EROFS`.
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

    /// Returns true if emptying the file through this handle begins a replacement. A handle that
    /// may not overwrite stored bytes can change them only in this way.
    pub(crate) fn replaces_by_truncation(self) -> bool {
        self.mode == WriteMode::WriteOnly
            || (self.mode == WriteMode::ReadWrite && self.fixed_bytes > 0)
    }

    /// Returns true if each store has to be published at once while this handle is open.
    pub(crate) fn hides_nothing(self) -> bool {
        self.mode == WriteMode::Append || self.policy == EditPolicy::On
    }
}
