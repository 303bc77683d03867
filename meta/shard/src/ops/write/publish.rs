//! Publishes a transient file: gives it a name, in one step with the replacement of an old file.
//!
//! A refusal leaves the state unchanged. The client can send the same proofs again.

use eggs_proto::shard::{NewDentry, Publish, PublishTarget, Replace};
use eggs_proto::{AclKind, ExpectedFile, INHERITANCE_WITH_ACL, Name};

use super::last_content::{LastProofs, complete_content, growth_of, verify_last};
use crate::operation::{Growth, Operation, PeerRole};
use crate::prepare::PrepareContext;
use crate::records::FileContent;
use crate::result::OpResult;
use crate::state::{OpenDirectory, OpenTransient, ShardState, StateReader};

impl Operation for Publish {
    type Decision = LastProofs;
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn growth(&self) -> Growth {
        growth_of(&self.content)
    }

    fn prepare(&self, read: StateReader<'_>, context: &PrepareContext<'_>) -> OpResult<LastProofs> {
        verify_last(read, context, self.file, &self.content)
    }

    fn apply(self, state: &mut ShardState<'_>, proved: LastProofs) -> OpResult<NewDentry> {
        let mut file = OpenTransient::open(state, self.file, self.cookie)?;
        let content = complete_content(state, &mut file, self.content, proved)?;

        state.free_reserved(file.id, &mut file.transient)?;
        let (PublishTarget::Name { dir, .. } | PublishTarget::Version { dir, .. }) = self.target;
        let (dir, before) = (
            OpenDirectory::open_attached(state, dir)?,
            file.attributes.mode,
        );
        let (mut chosen, own) = (self.attributes, &dir.record.attributes);
        let mut parent = state.read().ownership(dir.id, own, AclKind::Default)?;
        if AclKind::Access.is_in(before) {
            parent.acl = None; // the ACL of the file takes the place of the default one
            if !state.level.permits(&INHERITANCE_WITH_ACL) {
                chosen.mode &= !(chosen.umask.take().unwrap_or(0) & 0o777);
            }
        }
        file.attributes = (state.inherit_from(file.id, chosen, &parent)?).with_ctime(self.ctime);
        state.adapt_acl(file.id, &mut file.attributes, (file.id, before))?;
        match self.target {
            PublishTarget::Name { name, replace, .. } => {
                enter_name(state, file, content, dir, &name, replace)
            }
            PublishTarget::Version {
                name,
                of,
                content: expected,
                ..
            } => {
                let expected = Some(ExpectedFile {
                    inode: of,
                    content: expected,
                });
                state
                    .read()
                    .check_expected(expected, Some(dir.get_unlocked(state, &name)?.1))?;
                enter_name(state, file, content, dir, &name, Replace::Files)
            }
        }
    }
}

/// Publishes the file under its own name.
fn enter_name(
    state: &mut ShardState<'_>,
    file: OpenTransient,
    content: FileContent,
    mut dir: OpenDirectory,
    name: &Name,
    replace: Replace,
) -> OpResult<NewDentry> {
    let inode = file.id;
    // This comes first, so that the directory counts the right number of bytes.
    let cached = file.close_published(state, content, dir.cache_owner(name))?;
    dir.replace_existing(state, name, replace)?;
    dir.enter_with_cached(state, name, inode, Some(cached))?;
    dir.close(state)?;
    Ok(NewDentry {
        inode,
        created: state.name_time,
    })
}

#[cfg(test)]
mod tests {
    use eggs_machine::StoreRead as _;
    use eggs_proto::hello::PeerRole;
    use eggs_proto::shard::{
        CreateFile, ExtentProofs, LastContent, NewTransient, PlacedBlock, ShardChange,
    };
    use eggs_proto::{
        CERTIFY_EXTENTS_MAX, ContentStamp, Cookie, ExtentProblem, FileTime, INLINE_BYTES_MAX,
        InodeId, InvalidArgument, MacTag, NewAttributes, Refusal, TRANSIENT_MS,
    };

    use super::*;
    use crate::records::WHOLE_BYTES_MAX;
    use crate::testing::{Bench, EXTENT_SIZE, NEW, ROOT, name, proofs};

    type Open = NewTransient;

    fn at(offset: u64, proofs: Vec<Option<MacTag>>) -> ExtentProofs {
        ExtentProofs { offset, proofs }
    }

    fn named(text: &str, replace: Replace) -> PublishTarget {
        PublishTarget::Name {
            dir: ROOT,
            name: name(text),
            replace,
        }
    }

