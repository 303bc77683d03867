//! Real mounts over a fake backend.

#![allow(clippy::unwrap_used)] // helpers of tests are not seen as tests

#[macro_use]
mod common;

mod closing;
mod committing;
mod editing;
mod interrupted;
mod locks;
mod mapping;
mod names;
mod outdated;
mod posix;
mod programs;
mod sharing;
mod two_hosts;
mod unnamed;
mod write_behind;
mod xattrs;
