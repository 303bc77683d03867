//! Transient files.

use super::{NEW, Outcome, Run, SCHEME, missing_file};
use crate::cluster::proof_of;
use crate::compare::stat;
use eggs_model::{Entry, File, Piece, Target};
use eggs_proto::shard::{
    AbortTransient, AddExtent, AddHole, AddInline, CertifyExtent, CreateTransient,
    CreateWithExtent, DestroyTransient, ExtentProofs, JobProgress, KeepAlive, LastContent,
    NewExtent, NewTransient, Publish, PublishTarget, Replace, ReplaceBlocks, ReserveName,
    ShardChange as C, ShardReply, ShareExtents, StartedFile,
};
use eggs_proto::{Checksum, ExtentLayout, InodeId, StorageClass};

/// The target of a transient file.
#[derive(Clone, Copy, Debug)]
pub enum Becomes {
    File(Replace),
    /// The next version of the current file, or of another inode.
    Version {
        right: bool,
    },
}

impl Run {
    pub(super) fn start(&mut self, dir: InodeId) -> (Outcome, Outcome) {
        let expected = self.model.may_start(dir);
        let real = self.cluster.change(CreateTransient {
            dir,
            attributes: NEW,
            note: String::new(),
        });
        let real = real.map(|reply| match reply {
            ShardReply::Transient(NewTransient { file, cookie }) => {
                self.model.started(file);
                self.cookies.insert(file, cookie);
            }
            other => panic!("{other:?}"),
        });
        (real, expected)
    }

    pub(super) fn start_with_extent(&mut self, dir: InodeId, kind: u8) -> (Outcome, Outcome) {
        let size = u64::from(kind) * 100 + 1;
        let checksums: Vec<_> = (0..4).map(|n| Checksum(size + n)).collect();
        let expected = self.model.may_start(dir);
        let real = self.cluster.change(CreateWithExtent {
            dir,
            attributes: NEW,
            note: String::new(),
            extent: NewExtent {
                size,
                placement: StorageClass::Hdd.into(),
                layout: ExtentLayout::for_size(size, SCHEME, 4096),
                checksums: checksums.clone(),
                exclude: Vec::new(),
            },
        });
        let real = real.map(|reply| match reply {
            ShardReply::Started(StartedFile {
                file,
                cookie,
                blocks,
            }) => {
                self.model.started(file);
                let piece = Piece::Blocks {
                    size,
                    skipped: 0,
                    checksums,
                };
                self.model.append(file, piece).unwrap();
                self.cookies.insert(file, cookie);
                self.placed
                    .extend(blocks.iter().map(|block| block.facts.block));
                self.unproved.insert((file, 0), blocks);
            }
            other => panic!("{other:?}"),
        });
        (real, expected)
    }

    /// Shows the proofs of all pending extents and publishes, in one request.
    pub(super) fn prove_and_publish(
        &mut self,
        file: NewTransient,
        at: Entry,
        becomes: Becomes,
    ) -> (Outcome, Outcome) {
        let range = (file.file, 0)..=(file.file, u64::MAX);
        if self.unproved.range(range.clone()).count() > eggs_proto::CERTIFY_EXTENTS_MAX {
            return self.prove(file); // more than one request may show
        }
        let of = |right| {
            if right {
                self.stands_for(&at)
            } else {
                InodeId::ROOT
            }
        };
        let target = match becomes {
            Becomes::File(replace) => Target::Name(at, replace),
            Becomes::Version { right } => Target::Version(at.clone(), of(right)),
        };
        let pending = self.unproved.range(range);
        let certify = pending.map(|((_, offset), blocks)| ExtentProofs {
            offset: *offset,
            proofs: blocks.iter().map(|block| Some(proof_of(block))).collect(),
        });
        let certify = certify.collect();
        let expected = self.model.publish(file.file, true, &target).map(drop);
        let real = self.publish(file, certify, target);
        if real.is_ok() {
            self.unproved.retain(|at, _| at.0 != file.file);
        }
        (real, expected)
    }

    fn publish(
        &mut self,
        NewTransient { file, cookie }: NewTransient,
        certify: Vec<ExtentProofs>,
        target: Target,
    ) -> Outcome {
        let target = match target {
            Target::Name(Entry { dir, name }, replace) => {
                PublishTarget::Name { dir, name, replace }
            }
            Target::Version(Entry { dir, name }, of) => PublishTarget::Version {
                dir,
                name,
                of,
                content: None,
            },
        };
        self.change(C::Publish(Publish {
            file,
            cookie,
            content: LastContent::Proofs(certify),
            target,
            attributes: NEW,
            ctime: None,
            quota: eggs_proto::QuotaRule::Strict,
        }))
    }

    pub(super) fn reserve_name(
        &mut self,
        NewTransient { file, cookie }: NewTransient,
        at: Entry,
    ) -> (Outcome, Outcome) {
        let expected = self.model.reserve_name(file, &at);
        let real = self.change(ReserveName {
            file,
            cookie,
            dir: at.dir,
            name: at.name,
        });
        (real, expected)
    }

