//! Decides whether a request is permitted by the rules that its directory inherits from its
//! ancestors.
//!
//! The ancestors of a directory are on other shards, so no state machine can check these rules. The
//! leader checks them before it proposes a change, and briefly caches what other shards answer.
//!
//! | rule | checked by | if a shard does not answer |
//! |---|---|---|
//! | the rights of a restricted client | [`access::AccessWatch`] | the client has to retry |
//! | retention policies and locks | [`RetentionWatch`] | the client has to retry |
//! | the settings of a directory that is removed | [`check_removal`] | the client has to retry |
//! | quotas | [`QuotaWatch`] | the change is accepted |
//!
//! **Invariant:** if the leader cannot fetch a rule, it does not permit the request. Quotas are the
//! only exception.
//!
//! Read `access/needs.rs` first.

pub mod access;
mod audit_log;
mod parents;
mod quota;
mod recording;
mod removal;
mod retention;
mod shard_query;

pub use audit_log::AuditLog;
pub use quota::{QuotaCheck, QuotaDemand, QuotaVerdict, QuotaView, QuotaWatch};
pub use recording::check_recording;
pub use removal::{all_settings, check_removal, find_ancestors, judge_removal};
pub use retention::RetentionWatch;
