//! A shard is backed up, its content moves, and the backup is restored.
//!
//! Blocks have no bytes here. A checksum stands for a range of one of a few endless streams, so a
//! test can tell whether a file has the right bytes.

use std::collections::{BTreeMap, BTreeSet};

use eggs_machine::{MemoryStore, StateMachine as _};
use eggs_proto::forward::{ContentPiece, ExtentFingerprint};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    AddExtent, BeginRepair, ContentChange, ConvertExtent, DiscardUnnamed, FinishRepair,
    FoundContent, GarbagePage, KeepOld, LastContent, NewContent, NewExtent, NewTransient, PageEdit,
    PlacedBlock, RelinkExtent, RepairTarget, ShardQuery, ShardReply, ShareExtents, StartedFile,
    VisitGarbage,
};
use eggs_proto::{
    BlockId, BlockState, Checksum, Extent, ExtentBlock, ExtentBody, ExtentLayout, InodeId, Refusal,
    Scheme, ShardId, StorageClass, encode,
};

use super::{
    BlockPlace, ForwardIndex, KnownDisk, RecordedChecksums, RelinkPlan, RelinkStep, ShardSurvey,
};
use crate::ShardMachine;
use crate::random::PlacementRandom;
use crate::testing::{Bench, ROOT, place, proof};

const PAGE: u64 = 4096;
const SCHEMES: [Scheme; 3] = [
    Scheme { data: 1, parity: 2 },
    Scheme { data: 2, parity: 1 },
    Scheme { data: 4, parity: 2 },
];

type StreamPosition = (u64, u64);

struct RestoreBench {
    bench: Bench,
    /// The size and checksum of each block on a disk.
    disks: BTreeMap<BlockPlace, (u64, Checksum)>,
    /// What each encoding holds, and how many bytes of it.
    encodings: BTreeMap<ExtentFingerprint, (StreamPosition, u64)>,
    streams: BTreeMap<InodeId, u64>,
    forwards: ForwardIndex,
}

fn blocks(body: &ExtentBody) -> (ExtentFingerprint, &[ExtentBlock]) {
    let ExtentBody::Blocks { layout, blocks, .. } = body else {
        panic!("{body:?}");
    };
    (ExtentFingerprint::of_blocks(*layout, blocks), blocks)
}

fn seen(extent: &Extent) -> Vec<BlockId> {
    blocks(&extent.body).1.iter().map(|b| b.block).collect()
}

impl RestoreBench {
    fn new() -> Self {
        Self {
            bench: Bench::new(),
            disks: BTreeMap::new(),
            encodings: BTreeMap::new(),
            streams: BTreeMap::new(),
            forwards: ForwardIndex::default(),
        }
    }

    fn write(&mut self, placed: &[PlacedBlock]) -> Vec<Option<eggs_proto::MacTag>> {
        let stored = placed.iter().map(|placed| placed.facts);
        let stored =
            stored.map(|facts| ((facts.disk_id, facts.block), (facts.size, facts.checksum)));
        self.disks.extend(stored);
        placed.iter().map(|placed| Some(proof(placed))).collect()
    }

    /// A transient file with one certified extent.
    fn store(&mut self, from: StreamPosition, size: u64, scheme: Scheme) -> NewTransient {
        let layout = ExtentLayout::for_size(size, scheme, 1 << 20);
        // With one data block, all blocks are copies.
        let distinct = |index: usize| index * usize::from(scheme.data > 1);
        let checksum = |index| Checksum::of_block(&encode(&(from, size, scheme, distinct(index))));
        let checksums: Vec<Checksum> = (0..scheme.blocks()).map(checksum).collect();
        let fingerprint = ExtentFingerprint {
            layout,
            checksums: checksums.clone(),
        };
        self.encodings.insert(fingerprint, (from, size));
        let NewTransient { file, cookie } = self.bench.create_transient();
        let extent = NewExtent {
            size,
            placement: StorageClass::Hdd.into(),
            layout,
            checksums,
            exclude: Vec::new(),
        };
        let added = self.bench.change(AddExtent {
            file,
            cookie,
            offset: 0,
            extent,
            certify: None,
        });
        let placed: Vec<PlacedBlock> = added.unwrap().try_into().unwrap();
        let proofs = self.write(&placed);
        self.bench
            .certify(NewTransient { file, cookie }, 0, proofs)
            .unwrap();
        NewTransient { file, cookie }
    }

