//! Writing files: as `client/core` does, and as somebody does who makes mistakes, stops in the
//! middle, or cheats.

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    AbortTransient, AddExtent, AddHole, AddInline, CertifyExtent, CreateTransient,
    CreateWithExtent, ExtentProofs, KeepAlive, LastContent, NewContent, NewTransient, PlacedBlock,
    Publish, PublishTarget, Replace, ReplaceBlocks, RestartExtent, ShardChange as C, ShardReply,
    ShareExtents, SharedExtents, StartedFile,
};
use eggs_proto::{ContentStamp, Cookie, InodeId, MacTag, PolicySet, Refusal, Scheme, ShardId};

use super::{ATTRIBUTES, Act};
use crate::client::{Failure, Outcome};
use crate::cluster::ClusterShape;
use crate::random::Random;

/// A file being written.
struct Writing {
    file: InodeId,
    cookie: Cookie,
    /// How it is to be written.
    policies: PolicySet,
}

/// What it holds so far.
#[derive(Default)]
struct Filled {
    end: u64,
    /// The last extent, if it is in blocks and not certified, with the proofs there are.
    last: Option<(u64, Proofs)>,
}

/// Proofs of the blocks of one extent.
type Proofs = Vec<Option<MacTag>>;

impl Act {
    async fn change_file(&self, writing: &Writing, change: impl Into<C>) -> Outcome<ShardReply> {
        // Each change of a writer has its own deadline.
        let deadline_us = self.client.deadline(super::TIMEOUT_S);
        let shard = writing.file.shard();
        self.client.change(shard, change, deadline_us).await
    }

    /// Writes a file, and sometimes one of its blocks once more when it may be garbage by now.
    pub(super) async fn write_file(&self, random: &mut Random) -> Outcome<()> {
        let written = self.write_whole_file(random).await;
        let placed = self.placed.borrow().clone();
        if random.permille(200)
            && let Some(block) = random.pick(&placed)
        {
            let late_us = random.between(1_000_000, 120_000_000);
            self.client.sim.sleep_us(late_us).await;
            let _ = self.client.write_block(&block).await; // whatever comes of it
        }
        written
    }

    async fn write_whole_file(&self, random: &mut Random) -> Outcome<()> {
        let entry = self.any_entry(random);
        let (writing, mut filled) = self.start(&entry, entry.dir.shard(), random).await?;
        let mut written = self.fill(&writing, &mut filled, random).await;
        let (file, cookie) = (writing.file, writing.cookie);
        match random.below(12) {
            0 => return written, // the writer is gone: the file expires
            1 => {
                self.change_file(&writing, AbortTransient { file, cookie })
                    .await?;
                return written;
            }
            2 => self.dawdle(&writing, random).await?,
            _ => {}
        }
        let cookie = if random.permille(20) {
            Cookie(7)
        } else {
            cookie
        };
        let replace = if random.permille(300) {
            Replace::Never
        } else {
            Replace::Files
        };
        let publish = |certify: Vec<ExtentProofs>, target| {
            C::Publish(Publish {
                file,
                cookie,
                content: LastContent::Proofs(certify),
                target,
                attributes: ATTRIBUTES,
                ctime: None,
                quota: eggs_proto::QuotaRule::Strict,
            })
        };
        let target = self.target(entry, replace, random);
        if written.is_ok() && random.permille(500) {
            let certify = filled.last.into_iter();
            let certify = certify.map(|(offset, proofs)| ExtentProofs { offset, proofs });
            let publish = publish(certify.collect(), target);
            self.change_file(&writing, publish).await?;
            return Ok(());
        }
        if let (Ok(()), Some((at, proofs))) = (&written, filled.last.take()) {
            written = self.certify(&writing, at, proofs).await;
        }
        if written.is_err() && random.permille(700) {
            return written;
        }
        self.change_file(&writing, publish(Vec::new(), target))
            .await?;
        Ok(())
    }

    /// Writes a transient file on a shard, for a commit or a draft.
    pub(super) async fn new_content(
        &self,
        entry: &EntryName,
        shard: ShardId,
        random: &mut Random,
    ) -> Outcome<NewContent> {
        let (writing, mut filled) = self.start(entry, shard, random).await?;
        let last = if filled.end == 0 && random.permille(600) {
            let longest = if random.permille(300) { 4096 } else { 20 };
            LastContent::Inline(vec![b'z'; random.below(longest) as usize])
        } else {
            if filled.end == 0 || random.permille(300) {
                self.fill(&writing, &mut filled, random).await?;
            }
            let certify = filled.last.into_iter();
            let certify = certify.map(|(offset, proofs)| ExtentProofs { offset, proofs });
            LastContent::Proofs(certify.collect())
        };
        let (file, cookie) = (writing.file, writing.cookie);
        Ok(NewContent { file, cookie, last })
    }

