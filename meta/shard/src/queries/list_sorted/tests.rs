//! Sorted listings, and the index behind them.

use eggs_machine::Store as _;
use eggs_proto::fsck::{FindingCode, FixStep};
use eggs_proto::shard::{
    LockDentry, LockPurpose, ReleaseAction, ReleaseDentry, Replace, SetXattr, ShardQuery,
    UnlinkFile,
};
use eggs_proto::{InodeKind, ShardId, Time, XATTR_VALUE_BYTES_MAX, XattrMode};

use super::*;
use crate::invariants::check;
use crate::testing::{Bench, ROOT, T1, directory_id, name};

fn listing(prefix: &str, from: &str, scope: NameScope) -> SortedListing {
    SortedListing {
        dir: ROOT,
        prefix: prefix.into(),
        from: from.into(),
        scope,
        xattr: XattrName::new("user.digest").unwrap(),
        limit: 100,
    }
}

fn everything() -> SortedListing {
    listing("", "", NameScope::Current)
}

fn ask(bench: &Bench, listing: SortedListing) -> Result<SortedPage, Refusal> {
    let reply = bench.query(&ShardQuery::ListSorted(listing))?;
    Ok(reply.try_into().unwrap())
}

/// The sort keys of a page. Names without a dentry are in parentheses, and `...` stands for `more`.
fn show(bench: &Bench, listing: SortedListing) -> String {
    let page = ask(bench, listing).unwrap();
    let word = |entry: &SortedEntry| match entry.dentry {
        Some(_) => String::from_utf8(entry.sort_key()).unwrap(),
        None => format!("({})", entry.name),
    };
    let mut words: Vec<_> = page.entries.iter().map(word).collect();
    words.extend(page.more.then(|| "...".to_owned()));
    words.join(" ")
}

fn unlink(bench: &mut Bench, text: &str) {
    let unlink = UnlinkFile::new(ROOT, name(text));
    bench.change(unlink).unwrap();
}

fn set_digest(bench: &mut Bench, inode: InodeId, value: &[u8]) {
    let change = SetXattr {
        inode,
        name: everything().xattr,
        value: value.to_vec(),
        mode: XattrMode::Set,
    };
    bench.change(change).unwrap();
}

fn sample() -> Bench {
    let mut bench = Bench::new();
    for text in ["b", "a0", "a.txt", "c", "a-"] {
        bench.create_file(text);
    }
    bench.create_directory("a", 1);
    bench
}

#[test]
fn a_directory_sorts_as_if_its_name_ended_in_a_slash() {
    let bench = sample();
    for (prefix, from, expected) in [
        ("", "", "a- a.txt a/ a0 b c"),
        ("a", "", "a- a.txt a/ a0"),
        ("a/", "", "a/"),
        ("a/x", "", ""),
        ("a", "a/", "a/ a0"),
        ("", "a/\0", "a0 b c"),
        ("", "b\0x", "c"),
        ("a", "b", ""),
        ("b\0", "", ""),
    ] {
        for scope in [NameScope::Current, NameScope::WithOld] {
            let found = show(&bench, listing(prefix, from, scope));
            assert_eq!(found, expected, "{prefix:?} from {from:?}");
        }
    }
}

#[test]
fn a_page_says_more_only_if_an_entry_follows() {
    let bench = sample();
    for (limit, expected) in [
        (0, "a- ..."),
        (3, "a- a.txt a/ ..."),
        (5, "a- a.txt a/ a0 b ..."),
        (6, "a- a.txt a/ a0 b c"),
    ] {
        let mut listing = everything();
        listing.limit = limit;
        assert_eq!(show(&bench, listing), expected);
    }
}

#[test]
fn old_names_appear_once_and_only_on_request() {
    let mut bench = Bench::new();
    for _ in 0..2 * REPEATS_MAX {
        bench.create_file_as(ROOT, "a", Replace::Files).unwrap();
    }
    for text in ["b", "c", "d"] {
        bench.create_file(text);
    }
    unlink(&mut bench, "b");
    unlink(&mut bench, "c");
    bench.create_directory("c", 1);
    assert_eq!(show(&bench, everything()), "a c/ d");
    let with_old = |from| show(&bench, listing("", from, NameScope::WithOld));
    assert_eq!(with_old(""), "a (b) (c) c/ d");
    assert_eq!(with_old("b\0"), "(c) c/ d");
}

