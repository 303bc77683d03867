//! Checks the shape of the repository: layout, language and pages. `make check` runs it, and
//! compiles no part of EggsFS for it.

mod documentation;
mod language;
mod layout;
mod promises;
mod stages;

use std::path::{Path, PathBuf};

fn root() -> PathBuf {
    // As it is now: a program that was built in another checkout may be the one that runs.
    let package = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs this");
    Path::new(&package).join("../..")
}
