//! Files as sequences of content pieces.

use eggs_proto::Checksum;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Piece {
    /// Bytes.
    Bytes(Vec<u8>),
    Zeros(u64),
    /// Bytes in blocks. The model keeps only their checksums.
    Blocks {
        /// Size in bytes.
        size: u64,
        /// The number of bytes in the blocks before these.
        skipped: u64,
        /// Checksums of all blocks, in order.
        checksums: Vec<Checksum>,
    },
}

/// A file or symlink.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum File {
    /// Being written, without a name.
    Transient {
        content: Vec<Piece>,
        /// Offset of the first piece whose blocks may not be written yet.
        unproved: Option<u64>,
    },
    Published(Vec<Piece>),
    Symlink(Vec<u8>),
}

impl Piece {
    /// Size in bytes.
    pub fn size(&self) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::Zeros(size) | Self::Blocks { size, .. } => *size,
        }
    }
}

impl File {
    /// Size of the file, or of the symlink's target.
    pub fn size(&self) -> u64 {
        match self {
            Self::Transient { content, .. } | Self::Published(content) => {
                content.iter().map(Piece::size).sum()
            }
            Self::Symlink(target) => target.len() as u64,
        }
    }
}