    fn create(&mut self, stream: u64, scheme: Scheme) -> InodeId {
        let file = self.store((stream, 0), 8 * PAGE, scheme);
        self.name(file, stream)
    }

    fn name(&mut self, file: NewTransient, stream: u64) -> InodeId {
        self.streams.insert(file.file, stream);
        self.bench
            .publish_over(file, &file.file.to_string())
            .unwrap()
    }

    /// Makes a file that shares the first bytes of another one.
    fn share(&mut self, from: InodeId, end: u64) -> InodeId {
        let NewTransient { file, cookie } = self.bench.create_transient();
        let share = ShareExtents {
            file,
            cookie,
            offset: 0,
            from,
            from_cookie: None,
            version: self.bench.stat(from).unwrap().version,
            start: 0,
            end,
        };
        self.bench.change(share).unwrap();
        self.name(NewTransient { file, cookie }, self.streams[&from])
    }

    /// Stores a file anew from `start` on, with `more` bytes.
    fn extend(&mut self, file: InodeId, start: u64, more: u64) {
        let base = self.bench.stat(file).unwrap().content();
        let size = base.size - start + more;
        let NewTransient { file: tail, cookie } =
            self.store((self.streams[&file], start), size, SCHEMES[0]);
        let content = NewContent {
            file: tail,
            cookie,
            last: LastContent::Proofs(Vec::new()),
        };
        let change = ContentChange::Extend {
            base,
            start,
            content,
        };
        self.bench.commit(file, change).unwrap();
    }

    /// Stores one page again. The old version keeps what a backup names.
    fn edit(&mut self, file: InodeId, start: u64) {
        let base = self.bench.stat(file).unwrap().content();
        let NewTransient { file: page, cookie } =
            self.store((self.streams[&file], start), PAGE, SCHEMES[0]);
        let edit = PageEdit {
            base,
            kept: base.size,
            size: base.size,
            ranges: std::iter::once(start..start + PAGE).collect(),
            content: NewContent {
                file: page,
                cookie,
                last: LastContent::Proofs(Vec::new()),
            },
            place: place(&file.to_string()),
            keep: KeepOld::Sometimes,
        };
        let change = ContentChange::Edit(Box::new(edit));
        self.bench.commit(file, change).unwrap();
    }

    fn convert(&mut self, file: InodeId, extent: &Extent, scheme: Scheme) {
        let from = (self.streams[&file], extent.offset - extent.skipped_bytes());
        let NewTransient {
            file: scratch,
            cookie,
        } = self.store(from, extent.stored_bytes(), scheme);
        let convert = ConvertExtent {
            file,
            offset: extent.offset,
            seen: seen(extent),
            dir: ROOT,
            scratch,
            cookie,
        };
        self.bench.serve(convert).unwrap();
    }

    /// Copies the first `count` blocks to other disks. The returned change completes the move.
    fn begin_move(&mut self, file: InodeId, extent: &Extent, count: u8) -> FinishRepair {
        let target = RepairTarget {
            file,
            offset: extent.offset,
            indexes: (0..count).collect(),
            seen: seen(extent),
        };
        let begin = BeginRepair {
            target: target.clone(),
            exclude: Vec::new(),
        };
        let started: StartedFile = self.bench.serve(begin).unwrap().try_into().unwrap();
        FinishRepair {
            scratch: started.file,
            cookie: started.cookie,
            target,
            proofs: self.write(&started.blocks),
        }
    }

    /// Does what the collector does, but leaves the garbage in the metadata.
    fn erase_garbage(&mut self) {
        let (after, limit) = (None, 4096);
        let visit = ShardQuery::VisitGarbage(VisitGarbage { after, limit });
        let Ok(ShardReply::Garbage(GarbagePage {
            blocks, forwards, ..
        })) = self.bench.query_as(PeerRole::Server, &visit)
        else {
            panic!("no garbage");
        };
        for (_, forward) in &forwards {
            self.forwards.add(forward);
        }
        for facts in blocks.iter().map(|block| block.facts) {
            self.disks.remove(&(facts.disk_id, facts.block));
        }
    }

