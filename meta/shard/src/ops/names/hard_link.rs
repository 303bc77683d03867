//! Creates a hard link in the directory of the first name.
//!
//! The file is on the shard of this directory, so a single Raft group decides. The coordinator
//! (CDC) gives names in other directories, see `add_reference`. The first dentry still caches the
//! attributes.

use eggs_proto::Refusal;
use eggs_proto::shard::{HardLink, NewDentry, Replace};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::DentryTarget;
use crate::result::OpResult;
use crate::state::{OpenDirectory, ShardState};

impl Operation for HardLink {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<NewDentry> {
        let mut dir = OpenDirectory::open_attached(state, self.dir)?;
        let (_, found) = dir.get_unlocked(state, &self.source)?;
        if found != self.file {
            return Err(Refusal::Changed.into());
        }
        if self.file.is_directory() {
            return Err(Refusal::IsDirectory.into());
        }
        let replace = match self.over {
            None => Replace::Never,
            Some(over) => {
                let known = dir.get(state, &self.name)?.ok_or(Refusal::Changed)?;
                let reserved = known.target == DentryTarget::Writer(over);
                if self.name == self.source || !(reserved || known.visible_inode()? == Some(over)) {
                    return Err(Refusal::Changed.into());
                }
                Replace::Files
            }
        };
        dir.replace_existing(state, &self.name, replace)?;
        if self.file.shard() != state.shard {
            return Err(Refusal::CrossDirectory.into());
        }
        state.hard_link(self.file)?;
        dir.enter_with_cached(state, &self.name, self.file, None)?;
        dir.close(state)?;
        Ok(NewDentry {
            inode: self.file,
            created: state.name_time,
        })
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{
        CollectVersion, HardLink, LockDentry, LockPurpose, OldVersion, RenameDentry, ShardReply,
        UnlinkFile,
    };
    use eggs_proto::{InodeId, InodeKind, LINKS_MAX, ShardId};

    use super::*;
    use crate::records::FileLifecycle;
    use crate::testing::{Answer, Bench, ROOT, T1, name};

    fn add(bench: &mut Bench, source: &str, text: &str, file: InodeId) -> Result<(), Refusal> {
        let change = HardLink {
            dir: ROOT,
            source: name(source),
            name: name(text),
            file,
            over: None,
        };
        bench.change(change).map(|reply| {
            assert!(
                matches!(reply, ShardReply::Published(NewDentry { inode, .. }) if inode == file)
            );
        })
    }

    fn unlink(bench: &mut Bench, text: &str) {
        let change = UnlinkFile::new(ROOT, name(text));
        bench.change(change).unwrap();
    }

    fn rename(bench: &mut Bench, source: &str, target: &str, replace: Replace) -> Answer {
        bench.change(RenameDentry {
            dir: ROOT,
            source: name(source),
            target: name(target),
            replace,
        })
    }

    fn links(bench: &Bench, text: &str) -> u32 {
        let inode = bench.lookup(ROOT, text).unwrap();
        let listed = bench.listed(text).unwrap();
        assert_eq!(listed.attributes, bench.stat(inode).ok());
        bench.stat(inode).unwrap().links
    }

    fn collect(bench: &mut Bench, version: &OldVersion) {
        let change = CollectVersion {
            dir: ROOT,
            key: version.key.clone(),
            inode: version.inode,
        };
        bench.serve(change).unwrap();
    }

    #[test]
    fn a_file_lives_until_its_last_name_is_collected() {
        for order in [["a", "b", "c"], ["c", "b", "a"], ["b", "a", "c"]] {
            let mut bench = Bench::new();
            let file = bench.create_big_file("a");
            add(&mut bench, "a", "b", file).unwrap();
            add(&mut bench, "b", "c", file).unwrap();
            for (text, left) in order.into_iter().zip([3, 2, 1]) {
                assert_eq!(links(&bench, text), left, "{order:?}");
                unlink(&mut bench, text);
                let versions = bench.versions(ROOT);
                assert_eq!(versions.len(), 1);
                assert_eq!(versions[0].owned, left == 1);
                collect(&mut bench, &versions[0]);
            }
            assert_eq!(bench.destroy(file), Ok(1));
            assert_eq!(bench.garbage().len(), 6);
        }
    }

    #[test]
    fn hard_link_needs_a_free_name_and_a_matching_source() {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        let other = bench.create_file("b");
        let dir = bench.create_directory("d", 1);
        assert_eq!(add(&mut bench, "a", "b", file), Err(Refusal::Exists));
        assert_eq!(add(&mut bench, "a", "c", other), Err(Refusal::Changed));
        assert_eq!(add(&mut bench, "x", "c", other), Err(Refusal::NotFound));
        assert_eq!(add(&mut bench, "d", "c", dir), Err(Refusal::IsDirectory));
    }

    #[test]
    fn rename_keeps_both_hard_links_and_is_a_no_op_between_them() {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        add(&mut bench, "a", "b", file).unwrap();
        for replace in [Replace::Files, Replace::Exchange] {
            rename(&mut bench, "a", "b", replace).unwrap();
        }
        let taken = rename(&mut bench, "a", "b", Replace::Never);
        assert_eq!(taken, Err(Refusal::Exists));
        assert_eq!(bench.names(ROOT).unwrap(), ["a", "b"]);
        for (source, target) in [("a", "c"), ("b", "a"), ("c", "d")] {
            rename(&mut bench, source, target, Replace::Files).unwrap();
            assert_eq!(links(&bench, target), 2);
        }
        // Replacing one name leaves the other one.
        bench.create_file("e");
        rename(&mut bench, "e", "d", Replace::Files).unwrap();
        assert_eq!((links(&bench, "a"), links(&bench, "d")), (1, 1));
        assert_eq!(bench.lookup(ROOT, "a"), Ok(file));
    }

    #[test]
    fn a_file_with_several_names_stays_in_its_directory() {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        let lock = |bench: &mut Bench, purpose| {
            bench.serve(LockDentry {
                dir: ROOT,
                name: name("a"),
                purpose,
                transaction: T1,
            })
        };
        add(&mut bench, "a", "b", file).unwrap();
        let target = |replace| LockPurpose::Target {
            replace,
            kind: InodeKind::File,
        };
        for purpose in [
            LockPurpose::Source { expected: None },
            target(Replace::Exchange),
        ] {
            let refused = lock(&mut bench, purpose);
            assert_eq!(refused, Err(Refusal::CrossDirectory));
        }
        assert!(lock(&mut bench, target(Replace::Files)).is_ok());
        let foreign = InodeId::new(InodeKind::File, ShardId(9), 1);
        bench.give_name("f", foreign);
        let far = add(&mut bench, "f", "g", foreign);
        assert_eq!(far, Err(Refusal::CrossDirectory));
    }

    #[test]
    fn the_number_of_names_is_limited() {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        bench.stay_broken();
        bench.edit_file(file, |file| {
            file.lifecycle = FileLifecycle::Published {
                owners: LINKS_MAX,
                links: LINKS_MAX,
            };
        });
        let full = add(&mut bench, "a", "b", file);
        assert_eq!(full, Err(Refusal::TooManyLinks));
    }
}
