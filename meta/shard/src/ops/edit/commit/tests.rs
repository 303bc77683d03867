use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    AddHole, AddInline, CollectVersion, GetTreeTotals, GetXattr, LastContent, LockDentry,
    LockPurpose, NewContent, NewTransient, Replace, SetLocks, SetXattr, ShardQuery, ShardReply,
    ShareExtents, UndeleteFile, UnlinkFile, XattrValue,
};
use eggs_proto::{
    ShardId, TAIL_BYTES_MAX, TRANSIENT_MS, TURN_MS, VERSION_MS_MIN, XattrMode, XattrName,
};

use super::*;
use crate::testing::{Bench, EXTENT_SIZE, ROOT, T1, commit, directory_id, name, place, replace};

const PAGE: u64 = PAGE_BYTES as u64;

/// Gives the file "a" new bytes. Returns the new version.
fn rewrite(bench: &mut Bench, file: InodeId, bytes: &[u8], keep: KeepOld) -> InodeId {
    let content = bench.inline_content(bytes);
    let version = content.file;
    let committed = bench.commit(file, replace(content, place("a"), keep));
    assert_eq!(committed.unwrap().attributes.version, version);
    version
}

fn extend(
    bench: &mut Bench,
    file: InodeId,
    start: u64,
    content: NewContent,
) -> Result<(), Refusal> {
    let base = bench.stat(file).unwrap().content();
    let change = ContentChange::Extend {
        base,
        start,
        content,
    };
    bench.commit(file, change).map(drop)
}

/// A transient file that shares all extents of a version.
fn copy_of(bench: &mut Bench, from: InodeId, version: InodeId) -> Result<NewContent, Refusal> {
    let NewTransient { file, cookie } = bench.create_transient();
    bench.change(ShareExtents {
        file,
        cookie,
        offset: 0,
        from,
        version,
        from_cookie: None,
        start: 0,
        end: u64::MAX,
    })?;
    let last = LastContent::Proofs(Vec::new());
    Ok(NewContent { file, cookie, last })
}

#[test]
fn append_to_a_base_is_refused_after_any_other_change() {
    let mut bench = Bench::new();
    let file = bench.create_file("a");
    let append_to = |bench: &mut Bench, base| {
        let bytes = b"!".to_vec();
        let committed = bench.commit(file, ContentChange::AppendTo { base, bytes });
        committed.map(|committed| committed.attributes.content())
    };
    let first = bench.stat(file).unwrap().content();
    let grown = append_to(&mut bench, first).unwrap();
    assert_eq!(append_to(&mut bench, first), Err(Refusal::Changed));
    assert_eq!(bench.read(file, Some(file)).unwrap(), b"content!");
    rewrite(&mut bench, file, b"8 others", KeepOld::Always);
    assert_eq!(append_to(&mut bench, grown), Err(Refusal::Changed));
}

#[test]
fn appends_fill_pages_up_to_the_limit_and_keep_the_version() {
    let mut bench = Bench::new();
    let file = bench.create_file("a");
    let mut expected = b"content".to_vec();
    for (byte, size) in (1..).zip([0, 249, 1, 3839, 1, 9000, TAIL_BYTES_MAX - 13_097]) {
        expected.extend(vec![byte; size]);
        let committed = bench.append(file, &vec![byte; size]).unwrap();
        assert_eq!(bench.read(file, Some(file)).unwrap(), expected);
        assert_eq!(
            bench.listed("a").unwrap().attributes,
            Some(committed.attributes)
        );
        let extents = bench.extents(file);
        assert!(
            (0..)
                .zip(extents)
                .all(|(at, extent)| extent.offset == at * PAGE)
        );
    }
    assert_eq!(bench.append(file, b"x"), Err(Refusal::Unsupported));
    assert_eq!(bench.versions(ROOT), []);
}

#[test]
fn an_append_continues_a_large_inline_extent_or_a_hole_but_no_blocks() {
    let mut bench = Bench::new();
    for (hole, inline) in [
        (0, 9000),
        (5000, 0),
        (100, 0),
        (2 * PAGE, 0),
        (1 << 20, 3),
        (4000, 200),
    ] {
        let NewTransient { file, cookie } = bench.create_transient();
        if hole > 0 {
            let (offset, size) = (0, hole);
            bench
                .change(AddHole {
                    file,
                    cookie,
                    offset,
                    size,
                })
                .unwrap();
        }
        if inline > 0 {
            let (offset, content) = (hole, vec![7; inline]);
            bench
                .change(AddInline {
                    file,
                    cookie,
                    offset,
                    content,
                })
                .unwrap();
        }
        bench
            .publish_over(NewTransient { file, cookie }, "a")
            .unwrap();
        bench.append(file, b"end").unwrap();
        let expected = [vec![0; hole as usize], vec![7; inline], b"end".to_vec()].concat();
        assert_eq!(bench.read(file, None).unwrap(), expected);
        assert_eq!(bench.extents(file).last().unwrap().offset % PAGE, 0);
    }
    let big = bench.create_big_file("big");
    assert_eq!(bench.append(big, b"x"), Err(Refusal::Unsupported));
}

