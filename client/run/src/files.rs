//! Reads small files, and writes them atomically.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use eggs_durable::WholeFile;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Writes a temporary file, syncs it, and renames it.
pub fn write_durably(path: &Path, bytes: &[u8], mode: u32) -> Result<()> {
    let file = WholeFile {
        path,
        unfinished: &path.with_extension("new"),
        mode,
    };
    file.write(bytes)
        .with_context(|| format!("write {}", path.display()))
}

pub fn remove_if_exists(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("remove {}", path.display()))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Writes a JSON file durably.
pub fn write_json(path: &Path, value: &impl Serialize) -> Result<()> {
    write_durably(path, &serde_json::to_vec_pretty(value)?, 0o644)
}

/// Reads a JSON file, if it exists. `remedy` tells the user what to do with a damaged one.
pub fn read_json<T: DeserializeOwned>(path: &Path, remedy: &str) -> Result<Option<T>> {
    let text = match fs::read(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        text => text.with_context(|| format!("read {}", path.display()))?,
    };
    let value = serde_json::from_slice(&text).map(Some);
    value.with_context(|| format!("{} is damaged: {remedy}", path.display()))
}
