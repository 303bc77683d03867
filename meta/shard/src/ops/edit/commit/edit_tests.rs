use std::ops::Range;

use eggs_proto::shard::{
    AddHole, CollectVersion, DraftEnding, GetTreeTotals, LastContent, NewContent, NewTransient,
    SetLocks, ShardQuery, UnlinkFile,
};
use eggs_proto::tree::TreeTotals;
use eggs_proto::{LOCK_LEASE_MS, SHARERS_MAX, VERSION_MS_MIN};

use super::*;
use crate::testing::{Bench, EXTENT_SIZE, ROOT, name, place, terms};

const PAGE: u64 = PAGE_BYTES as u64;

/// An edit of the file "a" that keeps its size.
fn edit_of(bench: &Bench, file: InodeId, ranges: &[Range<u64>], content: NewContent) -> PageEdit {
    let base = bench.stat(file).unwrap().content();
    PageEdit {
        base,
        kept: base.size,
        size: base.size,
        ranges: ranges.to_vec(),
        content,
        place: place("a"),
        keep: KeepOld::Sometimes,
    }
}

fn apply(bench: &mut Bench, file: InodeId, edit: PageEdit) -> Result<(), Refusal> {
    let change = ContentChange::Edit(Box::new(edit));
    bench.commit(file, change).map(drop)
}

fn write_page(bench: &mut Bench, file: InodeId, page: u64, byte: u8) -> Result<(), Refusal> {
    let content = bench.inline_content(&[byte; PAGE_BYTES]);
    let range = page * PAGE..(page + 1) * PAGE;
    apply(bench, file, edit_of(bench, file, &[range], content))
}

/// The first byte of each page.
fn first_bytes(bench: &Bench, file: InodeId, version: Option<InodeId>) -> Result<String, Refusal> {
    let bytes = bench.read(file, version)?.into_iter().step_by(PAGE_BYTES);
    Ok(bytes.take(6).map(char::from).collect())
}

#[test]
fn edit_slices_blocks_and_frees_them_with_their_last_page() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("a");
    write_page(&mut bench, file, 2, b'x').unwrap();
    let extents = bench.extents(file);
    let shape = extents.iter().map(|it| (it.offset, it.skipped_bytes()));
    assert!(shape.eq([(0, 0), (2 * PAGE, 0), (3 * PAGE, 3 * PAGE)]));
    assert_eq!(extents[0].body, extents[2].body);
    let old = bench.versions(ROOT).remove(0);
    let (dir, key, inode) = (ROOT, old.key, old.inode);
    bench.serve(CollectVersion { dir, key, inode }).unwrap();
    bench.destroy(inode).unwrap();
    let totals = bench
        .query(&ShardQuery::Tree(GetTreeTotals { dir }))
        .unwrap();
    let counted = TreeTotals::try_from(totals).unwrap().current.physical_bytes;
    let whole = extents[0].clone().unsliced().physical_bytes();
    assert!((whole * 9 / 10..whole).contains(&(counted as u64)));

    for page in [0, 1] {
        write_page(&mut bench, file, page, b'y').unwrap();
    }
    assert_eq!(bench.garbage(), []);
    let content = bench.inline_content(b"");
    let cut = PageEdit {
        kept: 3 * PAGE,
        size: 5 * PAGE,
        ..edit_of(&bench, file, &[], content)
    };
    apply(&mut bench, file, cut).unwrap();
    assert_eq!(first_bytes(&bench, file, None).unwrap(), "yyx\0\0");
    assert_eq!(bench.garbage().len(), 6);
    assert_eq!(bench.stat(file).unwrap().physical_bytes, 0);
}

#[test]
fn edit_leaves_a_version_each_minute_and_after_each_cut() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("a");
    let version = |bench: &Bench| Some(bench.stat(file).unwrap().version);
    write_page(&mut bench, file, 0, b'1').unwrap();
    let unkept = version(&bench);
    write_page(&mut bench, file, 1, b'2').unwrap();
    let pinned = version(&bench);
    bench.cut_epoch += 1;
    write_page(&mut bench, file, 2, b'3').unwrap();
    write_page(&mut bench, file, 3, b'4').unwrap();
    let due = version(&bench);
    bench.wait_ms(VERSION_MS_MIN);
    write_page(&mut bench, file, 4, b'5').unwrap();
    let read = |version| first_bytes(&bench, file, version);
    assert_eq!(read(unkept), Err(Refusal::NoVersion));
    let kept = [Some(file), pinned, due, None].map(|version| read(version).unwrap());
    assert_eq!(kept, ["######", "12####", "1234##", "12345#"]);
    assert_eq!(
        (bench.versions(ROOT).len(), bench.usage().transients),
        (3, 0)
    );
}

