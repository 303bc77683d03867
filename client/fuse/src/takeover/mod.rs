//! The mount survives its daemon (ADR 96).
//!
//! A supervisor keeps three descriptors: the FUSE device, the [`ledger`] and the file of the
//! [`state`]. The ledger is always current, and is enough after a crash. A daemon that is asked to
//! leave adds the state, with which writers continue too.
//!
//! **Invariant:** the ledger has each change before the kernel gets the answer that depends on it.
//!
//! **Invariant:** a daemon erases the state before it answers its first request.

mod descriptor_store;
mod earlier_mount;
#[cfg(test)]
mod format_tests;
mod hand_over;
mod ledger;
mod pause;
mod records;
mod replay;
mod restore;
mod state;

pub(crate) use descriptor_store::DescriptorStore;
pub use earlier_mount::{EarlierMount, Inheritance};
pub use ledger::Ledger;
pub(crate) use pause::MountPause;
pub(crate) use records::{
    HandleRecord, HandleStanding, KernelOffer, LedgerKey, LedgerRecord, MountHeader, NodeRecord,
};
pub(crate) use replay::{UnansweredRequests, serve_device};
pub(crate) use state::{LockWaiter, StateFile};
