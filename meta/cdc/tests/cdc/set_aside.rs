//! Tests old versions that wait on another shard than their directory.

use eggs_cdc::{CdcAnswer, StepOutcome, TransactionOutcome};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{DestroyTransient, Replace, ShardQuery, ShardReply, StatInode};
use eggs_proto::{DRAFT_MS, InodeId, REPLY_MS, Refusal};

use crate::world::model::Version;
use crate::world::{World, at, mkdir, rename, rmdir, set_aside};

const ROOT: InodeId = InodeId::ROOT;

/// Moves a file of 10 bytes to another shard and replaces it. Returns its name and its old content.
fn replaced_file() -> (World, EntryName, InodeId) {
    let mut world = World::default();
    world.tick(1000);
    let [.., dir, _] = ["c", "d", "e"].map(|name| world.run(mkdir(at(ROOT, name))));
    let dir = dir.unwrap().unwrap();
    assert_ne!(dir.shard(), ROOT.shard());
    let (first, place) = (at(ROOT, "f"), at(dir, "f"));
    let file = world.create_file(&first).unwrap();
    world.append(file, 10).unwrap();
    let moved = rename(first, place.clone(), Replace::Never);
    world.run(moved).unwrap();
    let old = world.replace(file, &place, 20).away.unwrap();
    (world, place, old)
}

fn owned(world: &World, dir: InodeId) -> Vec<InodeId> {
    let owned = world.versions(dir).into_iter().filter(|old| old.owned);
    owned.map(|old| old.inode).collect()
}

fn stat(world: &World, inode: InodeId) -> Result<ShardReply, Refusal> {
    world.query(inode.shard(), &ShardQuery::Stat(StatInode { inode }))
}

#[test]
fn set_aside_only_turns_the_draft_into_an_old_version() {
    let (mut world, place, old) = replaced_file();
    let before = (stat(&world, place.dir), world.list(place.dir));
    assert_eq!(world.run(set_aside(old, place.clone())), Ok(None));
    assert_eq!((stat(&world, place.dir), world.list(place.dir)), before);
    let old_version = world.versions(place.dir).remove(0);
    assert_eq!((old_version.inode, old_version.owned), (old, true));
    assert_eq!(old_version.key.name, place.name);
    assert!(
        old_version.key.created < old_version.removed,
        "it was published"
    );
    world.check_at_rest(std::slice::from_ref(&place));

    let (key, back) = (old_version.key, at(place.dir, "back"));
    let version = Version { key, inode: old };
    world.undelete_file(&back, &version).unwrap();
    assert_eq!(world.run(set_aside(old, place.clone())), Ok(None), "late");
    assert_eq!(owned(&world, place.dir), []);
    assert_eq!(world.lookup(&back), Ok(old));
    world.check_at_rest(&[place]);
}

/// The bits of `order` choose which transaction takes its next step.
#[test]
fn client_and_collector_set_a_draft_aside_once_in_any_order() {
    for order in 0..256_usize {
        let (mut world, place, old) = replaced_file();
        let (ids, operation) = (
            [world.next_id(), world.next_id()],
            set_aside(old, place.clone()),
        );
        for id in ids {
            world.begin(id, operation.clone());
        }
        for bit in 0..8 {
            let pending = world.pending();
            let Some(step) = pending.get(order >> bit & 1).or(pending.first()) else {
                break;
            };
            let outcome = StepOutcome::from_answer(world.send(&step.shard_call())).unwrap();
            world.report(step, outcome);
        }
        world.drain();
        for request in ids {
            let outcome = TransactionOutcome::Done;
            let answer = world.begin(request, operation.clone());
            assert_eq!(answer, CdcAnswer::Finished { request, outcome });
        }
        assert_eq!(owned(&world, place.dir), [old], "order {order}");
        world.check_at_rest(&[place]);
    }
}

/// The coordinator is down for so long after each step that the shard has forgotten its reply.
#[test]
fn each_step_may_be_applied_twice() {
    let (mut world, place, old) = replaced_file();
    let id = world.next_id();
    world.begin(id, set_aside(old, place.clone()));
    while let Some(step) = world.pending().pop() {
        world.change(step.shard, step.change.clone()).unwrap();
        world.tick(2 * REPLY_MS);
        let outcome = StepOutcome::from_answer(world.send(&step.shard_call())).unwrap();
        world.report(&step, outcome);
    }
    assert_eq!(owned(&world, place.dir), [old]);
    world.check_at_rest(&[place]);
}

#[test]
fn the_name_may_be_free_or_a_directory_by_now() {
    for is_directory in [false, true] {
        let (mut world, place, old) = replaced_file();
        let moved = rename(place.clone(), at(ROOT, "g"), Replace::Never);
        world.run(moved).unwrap();
        if is_directory {
            world.run(mkdir(place.clone())).unwrap();
        }
        let before = world.list(place.dir);
        assert_eq!(world.run(set_aside(old, place.clone())), Ok(None));
        assert_eq!(owned(&world, place.dir), [old]);
        assert_eq!(world.list(place.dir), before);
        world.check_at_rest(&[place]);
    }
}

#[test]
fn a_draft_expires_if_its_directory_is_gone() {
    let (mut world, place, old) = replaced_file();
    world.unlink(&place).unwrap();
    world.run(rmdir(at(ROOT, "d"))).unwrap();
    world.tick(DRAFT_MS);
    let destroy = DestroyTransient { file: old };
    let early = world.change(old.shard(), destroy.clone());
    assert_eq!(early, Err(Refusal::NeedsCoordinator));
    assert_eq!(world.run(set_aside(old, place.clone())), Ok(None));
    assert!(!owned(&world, place.dir).contains(&old));
    world.tick(eggs_proto::TRANSIENT_MS);
    world.change(old.shard(), destroy).unwrap();
    assert_eq!(stat(&world, old), Err(Refusal::NotFound));
    world.check_at_rest(&[place]);
}

/// Otherwise a restricted client could take or destroy the content of others.
#[test]
fn only_a_draft_is_set_aside_and_only_under_its_own_name() {
    let (mut world, place, old) = replaced_file();
    let other = world.lookup(&at(ROOT, "e")).unwrap();
    let gone = InodeId::new(other.kind(), other.shard(), 1 << 30);
    for wrong in [at(place.dir, "g"), at(other, "f"), at(gone, "f")] {
        assert_eq!(world.run(set_aside(old, wrong)), Err(Refusal::Changed));
    }
    let published = world.lookup(&place).unwrap();
    for dir in [other, gone] {
        assert_eq!(world.run(set_aside(published, at(dir, "f"))), Ok(None));
    }
    assert_eq!(owned(&world, other), []);
    world.run(set_aside(old, place.clone())).unwrap();
    assert_eq!(owned(&world, place.dir), [old]);
    world.check_at_rest(&[place]);
}
