//! Blocks on real disks.

#![allow(clippy::unwrap_used)] // helpers of tests are not seen as tests

mod common;

mod capabilities;
mod damage;
mod failing_disk;
mod format;
mod forwards;
mod full_disk;
mod label;
mod packs;
mod power;
mod presence;
mod reading;
mod start;
