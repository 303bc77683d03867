//! Deliberate bugs in real processes, which `chaos/harness` must detect. Released programs never
//! contain them.

use std::sync::OnceLock;

pub use crate::storage::kv::Bug;

static PLANTED: OnceLock<Bug> = OnceLock::new();

/// Plants a bug in this process. Later calls have no effect.
pub fn plant(bug: Bug) {
    let _ = PLANTED.set(bug); // the first call wins
}

#[cfg(not(feature = "sim"))]
pub(crate) fn planted(bug: Bug) -> bool {
    PLANTED.get() == Some(&bug)
}
