//! Lets long work continue after a pause or restart.

use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

/// The file that keeps a position. If it is missing or damaged, the work starts again.
#[derive(Clone, Debug)]
pub(crate) struct PositionFile(PathBuf);

impl PositionFile {
    pub fn new(dir: &Path, work: &str) -> Self {
        Self(dir.join(work).with_extension("json"))
    }

    pub fn load<T: DeserializeOwned + Default>(&self) -> T {
        let text = std::fs::read(&self.0).unwrap_or_default();
        serde_json::from_slice(&text).unwrap_or_default()
    }

    pub fn save(&self, position: impl Serialize) {
        let text = serde_json::to_vec(&position).expect("numbers can be written");
        if let Err(error) = std::fs::write(&self.0, text) {
            tracing::debug!(path = %self.0.display(), %error, "a position was not kept");
        }
    }
}
