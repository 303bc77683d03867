//! Copies files and trees into the cluster, out of it, and within it.
//!
//! `sync` compares two trees through the trait in `side`, which `local` and `cluster` implement.
//! `upload`, `download` and `cluster` transfer the content of single files.

mod cluster;
mod copier;
mod download;
mod local;
mod partial_file;
mod side;
mod sync;
mod upload;
mod upload_parts;

pub use copier::{CopyCounts, ExtraEntries, FileCopier, UPLOAD_PART_BYTES};
pub use side::own_attributes;
pub use upload::{UploadSource, UploadedFile};
