//! Reads trees and their files. A target is read in the same way.

mod cluster;
mod content;
mod local;

pub(crate) use cluster::ClusterEntry;
pub use cluster::ClusterPlace;
pub(crate) use content::compare_content;
pub use content::{ContentChunk, ContentReader, has_same_content};
pub use local::LocalPlace;
pub(crate) use local::{descriptor_path, read_facts, run_blocking};
