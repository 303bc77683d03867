//! Changes of the content of published files.

use std::collections::BTreeSet;
use std::ops::Range;

use eggs_proto::{Checksum, InodeId, InvalidArgument, PAGE_BYTES, Refusal, TAIL_BYTES_MAX};

use crate::{Entry, File, Mode, Model, ModelVersion, Piece};

impl Model {
    pub fn content(&self, file: InodeId) -> Result<Vec<Piece>, Refusal> {
        match self.files.get(&file) {
            Some(File::Published(content)) => Ok(content.clone()),
            Some(File::Symlink(_)) => Err(Refusal::Invalid(InvalidArgument::Kind)),
            Some(File::Transient { .. }) | None => Err(Refusal::NotFound),
        }
    }

    /// Appends bytes that are kept in the metadata, together with the rest of the last page.
    pub fn append_bytes(&mut self, file: InodeId, bytes: &[u8]) -> Result<(), Refusal> {
        let content = self.content(file)?;
        let size = size_of_all(&content);
        let (mut content, last_page) = split(content, size - size % PAGE_BYTES as u64);
        let mut tail = Vec::new();
        for piece in last_page {
            match piece {
                Piece::Bytes(bytes) => tail.extend(bytes),
                Piece::Zeros(size) => tail.extend((0..size).map(|_| 0)),
                Piece::Blocks { .. } => return Err(Refusal::Unsupported),
            }
        }
        content.push(Piece::Bytes([&tail, bytes].concat()));
        let inline = content.iter().rev();
        let inline = inline.take_while(|piece| matches!(piece, Piece::Bytes(_)));
        if inline.map(Piece::size).sum::<u64>() > TAIL_BYTES_MAX as u64 {
            return Err(Refusal::Unsupported);
        }
        self.files.insert(file, File::Published(content));
        self.clear_set_ids(file);
        Ok(())
    }

    /// Puts the content of a transient file in place of all bytes from `start` on.
    pub fn extend(&mut self, file: InodeId, start: u64, new: InodeId) -> Result<(), Refusal> {
        let (mut content, end) = split(self.content(file)?, start);
        let tail = self.transient(new)?.0.clone();
        if size_of_all(&tail) < size_of_all(&end) {
            return Err(Refusal::Invalid(InvalidArgument::Range));
        }
        self.abort(new)?;
        content.extend(tail);
        self.files.insert(file, File::Published(content));
        self.clear_set_ids(file);
        Ok(())
    }

    /// Gives a file the content of a transient one. Returns the old content.
    pub fn replace(&mut self, file: InodeId, new: InodeId) -> Result<Vec<Piece>, Refusal> {
        let old = self.content(file)?;
        let content = self.transient(new)?.0.clone();
        self.abort(new)?;
        self.files.insert(file, File::Published(content));
        Ok(old)
    }

    /// Cuts a file behind `kept` bytes, fills it with zeros up to `size`, and writes `new` over
    /// these ranges. Returns the old content.
    pub fn edit(
        &mut self,
        file: InodeId,
        (kept, size): (u64, u64),
        ranges: &[Range<u64>],
        mut new: Vec<Piece>,
    ) -> Result<Vec<Piece>, Refusal> {
        let old = self.content(file)?;
        let mut content = split(old.clone(), kept).0;
        content.extend((kept < size).then(|| Piece::Zeros(size - kept)));
        for range in ranges {
            let written;
            (written, new) = split(new, range.end - range.start);
            let (front, back) = split(content, range.end);
            content = [split(front, range.start).0, written, back].concat();
        }
        self.files.insert(file, File::Published(content));
        Ok(old)
    }

    /// New content clears the set-user-id bit, and the set-group-id bit if the group may execute.
    /// An old version keeps them, so this follows [`Model::kept`].
    pub fn clear_set_ids(&mut self, file: InodeId) {
        if let Some(Mode { mode, .. }) = self.modes.get_mut(&file) {
            *mode &= if *mode & 0o010 == 0 { !0o4000 } else { !0o6000 };
        }
    }

    /// The directories with a name of a file, or with an old version that owns it.
    pub fn holders(&self, file: InodeId) -> BTreeSet<InodeId> {
        let all = self.directories.iter();
        all.filter(|(_, directory)| {
            directory.entries.values().any(|inode| *inode == file)
                || directory
                    .old
                    .iter()
                    .any(|old| old.owned && old.inode == file)
        })
        .map(|(dir, _)| *dir)
        .collect()
    }

    /// Gives a piece of a file of `dir` other blocks. `sharers` are all files with this piece, and
    /// its offset in each. Those that belong to another directory keep the old blocks.
    pub fn convert(
        &mut self,
        dir: InodeId,
        file: InodeId,
        sharers: &[(InodeId, u64)],
        new: &[Checksum],
    ) {
        for (sharer, offset) in sharers {
            let follows = *sharer == file || self.holders(*sharer) == BTreeSet::from([dir]);
            let (true, Ok(content)) = (follows, self.content(*sharer)) else {
                continue;
            };
            let (front, mut back) = split(content, *offset);
            if let Some(Piece::Blocks { checksums, .. }) = back.first_mut() {
                *checksums = new.to_vec();
            }
            self.files
                .insert(*sharer, File::Published([front, back].concat()));
        }
    }

    /// Returns true if this content becomes an old version in the directory.
    pub fn keeps(&mut self, dir: InodeId, content: &[Piece]) -> bool {
        !content.is_empty() && self.attached(dir).is_ok()
    }

    /// Adds an old version with the attributes of `file`, which may be a draft with the same inode.
    pub fn kept(&mut self, at: &Entry, file: InodeId, inode: InodeId, content: Vec<Piece>) {
        self.free_reserved(inode);
        self.files.insert(inode, File::Published(content));
        self.modes
            .extend(self.modes.get(&file).map(|mode| (inode, *mode)));
        self.xattrs
            .extend(self.xattrs.get(&file).map(|all| (inode, all.clone())));
        if let Some(directory) = self.directories.get_mut(&at.dir) {
            let shown = file != inode && directory.entries.get(&at.name) == Some(&file);
            let old = ModelVersion::new(&at.name, inode);
            directory.old.push(ModelVersion { shown, ..old });
        }
    }
}

fn size_of_all(pieces: &[Piece]) -> u64 {
    pieces.iter().map(Piece::size).sum()
}

/// The pieces before a byte, and those from it on.
fn split(pieces: Vec<Piece>, mut at: u64) -> (Vec<Piece>, Vec<Piece>) {
    let (mut front, mut back) = (Vec::new(), Vec::new());
    for piece in pieces {
        let before = at.min(piece.size());
        at -= before;
        front.extend(part(&piece, 0, before));
        back.extend(part(&piece, before, piece.size() - before));
    }
    (front, back)
}

fn part(piece: &Piece, skipped: u64, size: u64) -> Option<Piece> {
    (size > 0).then(|| match piece {
        Piece::Bytes(bytes) => {
            let rest = bytes.iter().skip(skipped as usize);
            Piece::Bytes(rest.take(size as usize).copied().collect())
        }
        Piece::Zeros(_) => Piece::Zeros(size),
        Piece::Blocks {
            checksums,
            skipped: before,
            ..
        } => Piece::Blocks {
            size,
            skipped: before + skipped,
            checksums: checksums.clone(),
        },
    })
}
