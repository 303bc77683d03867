//! Tells programs where the ready-made RocksDB of `scripts/rocksdb.sh` is, by an rpath.
//!
//! Cargo passes a linker argument only to the package whose script prints it. So each package
//! with a program or a test that links RocksDB names this file as its build script.

fn main() {
    // `make dist` compiles RocksDB, and so never reads the directory. Otherwise cargo would compile
    // the servers of that build again when a later step installs the ready-made library.
    if read_variable("ROCKSDB_COMPILE").is_none()
        && read_variable("ROCKSDB_STATIC").is_none()
        && let Some(directory) = read_variable("ROCKSDB_LIB_DIR")
    {
        println!("cargo::rustc-link-arg=-Wl,-rpath,{directory}");
    }
}

/// Also tells cargo to build the package again when this variable changes.
fn read_variable(name: &str) -> Option<String> {
    println!("cargo::rerun-if-env-changed={name}");
    std::env::var(name).ok()
}
