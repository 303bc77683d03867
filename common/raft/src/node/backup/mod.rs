//! Pinned snapshots for backups, restores of empty groups, and digests that compare replicas.

mod digests;
mod pins;
mod requests;

pub(crate) use digests::DigestStore;
pub(crate) use pins::PinnedStates;