    /// Writes a transient file with one certified extent in blocks.
    pub(super) async fn store_extent(
        &self,
        entry: &EntryName,
        shard: ShardId,
        size: u64,
        random: &mut Random,
    ) -> Outcome<(InodeId, Cookie)> {
        let (writing, filled) = self.start_with(entry, shard, size, random).await?;
        let (offset, proofs) = filled.last.ok_or(Failure::TooLate)?;
        self.certify(&writing, offset, proofs).await?;
        Ok((writing.file, writing.cookie))
    }

    /// What a file becomes: mostly one of its own, else the next version of what has the name at
    /// that moment.
    fn target(&self, entry: EntryName, replace: Replace, random: &mut Random) -> PublishTarget {
        let known = self.client.sim.with(|world| world.oracle.names.get(&entry));
        let EntryName { dir, name } = entry;
        match known.filter(|_| random.permille(300)) {
            Some(of) => PublishTarget::Version {
                dir,
                name,
                of,
                content: (random.permille(200)).then_some(ContentStamp {
                    version: of,
                    size: 0,
                }),
            },
            None => PublishTarget::Name { dir, name, replace },
        }
    }

    /// Starts a file, sometimes with its first extent.
    async fn start(
        &self,
        entry: &EntryName,
        shard: ShardId,
        random: &mut Random,
    ) -> Outcome<(Writing, Filled)> {
        let first = random.permille(400);
        let size = if first { random.between(1, 20_000) } else { 0 };
        self.start_with(entry, shard, size, random).await
    }

    /// Starts a file with a first extent of this size, unless that is 0.
    async fn start_with(
        &self,
        entry: &EntryName,
        shard: ShardId,
        size: u64,
        random: &mut Random,
    ) -> Outcome<(Writing, Filled)> {
        let (dir, note) = (entry.dir, entry.name.to_string());
        let attributes = ATTRIBUTES;
        let policies = self.effective(dir);
        let extent = self.new_extent(&policies, size, random);
        let scheme = extent.layout.scheme;
        let start = if size > 0 {
            C::CreateWithExtent(CreateWithExtent {
                dir,
                attributes,
                note,
                extent,
            })
        } else {
            C::CreateTransient(CreateTransient {
                dir,
                attributes,
                note,
            })
        };
        let deadline_us = self.client.deadline(super::TIMEOUT_S);
        match self.client.change(shard, start, deadline_us).await? {
            ShardReply::Transient(NewTransient { file, cookie }) => {
                let writing = Writing {
                    file,
                    cookie,
                    policies,
                };
                Ok((writing, Filled::default()))
            }
            ShardReply::Started(StartedFile {
                file,
                cookie,
                blocks,
            }) => {
                let writing = Writing {
                    file,
                    cookie,
                    policies,
                };
                let proofs = self.write_blocks(&writing, 0, scheme, blocks, random).await;
                let filled = Filled {
                    end: size,
                    last: Some((0, proofs)),
                };
                Ok((writing, filled))
            }
            _ => Err(Failure::TooLate),
        }
    }

    /// Waits about as long as the file may live, sometimes with a sign of life in between.
    async fn dawdle(&self, writing: &Writing, random: &mut Random) -> Outcome<()> {
        let (file, cookie) = (writing.file, writing.cookie);
        let long_us = random.between(590_000_000, 603_000_000);
        if random.permille(500) {
            self.client.sim.sleep_us(long_us / 2).await;
            self.change_file(writing, KeepAlive { file, cookie })
                .await?;
        }
        self.client.sim.sleep_us(long_us).await;
        Ok(())
    }

    async fn fill(
        &self,
        writing: &Writing,
        filled: &mut Filled,
        random: &mut Random,
    ) -> Outcome<()> {
        let (file, cookie) = (writing.file, writing.cookie);
        for _ in 0..random.between(1, 4) {
            let offset = filled.end;
            if random.permille(15) {
                self.dawdle(writing, random).await?;
            }
            if random.permille(100) {
                filled.end += self.share(writing, offset, random).await?;
                continue;
            }
            let size = random.between(1, 20_000);
            if random.permille(50) {
                let add = AddHole {
                    file,
                    cookie,
                    offset,
                    size,
                };
                self.change_file(writing, add).await?;
                filled.end += size;
                continue;
            }
            let inline = u64::from(writing.policies.inline.inline_bytes_max);
            if size <= inline || random.permille(150) {
                let size = size.min(inline.max(50));
                let content = vec![b'y'; size as usize];
                let add = AddInline {
                    file,
                    cookie,
                    offset,
                    content,
                };
                self.change_file(writing, add).await?;
                filled.end += size;
                continue;
            }
            let certify = filled.last.take_if(|_| random.permille(600));
            if let Some((at, proofs)) = filled.last.take() {
                self.certify(writing, at, proofs).await?;
            }
            let extent = self.new_extent(&writing.policies, size, random);
            let scheme = extent.layout.scheme;
            let add = AddExtent {
                file,
                cookie,
                offset,
                extent,
                certify,
            };
            let mut proofs = self
                .place_and_write(writing, offset, scheme, add, random)
                .await?;
            let may_restart = self
                .client
                .sim
                .with(|it| it.shape != ClusterShape::FirstLevel);
            if may_restart && random.permille(if proofs.contains(&None) { 300 } else { 30 }) {
                let extent = self.new_extent(&writing.policies, size, random);
                let scheme = extent.layout.scheme;
                let restart = RestartExtent {
                    file,
                    cookie,
                    offset,
                    extent,
                };
                proofs = self
                    .place_and_write(writing, offset, scheme, restart, random)
                    .await?;
            }
            filled.last = Some((offset, proofs));
            filled.end += size;
        }
        Ok(())
    }