    fn restore(&mut self, backup: MemoryStore) {
        self.erase_garbage();
        self.bench.store = backup;
        let machine = ShardMachine { shard: ShardId(0) };
        machine
            .skip_ids(&mut self.bench.store, self.bench.now)
            .unwrap();
    }

    fn survey(&self) -> (ShardSurvey, RecordedChecksums) {
        let mut survey = ShardSurvey::default();
        for (place, (size, _)) in &self.disks {
            survey.add_block(*place, *size);
        }
        for (table, key, value) in self.bench.store.iter() {
            survey.add_row(table.0, key, value).unwrap();
        }
        survey.end_rows();
        let asked = survey.blocks_to_checksum(&self.forwards).into_iter();
        let asked = asked.chain(survey.marked_as_damaged());
        let known = asked.filter_map(|place| Some((place, self.disks.get(&place)?.1)));
        let checksums = known.collect();
        (survey, checksums)
    }

    fn plan(&self) -> RelinkPlan {
        let disks = self.bench.map.disks.iter().map(|info| {
            let disk = KnownDisk {
                domain: info.domain,
                class: info.class,
                is_listed: true,
            };
            (info.disk_id, disk)
        });
        let (survey, checksums) = self.survey();
        survey.plan_relink(&disks.collect(), &self.forwards, &checksums)
    }

    /// Returns the number of copies, and the incomplete files.
    fn relink(&mut self) -> (usize, Vec<InodeId>) {
        let (plan, mut copies) = (self.plan(), 0);
        for step in plan.steps {
            let relink = match step {
                RelinkStep::Adopt(relink) => relink,
                RelinkStep::Copy {
                    file,
                    extent,
                    pieces,
                } => {
                    copies += 1;
                    self.check_bytes(file, extent.offset, extent.size, &pieces);
                    let from = (self.streams[&file], extent.offset);
                    let NewTransient {
                        file: scratch,
                        cookie,
                    } = self.store(from, extent.size, SCHEMES[1]);
                    RelinkExtent {
                        file,
                        offset: extent.offset,
                        seen: seen(&extent),
                        content: FoundContent::Copy { scratch, cookie },
                    }
                }
            };
            self.bench.serve(relink).unwrap();
        }
        (copies, plan.incomplete.into_iter().collect())
    }

    /// Checks that the pieces can be read, and are these bytes of a file.
    fn check_bytes(&self, file: InodeId, offset: u64, size: u64, pieces: &[ContentPiece]) {
        let mut at = offset;
        for piece in pieces {
            let (fingerprint, blocks) = blocks(&piece.body);
            let stored = blocks.iter().filter(|b| b.state == BlockState::Stored);
            for block in stored.clone() {
                assert_eq!(self.disks[&(block.disk_id, block.block)].1, block.checksum);
            }
            assert!(stored.count() >= fingerprint.layout.scheme.data.into());
            let ((stream, first), held) = self.encodings[&fingerprint];
            assert_eq!((stream, first + piece.start), (self.streams[&file], at));
            assert!(piece.start + piece.size <= held);
            at += piece.size;
        }
        assert_eq!(at, offset + size);
    }

    fn check_file(&self, file: InodeId) {
        for extent in self.bench.extents(file) {
            let (
                start,
                Extent {
                    offset, size, body, ..
                },
            ) = (extent.skipped_bytes(), extent);
            self.check_bytes(file, offset, size, &[ContentPiece { body, start, size }]);
        }
    }

    fn sweep(&mut self) -> usize {
        let plan = self.plan();
        let (relinks, blocks) = (plan.relinks, plan.unnamed.clone());
        self.bench
            .serve(DiscardUnnamed { relinks, blocks })
            .unwrap();
        self.erase_garbage();
        plan.unnamed.len()
    }

