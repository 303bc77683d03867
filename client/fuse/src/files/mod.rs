//! Open files: their bytes, and the steps that store them. Read `node.rs` first.

pub(crate) mod content;
pub(crate) mod drafts;
pub(crate) mod node;
pub(crate) mod open_files;
pub(crate) mod publish_barrier;
pub(crate) mod quota_claims;
pub(crate) mod reading;
pub(crate) mod spool;
pub(crate) mod store;
pub(crate) mod walk_ahead;
