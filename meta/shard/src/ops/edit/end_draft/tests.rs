use eggs_machine::Store as _;
use eggs_proto::cdc::EntryName;
use eggs_proto::fsck::FindingCode;
use eggs_proto::shard::{
    AbortTransient, BeginRepair, CollectVersion, CommitContent, ContentChange, DetachDirectory,
    DraftAccess, DraftTerms, KeepOld, LockKind, LockRange, LockSpace, NewContent, NewTransient,
    RenewDraft, RepairTarget, Replace, ReserveName, SaveDraft, SetLocks, ShareExtents, UnlinkFile,
};
use eggs_proto::{Cookie, DRAFT_MS, ExtentBody, InodeId, QuotaRule, ShardId, TRANSIENT_MS};

use super::*;
use crate::invariants::check;
use crate::testing::{Bench, NEW, ROOT, T1, commit, directory_id, name, place, replace, terms};
use crate::{DraftSubject, draft_owners, keys};
use DraftEnding::{SetAside, Show};

fn draft(bench: &mut Bench, terms: DraftTerms) -> NewContent {
    let content = bench.inline_content(b"draft");
    bench.save(&content, terms).unwrap();
    content
}

fn renew(bench: &mut Bench, draft: &NewContent, terms: DraftTerms) -> Result<(), Refusal> {
    let NewContent { file, cookie, .. } = *draft;
    bench
        .change(RenewDraft {
            file,
            cookie,
            terms,
        })
        .map(drop)
}

fn owners(bench: &Bench, subject: DraftSubject) -> Vec<u64> {
    draft_owners(ROOT.shard(), &bench.store, &subject).unwrap()
}

fn old_content(bench: &Bench) -> Vec<Vec<u8>> {
    let old = bench.versions(ROOT).into_iter();
    old.map(|old| bench.read(old.inode, None).unwrap())
        .collect()
}

#[test]
fn new_file_is_hidden_until_published() {
    let mut bench = Bench::new();
    let new = draft(&mut bench, terms(place("a"), None));
    let NewContent { file, cookie, .. } = new;
    let content = bench.inline_content(b"second");
    for change in [
        replace(content, place("a"), KeepOld::Always),
        ContentChange::Append(b"!".to_vec()),
    ] {
        assert_eq!(bench.commit(file, change.clone()), Err(Refusal::NotFound));
        let draft = Some(DraftAccess {
            cookie,
            at_deadline: Show,
        });
        bench
            .change(CommitContent {
                draft,
                ..commit(file, change)
            })
            .unwrap();
    }
    assert_eq!(bench.lookup(ROOT, "a"), Err(Refusal::NotFound));
    assert_eq!(bench.read(file, None), Err(Refusal::NotFound));
    assert_eq!(owners(&bench, DraftSubject::Name(ROOT, name("a"))), [5]);
    assert_eq!(owners(&bench, DraftSubject::Name(ROOT, name("b"))), [0; 0]);
    assert_eq!(bench.end(&new, Show, None), Err(Refusal::Changed));
    let published = bench.end(&new, Show, Some(place("a"))).unwrap();
    assert_eq!(
        bench.listed("a").unwrap().attributes,
        Some(published.attributes)
    );
    assert_eq!(bench.read(file, None).unwrap(), b"second!");
    assert_eq!(bench.versions(ROOT), []);
    assert_eq!(owners(&bench, DraftSubject::Directory(ROOT)), [0; 0]);
    assert_eq!(
        bench.end(&new, Show, Some(place("a"))),
        Err(Refusal::NotTransient)
    );
}