    fn change_something(&mut self, random: &mut PlacementRandom) {
        let mut below = |end: u64| random.below(end.into()) as u64;
        let files: Vec<InodeId> = self.streams.keys().copied().collect();
        let file = files[below(files.len() as u64) as usize];
        let extents = self.bench.extents(file);
        let extent = &extents[below(extents.len() as u64) as usize];
        let pages = extents.last().unwrap().end() / PAGE;
        let scheme = SCHEMES[below(3) as usize];
        match below(9) {
            0 => drop(self.create(below(2), scheme)),
            1 => drop(self.share(file, (1 + below(pages)) * PAGE)),
            2 => self.extend(file, extent.offset, PAGE),
            3 => self.extend(file, below(pages + 1) * PAGE, PAGE),
            4 => self.convert(file, extent, scheme),
            5 | 6 => self.edit(file, below(pages) * PAGE),
            _ => {
                let finish = self.begin_move(file, extent, 1 + below(3) as u8);
                self.bench.serve(finish).unwrap();
            }
        }
    }
}

#[test]
fn relink_recovers_all_files_after_any_moves_conversions_appends_and_edits() {
    let (mut steps, mut copies, mut swept) = (0, 0, 0);
    for seed in 0..150 {
        println!("seed {seed}");
        let (mut test, mut random) = (RestoreBench::new(), PlacementRandom::new(&[seed; 32]));
        test.create(0, SCHEMES[0]);
        (0..8).for_each(|_| test.change_something(&mut random));
        let (backup, files) = (test.bench.store.clone(), test.streams.clone());
        test.bench.cut_epoch += 1;
        (0..25).for_each(|_| test.change_something(&mut random));
        test.restore(backup);
        let garbage = test.bench.garbage().len();
        // A sweep that comes too early takes nothing that the relink needs.
        if seed % 2 == 0 {
            swept += test.sweep();
        }
        steps += test.plan().steps.len();
        let (copied, incomplete) = test.relink();
        copies += copied;
        assert_eq!(incomplete, []);
        assert!(seed % 2 == 0 || test.bench.garbage().len() <= garbage);
        swept += test.sweep();
        files.keys().for_each(|file| test.check_file(*file));
        let again = test.plan();
        assert_eq!((again.steps, again.unnamed), (vec![], vec![]));
    }
    assert!(
        copies > 50 && steps > 2 * 50 && swept > 500,
        "{copies} {steps} {swept}"
    );
}

#[test]
fn sharers_adopt_a_conversion_together_and_without_a_copy() {
    let mut test = RestoreBench::new();
    let file = test.create(0, SCHEMES[0]);
    let copy = test.share(file, 8 * PAGE);
    let backup = test.bench.store.clone();
    for scheme in [SCHEMES[1], SCHEMES[2]] {
        test.convert(file, &test.bench.extents(file)[0], scheme);
    }
    let finish = test.begin_move(file, &test.bench.extents(file)[0], 6);
    test.bench.serve(finish).unwrap();
    let converted = test.bench.extents(file);
    test.restore(backup);
    assert_eq!(test.relink(), (0, vec![]));
    assert_eq!(test.bench.extents(file), converted);
    assert_eq!(test.bench.extents(copy), converted);
}

#[test]
fn a_move_that_was_half_done_in_the_backup_keeps_its_blocks() {
    let mut test = RestoreBench::new();
    let file = test.create(0, SCHEMES[1]);
    let finish = test.begin_move(file, &test.bench.extents(file)[0], 3);
    let backup = test.bench.store.clone();
    test.bench.serve(finish).unwrap();
    test.restore(backup);
    assert_eq!(test.relink(), (0, vec![]));
    assert_eq!(
        (test.bench.usage().transients, test.bench.garbage()),
        (0, vec![])
    );
    test.check_file(file);
}

#[test]
fn equal_files_do_not_come_to_share_the_blocks_of_one() {
    let mut test = RestoreBench::new();
    let [erased, moved] = [0, 0].map(|stream| test.create(stream, SCHEMES[0]));
    let backup = test.bench.store.clone();
    let finish = test.begin_move(moved, &test.bench.extents(moved)[0], 3);
    test.bench.serve(finish).unwrap();
    let gone = seen(&test.bench.extents(erased)[0]);
    test.disks.retain(|(_, block), _| !gone.contains(block));
    test.restore(backup);
    assert_eq!(test.relink(), (1, vec![]));
    test.check_file(erased);
    test.check_file(moved);
}

