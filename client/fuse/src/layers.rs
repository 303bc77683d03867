//! No module of the mount uses one above it.

use std::path::{Path, PathBuf};

/// From the top to the bottom.
const LAYERS: [&str; 15] = [
    "mount",
    "adapter",
    "ops",
    "file_system",
    "takeover",
    "locks",
    "files",
    "delegations",
    "context",
    "tables",
    "ledger",
    "kernel",
    "settings",
    "metrics",
    "bugs",
];

fn sources_of(module: &Path) -> Vec<PathBuf> {
    match module.read_dir() {
        Ok(entries) => entries
            .flat_map(|it| sources_of(&it.unwrap().path()))
            .collect(),
        Err(_is_a_file) => vec![module.with_extension("rs")],
    }
}

#[test]
fn modules_use_only_those_below_them() {
    let crate_folder = std::env::current_dir().unwrap();
    for (depth, layer) in LAYERS.iter().enumerate() {
        for source in sources_of(&crate_folder.join("src").join(layer)) {
            let text = std::fs::read_to_string(&source).unwrap();
            for path in text.split("crate::").skip(1) {
                let used = path
                    .split(|it: char| !it.is_alphanumeric() && it != '_')
                    .next()
                    .unwrap();
                let is_below = LAYERS[depth..].contains(&used) || used == "samples";
                assert!(is_below, "{} uses `crate::{used}`", source.display());
            }
        }
    }
}
