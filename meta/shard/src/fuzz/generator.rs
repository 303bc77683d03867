//! Generates random changes, most of them senseless.

use eggs_proto::cdc::EntryName;
use eggs_proto::fsck::{RecountFrom, ShardFix};
use eggs_proto::shard::{
    AbortForeign, AbortTransient, AddHole, AddInline, AddReference, AdvanceTime, AssignToHdd,
    BeginCollect, BeginRepair, CertifyExtent, ClearPolicy, CollectVersion, CreateFile,
    CreateSymlink, CreateTransient, CreateWithExtent, DestroyTransient, ErasedBlock, ExtentProofs,
    FinishRepair, GarbageErased, HardLink, InodePage, KeepAlive, LastContent, NewTransient,
    Publish, PublishTarget, RemoveDirectory, RemoveXattr, RenameDentry, RepairTarget, Replace,
    ReplaceBlocks, ReportTrees, ReserveFiles, ReserveName, RestartExtent, SetAttributes, SetPolicy,
    SetXattr, SettleTrees, ShardChange as C, ShardQuery, ShardReply, ShareExtents, TransientPage,
    UndeleteFile, UnlinkFile, VersionKey, VisitFiles, VisitTransients,
};
use eggs_proto::tree::{TreeReport, TreeSums, TreeTotals};
use eggs_proto::{
    AttributeChange, BlockFacts, BlockId, Checksum, Cookie, DiskId, ExtentBlock, ExtentBody,
    FileTime, InodeId, InodeKind, MacTag, Name, NameHash, NewAttributes, NewTime, Policy,
    PolicyKind, ShardId, StorageClass, StripePolicy, Time, TransactionId, XattrMode, XattrName,
};

use crate::random::PlacementRandom;
use crate::testing::{Bench, NEW, extent_request, key_of, name, new_extent};
use crate::{
    CheckedProof, ChosenDisks, FirstDisks, LeaderDecision, ProofVerdict, RepairDisks,
    ReplacementDisks,
};

/// Generates random changes with few names and inodes, so that many changes affect the same ones.
pub(super) struct ChangeGenerator {
    random: PlacementRandom,
    /// Known transient files, and invented ones.
    pub(super) files: Vec<NewTransient>,
    versions: Vec<(InodeId, VersionKey, InodeId)>,
    garbage: Vec<BlockFacts>,
}

impl ChangeGenerator {
    pub(super) fn new(seed: u64, bench: &Bench, files: &[NewTransient]) -> Self {
        let mut entropy = [0; 32];
        entropy[..8].copy_from_slice(&seed.to_le_bytes());
        let mut versions = Vec::new();
        for dir in [InodeId::ROOT, dir_of(1)] {
            if bench.stat(dir).is_ok() {
                let found = bench.versions(dir).into_iter();
                versions.extend(found.map(|version| (dir, version.key, version.inode)));
            }
        }
        let garbage = bench.garbage().iter().map(|block| block.facts).collect();
        Self {
            random: PlacementRandom::new(&entropy),
            files: files.to_vec(),
            versions,
            garbage,
        }
    }

    pub(super) fn below(&mut self, end: u64) -> u64 {
        self.random.below(u128::from(end)) as u64
    }

    pub(super) fn of<T: Clone>(&mut self, list: &[T]) -> Option<T> {
        let end = list.len().max(1) as u64;
        list.get(self.below(end) as usize).cloned()
    }

    pub(super) fn number(&mut self) -> u64 {
        let numbers = [0, 1, 4096, 100_000, 1 << 60, u64::MAX];
        let any = self.below(200_000);
        self.of(&numbers)
            .filter(|_| any.is_multiple_of(2))
            .unwrap_or(any)
    }

    pub(super) fn name(&mut self) -> Name {
        let text = ["a", "b", "c"][self.below(3) as usize];
        name(text)
    }

    pub(super) fn xattr(&mut self) -> XattrName {
        let text = ["user.a", "user.b", "user.c", "user.d", "user.e"][self.below(5) as usize];
        XattrName::new(text).expect("a good name")
    }

    pub(super) fn dir(&mut self) -> InodeId {
        match self.below(8) {
            0..=3 => InodeId::ROOT,
            4..=6 => dir_of(self.below(3)),
            _ => self.inode(),
        }
    }

    pub(super) fn dir_or_inode(&mut self) -> InodeId {
        match self.below(2) {
            0 => self.dir(),
            _ => self.inode(),
        }
    }