#[test]
fn a_replaced_file_takes_the_content_and_mtime_of_the_draft() {
    let mut bench = Bench::new();
    let file = bench.create_file("a");
    let new = draft(&mut bench, terms(place("other name"), Some(file)));
    let mtime = bench.stat(new.file).unwrap().mtime;
    assert_eq!(owners(&bench, DraftSubject::Name(ROOT, name("a"))), [5]);
    assert_eq!(owners(&bench, DraftSubject::File(file)), [5]);
    assert_eq!(bench.read(file, None).unwrap(), b"content");
    let published = bench.end(&new, Show, None).unwrap().attributes;
    assert_eq!(
        (published.inode, published.version, published.mtime),
        (file, new.file, mtime)
    );
    assert_eq!(bench.read(file, None).unwrap(), b"draft");
    assert_eq!(old_content(&bench), [b"content"]);
    assert_eq!(bench.end(&new, Show, None), Err(Refusal::NotFound));
}

#[test]
fn a_deadline_does_not_publish_a_draft_over_a_later_change() {
    for is_append in [false, true] {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        let dead = draft(&mut bench, terms(place("a"), Some(file)));
        if is_append {
            bench.append(file, b"!").unwrap();
        } else {
            let later = bench.inline_content(b"later");
            bench.save(&later, terms(place("a"), Some(file))).unwrap();
            bench.end(&later, Show, None).unwrap();
        }
        let current = bench.read(file, None);
        bench.wait_ms(2 * DRAFT_MS);
        assert_eq!(bench.destroy(dead.file), Ok(1));
        assert_eq!(bench.read(file, None), current);
        assert!(old_content(&bench).contains(&b"draft".to_vec()));
    }
}

#[test]
fn draft_of_a_removed_file_is_set_aside_or_dropped_if_empty() {
    let mut bench = Bench::new();
    let inode = bench.create_file("a");
    let new = draft(&mut bench, terms(place("a"), Some(inode)));
    bench.change(UnlinkFile::new(ROOT, name("a"))).unwrap();
    let key = bench.versions(ROOT).remove(0).key;
    bench
        .serve(CollectVersion {
            dir: ROOT,
            key,
            inode,
        })
        .unwrap();
    renew(&mut bench, &new, terms(place("a"), Some(inode))).unwrap();
    assert_eq!(
        bench.end(&new, Show, None).unwrap().attributes.inode,
        new.file
    );
    let empty = bench.inline_content(b"");
    bench.save(&empty, terms(place("b"), None)).unwrap();
    bench.end(&empty, SetAside, Some(place("b"))).unwrap();
    assert_eq!(old_content(&bench), [b"draft"]);
    assert_eq!(bench.destroy(empty.file), Ok(1));
}

#[test]
fn the_collector_ends_a_draft_as_its_terms_say() {
    for (at_deadline, is_taken, is_published) in [
        (Show, false, true),
        (Show, true, false),
        (SetAside, false, false),
    ] {
        let mut bench = Bench::new();
        let new = draft(&mut bench, terms(place("a"), None));
        bench.wait_ms(TRANSIENT_MS);
        let terms = DraftTerms {
            at_deadline,
            ..terms(place("a"), None)
        };
        renew(&mut bench, &new, terms).unwrap();
        assert_eq!(bench.destroy(new.file), Err(Refusal::Changed));
        if is_taken {
            bench.create_file("a");
            assert_eq!(
                bench.end(&new, Show, Some(place("a"))),
                Err(Refusal::Exists)
            );
        }
        bench.wait_ms(DRAFT_MS);
        assert_eq!(bench.destroy(new.file), Ok(1));
        assert_eq!(bench.read(new.file, None).unwrap(), b"draft");
        assert_eq!(bench.lookup(ROOT, "a") == Ok(new.file), is_published);
        assert_eq!(bench.versions(ROOT).is_empty(), is_published);
    }
}

