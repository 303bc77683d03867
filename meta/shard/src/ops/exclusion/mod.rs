//! Keeping other clients away for a limited time: advisory locks, delegations and long leases.
//!
//! Their deadlines are in the replicated state, so a new leader honours them.

mod allow_long_leases;
mod delegate_directories;
mod delegation_batch;
mod set_locks;
