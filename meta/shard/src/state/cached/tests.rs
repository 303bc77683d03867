use eggs_machine::{Store as _, StoreRead as _, Stored, Table, from_bytes, to_bytes};
use eggs_proto::fsck::{FindingCode, FixStep};
use eggs_proto::shard::{
    CreateSymlink, ListDirectory, ListingPage, LockDentry, LockPurpose, LookupName, OldVersion,
    ReleaseAction, ReleaseDentry, RenameDentry, Replace, SetAttributes, SetXattr, ShardChange,
    ShardQuery, ShardReply, UndeleteFile, UnlinkFile,
};
use eggs_proto::{
    AttributeChange, FileTime, InodeId, InodeKind, NewTime, ShardId, XattrMode, XattrName,
};

use crate::invariants::check;
use crate::keys;
use crate::records::{CacheOwner, DentryRecord, DentryTarget, InodeRecord};
use crate::testing::{Bench, NEW, ROOT, T1, name};

fn dentry_key(dir: InodeId, text: &str) -> Vec<u8> {
    let name = name(text);
    keys::dentry(dir, name.hash_in(dir), &name)
}

fn dentry(bench: &Bench, dir: InodeId, text: &str) -> DentryRecord {
    let bytes = bench.store.get(keys::DENTRIES, &dentry_key(dir, text));
    from_bytes(&bytes.unwrap().expect("the name is there")).unwrap()
}

/// Compares the attributes in lookups, listings and `stat`.
fn agree(bench: &Bench, dir: InodeId, texts: &[&str]) {
    let limit = 100;
    let listing = bench.query(&ShardQuery::List(ListDirectory {
        dir,
        after: None,
        limit,
    }));
    let Ok(ShardReply::Listing(ListingPage { entries, .. })) = listing else {
        panic!("{listing:?}");
    };
    assert_eq!(entries.len(), texts.len());
    for entry in entries {
        let inode = entry.dentry.inode;
        let stat = Some(bench.stat(inode).unwrap());
        assert_eq!(entry.dentry.attributes, stat);
        let lookup = bench.query(&ShardQuery::Lookup(LookupName {
            dir,
            name: entry.name.clone(),
        }));
        let Ok(ShardReply::Dentry(found)) = lookup else {
            panic!("{lookup:?}");
        };
        assert_eq!(found.attributes, stat);
    }
}

/// Also requires that each dentry caches them, except those of directories.
fn compare(bench: &Bench, dir: InodeId, texts: &[&str]) {
    agree(bench, dir, texts);
    for text in texts {
        let dentry = dentry(bench, dir, text);
        let carries = dentry.cached.is_some();
        assert_eq!(carries, !dentry.inode().unwrap().is_directory(), "{text}");
    }
}

fn set_attributes(bench: &mut Bench, inode: InodeId) {
    let change = AttributeChange {
        mode: Some(0o400),
        uid: Some(77),
        mtime: Some(NewTime::At(FileTime(-5))),
        ..AttributeChange::default()
    };
    bench.wait_ms(3);
    bench.change(SetAttributes { inode, change }).unwrap();
}

fn rename(bench: &mut Bench, source: &str, target: &str, replace: Replace) {
    let rename = RenameDentry {
        dir: ROOT,
        source: name(source),
        target: name(target),
        replace,
    };
    bench.change(rename).unwrap();
}

fn newest_version(bench: &Bench, text: &str) -> OldVersion {
    let all = bench.versions(ROOT).into_iter();
    let mut named = all.filter(|version| version.owned && version.key.name == name(text));
    named.next().expect("there is a version")
}

