//! Generates random changes, most of them senseless. The simple ones come from `chaos/generator`.

use eggs_generator::changes::{ShardView, draw_simple_change};
use eggs_generator::random::Random;
use eggs_generator::values;
use eggs_proto::cdc::EntryName;
use eggs_proto::fsck::{RecountFrom, ShardFix};
use eggs_proto::shard::{
    AbortForeign, AbortTransient, AddHole, AddInline, AddReference, AdvanceTime, AssignToHdd,
    BeginCollect, BeginRepair, CertifyExtent, CollectVersion, CreateTransient, CreateWithExtent,
    DestroyTransient, ErasedBlock, ExtentProofs, FinishRepair, GarbageErased, InodePage, KeepAlive,
    LastContent, NewTransient, Publish, PublishTarget, RemoveDirectory, RepairTarget, Replace,
    ReplaceBlocks, ReportTrees, ReserveFiles, ReserveName, RestartExtent, SettleTrees,
    ShardChange as C, ShardQuery, ShardReply, ShareExtents, TransientPage, UndeleteFile,
    VersionKey, VisitFiles, VisitTransients,
};
use eggs_proto::tree::{TreeReport, TreeSums, TreeTotals};
use eggs_proto::{
    BlockFacts, BlockId, Checksum, Cookie, DiskId, ExtentBlock, ExtentBody, FileTime, InodeId,
    InodeKind, MacTag, Name, NameHash, NewAttributes, ShardId, StorageClass, Time, TransactionId,
    XattrName,
};

use crate::testing::{Bench, NEW, extent_request, key_of, new_extent};
use crate::{
    CheckedProof, ChosenDisks, FirstDisks, LeaderDecision, ProofVerdict, RepairDisks,
    ReplacementDisks,
};

/// Generates random changes with few names and inodes, so that many changes affect the same ones.
pub(super) struct ChangeGenerator {
    random: Random,
    /// Known transient files, and invented ones.
    pub(super) files: Vec<NewTransient>,
    versions: Vec<KnownVersion>,
    garbage: Vec<BlockFacts>,
}

impl ChangeGenerator {
    pub(super) fn new(seed: u64, bench: &Bench, files: &[NewTransient]) -> Self {
        let garbage = bench.garbage().iter().map(|block| block.facts).collect();
        Self {
            random: Random::new(seed),
            files: files.to_vec(),
            versions: list_versions(bench),
            garbage,
        }
    }

    pub(super) fn below(&mut self, end: u64) -> u64 {
        self.random.below(end)
    }

    pub(super) fn of<T: Clone>(&mut self, list: &[T]) -> Option<T> {
        self.random.pick(list)
    }

    pub(super) fn number(&mut self) -> u64 {
        values::number(&mut self.random)
    }

    pub(super) fn name(&mut self) -> Name {
        values::name(&mut self.random)
    }

    pub(super) fn xattr(&mut self) -> XattrName {
        values::xattr_name(&mut self.random)
    }

    pub(super) fn dir(&mut self) -> InodeId {
        any_directory(&mut self.random)
    }

    pub(super) fn inode(&mut self) -> InodeId {
        any_inode(&mut self.random)
    }

    pub(super) fn file(&mut self) -> NewTransient {
        let (file, cookie) = (self.inode(), Cookie(self.below(3)));
        let guess = NewTransient { file, cookie };
        let known = self.files.clone();
        let recent = known[known.len().saturating_sub(2)..].to_vec();
        if self.below(10) == 0 {
            guess
        } else {
            self.of(&recent).unwrap_or(guess)
        }
    }

    pub(super) fn transaction(&mut self) -> TransactionId {
        TransactionId(self.below(2))
    }

    pub(super) fn replace(&mut self) -> Replace {
        values::replace(&mut self.random)
    }

    pub(super) fn attributes(&mut self) -> NewAttributes {
        any_attributes(&mut self.random)
    }

    pub(super) fn content(&mut self) -> Vec<u8> {
        values::content(&mut self.random)
    }

    pub(super) fn version(&mut self) -> KnownVersion {
        any_version(&self.versions, &mut self.random)
    }

