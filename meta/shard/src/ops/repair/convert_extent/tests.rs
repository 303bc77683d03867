use eggs_proto::shard::{
    CollectVersion, ContentChange, GetTreeTotals, KeepOld, LastContent, NewContent, NewTransient,
    PublishTarget, Replace, ShardQuery, ShardReply, ShareExtents, UndeleteFile, UnlinkFile,
};
use eggs_proto::tree::TreeTotals;
use eggs_proto::{Attributes, PAGE_BYTES, TRANSIENT_MS};

use super::*;
use crate::testing::{Bench, EXTENT_SIZE, ROOT, name, place, replace};

/// Space of the extent of [`Bench::create_big_file`], as 4+2 and as 1+2.
const BEFORE: u64 = 6 * 7 * PAGE_BYTES as u64;
const AFTER: u64 = 3 * 25 * PAGE_BYTES as u64;

fn ids(bench: &Bench, file: InodeId) -> Vec<BlockId> {
    match &bench.extents(file)[0].body {
        ExtentBody::Blocks { blocks, .. } => blocks.iter().map(|block| block.block).collect(),
        other => panic!("{other:?}"),
    }
}

/// Reads the first extent of a file of root, and writes it anew.
fn prepared(bench: &mut Bench, file: InodeId) -> ConvertExtent {
    let NewTransient {
        file: scratch,
        cookie,
    } = bench.create_copies(bench.extents(file)[0].size, 3);
    ConvertExtent {
        file,
        offset: 0,
        seen: ids(bench, file),
        dir: ROOT,
        scratch,
        cookie,
    }
}

fn convert(bench: &mut Bench, file: InodeId) {
    let request = prepared(bench, file);
    assert_eq!(bench.serve(request), Ok(ShardReply::Done));
}

/// A transient file that shares the bytes of a file up to `end`.
fn copy_of(bench: &mut Bench, from: InodeId, end: u64) -> NewTransient {
    let NewTransient { file, cookie } = bench.create_transient();
    let share = ShareExtents {
        file,
        cookie,
        offset: 0,
        from,
        version: bench.stat(from).unwrap().version,
        from_cookie: None,
        start: 0,
        end,
    };
    bench.change(share).unwrap();
    NewTransient { file, cookie }
}

fn totals(bench: &Bench) -> (u64, u64) {
    let reply = bench
        .query(&ShardQuery::Tree(GetTreeTotals { dir: ROOT }))
        .unwrap();
    let TreeTotals { current, old } = reply.try_into().unwrap();
    (current.physical_bytes as u64, old.physical_bytes as u64)
}

/// Gives "a" a version that shares its extent. Returns the old version.
fn edit(bench: &mut Bench, edited: InodeId, kept_in: InodeId) -> InodeId {
    let NewTransient { file, cookie } = copy_of(bench, edited, u64::MAX);
    let last = LastContent::Proofs(Vec::new());
    let mut place = place("a");
    place.dir = kept_in;
    let change = replace(NewContent { file, cookie, last }, place, KeepOld::Always);
    bench.commit(edited, change).unwrap();
    bench.versions(kept_in).last().unwrap().inode
}

#[test]
fn conversion_changes_only_blocks_and_space() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("a");
    let (before, old) = (bench.stat(file).unwrap(), ids(&bench, file));
    assert_eq!(before.physical_bytes, BEFORE);
    let request = prepared(&mut bench, file);
    assert_eq!(bench.change(request.clone()), Err(Refusal::Forbidden));
    assert_eq!(bench.serve(request.clone()), Ok(ShardReply::Done));
    let after = Attributes {
        physical_bytes: AFTER,
        ..before
    };
    assert_eq!(bench.stat(file), Ok(after));
    assert_eq!(bench.listed("a").unwrap().attributes, Some(after));
    assert_eq!((totals(&bench), ids(&bench, file).len()), ((AFTER, 0), 3));
    let garbage = bench.garbage();
    assert!(garbage.iter().map(|block| block.facts.block).eq(old));
    assert_eq!(bench.serve(request), Err(Refusal::NotFound), "a repeat");
    assert_eq!(bench.usage().transients, 0);
}

#[test]
fn conversion_refuses_missing_blocks_and_another_size() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("a");
    for (size, stored, refusal) in [
        (EXTENT_SIZE, 0, Refusal::NotCertified),
        (EXTENT_SIZE, 2, Refusal::NotCertified),
        (EXTENT_SIZE - 1, 3, Refusal::Changed),
    ] {
        let NewTransient {
            file: scratch,
            cookie,
        } = bench.create_copies(size, stored);
        let request = ConvertExtent {
            scratch,
            cookie,
            ..prepared(&mut bench, file)
        };
        assert_eq!(bench.serve(request), Err(refusal));
    }
    assert_eq!(ids(&bench, file).len(), 6);
}