#[test]
fn edit_changes_no_snapshot_also_if_no_version_is_due() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("a");
    write_page(&mut bench, file, 0, b'1').unwrap();
    let snapshot = bench.snapshot("s").0;
    write_page(&mut bench, file, 0, b'2').unwrap();
    let frozen = bench.lookup(snapshot.root, "a").unwrap();
    assert_eq!(first_bytes(&bench, frozen, None).unwrap(), "1#####");
    assert_eq!(bench.versions(ROOT).len(), 1);
}

#[test]
fn edit_refuses_parts_of_pages_and_content_of_another_size() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("a");
    let content = bench.inline_content(&[1; 2 * PAGE_BYTES]);
    let good = edit_of(&bench, file, &[0..PAGE, 2 * PAGE..3 * PAGE], content);
    let changes: [fn(&mut PageEdit); 7] = [
        |edit| edit.ranges.reverse(),
        |edit| edit.ranges[1] = 0..PAGE,
        |edit| edit.ranges[0] = 1..PAGE + 1,
        |edit| edit.ranges.truncate(1),
        |edit| edit.size += 1,
        |edit| (edit.kept, edit.size) = (2 * PAGE, 2 * PAGE),
        |edit| (edit.kept, edit.size) = (EXTENT_SIZE.next_multiple_of(PAGE), 1 << 30),
    ];
    for change in changes {
        let mut bad = good.clone();
        change(&mut bad);
        let refused = apply(&mut bench, file, bad);
        assert_eq!(refused, Err(Refusal::Invalid(InvalidArgument::Range)));
    }
    apply(&mut bench, file, good.clone()).unwrap();
    assert_eq!(apply(&mut bench, file, good), Err(Refusal::Changed));
}

#[test]
fn edit_refuses_too_many_extents_with_the_same_blocks() {
    let mut bench = Bench::new();
    let (pages, limit) = (SHARERS_MAX as u64, SHARERS_MAX as u64 / 2);
    let transient = bench.create_copies(2 * pages * PAGE, 3);
    let file = bench.publish_over(transient, "a").unwrap();
    let NewTransient {
        file: zeros,
        cookie,
    } = bench.create_transient();
    let hole = AddHole {
        file: zeros,
        cookie,
        offset: 0,
        size: limit * PAGE,
    };
    bench.change(hole).unwrap();
    let content = NewContent {
        file: zeros,
        cookie,
        last: LastContent::Proofs(Vec::new()),
    };
    let starts = (0..limit).map(|number| (2 * number + 1) * PAGE);
    let ranges: Vec<_> = starts.map(|start| start..start + PAGE).collect();
    let edit = edit_of(&bench, file, &ranges, content);
    apply(&mut bench, file, edit).unwrap();
    write_page(&mut bench, file, 0, 1).unwrap();
    bench.cut_epoch += 1;
    assert_eq!(
        write_page(&mut bench, file, 1, 1),
        Err(Refusal::Unsupported)
    );
}

#[test]
fn only_a_hidden_replacement_of_a_finished_file_begins_a_generation() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("a");
    write_page(&mut bench, file, 0, 1).unwrap();
    let replace = |bench: &mut Bench, bytes: &[u8]| {
        let draft = bench.inline_content(bytes);
        bench.save(&draft, terms(place("a"), Some(file))).unwrap();
        bench.end(&draft, DraftEnding::Show, None).unwrap();
        bench.listed("a").unwrap().attributes.unwrap().generation
    };
    assert_eq!(replace(&mut bench, b"other"), 1);
    assert_eq!(
        [&b""[..], b"filled"].map(|bytes| replace(&mut bench, bytes)),
        [1, 1]
    );
    bench.append(file, b" log").unwrap();
    assert_eq!(
        [b"one", b"two"].map(|bytes| replace(&mut bench, bytes)),
        [1, 2]
    );
}

#[test]
fn open_file_is_collected_only_after_its_lock_ends() {
    let mut bench = Bench::new();
    let file = bench.create_file("a");
    let lock = SetLocks {
        file,
        client: 2,
        continues: false,
        locks: vec![LockRange::open_version(file)],
    };
    bench.change(lock).unwrap();
    let (dir, name, expected) = (ROOT, name("a"), None);
    bench
        .change(UnlinkFile {
            dir,
            name,
            expected,
        })
        .unwrap();
    let (key, inode) = (bench.versions(ROOT).remove(0).key, file);
    let collect = CollectVersion { dir, key, inode };
    assert_eq!(bench.serve(collect.clone()), Err(Refusal::Changed));
    bench.wait_ms(LOCK_LEASE_MS);
    bench.serve(collect).unwrap();
}
