//! The mount survives its daemon (ADR 96).
//!
//! A supervisor keeps three descriptors: the FUSE device, the [ledger](crate::ledger) and the file
//! of the [`state`]. The ledger is always current, and is enough after a crash. A daemon that is
//! asked to leave adds the state, with which writers continue too.
//!
//! **Invariant:** the ledger has each change before the kernel gets the answer that depends on it.
//!
//! **Invariant:** a daemon erases the state before it answers its first request.

#[cfg(test)]
mod format_tests;
mod hand_over;
mod handed_file;
mod restore;
mod state;

use std::sync::Arc;

pub(crate) use self::state::StateFile;
use crate::context::MountContext;
use crate::delegations::MountDelegations;
use crate::files::OpenFiles;
use crate::kernel::pause::MountPause;
use crate::locks::MountLocks;

/// The parts of a mount whose state passes from one daemon to the next.
#[derive(Clone)]
pub(crate) struct Takeover {
    pub(crate) mount: Arc<MountContext>,
    pub(crate) delegations: Arc<MountDelegations>,
    pub(crate) files: Arc<OpenFiles>,
    pub(crate) locks: Arc<MountLocks>,
    pub(crate) pause: Arc<MountPause>,
}
