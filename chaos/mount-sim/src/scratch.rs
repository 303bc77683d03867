//! The local disk of all simulated hosts: a folder that is the working directory of this process.
//!
//! The mounts know it as `.`, so that its name does not show in the events of a run.

use std::fs;
use std::path::PathBuf;

const HEALTHY: &str = "the temporary folder works";

fn folder() -> PathBuf {
    std::env::temp_dir().join(format!("eggs-mount-sim-{}", std::process::id()))
}

pub fn enter_folder() {
    remove_folder();
    fs::create_dir(folder()).expect(HEALTHY);
    std::env::set_current_dir(folder()).expect(HEALTHY);
}

pub fn remove_folder() {
    let _may_be_missing = fs::remove_dir_all(folder());
}

/// Returns the contents that mounts have kept on their hosts, and removes them.
pub fn take_kept_contents() -> Vec<Vec<u8>> {
    let take = |entry: fs::DirEntry| {
        let content = fs::read(entry.path().join("content")).expect(HEALTHY);
        fs::remove_dir_all(entry.path()).expect(HEALTHY);
        content
    };
    fs::read_dir(".")
        .expect(HEALTHY)
        .flatten()
        .map(take)
        .collect()
}
