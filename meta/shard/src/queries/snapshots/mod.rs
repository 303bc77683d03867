//! Reads of snapshots (ADR 93).

pub(crate) mod capture;
pub(crate) mod catalog;
mod dirty;
pub(crate) mod frozen;
pub(crate) mod listing;
pub(crate) mod visit;

use eggs_proto::shard::InodeImage;

/// The approximate size of an image in a reply, in bytes.
fn image_bytes(image: &InodeImage) -> usize {
    const ATTRIBUTES_BYTES: usize = 150;
    let xattrs = image.xattrs.iter();
    let sizes = xattrs.map(|xattr| xattr.name.as_bytes().len() + xattr.value.len());
    ATTRIBUTES_BYTES + sizes.sum::<usize>()
}