    /// Takes extents of a file that has a name, as the next version of a file does. Returns their
    /// size.
    async fn share(&self, writing: &Writing, offset: u64, random: &mut Random) -> Outcome<u64> {
        let shard = writing.file.shard();
        let stored: Vec<(InodeId, Vec<u64>)> = self.client.sim.with(|world| {
            let oracle = &world.oracle;
            let here = oracle.names.all().map(|(inode, _)| inode);
            let here = here.filter(|inode| inode.shard() == shard);
            let borders = here.filter_map(|inode| {
                let parts = oracle
                    .contents
                    .get(&inode)
                    .filter(|parts| !parts.is_empty())?;
                let mut end = 0;
                let borders = parts.iter().map(|part| {
                    end += part.size();
                    end - part.size()
                });
                Some((inode, borders.collect()))
            });
            borders.collect()
        });
        let Some((from, borders)) = random.pick(&stored) else {
            return Ok(0);
        };
        let start = random.pick(&borders).unwrap_or(0) + u64::from(random.permille(50));
        let end = if random.permille(200) {
            start + 4096 * random.between(0, 3)
        } else {
            u64::MAX
        };
        let request = ShareExtents {
            file: writing.file,
            cookie: writing.cookie,
            offset,
            from,
            version: self.client.sim.with(|world| world.stamp(from).version),
            from_cookie: None,
            start,
            end,
        };
        match self.change_file(writing, C::ShareExtents(request)).await {
            Ok(ShardReply::Shared(SharedExtents { end })) => Ok(end - start),
            Ok(_) => Err(Failure::TooLate),
            Err(Failure::Refused(
                Refusal::Unsupported | Refusal::Changed | Refusal::NotFound | Refusal::Invalid(_),
            )) => Ok(0),
            Err(error) => Err(error),
        }
    }

    async fn certify(&self, writing: &Writing, offset: u64, proofs: Proofs) -> Outcome<()> {
        let change = CertifyExtent {
            file: writing.file,
            cookie: writing.cookie,
            offset,
            proofs,
        };
        self.change_file(writing, change).await?;
        Ok(())
    }

    /// Asks for the disks of an extent, and writes its blocks.
    async fn place_and_write(
        &self,
        writing: &Writing,
        offset: u64,
        scheme: Scheme,
        request: impl Into<C>,
        random: &mut Random,
    ) -> Outcome<Proofs> {
        let ShardReply::Placed(placed) = self.change_file(writing, request).await? else {
            return Err(Failure::TooLate);
        };
        Ok(self
            .write_blocks(writing, offset, scheme, placed, random)
            .await)
    }

    /// Writes all blocks, each that cannot be written once more elsewhere, and gives the proofs
    /// there are.
    async fn write_blocks(
        &self,
        writing: &Writing,
        offset: u64,
        scheme: Scheme,
        placed: Vec<PlacedBlock>,
        random: &mut Random,
    ) -> Proofs {
        let mut proofs: Proofs = vec![None; scheme.blocks()];
        let mut failed = Vec::new();
        self.placed.borrow_mut().extend(placed.iter().copied());
        for block in placed {
            let index = usize::from(block.index);
            if random.permille(40) {
                // Not written at all; cheats show the proof of another block instead.
                let other = proofs.iter().flatten().next().copied();
                proofs[index] = other.filter(|_| random.permille(500));
                continue;
            }
            match self.client.write_block(&block).await {
                Ok(proof) => proofs[index] = Some(proof),
                Err(_) => failed.push(block),
            }
        }
        if failed.is_empty() || random.permille(300) {
            return proofs;
        }
        let replace = ReplaceBlocks {
            file: writing.file,
            cookie: writing.cookie,
            offset,
            indexes: failed.iter().map(|block| block.index).collect(),
            exclude: failed.iter().map(|block| block.facts.disk_id).collect(),
        };
        if let Ok(ShardReply::Placed(again)) = self.change_file(writing, replace).await {
            for block in again {
                if let Ok(proof) = self.client.write_block(&block).await {
                    proofs[usize::from(block.index)] = Some(proof);
                }
            }
        }
        proofs
    }
}
