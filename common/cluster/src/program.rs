//! The version of this program, and the feature levels that it supports.
//!
//! With the feature `next-level`, a program supports one level more, and calls itself a newer
//! version. Only the tests of upgrades compile such programs.

use eggs_proto::upgrade::ProgramVersion;
use eggs_proto::{FeatureLevel, LevelRange};

/// The feature levels that this program supports.
pub const SUPPORTED_LEVELS: LevelRange = LevelRange {
    newest: FeatureLevel(LevelRange::SUPPORTED.newest.0 + cfg!(feature = "next-level") as u32),
    ..LevelRange::SUPPORTED
};

pub fn program_version() -> ProgramVersion {
    let later = if cfg!(feature = "next-level") {
        "+next"
    } else {
        ""
    };
    ProgramVersion {
        version: format!("{}{later}", env!("CARGO_PKG_VERSION")),
        levels: SUPPORTED_LEVELS,
    }
}
