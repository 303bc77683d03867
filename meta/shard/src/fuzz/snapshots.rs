//! Changes of snapshots in any order, with any inodes, and reads of what they leave.

use eggs_proto::shard::{
    BeginSnapshot, CaptureQuery, ComparedNames, DescribeFrozen, DirtyRows, EntryTarget,
    FreezeAndClean, FreezeInodes, GetCatalog, InodeImage, ListFrozen, ListHoldingFiles, ListImages,
    RecordEntries, RecordedEntry, ReleaseSnapshot, ScheduleSnapshots, ScheduleThinned, ShardChange,
    ShardQuery, SnapshotUpdate, StoreDigests, SumHeldSpace, UpdateSnapshot, VisitCatalogs,
    VisitSnapshots,
};
use eggs_proto::snapshot::{
    MerkleDigest, SnapshotId, SnapshotOrigin, SnapshotSchedule, ThinnedSchedule,
};
use eggs_proto::tree::TreeSums;
use eggs_proto::{InodeId, ShardId};

use super::generator::ChangeGenerator;
use crate::keys::SNAPSHOTS;
use crate::keys::snapshot::{SnapshotSection, parse_inodes};
use crate::state::{KeyRange, StateReader};
use crate::testing::{Bench, ROOT};
use crate::{CaptureStates, answer_capture};

/// A frozen inode, a catalog, or a number that looks like one.
pub(super) fn read_only_inode(dice: &mut ChangeGenerator, bench: &Bench) -> InodeId {
    let frozen = KeyRange::under(SNAPSHOTS, &SnapshotSection::Frozen.key(&[]));
    let frozen = frozen.read_rows(&bench.store, 64, |key, _| Ok(parse_inodes::<1>(key)?.0[0]));
    match (dice.below(8), dice.of(&frozen.unwrap_or_default())) {
        (0, _) => dice.dir().to_catalog(),
        (1, _) | (_, None) => dice.inode().to_frozen(),
        (2, Some(frozen)) => frozen.at_position(dice.below(4)),
        (_, Some(frozen)) => frozen,
    }
}

fn any_snapshot(dice: &mut ChangeGenerator, bench: &Bench) -> SnapshotId {
    let read = StateReader::new(ShardId(0), &bench.store);
    let listed = read.catalog(ROOT).unwrap_or_default().snapshots;
    let mut known: Vec<_> = listed.iter().map(|info| info.id).collect();
    known.extend(read.next_range(None).unwrap_or_default().map(|it| it.first));
    let (tree, root) = (dice.dir(), read_only_inode(dice, bench));
    let known = dice.of(&known).filter(|_| dice.below(8) > 0);
    known.unwrap_or(SnapshotId { tree, root })
}

fn any_image(dice: &mut ChangeGenerator, bench: &Bench, inode: InodeId) -> Option<InodeImage> {
    let (mut attributes, xattrs) = (bench.stat(inode).ok()?, Vec::new());
    if dice.below(8) == 0 {
        (attributes.size, attributes.version) = (dice.number(), dice.inode());
    }
    Some(InodeImage { attributes, xattrs })
}