#[test]
fn a_draft_for_another_shard_is_abandoned() {
    let mut bench = Bench::new();
    let file = bench.create_file("a");
    let away = EntryName::new(directory_id(ShardId(9), 1), name("a"));
    let as_new = bench.inline_content(b"x");
    assert_eq!(
        bench.save(&as_new, terms(away.clone(), None)),
        Err(Refusal::WrongShard)
    );
    let terms = DraftTerms {
        at_deadline: SetAside,
        ..terms(away, Some(file))
    };
    let new = draft(&mut bench, terms.clone());
    bench.wait_ms(DRAFT_MS);
    assert_eq!(bench.destroy(new.file), Err(Refusal::NeedsCoordinator));
    assert_eq!(owners(&bench, DraftSubject::File(file)), [0; 0]);
    assert_eq!(renew(&mut bench, &new, terms), Err(Refusal::NotFound));
    assert_eq!(bench.stat(new.file).unwrap().size, 5);
}

#[test]
fn a_draft_takes_a_name_that_is_only_reserved() {
    let mut bench = Bench::new();
    let (new, rival) = (bench.inline_content(b"x"), bench.inline_content(b"y"));
    let reserve = ReserveName {
        file: new.file,
        cookie: new.cookie,
        dir: ROOT,
        name: name("a"),
    };
    bench.change(reserve).unwrap();
    bench.save(&rival, terms(place("a"), None)).unwrap();
    bench.end(&rival, Show, Some(place("a"))).unwrap();
    let late = bench.save(&new, terms(place("a"), None));
    assert_eq!(late, Err(Refusal::Exists));
}

#[test]
fn a_draft_keeps_its_reserved_name_and_its_directory() {
    let mut bench = Bench::new();
    let dir = bench.create_directory("d", 1);
    let new = bench.inline_content(b"x");
    let NewContent { file, cookie, .. } = new;
    bench
        .change(ReserveName {
            file,
            cookie,
            dir: ROOT,
            name: name("a"),
        })
        .unwrap();
    bench.save(&new, terms(place("a"), None)).unwrap();
    bench.wait_ms(DRAFT_MS);
    assert_eq!(
        bench.create_file_as(ROOT, "a", Replace::Never),
        Err(Refusal::Exists)
    );
    let moved = EntryName::new(dir, name("a"));
    renew(&mut bench, &new, terms(moved.clone(), None)).unwrap();
    bench.create_file("a");
    let detach = DetachDirectory {
        dir,
        transaction: T1,
        condition: None,
    };
    assert_eq!(bench.serve(detach.clone()), Err(Refusal::NotEmpty));
    bench.end(&new, SetAside, Some(moved)).unwrap();
    bench.serve(detach).unwrap();
}

#[test]
fn saving_new_content_discards_the_previous_content() {
    let mut bench = Bench::new();
    let (first, content) = (bench.block_content(), bench.block_content());
    let (NewContent { file, cookie, .. }, gone) = (first.clone(), content.file);
    let (attributes, terms) = (NEW, terms(place("a"), None));
    bench
        .change(SaveDraft {
            file,
            cookie,
            content,
            attributes,
            ctime: None,
            terms,
            quota: QuotaRule::Strict,
        })
        .unwrap();
    assert_eq!(bench.garbage().len(), 6);
    assert_eq!(bench.stat(gone), Err(Refusal::NotFound));
    assert_eq!(bench.extents(file).len(), 1);
    bench.end(&first, Show, Some(place("a"))).unwrap();
}

#[test]
fn a_draft_can_be_shared_and_repaired_but_not_written_like_a_transient_file() {
    let mut bench = Bench::new();
    let new = bench.block_content();
    bench.save(&new, terms(place("a"), None)).unwrap();
    let NewContent { file, cookie, .. } = new;
    assert_eq!(
        bench.publish_over(NewTransient { file, cookie }, "a"),
        Err(Refusal::NotTransient)
    );
    assert_eq!(
        bench.change(AbortTransient { file, cookie }),
        Err(Refusal::NotTransient)
    );
    let copy = bench.create_transient();
    let share = |from_cookie| ShareExtents {
        file: copy.file,
        cookie: copy.cookie,
        offset: 0,
        from: file,
        version: file,
        from_cookie,
        start: 0,
        end: u64::MAX,
    };
    for wrong in [None, Some(Cookie(cookie.0 ^ 1))] {
        assert_eq!(bench.change(share(wrong)), Err(Refusal::Changed));
    }
    bench.change(share(Some(cookie))).unwrap();
    let ExtentBody::Blocks { blocks, .. } = bench.extents(file).remove(0).body else {
        panic!("no blocks");
    };
    let seen = blocks.iter().map(|block| block.block).collect();
    let target = RepairTarget {
        file,
        offset: 0,
        indexes: vec![0],
        seen,
    };
    bench
        .serve(BeginRepair {
            target,
            exclude: Vec::new(),
        })
        .unwrap();
}

