//! Replaces `otlp.rs` in builds without the feature `otlp`.

use std::num::NonZeroU64;

use tracing::Span;

pub(crate) const fn is_enabled() -> bool {
    false
}

pub(crate) const fn start_root_span(_: &Span, _: Option<NonZeroU64>) {}

pub(crate) const fn rename_span(_: &Span, _: &'static str) {}

pub(crate) const fn span_id(_: &Span) -> Option<NonZeroU64> {
    None
}

/// Does nothing, because this build exports no spans.
pub const fn finish_export() {}
