//! What `--version` prints.

use std::sync::LazyLock;

/// `scripts/stamp.sh` writes the commit into the linked program, padded with spaces. So a new
/// commit does not make cargo compile anything.
// SAFETY: the loader gives this section no meaning, and any bytes are a valid value.
#[allow(unsafe_code)]
#[unsafe(link_section = ".eggs_commit")]
static COMMIT: [u8; 32] = *b"development build               ";

/// The version with its commit, as in `0.3.0 (commit 0123456789ab)`.
pub fn version_text() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| {
        // The compiler must not use the bytes that it knows.
        let commit = String::from_utf8_lossy(std::hint::black_box(&COMMIT));
        format!("{} ({})", env!("CARGO_PKG_VERSION"), commit.trim_end())
    });
    &TEXT
}