#[test]
fn fsck_finds_missing_and_stale_draft_entries() {
    let mut bench = Bench::new();
    let new = draft(&mut bench, terms(place("a"), None));
    let found = |bench: &Bench| -> Vec<(FindingCode, Option<InodeId>)> {
        let findings = check(ROOT.shard(), &bench.store).unwrap().into_iter();
        findings
            .map(|finding| (finding.code, finding.inode))
            .collect()
    };
    let expected = [(FindingCode::DraftIndex, Some(new.file))];
    let mut missing = bench.clone();
    missing.store.delete(keys::DRAFTS, &keys::inode(ROOT));
    assert_eq!(found(&missing), expected);
    let deadline = bench.now.plus_ms(DRAFT_MS);
    let expired = crate::records::TransientState::expired(deadline, String::new());
    bench.edit_file(new.file, |file| {
        file.lifecycle = crate::records::FileLifecycle::Transient(expired);
    });
    assert_eq!(found(&bench), expected);
}

#[test]
fn a_directory_gets_new_times_only_if_a_client_may_have_missed_the_file() {
    let set = Some(eggs_proto::NewTime::At(eggs_proto::FileTime(5)));
    let silence = eggs_proto::RECALL_MS;
    for (is_unrecalled, wait_ms, mtime, kept) in [
        (true, 9, None, (true, true)),
        (false, 9, None, (false, false)),
        (true, silence, None, (false, false)),
        (true, silence, set, (true, false)),
    ] {
        let mut bench = Bench::new();
        let draft = bench.inline_content(b"new");
        bench.save(&draft, terms(place("f"), None)).unwrap();
        let change = eggs_proto::AttributeChange {
            mtime,
            ..Default::default()
        };
        bench
            .change(eggs_proto::shard::SetAttributes {
                inode: ROOT,
                change,
            })
            .unwrap();
        let before = bench.stat(ROOT).unwrap();
        bench.wait_ms(wait_ms);
        let end = super::EndDraft {
            file: draft.file,
            cookie: draft.cookie,
            ending: DraftEnding::Show,
            new_name: Some(place("f")),
            is_unrecalled,
        };
        bench.change(end).unwrap();
        let after = bench.stat(ROOT).unwrap();
        assert_eq!(
            (after.mtime == before.mtime, after.ctime == before.ctime),
            kept
        );
    }
}

#[test]
fn shared_turn_holds_a_replacement_back() {
    let set_turn = |bench: &mut Bench, file, kind| {
        let locks = vec![LockRange::whole(LockSpace::Turn, kind)];
        let (client, continues) = (9, false);
        bench
            .change(SetLocks {
                file,
                client,
                continues,
                locks,
            })
            .unwrap();
    };
    let mut bench = Bench::new();
    let file = bench.create_file("a");
    let new = draft(&mut bench, terms(place("a"), Some(file)));
    set_turn(&mut bench, file, LockKind::Shared);
    assert_eq!(bench.end(&new, Show, None), Err(Refusal::Locked));
    assert_eq!(bench.append(file, b"!"), Err(Refusal::Locked));
    // The holder of an exclusive turn waits for drafts, so they must not wait for it.
    set_turn(&mut bench, file, LockKind::Exclusive);
    bench.end(&new, Show, None).unwrap();
}