#[test]
fn every_naming_operation_caches_attributes_in_the_dentry() {
    let mut bench = Bench::new();
    bench.create_file("small");
    bench.create_big_file("big");
    bench.create_directory("d", 1);
    let symlink = ShardChange::Symlink(CreateSymlink {
        dir: ROOT,
        name: name("symlink"),
        target: b"small".to_vec(),
        attributes: NEW,
    });
    bench.change(symlink).unwrap();
    compare(&bench, ROOT, &["small", "big", "d", "symlink"]);
    bench.create_file_as(ROOT, "big", Replace::Files).unwrap();
    rename(&mut bench, "small", "moved", Replace::Never);
    rename(&mut bench, "symlink", "d", Replace::Exchange);
    compare(&bench, ROOT, &["moved", "big", "d", "symlink"]);
    let old = newest_version(&bench, "big");
    let undelete = UndeleteFile {
        dir: ROOT,
        key: old.key,
        inode: old.inode,
        name: name("back"),
        replace: Replace::Never,
    };
    bench.change(undelete).unwrap();
    rename(&mut bench, "moved", "big", Replace::Files);
    compare(&bench, ROOT, &["big", "d", "symlink", "back"]);
}

#[test]
fn file_changes_update_the_cached_attributes() {
    let mut bench = Bench::new();
    let small = bench.create_file("small");
    let big = bench.create_big_file("big");
    for inode in [small, big] {
        set_attributes(&mut bench, inode);
        compare(&bench, ROOT, &["small", "big"]);
    }
    bench.wait_ms(5);
    let before = bench.stat(small).unwrap().ctime;
    let xattr = SetXattr {
        inode: small,
        name: XattrName::new("user.a").unwrap(),
        value: b"v".to_vec(),
        mode: XattrMode::Set,
    };
    bench.change(xattr).unwrap();
    assert!(bench.stat(small).unwrap().ctime > before);
    compare(&bench, ROOT, &["small", "big"]);
    rename(&mut bench, "small", "moved", Replace::Never);
    set_attributes(&mut bench, small);
    compare(&bench, ROOT, &["moved", "big"]);
    // A file without a name can still be changed.
    let unlink = UnlinkFile::new(ROOT, name("moved"));
    bench.change(unlink).unwrap();
    set_attributes(&mut bench, small);
    compare(&bench, ROOT, &["big"]);
}

/// Between two steps of a rename across directories, a file has two names.
#[test]
fn only_one_dentry_caches_a_file() {
    let mut bench = Bench::new();
    let dir = bench.create_directory("d", 1);
    let file = bench.create_file("f");
    let kind = InodeKind::File;
    let free = LockPurpose::Target {
        replace: Replace::Never,
        kind,
    };
    for (dir, text, purpose) in [
        (ROOT, "f", LockPurpose::Source { expected: None }),
        (dir, "g", free),
    ] {
        let lock = LockDentry {
            dir,
            name: name(text),
            purpose,
            transaction: T1,
        };
        bench.serve(lock).unwrap();
    }
    set_attributes(&mut bench, file);
    let cached = dentry(&bench, ROOT, "f").cached.expect("it is locked only");
    assert_eq!(cached.attributes.mode, 0o400);
    let mut release = |dir, text, action| {
        let release = ReleaseDentry {
            dir,
            name: name(text),
            action,
            transaction: T1,
        };
        bench.serve(release).unwrap();
        bench.clone()
    };
    let half = release(dir, "g", ReleaseAction::Set { inode: file });
    assert_eq!(dentry(&half, ROOT, "f").cached, None);
    compare(&half, dir, &["g"]);
    release(ROOT, "f", ReleaseAction::RemoveMoved);
    set_attributes(&mut bench, file);
    compare(&bench, dir, &["g"]);
}