pub(super) fn draw(dice: &mut ChangeGenerator, bench: &Bench) -> ShardChange {
    let (snapshot, frozen) = (any_snapshot(dice, bench), read_only_inode(dice, bench));
    let (name, inode) = (dice.name(), dice.inode());
    let tree = if dice.below(4) == 0 { dice.dir() } else { ROOT };
    match dice.below(12) {
        0..=1 => {
            let origin = SnapshotOrigin::Request;
            BeginSnapshot::new(tree, name, origin).into()
        }
        2 => {
            use SnapshotUpdate::{Delete, DeleteHeld, Expire, Hold, Publish, Release, Renew};
            let updates = [
                Renew,
                Publish(TreeSums::default()),
                Delete,
                Expire,
                Hold(1),
                Release(1),
                DeleteHeld,
            ];
            let update = updates[dice.below(7) as usize];
            UpdateSnapshot { snapshot, update }.into()
        }
        3 => {
            let (every_ms, keep) = (dice.number(), dice.below(3) as u32);
            let schedule = (dice.below(2) == 0).then_some(SnapshotSchedule { every_ms, keep });
            match schedule.map(ThinnedSchedule::from).filter(|_| keep == 2) {
                Some(mut schedule) => {
                    schedule.periods.daily = 7;
                    ScheduleThinned { tree, schedule }.into()
                }
                None => ScheduleSnapshots { tree, schedule }.into(),
            }
        }
        4..=5 => {
            let sources = [tree, inode].into_iter().take(1 + dice.below(2) as usize);
            let images = sources.filter_map(|source| any_image(dice, bench, source));
            let inodes = images.map(|image| (frozen, image)).collect();
            let departed = vec![frozen; dice.below(2) as usize];
            let freeze = FreezeInodes {
                snapshot,
                inodes,
                departed,
            };
            if dice.below(3) > 0 {
                return freeze.into();
            }
            let from = vec![dice.number() as u8; dice.below(2) as usize];
            let until = eggs_proto::Time(bench.now.0.saturating_sub(dice.below(9)));
            let rows = DirtyRows { from, until };
            FreezeAndClean { freeze, rows }.into()
        }
        6..=9 => {
            let target = match (dice.below(6), any_image(dice, bench, inode)) {
                (0, _) => EntryTarget::Inode(frozen),
                (1, _) | (_, None) => EntryTarget::Gone,
                (_, Some(image)) => EntryTarget::File(Box::new(image)),
            };
            let dir = snapshot.root;
            let entries = vec![RecordedEntry { dir, name, target }; 1 + dice.below(2) as usize];
            RecordEntries { snapshot, entries }.into()
        }
        10 => {
            let digests = vec![(
                frozen,
                MerkleDigest([dice.below(2) as u8; 32]),
                Default::default(),
            )];
            StoreDigests { digests }.into()
        }
        _ => {
            let range = [
                snapshot.rest_of_chain(),
                snapshot.until(snapshot.number() + 1),
            ][dice.below(2) as usize];
            ReleaseSnapshot { range }.into()
        }
    }
}

pub(super) fn ask_about_snapshots(dice: &mut ChangeGenerator, bench: &Bench) {
    let (dir, other) = (read_only_inode(dice, bench), read_only_inode(dice, bench));
    let queries = [
        ShardQuery::Catalog(GetCatalog { tree: dice.dir() }),
        ShardQuery::VisitCatalogs(VisitCatalogs {
            after: Some(other),
            limit: 1,
        }),
        ShardQuery::VisitSnapshots(VisitSnapshots {
            after: Some(any_snapshot(dice, bench).rest_of_chain()),
        }),
        ShardQuery::DescribeFrozen(DescribeFrozen {
            inodes: vec![dir, other],
        }),
        ShardQuery::ListFrozen(ListFrozen {
            dir,
            from: vec![dice.number() as u8; dice.below(2) as usize],
            selection: eggs_proto::shard::FrozenSelection::UnlessIn(other),
        }),
        ShardQuery::ListImages(ListImages {
            dir,
            unless: Some(other),
            after: None,
        }),
        ShardQuery::ListImages(ListImages {
            dir,
            unless: None,
            after: None,
        }),
        ShardQuery::HoldingFiles(ListHoldingFiles { file: other }),
        ShardQuery::HeldSpace(SumHeldSpace {
            after: Some((dir, other)),
        }),
    ];
    for query in queries {
        let _ = bench.query(&query);
    }
    let (pinned, current, after) = (&bench.store, &bench.store, None);
    let (snapshot, from) = (any_snapshot(dice, bench), vec![0; dice.below(2) as usize]);
    let inodes = vec![dir, other];
    let scopes = [
        ComparedNames::Dirty,
        ComparedNames::All,
        ComparedNames::Departed,
    ];
    let changes = scopes.map(|scope| CaptureQuery::Changes {
        dir,
        after: None,
        scope,
    });
    let others = [
        CaptureQuery::Differences { dir, after },
        CaptureQuery::Dirty { snapshot, from },
        CaptureQuery::Members { snapshot, inodes },
    ];
    for query in changes.iter().chain(&others) {
        let _ = answer_capture(ShardId(0), CaptureStates { pinned, current }, query).unwrap();
    }
}
