//! Tells programs where the ready-made RocksDB of `scripts/rocksdb.sh` is, by an rpath.
//!
//! Cargo passes a linker argument only to the package whose script prints it. So each package
//! with a program or a test that links RocksDB names this file as its build script.

use std::env::{var, var_os};

fn main() {
    for name in ["ROCKSDB_LIB_DIR", "ROCKSDB_COMPILE", "ROCKSDB_STATIC"] {
        println!("cargo::rerun-if-env-changed={name}");
    }
    let is_shared = var_os("ROCKSDB_COMPILE").is_none() && var_os("ROCKSDB_STATIC").is_none();
    if let Ok(directory) = var("ROCKSDB_LIB_DIR")
        && is_shared
    {
        println!("cargo::rustc-link-arg=-Wl,-rpath,{directory}");
    }
}