/// No two names with the same hash are known. So the test stores a name under the hash of another
/// one.
#[test]
fn update_picks_the_right_dentry_among_colliding_names() {
    let mut bench = Bench::new();
    let (a, b) = (bench.create_file("a"), bench.create_file("b"));
    let other = dentry(&bench, ROOT, "b");
    bench.stay_broken();
    let hash = name("b").hash_in(ROOT);
    let mut neighbours = Vec::new();
    for text in ["aa", "z"] {
        let key = keys::dentry(ROOT, hash, &name(text));
        let foreign = DentryRecord {
            target: DentryTarget::Inode(a),
            ..other
        };
        bench.store.put(keys::DENTRIES, &key, &to_bytes(&foreign));
        neighbours.push((key, to_bytes(&foreign)));
    }
    set_attributes(&mut bench, b);
    let stat = bench.stat(b).unwrap();
    let cached = dentry(&bench, ROOT, "b").cached.unwrap();
    assert_eq!(cached.to_attributes(b), stat);
    for (key, bytes) in neighbours {
        assert_eq!(bench.store.get(keys::DENTRIES, &key).unwrap(), Some(bytes));
    }
}

/// Changes a row directly in the store.
fn edit<T: Stored>(bench: &mut Bench, table: Table, key: &[u8], edit: impl FnOnce(&mut T)) {
    let bytes = bench.store.get(table, key).unwrap();
    let mut record = from_bytes(&bytes.expect("the row is there")).unwrap();
    edit(&mut record);
    bench.store.put(table, key, &to_bytes(&record));
}

fn edit_dentry(bench: &mut Bench, text: &str, change: impl FnOnce(&mut DentryRecord)) {
    edit(bench, keys::DENTRIES, &dentry_key(ROOT, text), change);
}

fn edit_carrier(bench: &mut Bench, file: InodeId, change: impl FnOnce(&mut Option<CacheOwner>)) {
    edit(
        bench,
        keys::INODES,
        &keys::inode(file)[..],
        |record| match record {
            InodeRecord::File(file) => change(&mut file.cache_owner),
            InodeRecord::Directory(_) => panic!("a directory"),
        },
    );
}

#[test]
fn dentries_without_cached_attributes_still_work() {
    let mut bench = Bench::new();
    let old = bench.create_file("old");
    bench.create_file("new");
    edit_dentry(&mut bench, "old", |record| record.cached = None); // as an earlier version stored it
    set_attributes(&mut bench, old);
    assert_eq!(dentry(&bench, ROOT, "old").cached, None);
    agree(&bench, ROOT, &["old", "new"]);
    rename(&mut bench, "old", "renamed", Replace::Never);
    compare(&bench, ROOT, &["renamed", "new"]);
}

#[test]
fn wrong_cached_attributes_are_found_and_fixed() {
    let mut bench = Bench::new();
    let (a, b) = (bench.create_file("a"), bench.create_file("b"));
    let sound = bench.store.clone();
    let damaged = |bench: &mut Bench, damage: &dyn Fn(&mut Bench)| {
        bench.store = sound.clone();
        damage(bench);
        let findings = check(ShardId(0), &bench.store).unwrap();
        assert!(!findings.is_empty());
        for finding in findings {
            assert_eq!(finding.code, FindingCode::CarriedAttributes);
            for step in finding.fix {
                let FixStep::Shard(fix) = step else {
                    panic!("{step:?}");
                };
                bench.while_broken(|bench| bench.fix(&fix));
            }
        }
        compare(bench, ROOT, &["a", "b"]);
        set_attributes(bench, a);
        compare(bench, ROOT, &["a", "b"]);
    };
    // The dentry caches wrong attributes.
    damaged(&mut bench, &|bench| {
        edit_dentry(bench, "a", |record| {
            record.cached.as_mut().unwrap().attributes.mode ^= 1;
        });
    });
    // The file refers to no dentry, or to the wrong one.
    damaged(&mut bench, &|bench| {
        edit_carrier(bench, a, |cache_owner| *cache_owner = None);
    });
    damaged(&mut bench, &|bench| {
        let mut elsewhere = None;
        edit_carrier(bench, b, |cache_owner| elsewhere = *cache_owner);
        edit_carrier(bench, a, |cache_owner| *cache_owner = elsewhere);
    });
}