#[test]
fn files_of_this_shard_come_with_attributes_and_value() {
    let mut bench = Bench::new();
    let file = bench.create_file("a");
    bench.create_file("b");
    let dir = bench.create_directory("c", 1);
    bench.give_name("d", InodeId::new(InodeKind::File, ShardId(9), 1));
    for (inode, value) in [(file, "file"), (dir, "child"), (ROOT, "own")] {
        set_digest(&mut bench, inode, value.as_bytes());
    }
    let page = ask(&bench, everything()).unwrap();
    assert_eq!(page.own, bench.stat(ROOT).unwrap());
    assert_eq!(page.own_xattr, Some(b"own".to_vec()));
    let values: Vec<_> = page.entries.iter().map(|entry| &entry.xattr).collect();
    assert_eq!(values, [&Some(b"file".to_vec()), &None, &None, &None]);
    let attributes = |at: usize| page.entries[at].dentry.unwrap().attributes;
    assert_eq!(attributes(0), Some(bench.stat(file).unwrap()));
    assert_eq!((attributes(2), attributes(3)), (None, None));
}

#[test]
fn large_values_shorten_a_page() {
    let mut bench = Bench::new();
    let value = vec![7; XATTR_VALUE_BYTES_MAX];
    for number in 0..17 {
        let file = bench.create_file(&format!("{number:02}"));
        set_digest(&mut bench, file, &value);
    }
    let page = ask(&bench, everything()).unwrap();
    assert_eq!((page.entries.len(), page.more), (15, true));
}

#[test]
fn a_locked_name_ends_the_page_as_a_file_and_as_a_directory() {
    let mut bench = sample();
    let lock = LockDentry {
        dir: ROOT,
        name: name("bb"),
        purpose: LockPurpose::Target {
            replace: Replace::Never,
            kind: InodeKind::Directory,
        },
        transaction: T1,
    };
    bench.serve(lock).unwrap();
    let from = |from| listing("", from, NameScope::Current);
    assert_eq!(show(&bench, from("a0")), "a0 b ...");
    for bound in ["bb", "bb/"] {
        assert_eq!(ask(&bench, from(bound)), Err(Refusal::Locked));
    }
    assert_eq!(show(&bench, from("bb0")), "c");
    let release = ReleaseDentry {
        dir: ROOT,
        name: name("bb"),
        action: ReleaseAction::Keep,
        transaction: T1,
    };
    bench.serve(release).unwrap();
    assert_eq!(show(&bench, from("a0")), "a0 b c");
}

#[test]
fn long_bounds_and_missing_directories_are_refused() {
    let bench = sample();
    let mut long = "x".repeat(SORT_BOUND_BYTES_MAX);
    assert_eq!(show(&bench, listing(&long, &long, NameScope::Current)), "");
    long.push('x');
    for (prefix, from) in [(long.as_str(), ""), ("", long.as_str())] {
        let refused = ask(&bench, listing(prefix, from, NameScope::Current));
        assert_eq!(refused, Err(Refusal::Invalid(InvalidArgument::List)));
    }
    let mut missing = everything();
    missing.dir = directory_id(ShardId(0), 99);
    assert_eq!(ask(&bench, missing), Err(Refusal::NotFound));
}

#[test]
fn missing_and_stray_rows_are_found_and_fixed() {
    let mut bench = sample();
    unlink(&mut bench, "c");
    let created = bench.versions(ROOT)[0].key.created;
    let key = |text, row| keys::name_row(ROOT, &name(text), row);
    for missing in [key("b", NameRow::File), key("c", NameRow::Old(created))] {
        bench.store.delete(keys::NAMES, &missing);
    }
    for stray in [
        key("a", NameRow::File),
        key("x", NameRow::Directory),
        key("x", NameRow::Old(Time(1))),
        keys::name_position(ROOT, NameSection::Current, b"no/name"),
        b"short".to_vec(),
    ] {
        bench.store.put(keys::NAMES, &stray, &[]);
    }
    assert_eq!(show(&bench, everything()), "a- a.txt a/ a0");
    let findings = check(ShardId(0), &bench.store).unwrap();
    assert_eq!(findings.len(), 7);
    for finding in findings {
        assert_eq!(finding.code, FindingCode::NameIndex);
        let [FixStep::Shard(fix)] = finding.fix.as_slice() else {
            panic!("{finding:?}");
        };
        bench.while_broken(|bench| bench.fix(fix));
    }
    assert_eq!(check(ShardId(0), &bench.store).unwrap(), []);
    let found = show(&bench, listing("", "", NameScope::WithOld));
    assert_eq!(found, "a- a.txt a/ a0 b (c)");
}
