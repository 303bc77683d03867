//! Reads and prints values. Pure.

pub(crate) mod policy;

pub(crate) use eggs_admin::format::{disk, mode, size, table, time};
