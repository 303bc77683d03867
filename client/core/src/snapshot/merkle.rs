//! The form of digests, as `docs/design/digest.md` defines it. It uses
//! [BLAKE3](https://github.com/BLAKE3-team/BLAKE3-specs).

use eggs_proto::snapshot::MerkleDigest;
use eggs_proto::{Attributes, InodeKind, MODE_MASK, SPECIAL_MASK};

/// Keeps the digests of directories apart from those of files.
const DIRECTORY_CONTEXT: &str = "EggsFS 2026-12-29 directory digest";
/// The file types of `stat(2)` that special files do not store in their mode.
const DIRECTORY: u32 = 0o040_000;
const REGULAR: u32 = 0o100_000;
const SYMLINK: u32 = 0o120_000;

/// Computes the digest of a directory from its entries.
#[derive(Clone, Debug)]
pub struct DirectoryHasher(blake3::Hasher);

impl Default for DirectoryHasher {
    fn default() -> Self {
        Self::new()
    }
}

impl DirectoryHasher {
    /// Begins an empty directory.
    pub fn new() -> Self {
        Self(blake3::Hasher::new_derive_key(DIRECTORY_CONTEXT))
    }

    /// Adds the next entry. The entries must come in the bytewise order of their names, where the
    /// name of a directory ends with `/`. `st_mode` has the file type, as in `stat(2)`.
    pub fn add_entry(&mut self, name: &[u8], st_mode: u32, digest: MerkleDigest) {
        // Most systems cannot change the mode of a symlink, and they disagree about its value.
        let is_symlink = st_mode & SPECIAL_MASK == SYMLINK;
        let mode = if is_symlink { SYMLINK | 0o777 } else { st_mode };
        let mode = mode & (SPECIAL_MASK | MODE_MASK);
        let entry = self.0.update(&mode.to_be_bytes());
        entry.update(name).update(&[0]).update(&digest.0);
    }

    /// Returns the digest of the directory.
    pub fn finish(self) -> MerkleDigest {
        MerkleDigest(self.0.finalize().into())
    }
}

/// The mode of an inode with its file type, as in `stat(2)`.
pub const fn full_mode(attributes: &Attributes) -> u32 {
    kind_mode(attributes.inode.kind(), attributes.mode)
}

/// Adds the file type to the `mode` of the attributes of an inode.
pub(super) const fn kind_mode(kind: InodeKind, mode: u32) -> u32 {
    let kind = match kind {
        InodeKind::Directory => DIRECTORY,
        InodeKind::File => REGULAR,
        InodeKind::Symlink if mode & SPECIAL_MASK == 0 => SYMLINK,
        InodeKind::Symlink => 0, // a special file
    };
    kind | mode
}

/// The digest of a file with this content, or of a symlink with this target.
pub fn hash_bytes(bytes: &[u8]) -> MerkleDigest {
    MerkleDigest(blake3::hash(bytes).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of the page, which another implementation of BLAKE3 has computed.
    #[test]
    fn digest_of_the_documented_tree_is_pinned() {
        let page = include_str!("../../../../docs/design/digest.md");
        let mut top = DirectoryHasher::new();
        top.add_entry(b"a.txt", 0o100_644, hash_bytes(b"hello\n"));
        top.add_entry(b"a", 0o040_755, DirectoryHasher::new().finish());
        top.add_entry(b"link", 0o120_755, hash_bytes(b"a.txt"));
        let digest = top.finish().to_string();
        assert!(page.contains(&digest), "{digest}");
    }
}