    /// Proofs for the blocks of an extent. Most are genuine.
    pub(super) fn proofs(
        &mut self,
        bench: &Bench,
        file: InodeId,
        offset: u64,
    ) -> Vec<Option<MacTag>> {
        let none = vec![None; self.below(8) as usize];
        let Ok(stat) = bench.stat(file) else {
            return none;
        };
        if stat.inode.kind() != InodeKind::File {
            return none;
        }
        let extents = bench.extents(file);
        let Some(extent) = extents.iter().find(|extent| extent.offset == offset) else {
            return none;
        };
        let eggs_proto::ExtentBody::Blocks { layout, blocks, .. } = &extent.body else {
            return none;
        };
        let mut proofs = Vec::new();
        for block in blocks {
            let facts = crate::state::block_facts(layout, block);
            let tag =
                key_of(block.disk_id).map(|key| key.sign(eggs_proto::Statement::Written, &facts));
            proofs.push(tag.filter(|_| self.below(20) > 0));
        }
        proofs
    }

    /// Some blocks of a file, mostly of one that has blocks.
    fn repair_target(&mut self, bench: &Bench) -> RepairTarget {
        let visit = ShardQuery::VisitFiles(VisitFiles {
            after: None,
            limit: 100,
        });
        let Ok(ShardReply::Inodes(InodePage { inodes, .. })) = bench.query(&visit) else {
            panic!("no files");
        };
        let visit = ShardQuery::VisitTransients(VisitTransients {
            after: None,
            limit: 100,
        });
        let Ok(ShardReply::Transients(TransientPage { transients, .. })) = bench.query(&visit)
        else {
            panic!("no transient files");
        };
        let is_published = |file: &&InodeId| transients.iter().all(|info| info.file != **file);
        let of_blocks = |file: &InodeId| match bench.extents(*file).first()?.body.clone() {
            ExtentBody::Blocks { blocks, .. } => Some((*file, blocks)),
            ExtentBody::Inline(_) | ExtentBody::Hole => None,
        };
        let files = inodes
            .iter()
            .filter(|file| file.kind() == InodeKind::File)
            .filter(is_published);
        let known: Vec<(InodeId, Vec<ExtentBlock>)> = files.filter_map(of_blocks).collect();
        let (file, blocks) = self.of(&known).unwrap_or((self.inode(), Vec::new()));
        let mut seen: Vec<BlockId> = blocks.iter().map(|block| block.block).collect();
        if self.below(10) == 0 {
            seen.pop();
        }
        RepairTarget {
            file,
            offset: [0, self.number()][usize::from(self.below(10) == 0)],
            indexes: (0..=self.below(2))
                .map(|n| (n * 3 + self.below(3)) as u8)
                .collect(),
            seen,
        }
    }

    fn repair(&mut self, bench: &Bench) -> C {
        let mut target = self.repair_target(bench);
        if self.below(8) == 0 {
            return super::relink::draw(self, bench, target);
        }
        if self.below(8) == 0 {
            let RepairTarget { file, offset, .. } = target;
            return C::AssignToHdd(AssignToHdd { file, offset });
        }
        if self.below(6) == 0 {
            return super::marks(target, self.below(4) as usize);
        }
        if self.below(4) == 0 {
            let has_blocks = |it: &NewTransient| {
                bench
                    .stat(it.file)
                    .is_ok_and(|stat| stat.physical_bytes > 0)
            };
            let written = Vec::from_iter(self.files.iter().copied().filter(has_blocks));
            let NewTransient {
                file: scratch,
                cookie,
            } = self.of(&written).unwrap_or(self.file());
            return C::ConvertExtent(eggs_proto::shard::ConvertExtent {
                file: target.file,
                offset: target.offset,
                seen: target.seen,
                dir: self.dir(),
                scratch,
                cookie,
            });
        }
        if self.below(2) == 0 {
            return C::BeginRepair(BeginRepair {
                target,
                exclude: vec![DiskId(self.below(17))],
            });
        }
        let ours = |file: &NewTransient| {
            let stat = bench.stat(file.file);
            stat.is_ok_and(|stat| stat.mode == 0 && stat.physical_bytes > 0)
        };
        let begun: Vec<_> = self.files.iter().copied().filter(ours).collect();
        let NewTransient {
            file: scratch,
            cookie,
        } = self.of(&begun).unwrap_or(self.file());
        let there = bench
            .stat(scratch)
            .is_ok_and(|stat| stat.inode.kind() == InodeKind::File);
        let found = if there {
            bench.extents(scratch)
        } else {
            Vec::new()
        };
        if let Some(extent) = found.first()
            && let ExtentBody::Blocks { blocks, .. } = &extent.body
        {
            // In these tests, the checksum of a block is its position.
            target.indexes = blocks.iter().map(|block| block.checksum.0 as u8).collect();
        }
        C::FinishRepair(FinishRepair {
            scratch,
            cookie,
            proofs: self.proofs(bench, scratch, 0),
            target,
        })
    }