    pub(super) fn inode(&mut self) -> InodeId {
        let kinds = [InodeKind::Directory, InodeKind::File, InodeKind::Symlink];
        let kind = kinds[self.below(3) as usize];
        let shard = ShardId(u8::from(self.below(5) == 0));
        InodeId::new(kind, shard, self.below(8))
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
        [Replace::Never, Replace::Files, Replace::Exchange][self.below(3) as usize]
    }

    pub(super) fn attributes(&mut self) -> NewAttributes {
        NewAttributes {
            mode: self.below(0o20000) as u32,
            mtime: (self.below(2) == 0).then_some(FileTime(-1)),
            ..NEW
        }
    }

    pub(super) fn attribute_change(&mut self) -> AttributeChange {
        AttributeChange {
            mode: (self.below(2) == 0).then_some(0o600),
            mtime: (self.below(2) == 0).then_some(NewTime::At(FileTime(i64::MIN))),
            atime: (self.below(2) == 0).then_some(NewTime::Now),
            ..AttributeChange::default()
        }
    }

    pub(super) fn content(&mut self) -> Vec<u8> {
        vec![1; [0, 100, 256, 257, 16 << 10, (16 << 10) + 1][self.below(6) as usize]]
    }

    pub(super) fn version(&mut self) -> (InodeId, VersionKey, InodeId) {
        let known = self.versions.clone();
        let guess = VersionKey {
            hash: NameHash(self.number()),
            name: self.name(),
            created: Time(self.number()),
        };
        let guess = (self.dir(), guess, self.inode());
        self.of(&known).unwrap_or(guess)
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
        if self.below(8) == 0 {
            let NewTransient {
                file: scratch,
                cookie,
            } = self.file();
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
            5 if self.below(8) == 0 => self.list_change(bench),
            7..=8 => self.version_change(bench),
            6 => self.repair(bench),
            0..=1 => self.content_change(bench),
            2..=3 => self.name_change(bench),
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
        match self.below(13) {
            10..=11 => C::SetXattr(SetXattr {
                inode: self.dir_or_inode(),
                name: self.xattr(),
                value: vec![1; self.below(70_000) as usize],
                mode: [XattrMode::Set, XattrMode::Create, XattrMode::Replace]
                    [self.below(3) as usize],
            }),
            12 => C::RemoveXattr(RemoveXattr {
                inode: self.dir_or_inode(),
                name: self.xattr(),
            }),
            9 => {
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
            0..=1 => self.publish(open, LastContent::Proofs(Vec::new()), bench),
            2 if self.below(3) == 0 => C::Reserve(ReserveFiles {
                dir,
                count: self.below(5) as u8,
            }),
            2 if self.below(3) == 0 => {
                let content = LastContent::Inline(self.content());
                self.publish(open, content, bench)
            }
            2 if self.below(2) == 0 => C::ReserveName(ReserveName {
                file,
                cookie,
                dir,
                name,
            }),
            2 => C::CreateFile(CreateFile {
                dir,
                name,
                replace: self.replace(),
                attributes: self.attributes(),
                content: self.content(),
            }),
            3 => C::Symlink(CreateSymlink {
                dir,
                name,
                target: self.content(),
                attributes: self.attributes(),
            }),
            4 => C::Unlink(UnlinkFile::new(dir, name)),
            5 if self.below(6) == 0 => C::AddReference(AddReference {
                file: self.known(bench, dir, &name),
                source: EntryName { dir, name },
                transaction: self.transaction(),
            }),
            5 if self.below(3) == 0 => {
                let new = self.name();
                C::HardLink(HardLink {
                    dir,
                    source: name.clone(),
                    file: self.known(bench, dir, &name),
                    over: (self.below(3) == 0).then(|| self.known(bench, dir, &new)),
                    name: new,
                })
            }
            5 => C::Rename(RenameDentry {
                dir,
                source: name,
                target: self.name(),
                replace: self.replace(),
            }),
            6 => C::SetAttributes(SetAttributes {
                inode: self.inode(),
                change: self.attribute_change(),
            }),
            7 => C::SetPolicy(SetPolicy {
                dir,
                policy: Policy::Stripe(StripePolicy {
                    stripe_bytes: self.number() as u32,
                }),
            }),
            _ => C::ClearPolicy(ClearPolicy {
                dir,
                kind: PolicyKind::Stripe,
            }),
        }
    }

    /// The inode that a name refers to. Sometimes another one.
    pub(super) fn known(&mut self, bench: &Bench, dir: InodeId, name: &Name) -> InodeId {
        let found = bench.lookup(dir, &name.to_string());
        let guess = self.inode();
        found.ok().filter(|_| self.below(10) > 0).unwrap_or(guess)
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