    fn certify(
        bench: &mut Bench,
        file: Open,
        text: &str,
        proofs: Vec<ExtentProofs>,
    ) -> Result<InodeId, Refusal> {
        let content = LastContent::Proofs(proofs);
        bench.publish_as(file, content, named(text, Replace::Never))
    }

    fn inline(bench: &mut Bench, file: Open, text: &str, bytes: usize) -> Result<InodeId, Refusal> {
        let content = LastContent::Inline(vec![3; bytes]);
        bench.publish_as(file, content, named(text, Replace::Never))
    }

    /// Creates a file with two extents and returns their blocks.
    fn two_extents(bench: &mut Bench) -> (Open, [Vec<PlacedBlock>; 2]) {
        let file = bench.create_transient();
        let first = bench.add_extent(file, 0).unwrap();
        let second = bench.add_extent(file, EXTENT_SIZE).unwrap();
        (file, [first, second])
    }

    #[test]
    fn a_published_file_is_visible_and_takes_no_extents() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        assert_eq!(bench.lookup(ROOT, "a"), Err(Refusal::NotFound));
        assert_eq!(bench.publish_over(file, "a"), Ok(file.file));
        assert_eq!(bench.lookup(ROOT, "a"), Ok(file.file));
        assert_eq!(bench.publish_over(file, "b"), Err(Refusal::NotTransient));
        assert_eq!(bench.add_extent(file, 0), Err(Refusal::NotTransient));
        assert_eq!(bench.stat(ROOT).unwrap().size, 1);
    }

    #[test]
    fn several_extents_are_certified_at_once_or_none() {
        let mut bench = Bench::new();
        let (file, [first, second]) = two_extents(&mut bench);
        let one = vec![at(EXTENT_SIZE, proofs(&second, 6))];
        let early = certify(&mut bench, file, "a", one.clone());
        assert_eq!(early, Err(Refusal::NotCertified));
        let both = vec![at(0, proofs(&first, 5)), one[0].clone()];
        bench.create_file("taken");
        let taken = certify(&mut bench, file, "taken", both.clone());
        assert_eq!(taken, Err(Refusal::Exists));
        assert_eq!(bench.garbage().len(), 0);
        assert!(!bench.extents(file.file)[0].is_certified());
        assert_eq!(certify(&mut bench, file, "a", both), Ok(file.file));
        assert_eq!(bench.garbage().len(), 1, "the block without a proof");
    }

    #[test]
    fn a_retry_is_answered_as_the_first_time() {
        let mut bench = Bench::new();
        let NewTransient { file, cookie } = bench.create_transient();
        let placed = bench.add_extent(NewTransient { file, cookie }, 0).unwrap();
        let change = ShardChange::Publish(Publish {
            file,
            cookie,
            content: LastContent::Proofs(vec![at(0, proofs(&placed, 6))]),
            target: named("a", Replace::Never),
            attributes: NEW,
            ctime: None,
            quota: eggs_proto::QuotaRule::Strict,
        });
        let command = bench.prepare(PeerRole::Client, change.clone()).unwrap();
        let first = bench.apply(&command, 77);
        assert!(first.is_ok());
        bench.wait_ms(5000);
        let again = bench.prepare(PeerRole::Client, change).unwrap();
        assert_eq!(bench.apply(&again, 77), first);
    }

    #[test]
    fn proofs_are_checked() {
        let mut bench = Bench::new();
        let (file, [first, second]) = two_extents(&mut bench);
        let swapped = vec![
            at(0, proofs(&second, 6)),
            at(EXTENT_SIZE, proofs(&first, 6)),
        ];
        let refused = certify(&mut bench, file, "a", swapped);
        assert_eq!(refused, Err(Refusal::BadProof { index: 0 }));
        let many = vec![at(0, Vec::new()); CERTIFY_EXTENTS_MAX + 1];
        let refused = certify(&mut bench, file, "a", many);
        assert_eq!(refused, Err(Refusal::Invalid(InvalidArgument::List)));
    }

    #[test]
    fn inline_content_is_kept_as_that_of_create_file() {
        let mut bench = Bench::new();
        for bytes in [0, 1, WHOLE_BYTES_MAX, WHOLE_BYTES_MAX + 1, INLINE_BYTES_MAX] {
            let file = bench.create_transient();
            let (text, plain) = (format!("r{bytes}"), format!("p{bytes}"));
            assert_eq!(inline(&mut bench, file, &text, bytes), Ok(file.file));
            let change = CreateFile {
                dir: ROOT,
                name: name(&plain),
                replace: Replace::Never,
                attributes: NEW,
                content: vec![3; bytes],
            };
            bench.change(change).unwrap();
            let plain = bench.lookup(ROOT, &plain).unwrap();
            assert_eq!(bench.extents(file.file), bench.extents(plain), "{bytes}");
            assert_eq!(bench.stat(file.file).unwrap().size, bytes as u64);
            let has_row = |id: InodeId| {
                let key = crate::keys::extent(id, 0);
                bench
                    .store
                    .get(crate::keys::EXTENTS, &key)
                    .unwrap()
                    .is_some()
            };
            assert_eq!(
                [has_row(file.file), has_row(plain)],
                [bytes > WHOLE_BYTES_MAX; 2]
            );
        }
        let file = bench.create_transient();
        let large = inline(&mut bench, file, "a", INLINE_BYTES_MAX + 1);
        let too_large = Refusal::BadExtent(ExtentProblem::InlineTooLarge);
        assert_eq!(large, Err(too_large));
        bench.add_inline(file, 0).unwrap();
        let second = inline(&mut bench, file, "a", 1);
        assert_eq!(second, Err(Refusal::BadExtent(ExtentProblem::NotAtEnd)));
    }

    #[test]
    fn publish_needs_the_cookie_and_an_unexpired_deadline() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        let forged = NewTransient {
            file: file.file,
            cookie: Cookie(file.cookie.0 ^ 1),
        };
        assert_eq!(bench.publish_over(forged, "a"), Err(Refusal::BadCookie));
        bench.wait_ms(TRANSIENT_MS);
        assert_eq!(bench.publish_over(file, "a"), Err(Refusal::Expired));
    }

    #[test]
    fn a_replaced_file_becomes_an_owned_version_and_a_directory_stays() {
        let mut bench = Bench::new();
        let old = bench.create_file("a");
        let file = bench.create_transient();
        bench.publish_over(file, "a").unwrap();
        let versions = bench.versions(ROOT);
        assert_eq!(versions.len(), 1);
        assert!(versions[0].owned && versions[0].inode == old);
        bench.create_directory("d", 1);
        let file = bench.create_transient();
        for (replace, refusal) in [
            (Replace::Files, Refusal::IsDirectory),
            (Replace::Never, Refusal::Exists),
            (Replace::Exchange, Refusal::Unsupported),
        ] {
            assert_eq!(bench.publish(file, "d", replace), Err(refusal));
        }
    }

    #[test]
    fn the_writer_chooses_all_attributes() {
        let mut bench = Bench::new();
        let NewTransient { file, cookie } = bench.create_transient();
        bench.wait_ms(5000);
        let change = ShardChange::Publish(Publish {
            file,
            cookie,
            content: LastContent::Inline(vec![1; 3]),
            target: named("a", Replace::Never),
            attributes: NewAttributes {
                mode: 0o4755,
                mtime: Some(FileTime(5)),
                ..NEW
            },
            ctime: Some(FileTime(6)),
            quota: eggs_proto::QuotaRule::Strict,
        });
        bench.change(change).unwrap();
        let stat = bench.stat(file).unwrap();
        assert_eq!(
            (stat.mode, stat.mtime, stat.ctime),
            (0o4755, FileTime(5), FileTime(6))
        );
        let now = FileTime::from(bench.now);
        assert_eq!(
            (stat.atime, stat.created),
            (now, now),
            "it begins when it is published"
        );
        let other = bench.create_transient();
        bench.publish_over(other, "b").unwrap();
        let stat = bench.stat(other.file).unwrap();
        assert_eq!([stat.mtime, stat.ctime], [FileTime::from(bench.now); 2]);
    }

    #[test]
    fn of_two_next_versions_the_second_is_refused() {
        let mut bench = Bench::new();
        let of = bench.create_big_file("a");
        let stamp = bench.stat(of).unwrap().content();
        let sized = |text, size| PublishTarget::Version {
            dir: ROOT,
            name: name(text),
            of,
            content: Some(ContentStamp { size, ..stamp }),
        };
        let version = |text| sized(text, stamp.size);
        let content = || LastContent::Inline(vec![1]);
        let (first, second) = (bench.create_transient(), bench.create_transient());
        let missing = bench.publish_as(first, content(), version("b"));
        assert_eq!(missing, Err(Refusal::NotFound));
        let shorter = bench.publish_as(first, content(), sized("a", 1));
        assert_eq!(shorter, Err(Refusal::Changed));
        assert_eq!(
            bench.publish_as(first, content(), version("a")),
            Ok(first.file)
        );
        let late = bench.publish_as(second, content(), version("a"));
        assert_eq!(late, Err(Refusal::Changed));
        assert_eq!(bench.lookup(ROOT, "a"), Ok(first.file));
        assert!(bench.versions(ROOT)[0].owned);
    }
}
