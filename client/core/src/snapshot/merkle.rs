//! The form of digests, as `docs/design/digest.md` defines it. It uses
//! [BLAKE3](https://github.com/BLAKE3-team/BLAKE3-specs).

use eggs_proto::snapshot::{DigestDetail, HashedPrefix, MerkleDigest, TreeFingerprint};
use eggs_proto::{Attributes, FileTime, InodeKind, MODE_MASK, SPECIAL_MASK, Xattr};

/// A larger file is hashed in chunks of this size, in bytes.
pub const CHUNK_BYTES: u64 = 4 << 20;
const CHAIN_CONTEXT: &str = "EggsFS 2027-01-01 chunk chain";
const FILE_CONTEXT: &str = "EggsFS 2027-01-01 large file";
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
        let entry = self.0.update(&portable_mode(st_mode).to_be_bytes());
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
    kind | mode & (SPECIAL_MASK | MODE_MASK)
}

/// The digest of a file of one chunk with this content, or of a symlink with this target.
pub fn hash_bytes(bytes: &[u8]) -> MerkleDigest {
    MerkleDigest(blake3::hash(bytes).into())
}

/// Most systems cannot change the mode of a symlink, and they disagree about its value.
const fn portable_mode(st_mode: u32) -> u32 {
    if st_mode & SPECIAL_MASK == SYMLINK {
        return SYMLINK | 0o777;
    }
    st_mode & (SPECIAL_MASK | MODE_MASK)
}

/// Returns true if all bytes are zero.
pub fn is_zero(bytes: &[u8]) -> bool {
    static ZEROS: [u8; 4096] = [0; 4096];
    bytes.chunks(ZEROS.len()).all(|it| it == &ZEROS[..it.len()])
}

/// Computes the digest of a file from its chunks. Chunks of zeros take no part, so a hole costs
/// no time.
#[derive(Clone, Copy, Debug)]
pub struct ContentHasher {
    size: u64,
    prefix: HashedPrefix,
    /// The hash of the only chunk, or of a last one that is not whole.
    rest: Option<MerkleDigest>,
}

impl ContentHasher {
    /// Begins a file of `size` bytes, after the prefix in `known` if that fits.
    pub fn new(size: u64, known: DigestDetail) -> Self {
        let fits = |bytes| size > CHUNK_BYTES && bytes <= size && bytes % CHUNK_BYTES == 0;
        let prefix = match known {
            DigestDetail::Prefix(prefix) if fits(prefix.bytes) => prefix,
            DigestDetail::Prefix(_) | DigestDetail::None | DigestDetail::Tree(_) => HashedPrefix {
                bytes: 0,
                chain: MerkleDigest([0; 32]),
                head: 0,
            },
        };
        Self {
            size,
            prefix,
            rest: None,
        }
    }

    /// The offset of the first chunk that the caller has to add.
    pub const fn start(&self) -> u64 {
        self.prefix.bytes
    }

    /// Hashes one chunk. Returns `None` if it has only zeros.
    pub fn hash_chunk(bytes: &[u8]) -> Option<MerkleDigest> {
        (!is_zero(bytes)).then(|| hash_bytes(bytes))
    }

    /// Adds the next result of [`ContentHasher::hash_chunk`].
    pub fn add_chunk(&mut self, offset: u64, hash: Option<MerkleDigest>) {
        if self.size <= CHUNK_BYTES || self.size.saturating_sub(offset) < CHUNK_BYTES {
            self.rest = hash;
        } else if let Some(hash) = hash {
            self.prefix.chain = self.chain_chunk(offset, hash);
            if self.prefix.head == 0 {
                self.prefix.head = shorten_hash(self.prefix.chain.0);
            }
        }
    }

    fn chain_chunk(&self, offset: u64, hash: MerkleDigest) -> MerkleDigest {
        let link = [&self.prefix.chain.0[..], &offset.to_be_bytes(), &hash.0];
        MerkleDigest(blake3::derive_key(CHAIN_CONTEXT, &link.concat()))
    }

    /// Returns the digest, and where that of a longer file can resume.
    pub fn finish(self) -> (MerkleDigest, DigestDetail) {
        if self.size <= CHUNK_BYTES {
            let of_zeros = || hash_bytes(&vec![0; self.size as usize]);
            return (self.rest.unwrap_or_else(of_zeros), DigestDetail::None);
        }
        let bytes = self.size - self.size % CHUNK_BYTES;
        let chain = self
            .rest
            .map_or(self.prefix.chain, |it| self.chain_chunk(bytes, it));
        let whole = [&chain.0[..], &self.size.to_be_bytes()].concat();
        let prefix = HashedPrefix {
            bytes,
            ..self.prefix
        };
        (
            MerkleDigest(blake3::derive_key(FILE_CONTEXT, &whole)),
            DigestDetail::Prefix(prefix),
        )
    }
}

/// The result is never zero.
fn shorten_hash(hash: [u8; 32]) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|at| hash[at])) | 1
}

/// What the fingerprint of a directory covers of one entry.
#[derive(Clone, Copy, Debug)]
pub struct HashedEntry<'a> {
    /// Its name.
    pub name: &'a [u8],
    /// Its mode with the file type, its owner and its group.
    pub ownership: [u32; 3],
    /// Its modification time.
    pub mtime: FileTime,
    /// Its extended attributes, in the order of their names.
    pub xattrs: &'a [Xattr],
    /// The number of its inode, if that is a file with several names.
    pub link: Option<u64>,
    /// Its digest.
    pub digest: MerkleDigest,
    /// Has the fingerprint of a subdirectory.
    pub detail: DigestDetail,
}

/// Computes the digest and the fingerprint of a directory.
#[derive(Debug, Default)]
pub struct FingerprintHasher {
    digest: DirectoryHasher,
    entries: blake3::Hasher,
    links: blake3::Hasher,
}

impl FingerprintHasher {
    /// Adds the next entry, in the order of [`DirectoryHasher::add_entry`].
    pub fn add_entry(&mut self, entry: HashedEntry<'_>) {
        let [mode, uid, gid] = entry.ownership;
        self.digest.add_entry(entry.name, mode, entry.digest);
        let (below, link) = match entry.detail {
            DigestDetail::Tree(tree) => (Some(tree.entries), tree.links),
            DigestDetail::None | DigestDetail::Prefix(_) => (None, entry.link.unwrap_or(0)),
        };
        self.entries.update(&eggs_proto::encode(&(
            uid,
            gid,
            entry.mtime,
            entry.xattrs,
            below,
        )));
        if link != 0 {
            self.links.update(&eggs_proto::encode(&(entry.name, link)));
        }
    }

    /// Returns both.
    pub fn finish(mut self) -> (MerkleDigest, DigestDetail) {
        let digest = self.digest.finish();
        let fingerprint = TreeFingerprint {
            entries: self.entries.update(&digest.0).finalize().into(),
            links: match self.links.count() {
                0 => 0,
                _ => shorten_hash(self.links.finalize().into()),
            },
        };
        (digest, DigestDetail::Tree(fingerprint))
    }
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

        let (mut large, mut first) = (
            ContentHasher::new((8 << 20) + 6, DigestDetail::None),
            b"hello\n".to_vec(),
        );
        first.resize(4 << 20, 0);
        large.add_chunk(0, ContentHasher::hash_chunk(&first));
        large.add_chunk(8 << 20, ContentHasher::hash_chunk(b"world\n"));
        let digest = large.finish().0.to_string();
        assert!(page.contains(&digest), "{digest}");
    }
}