    pub(super) fn offset(&mut self, bench: &Bench, file: InodeId) -> u64 {
        let end = bench.stat(file).map_or(0, |stat| stat.size);
        let begin = 100_000 * self.below(3);
        match self.below(12) {
            0 => self.number(),
            1..=5 => begin,
            _ => end,
        }
    }

    pub(super) fn change(&mut self, bench: &Bench) -> C {
        match self.below(9) {
            7..=8 => self.version_change(bench),
            6 => self.repair(bench),
            0..=1 => self.content_change(bench),
            2..=3 if self.below(3) == 0 => self.name_change(bench),
            2..=3 => draw_simple_change(bench, &mut self.random),
            4 => self.step(),
            _ => self.collection(),
        }
    }

    pub(super) fn content_change(&mut self, bench: &Bench) -> C {
        let NewTransient { file, cookie } = self.file();
        let offset = self.offset(bench, file);
        let from = self.repair_target(bench).file;
        match self.below(13) {
            11..=12 => C::ShareExtents(ShareExtents {
                file,
                cookie,
                offset: bench.stat(file).map_or(offset, |stat| stat.size),
                from,
                version: self.stamp(bench, from).version,
                from_cookie: Some(self.file().cookie),
                start: [0, 100_000][usize::from(self.below(8) == 0)],
                end: [u64::MAX, self.number()][usize::from(self.below(4) == 0)],
            }),
            10 => C::CreateWithExtent(CreateWithExtent {
                dir: self.dir(),
                attributes: self.attributes(),
                note: String::new(),
                extent: new_extent(),
            }),
            0 => C::CreateTransient(CreateTransient {
                dir: InodeId::ROOT,
                attributes: NEW,
                note: "é".repeat(self.below(300) as usize),
            }),
            1 => C::AddInline(AddInline {
                file,
                cookie,
                offset,
                content: self.content(),
            }),
            2 => C::AddHole(AddHole {
                file,
                cookie,
                offset,
                size: self.number(),
            }),
            3..=4 => {
                let mut request = extent_request(NewTransient { file, cookie }, offset);
                if self.below(5) == 0 {
                    request.extent.size = self.number();
                }
                if self.below(3) == 0 {
                    let at = offset.saturating_sub(100_000);
                    request.certify = Some((at, self.proofs(bench, file, at)));
                }
                C::AddExtent(request)
            }
            5 if self.below(3) == 0 => C::RestartExtent(RestartExtent {
                file,
                cookie,
                offset: offset.saturating_sub(100_000),
                extent: new_extent(),
            }),
            5 => C::ReplaceBlocks(ReplaceBlocks {
                file,
                cookie,
                offset,
                indexes: (0..self.below(4)).map(|n| (n * 2) as u8).collect(),
                exclude: vec![DiskId(self.below(17))],
            }),
            6..=8 => C::CertifyExtent(CertifyExtent {
                file,
                cookie,
                offset,
                proofs: self.proofs(bench, file, offset),
            }),
            _ if self.below(4) == 0 => C::AdvanceTime(AdvanceTime),
            _ if self.below(3) == 0 => {
                eggs_proto::shard::AllowLongLeases { dir: self.dir() }.into()
            }
            _ => C::KeepAlive(KeepAlive { file, cookie }),
        }
    }

    pub(super) fn name_change(&mut self, bench: &Bench) -> C {
        let open @ NewTransient { file, cookie } = self.file();
        let (dir, name) = (self.dir(), self.name());
        match self.below(9) {
            0..=1 => {
                let offset = self.offset(bench, file);
                let certify = [offset, offset.saturating_sub(100_000)];
                let certify = certify.map(|offset| ExtentProofs {
                    offset,
                    proofs: self.proofs(bench, file, offset),
                });
                let shown = self.below(3) as usize;
                let content = LastContent::Proofs(certify.into_iter().take(shown).collect());
                self.publish(open, content, bench)
            }
            2..=5 => self.publish(open, LastContent::Proofs(Vec::new()), bench),
            6 => {
                let content = LastContent::Inline(self.content());
                self.publish(open, content, bench)
            }
            7 if self.below(2) == 0 => C::Reserve(ReserveFiles {
                dir,
                count: self.below(5) as u8,
            }),
            7 => C::ReserveName(ReserveName {
                file,
                cookie,
                dir,
                name,
            }),
            _ => C::AddReference(AddReference {
                file: self.known(bench, dir, &name),
                source: EntryName { dir, name },
                transaction: self.transaction(),
            }),
        }
    }