#[test]
fn an_append_to_a_copy_cannot_change_the_original() {
    let mut test = RestoreBench::new();
    let original = test.create(0, SCHEMES[0]);
    let copy = test.share(original, 8 * PAGE);
    let backup = test.bench.store.clone();
    test.streams.insert(copy, 1); // the client stores other bytes than it has read
    test.extend(copy, 0, PAGE);
    let gone = seen(&test.bench.extents(original)[0]);
    test.disks.retain(|(_, block), _| !gone.contains(block));
    test.restore(backup);
    assert_eq!(test.relink(), (1, vec![original]));
}

#[test]
fn a_file_without_blocks_is_marked_until_its_disks_return() {
    let mut test = RestoreBench::new();
    let file = test.create(0, SCHEMES[2]);
    let disks = std::mem::take(&mut test.disks);
    assert_eq!(test.relink(), (0, vec![file]));
    let extents = test.bench.extents(file);
    let states: Vec<_> = blocks(&extents[0].body).1.iter().map(|b| b.state).collect();
    assert_eq!(states, [BlockState::Damaged; 6]);
    test.disks = disks;
    assert_eq!(test.relink(), (0, vec![]));
    test.check_file(file);
}

#[test]
fn more_blocks_with_a_checksum_than_files_lack_are_rivals() {
    let mut test = RestoreBench::new();
    let file = test.create(0, SCHEMES[1]);
    let backup = test.bench.store.clone();
    let finish = test.begin_move(file, &test.bench.extents(file)[0], 1);
    test.bench.serve(finish).unwrap();
    let later = test.bench.store.clone();
    let rivals = |test: &RestoreBench| {
        let (survey, checksums) = test.survey();
        let rivals = survey.rival_blocks(&test.forwards, &checksums);
        rivals.iter().map(Vec::len).collect::<Vec<_>>()
    };
    test.restore(backup.clone());
    assert_eq!(rivals(&test), [0; 0]);
    test.bench.store = later;
    test.create(0, SCHEMES[1]);
    test.restore(backup);
    assert_eq!(rivals(&test), [2]);
}

#[test]
fn sweep_frees_no_block_before_the_restore_or_across_a_relink() {
    let mut test = RestoreBench::new();
    let file = test.create(0, SCHEMES[1]);
    let backup = test.bench.store.clone();
    let finish = test.begin_move(file, &test.bench.extents(file)[0], 1);
    test.bench.serve(finish).unwrap();
    test.create(1, SCHEMES[1]);
    test.erase_garbage();
    test.bench.store = MemoryStore::default();
    let empty = test.plan();
    assert_eq!((empty.unnamed.len(), empty.spared), (0, 6));

    test.restore(backup);
    let early = test.plan();

    assert_eq!((early.unnamed.len(), early.spared), (3, 1));
    test.relink();
    let (relinks, blocks) = (early.relinks, early.unnamed);
    let refused = test.bench.serve(DiscardUnnamed { relinks, blocks });
    assert_eq!(refused, Err(Refusal::Changed));
}

#[test]
fn a_write_before_the_restore_neither_reuses_nor_frees_blocks_of_the_backup() {
    let mut test = RestoreBench::new();
    test.bench.date_ahead_ms = 1_800_000_000_000;
    test.create(0, SCHEMES[1]);
    let backup = std::mem::take(&mut test.bench.store);
    test.bench.date_ahead_ms += 1000;
    test.create(1, SCHEMES[1]);
    let numbers = test.disks.keys().map(|(_, block)| *block);
    assert_eq!(numbers.collect::<BTreeSet<_>>().len(), 6);
    let early = test.plan();
    assert_eq!((early.unnamed.len(), early.spared), (0, 3));

    test.restore(backup);
    let restored = test.plan();
    assert_eq!((restored.unnamed.len(), restored.steps.len()), (3, 0));
}