    pub(super) fn append(
        &mut self,
        NewTransient { file, cookie }: NewTransient,
        kind: u8,
    ) -> (Outcome, Outcome) {
        let offset = self.model.files.get(&file).map_or(0, File::size);
        let bytes = u64::from(kind) * 100;
        let (piece, change) = match kind % 3 {
            0 => {
                let content = vec![kind; bytes as usize % 16384];
                let piece = Piece::Bytes(content.clone());
                let change = C::AddInline(AddInline {
                    file,
                    cookie,
                    offset,
                    content,
                });
                (piece, change)
            }
            1 => {
                let size = bytes;
                let change = C::AddHole(AddHole {
                    file,
                    cookie,
                    offset,
                    size,
                });
                (Piece::Zeros(size), change)
            }
            _ => {
                let checksums: Vec<_> = (0..4).map(|n| Checksum(bytes + n)).collect();
                let change = C::AddExtent(AddExtent {
                    file,
                    cookie,
                    offset,
                    extent: NewExtent {
                        size: bytes,
                        placement: StorageClass::Hdd.into(),
                        layout: ExtentLayout::for_size(bytes, SCHEME, 4096),
                        checksums: checksums.clone(),
                        exclude: Vec::new(),
                    },
                    certify: None,
                });
                let size = bytes;
                (
                    Piece::Blocks {
                        size,
                        skipped: 0,
                        checksums,
                    },
                    change,
                )
            }
        };
        let expected = self.model.append(file, piece);
        let real = self.cluster.change(change).map(|reply| {
            if let ShardReply::Placed(blocks) = reply {
                self.placed
                    .extend(blocks.iter().map(|block| block.facts.block));
                self.unproved.insert((file, offset), blocks);
            }
        });
        (real, expected)
    }

    /// Appends the extents of one of the published files that have blocks.
    pub(super) fn share(
        &mut self,
        NewTransient { file, cookie }: NewTransient,
        from: usize,
    ) -> (Outcome, Outcome) {
        let has_blocks = |file: &File| match file {
            File::Published(content) => {
                let mut pieces = content.iter();
                pieces.any(|piece| matches!(piece, Piece::Blocks { .. }))
            }
            File::Transient { .. } | File::Symlink(_) => false,
        };
        let stored = self.model.files.iter();
        let stored = stored.filter(|(_, file)| has_blocks(file));
        let stored: Vec<InodeId> = stored.map(|(inode, _)| *inode).collect();
        let from = stored.get(from % stored.len().max(1));
        let from = from.copied().unwrap_or_else(missing_file);
        let offset = self.model.files.get(&file).map_or(0, File::size);
        let expected = self.model.share(file, from);
        let real = self.change(C::ShareExtents(ShareExtents {
            file,
            cookie,
            offset,
            from,
            version: stat(&self.cluster, from).map_or(from, |stat| stat.version),
            from_cookie: None,
            start: 0,
            end: u64::MAX,
        }));
        (real, expected)
    }

    /// Writes the blocks of a file, replacing one first, and certifies its extents; one in three
    /// lacks a block.
    pub(super) fn prove(
        &mut self,
        NewTransient { file, cookie }: NewTransient,
    ) -> (Outcome, Outcome) {
        let expected = self.model.prove(file);
        let range = (file, 0)..=(file, u64::MAX);
        let pending: Vec<_> = self.unproved.range(range).map(|(at, _)| at.1).collect();
        let mut real = self.change(KeepAlive { file, cookie });
        for offset in pending {
            let mut blocks = self.unproved.remove(&(file, offset)).unwrap();
            let replaced = self.cluster.change(ReplaceBlocks {
                file,
                cookie,
                offset,
                indexes: vec![1],
                exclude: Vec::new(),
            });
            if let Ok(ShardReply::Placed(new)) = &replaced {
                self.placed.insert(new[0].facts.block);
                blocks[1] = new[0];
            }
            let mut proofs: Vec<_> = blocks.iter().map(|block| Some(proof_of(block))).collect();
            if offset % 3 == 0 {
                proofs[2] = None;
            }
            let certified = self.change(CertifyExtent {
                file,
                cookie,
                offset,
                proofs,
            });
            real = real.and(replaced.map(|_| ())).and(certified);
        }
        (real, expected)
    }

    pub(super) fn abort(
        &mut self,
        NewTransient { file, cookie }: NewTransient,
    ) -> (Outcome, Outcome) {
        let expected = self.model.abort(file);
        let real = self.change(AbortTransient { file, cookie });
        if real.is_ok() {
            self.unproved.retain(|at, _| at.0 != file);
            self.destroy(file);
        }
        (real, expected)
    }

    pub(super) fn destroy(&mut self, file: InodeId) {
        loop {
            match self.cluster.change(DestroyTransient { file }) {
                Ok(ShardReply::Progress(JobProgress { finished: true })) => return,
                Ok(ShardReply::Progress(JobProgress { finished: false })) => {}
                other => panic!("{other:?}"),
            }
        }
    }

    pub(super) fn publish_name(
        &mut self,
        file: NewTransient,
        at: Entry,
        replace: Replace,
    ) -> (Outcome, Outcome) {
        let target = Target::Name(at, replace);
        let expected = self.model.publish(file.file, false, &target).map(drop);
        let real = self.publish(file, Vec::new(), target);
        (real, expected)
    }
}