#[test]
fn extend_cuts_blocks_and_lets_appends_go_on() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("a");
    let before = bench.stat(file).unwrap();
    let start = EXTENT_SIZE - EXTENT_SIZE % PAGE;
    let tail = bench.inline_content(&[7; 2000]);
    extend(&mut bench, file, start, tail).unwrap();
    bench.append(file, &[8; 5000]).unwrap();
    let expected = [vec![b'#'; start as usize], vec![7; 2000], vec![8; 5000]].concat();
    assert_eq!(bench.read(file, Some(file)).unwrap(), expected);
    let tail = bench.block_content();
    extend(&mut bench, file, start + PAGE, tail).unwrap();
    let after = bench.stat(file).unwrap();
    assert_eq!(after.size, start + PAGE + EXTENT_SIZE);
    assert_eq!(after.physical_bytes, 2 * before.physical_bytes);
    assert_eq!((bench.garbage().len(), bench.usage().transients), (0, 0));
}

#[test]
fn extend_discards_only_blocks_that_no_other_file_shares() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("a");
    let copy = copy_of(&mut bench, file, file).unwrap();
    let tail = bench.block_content();
    extend(&mut bench, file, 0, tail).unwrap();
    assert_eq!(bench.garbage(), []);
    bench
        .publish_over(
            NewTransient {
                file: copy.file,
                cookie: copy.cookie,
            },
            "b",
        )
        .unwrap();
    bench.wait_ms(TRANSIENT_MS);
    let tail = bench.block_content();
    extend(&mut bench, copy.file, 0, tail).unwrap();
    let expiries: Vec<_> = bench
        .garbage()
        .iter()
        .map(|block| block.write_expiry)
        .collect();
    assert_eq!(expiries, [bench.now; 6]);
}

#[test]
fn extend_refuses_gaps_shrinking_and_an_outdated_base() {
    let mut bench = Bench::new();
    let file = bench.create_file("a");
    let base = bench.stat(file).unwrap().content();
    let content = bench.inline_content(b"content!");
    let short = bench.inline_content(b"conten");
    for (start, tail) in [(1, &content), (PAGE, &content), (0, &short)] {
        let refused = extend(&mut bench, file, start, tail.clone());
        assert_eq!(refused, Err(Refusal::Invalid(InvalidArgument::Range)));
    }
    bench.append(file, b"!").unwrap();
    let (start, place, keep) = (0, place("a"), KeepOld::Always);
    for change in [
        ContentChange::Extend {
            base,
            start,
            content: content.clone(),
        },
        ContentChange::Replace {
            base: Some(base),
            content: content.clone(),
            place,
            keep,
        },
    ] {
        assert_eq!(bench.commit(file, change), Err(Refusal::Changed));
    }
    bench.wait_ms(TRANSIENT_MS);
    assert_eq!(extend(&mut bench, file, 0, content), Err(Refusal::Expired));
}

#[test]
fn replace_keeps_the_inode_and_leaves_an_old_version() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("a");
    let (xattr, value) = (XattrName::new("user.a").unwrap(), vec![1]);
    let set = SetXattr {
        inode: file,
        name: xattr.clone(),
        value: value.clone(),
        mode: XattrMode::Set,
    };
    bench.change(set).unwrap();
    let (before, named) = (
        bench.stat(file).unwrap(),
        bench.listed("a").unwrap().created,
    );
    let root = bench.stat(ROOT);
    let version = rewrite(&mut bench, file, b"new", KeepOld::Always);
    let listed = bench.listed("a").unwrap();
    assert_eq!((listed.inode, listed.created), (file, bench.now));
    assert_eq!(listed.attributes.unwrap().version, version);
    assert_eq!(bench.stat(ROOT), root);
    let [old] = &bench.versions(ROOT)[..] else {
        panic!("one old version");
    };
    assert_eq!(
        (old.key.created, old.removed, old.owned),
        (named, bench.now, true)
    );
    let kept = bench.stat(old.inode).unwrap();
    assert_eq!((kept.size, kept.mtime), (before.size, before.mtime));
    for inode in [file, old.inode] {
        let found = bench.query(&ShardQuery::GetXattr(GetXattr {
            inode,
            name: xattr.clone(),
        }));
        assert_eq!(found, Ok(ShardReply::Xattr(XattrValue(value.clone()))));
    }
    assert_eq!(copy_of(&mut bench, file, file), Err(Refusal::Changed));
    assert_eq!(bench.read(file, None).unwrap(), b"new");
    assert_eq!(
        bench.read(file, Some(file)).unwrap().len() as u64,
        EXTENT_SIZE
    );
    let (key, inode) = (old.key.clone(), old.inode);
    bench
        .serve(CollectVersion {
            dir: ROOT,
            key,
            inode,
        })
        .unwrap();
    assert_eq!(bench.read(file, Some(file)), Err(Refusal::NoVersion));
}