    /// The inode that a name refers to. Sometimes another one.
    pub(super) fn known(&mut self, bench: &Bench, dir: InodeId, name: &Name) -> InodeId {
        bench.guess_inode(&EntryName::new(dir, name.clone()), &mut self.random)
    }

    fn publish(
        &mut self,
        NewTransient { file, cookie }: NewTransient,
        content: LastContent,
        bench: &Bench,
    ) -> C {
        let (dir, name) = (self.dir(), self.name());
        let of = self.known(bench, dir, &name);
        let stamp = Some(self.stamp(bench, of));
        let target = match self.below(4) {
            0 => PublishTarget::Version {
                dir,
                name,
                of,
                content: stamp,
            },
            _ => PublishTarget::Name {
                dir,
                name,
                replace: self.replace(),
            },
        };
        C::Publish(Publish {
            file,
            cookie,
            content,
            target,
            attributes: self.attributes(),
            ctime: (self.below(2) == 0).then_some(FileTime(3)),
            quota: eggs_proto::QuotaRule::Strict,
        })
    }

    pub(super) fn collection(&mut self) -> C {
        let (dir, key, inode) = self.version();
        match self.below(9) {
            8 => C::Undelete(UndeleteFile {
                dir,
                key,
                inode,
                name: self.name(),
                replace: self.replace(),
            }),
            0 => C::Abort(AbortTransient {
                file: self.file().file,
                cookie: self.file().cookie,
            }),
            1..=2 => C::DestroyTransient(DestroyTransient { file: self.inode() }),
            3..=4 => C::CollectVersion(CollectVersion { dir, key, inode }),
            5 => C::BeginCollect(BeginCollect { dir, key, inode }),
            6 if self.below(2) == 0 => C::AbortForeign(AbortForeign {
                inode: self.inode(),
            }),
            6 => self.reference(),
            _ if self.below(2) == 0 => C::RemoveDirectory(RemoveDirectory { dir: self.dir() }),
            _ if self.below(2) == 0 => C::Fix(self.fix()),
            _ if self.below(3) == 0 => C::ReportTrees(ReportTrees {
                reports: vec![self.report(), self.report()],
            }),
            _ if self.below(3) == 0 => C::SettleTrees(SettleTrees {
                reported: vec![(self.dir(), Time(self.number()))],
                ..SettleTrees::default()
            }),
            _ => C::GarbageErased(GarbageErased {
                erased: self.erased(),
                forwarded: Some(BlockId(self.number())),
            }),
        }
    }

    pub(super) fn report(&mut self) -> TreeReport {
        let sums = TreeSums {
            files: self.number(),
            directories: 1,
            bytes: u128::from(self.number()),
            physical_bytes: u128::MAX,
        };
        TreeReport {
            parent: self.dir(),
            child: self.inode(),
            version: Time(self.number()),
            totals: TreeTotals {
                current: sums,
                old: sums,
            },
        }
    }

    /// Any fix but `Owners`. That one needs fsck of all names first.
    pub(super) fn fix(&mut self) -> ShardFix {
        let shard = ShardId(u8::from(self.below(9) == 0));
        let (file, dir) = (self.inode(), self.dir());
        let known = self.dir();
        match self.below(14) {
            0 => ShardFix::Directory { dir },
            1 => ShardFix::File { file },
            2 => ShardFix::DiskIndex {
                disk_id: DiskId(self.below(20)),
                file,
            },
            3 => ShardFix::DeadlineIndex {
                deadline: Time(self.number()),
                file,
            },
            4 => ShardFix::Parent {
                dir: self.dir(),
                known,
                parent: dir,
            },
            5 => ShardFix::Adopt {
                dir,
                name: self.name(),
                inode: file,
            },
            6 => ShardFix::Recount {
                shard,
                from: RecountFrom::Here,
            },
            7 => ShardFix::Recount {
                shard,
                from: RecountFrom::Beginning,
            },
            8 => ShardFix::ForgetReport { dir, child: known },
            9 => ShardFix::ReportAgain { dir },
            10 => ShardFix::GoOn { inode: file },
            11 => ShardFix::Carry {
                dir,
                name: self.name(),
            },
            12 => ShardFix::NameIndex {
                shard,
                key: crate::keys::name_row(dir, &self.name(), crate::keys::NameRow::File),
            },
            _ => ShardFix::GoOn { inode: dir },
        }
    }