#[test]
fn conversion_loses_against_new_content_and_leaks_no_block() {
    for start in [None, Some(24 * PAGE_BYTES as u64)] {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        let request = prepared(&mut bench, file);
        let (base, content) = (bench.stat(file).unwrap().content(), bench.block_content());
        let change = match start {
            None => replace(content, place("a"), KeepOld::Always),
            Some(start) => ContentChange::Extend {
                base,
                start,
                content,
            },
        };
        bench.commit(file, change).unwrap();
        assert_eq!(bench.serve(request.clone()), Err(Refusal::Changed));
        bench.wait_ms(TRANSIENT_MS);
        bench.destroy(request.scratch).unwrap();
        assert_eq!(bench.garbage().len(), 3);
    }
}

#[test]
fn a_file_that_is_deleted_meanwhile_returns_converted() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("a");
    let request = prepared(&mut bench, file);
    let unlink = UnlinkFile::new(ROOT, name("a"));
    bench.change(unlink).unwrap();
    bench.serve(request).unwrap();
    assert_eq!(totals(&bench), (0, AFTER));
    let undelete = UndeleteFile {
        dir: ROOT,
        key: bench.versions(ROOT).remove(0).key,
        inode: file,
        name: name("a"),
        replace: Replace::Never,
    };
    bench.change(undelete).unwrap();
    assert_eq!(totals(&bench), (AFTER, 0));
}

#[test]
fn only_copies_in_the_same_directory_follow() {
    let mut bench = Bench::new();
    let (file, dir) = (bench.create_big_file("a"), bench.create_directory("d", 1));
    let old = ids(&bench, file);
    let mut copy = |dir, text, end| {
        let copy = copy_of(&mut bench, file, end);
        let target = PublishTarget::Name {
            dir,
            name: name(text),
            replace: Replace::Never,
        };
        let last = LastContent::Proofs(Vec::new());
        bench.publish_as(copy, last, target).unwrap();
        copy.file
    };
    let beside = copy(ROOT, "beside", u64::MAX);
    let shorter = copy(ROOT, "shorter", 20 * PAGE_BYTES as u64);
    let elsewhere = copy(dir, "elsewhere", u64::MAX);
    let NewTransient {
        file: unfinished, ..
    } = copy_of(&mut bench, file, u64::MAX);
    convert(&mut bench, file);
    let new = ids(&bench, file);
    for (other, blocks) in [
        (beside, &new),
        (shorter, &new),
        (elsewhere, &old),
        (unfinished, &old),
    ] {
        assert_eq!(ids(&bench, other), *blocks);
    }
    // The new encoding lacks the end of the longer files.
    convert(&mut bench, shorter);
    assert_eq!(ids(&bench, file), new);
    convert(&mut bench, elsewhere);
    assert_eq!(bench.garbage(), []);
    bench.wait_ms(TRANSIENT_MS);
    bench.destroy(unfinished).unwrap();
    assert_eq!(bench.garbage().len(), 6);
}

#[test]
fn old_versions_count_shared_blocks_once() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("a");
    let versions = [(); 2].map(|()| edit(&mut bench, file, ROOT));
    assert_eq!(totals(&bench), (BEFORE, 0));
    convert(&mut bench, file);
    assert_eq!(totals(&bench), (AFTER, 0));
    assert_eq!(versions.map(|old| ids(&bench, old).len()), [3, 3]);
}

#[test]
fn an_old_version_that_keeps_its_blocks_counts_them() {
    let mut bench = Bench::new();
    let (file, dir) = (bench.create_big_file("a"), bench.create_directory("d", 1));
    edit(&mut bench, file, dir);
    let old_bytes = |bench: &Bench| {
        let reply = bench
            .query(&ShardQuery::Tree(GetTreeTotals { dir }))
            .unwrap();
        TreeTotals::try_from(reply).unwrap().old.physical_bytes
    };
    assert_eq!(old_bytes(&bench), 0);
    convert(&mut bench, file);
    assert_eq!(old_bytes(&bench), u128::from(BEFORE));
}

#[test]
fn a_restored_version_counts_the_blocks_that_it_shares() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("a");
    let undelete = UndeleteFile {
        dir: ROOT,
        inode: edit(&mut bench, file, ROOT),
        key: bench.versions(ROOT).remove(0).key,
        name: name("b"),
        replace: Replace::Never,
    };
    bench.change(undelete).unwrap();
    assert_eq!(totals(&bench), (2 * BEFORE, 0));
}

#[test]
fn old_versions_count_shared_blocks_once_while_later_ones_expire() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("a");
    edit(&mut bench, file, ROOT);
    edit(&mut bench, file, ROOT);
    let content = bench.inline_content(b"new");
    let change = replace(content, place("a"), KeepOld::Always);
    bench.commit(file, change).unwrap();
    for version in bench.versions(ROOT).into_iter().rev() {
        assert_eq!(totals(&bench), (0, BEFORE));
        let (dir, key, inode) = (ROOT, version.key, version.inode);
        bench.serve(CollectVersion { dir, key, inode }).unwrap();
        bench.wait_ms(TRANSIENT_MS);
        bench.destroy(inode).unwrap();
    }
    assert_eq!(totals(&bench), (0, 0));
}
