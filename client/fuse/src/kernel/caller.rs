//! The process that makes a request, and its permissions on a file that the kernel has not seen.
//!
//! The kernel checks the modes of all files that it opens. But for a new name it checks only the
//! directory, and another host may take that name first. The program then writes that host's file.

use eggs_proto::Ownership;
use fuser::Mode;
use serde::{Deserialize, Serialize};

use crate::kernel::process;

const READ_WRITE: u32 = 0o6;
/// The set-user-id and set-group-id bits of a mode.
pub(crate) const SET_IDS: u32 = 0o6000;
/// The kernel's number for users and groups that have none.
pub(crate) const OVERFLOW_ID: u32 = 65534;
/// Stands for an id that the kernel has left out.
pub(crate) const UNNAMED_ID: u32 = u32::MAX;

/// The process that makes a request.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Caller {
    /// The thread; 0 if the mount cannot see it.
    pub pid: u32,
    pub uid: u32,
    pub gid: u32,
    /// Its umask, if it creates an inode.
    #[serde(skip)]
    pub umask: u32,
}

impl Caller {
    pub(crate) fn with_umask(self, umask: Mode) -> Self {
        let umask = umask.bits().into();
        Self { umask, ..self }
    }

    /// Returns true if an inode of this group keeps its setgid bit when the caller changes it.
    pub(crate) fn may_keep_setgid(self, gid: u32) -> bool {
        self.uid == 0
            || self.gid == gid
            || process::supplementary_groups(self.pid, self.uid)
                .is_some_and(|all| all.contains(&gid))
    }

    /// The caller with its ids. If the mount can be id-mapped, the kernel sends them only with
    /// requests that create an inode.
    pub(crate) fn identified(self) -> Self {
        if self.uid != UNNAMED_ID {
            return self;
        }
        let (uid, gid) = process::file_system_ids(self.pid).unwrap_or((OVERFLOW_ID, OVERFLOW_ID));
        Self { uid, gid, ..self }
    }

    /// Returns true if a file that the caller has created may become this one. As in NFS, its owner
    /// needs no permission: two hosts may both copy a read-only file.
    pub(crate) fn may_join(self, file: &Ownership) -> bool {
        let mode = file.mode | READ_WRITE << 6;
        self.may_open(&Ownership {
            mode,
            ..file.clone()
        })
    }

    /// Returns true if the caller may certainly read and write a file. Only root may have a file
    /// with set-id bits, which a write has to clear.
    pub(crate) fn may_open(self, file: &Ownership) -> bool {
        if self.uid == 0 || file.mode & SET_IDS != 0 {
            return self.uid == 0;
        }
        if self.uid == file.uid {
            return file.mode >> 6 & READ_WRITE == READ_WRITE;
        }
        let permits = |further: &[u32]| {
            file.grants_to(self.uid, &[&[self.gid], further].concat(), READ_WRITE)
        };
        match process::supplementary_groups(self.pid, self.uid) {
            Some(groups) => permits(&groups),
            None => permits(&[]) && permits(&[file.gid]),
        }
    }
}