#[test]
fn totals_count_blocks_once_that_two_versions_share() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("a");
    let copy = copy_of(&mut bench, file, file).unwrap();
    let committed = bench.commit(file, replace(copy, place("a"), KeepOld::Always));
    let Ok(ShardReply::Tree(totals)) = bench.query(&ShardQuery::Tree(GetTreeTotals { dir: ROOT }))
    else {
        panic!("no totals");
    };
    let physical_bytes = u128::from(committed.unwrap().attributes.physical_bytes);
    assert_eq!(totals.current.physical_bytes, physical_bytes);
    assert_eq!(
        (totals.old.bytes, totals.old.physical_bytes),
        (EXTENT_SIZE.into(), 0)
    );
}

#[test]
fn unretained_content_is_readable_until_expiry() {
    let mut bench = Bench::new();
    let file = bench.create_file("a");
    let one = rewrite(&mut bench, file, b"one", KeepOld::Sometimes);
    rewrite(&mut bench, file, b"two", KeepOld::Sometimes);
    assert_eq!(bench.versions(ROOT).len(), 1);
    assert_eq!(bench.read(file, Some(one)).unwrap(), b"one");
    assert_eq!(bench.append(one, b"x"), Err(Refusal::NotFound));
    bench.wait_ms(TRANSIENT_MS.max(VERSION_MS_MIN));
    assert_eq!(bench.read(file, Some(one)), Err(Refusal::NoVersion));
    rewrite(&mut bench, file, b"", KeepOld::Sometimes);
    rewrite(&mut bench, file, b"three", KeepOld::Always);
    assert_eq!(bench.versions(ROOT).len(), 2, "empty content is not kept");
}

#[test]
fn version_is_found_after_restore_and_second_replace() {
    let mut bench = Bench::new();
    let (file, other) = (bench.create_file("a"), bench.create_file("other"));
    let one = rewrite(&mut bench, file, b"one", KeepOld::Always);
    rewrite(&mut bench, file, b"two", KeepOld::Always);
    let old = bench.versions(ROOT).pop().unwrap();
    let (key, inode) = (old.key, one);
    let undelete = UndeleteFile {
        dir: ROOT,
        key,
        inode,
        name: name("b"),
        replace: Replace::Never,
    };
    bench.change(undelete).unwrap();
    let foreign = rewrite(&mut bench, one, b"three", KeepOld::Always);
    assert_eq!(bench.read(file, Some(one)).unwrap(), b"one");
    for (file, version) in [(other, one), (file, other), (file, foreign), (file, ROOT)] {
        assert_eq!(bench.read(file, Some(version)), Err(Refusal::NoVersion));
    }
}

#[test]
fn a_removed_file_can_be_changed() {
    let mut bench = Bench::new();
    let file = bench.create_file("a");
    bench.change(UnlinkFile::new(ROOT, name("a"))).unwrap();
    bench.append(file, b"!").unwrap();
    rewrite(&mut bench, file, b"new", KeepOld::Always);
    let old = bench.versions(ROOT).pop().unwrap();
    assert_eq!((old.key.created, old.removed), (bench.now, bench.now));
    assert_eq!(bench.read(old.inode, None).unwrap(), b"content!");
}

#[test]
fn the_place_decides_where_the_old_content_goes() {
    let mut bench = Bench::new();
    let file = bench.create_file("a");
    let replace_in = |bench: &mut Bench, dir| {
        let (content, name) = (bench.inline_content(b"new"), name("a"));
        let change = replace(content, EntryName { dir, name }, KeepOld::Always);
        bench.commit(file, change).map(|committed| committed.away)
    };
    let away = replace_in(&mut bench, directory_id(ShardId(9), 1))
        .unwrap()
        .unwrap();
    bench.wait_ms(TRANSIENT_MS);
    assert_eq!(bench.destroy(away), Err(Refusal::NeedsCoordinator));
    assert_eq!(bench.read(file, Some(file)).unwrap(), b"content");
    assert_eq!(
        replace_in(&mut bench, directory_id(ShardId(0), 1)),
        Ok(None)
    );
    let purpose = LockPurpose::Source { expected: None };
    bench
        .serve(LockDentry {
            dir: ROOT,
            name: name("a"),
            purpose,
            transaction: T1,
        })
        .unwrap();
    assert_eq!(replace_in(&mut bench, ROOT), Err(Refusal::Locked));
    assert_eq!(bench.versions(ROOT), []);
}

#[test]
fn turn_blocks_commits_of_other_clients_until_expiry() {
    let mut bench = Bench::new();
    let file = bench.create_file("a");
    let (client, continues, locks) = (2, false, vec![TURN]);
    bench
        .change(SetLocks {
            file,
            client,
            continues,
            locks,
        })
        .unwrap();
    assert_eq!(bench.append(file, b"x"), Err(Refusal::Locked));
    let own = commit(file, ContentChange::Append(vec![1]));
    bench.change(CommitContent { client, ..own }).unwrap();
    bench.wait_ms(TURN_MS);
    bench.append(file, b"x").unwrap();
}