    pub(super) fn erased(&mut self) -> Vec<ErasedBlock> {
        let known = self.garbage.clone();
        let Some(facts) = self.of(&known) else {
            return vec![ErasedBlock {
                block: BlockId(self.number()),
                proof: MacTag([0; 16]),
            }];
        };
        let key = key_of(facts.disk_id).expect("all garbage is on known disks");
        vec![ErasedBlock {
            block: facts.block,
            proof: key.sign(eggs_proto::Statement::Erased, &facts),
        }]
    }

    /// A decision that no correct leader makes.
    pub(super) fn decision(&mut self) -> LeaderDecision {
        let disk = |n: u64| (!n.is_multiple_of(7)).then_some(DiskId(n % 20));
        let disks: Vec<_> = (0..self.below(8)).map(|_| disk(self.number())).collect();
        match self.below(8) {
            7 => LeaderDecision::Repair(RepairDisks {
                cookie: Cookie(self.below(3)),
                disks,
            }),
            5 => LeaderDecision::Started(FirstDisks {
                cookie: Cookie(self.below(3)),
                class: StorageClass::Hdd,
                disks,
            }),
            6 => LeaderDecision::ProvedAll(vec![Vec::new(); self.below(3) as usize]),
            0 => LeaderDecision::Nothing,
            1 => LeaderDecision::Cookie(Cookie(self.below(3))),
            2 => LeaderDecision::Placed(ChosenDisks {
                class: StorageClass::Flash,
                disks,
                certified: None,
            }),
            3 => LeaderDecision::Replaced(ReplacementDisks {
                seen: (0..6).map(|_| BlockId(self.below(30) << 8)).collect(),
                disks,
            }),
            _ => LeaderDecision::Proved(vec![
                CheckedProof {
                    facts: BlockFacts {
                        disk_id: DiskId(1),
                        block: BlockId(1),
                        size: 1,
                        checksum: Checksum(1),
                    },
                    verdict: ProofVerdict::Genuine,
                };
                6
            ]),
        }
    }
}

pub(super) fn dir_of(counter: u64) -> InodeId {
    InodeId::new(InodeKind::Directory, ShardId(0), counter)
}

fn any_directory(random: &mut Random) -> InodeId {
    match random.below(8) {
        0..=3 => InodeId::ROOT,
        4..=6 => dir_of(random.below(3)),
        _ => any_inode(random),
    }
}

fn any_inode(random: &mut Random) -> InodeId {
    let kind = random.choose(&[InodeKind::Directory, InodeKind::File, InodeKind::Symlink]);
    let shard = ShardId(u8::from(random.below(5) == 0));
    InodeId::new(kind, shard, random.below(8))
}

fn any_attributes(random: &mut Random) -> NewAttributes {
    NewAttributes {
        mode: random.below(0o20000) as u32,
        mtime: (random.below(2) == 0).then_some(FileTime(-1)),
        ..NEW
    }
}

/// An old version: its directory, its key and its inode.
type KnownVersion = (InodeId, VersionKey, InodeId);

fn list_versions(bench: &Bench) -> Vec<KnownVersion> {
    let mut versions = Vec::new();
    for dir in [InodeId::ROOT, dir_of(1)] {
        if bench.stat(dir).is_ok() {
            let found = bench.versions(dir).into_iter();
            versions.extend(found.map(|version| (dir, version.key, version.inode)));
        }
    }
    versions
}

/// Invents a version if none is known.
fn any_version(known: &[KnownVersion], random: &mut Random) -> KnownVersion {
    random.pick(known).unwrap_or_else(|| {
        let key = VersionKey {
            hash: NameHash(values::number(random)),
            name: values::name(random),
            created: Time(values::number(random)),
        };
        (any_directory(random), key, any_inode(random))
    })
}

impl ShardView for Bench {
    fn draw_directory(&self, random: &mut Random) -> InodeId {
        any_directory(random)
    }

    fn draw_inode(&self, random: &mut Random) -> InodeId {
        random.choose(&[any_directory, any_inode, any_inode])(random)
    }

    fn draw_version(&self, random: &mut Random) -> (EntryName, InodeId, Time) {
        let (dir, key, inode) = any_version(&list_versions(self), random);
        (EntryName::new(dir, key.name), inode, key.created)
    }

    fn draw_attributes(&self, random: &mut Random) -> NewAttributes {
        any_attributes(random)
    }

    fn find_inode(&self, entry: &EntryName) -> Option<InodeId> {
        self.lookup(entry.dir, &entry.name.to_string()).ok()
    }
}
