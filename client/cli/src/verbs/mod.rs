//! One verb per file.

pub(crate) mod args;
pub(crate) mod audit;
pub(crate) mod authority;
pub(crate) mod clock;
pub(crate) mod convert;
pub(crate) mod damaged;
pub(crate) mod dashboard;
pub(crate) mod disk;
pub(crate) mod drain;
pub(crate) mod fsck;
pub(crate) mod gc;
pub(crate) mod identity;
pub(crate) mod scrub;
pub(crate) mod secret;
pub(crate) mod status;
pub(crate) mod upgrade;

pub(crate) use damaged::{names_json, show_names};
