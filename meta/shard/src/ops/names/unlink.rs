//! Deletes a file or symlink. Its dentry becomes an owned version.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::UnlinkFile;
use eggs_proto::{InodeId, Name, Refusal, Time};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::{OpenDirectory, ShardState, VersionOwnership};

impl Operation for UnlinkFile {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<Time> {
        let mut dir = OpenDirectory::open(state, self.dir)?;
        let inode = match planted(Bug::UnlinkIgnoresLock) {
            false => dir.get_unlocked(state, &self.name)?.1,
            true => find_ignoring_lock(&dir, state, &self.name)?,
        };
        state.read().check_expected(self.expected, Some(inode))?;
        if inode.is_directory() {
            return Err(Refusal::IsDirectory.into());
        }
        let ownership = match planted(Bug::UnlinkIgnoresOwnership) {
            false => VersionOwnership::Owned,
            true => VersionOwnership::Elsewhere,
        };
        dir.move_to_version(state, &self.name, ownership)?;
        dir.close(state)?;
        Ok(state.name_time)
    }
}

/// The lookup of the planted bug.
fn find_ignoring_lock(
    dir: &OpenDirectory,
    state: &ShardState<'_>,
    name: &Name,
) -> OpResult<InodeId> {
    match dir.get(state, name)?.and_then(|dentry| dentry.inode()) {
        Some(inode) => Ok(inode),
        None => Ok(dir.get_unlocked(state, name)?.1),
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::UnlinkFile;
    use eggs_proto::{ContentStamp, ExpectedFile};

    use super::*;
    use crate::testing::{Answer, Bench, ROOT, name};

    fn unlink(bench: &mut Bench, text: &str, expected: Option<InodeId>) -> Answer {
        bench.change(UnlinkFile {
            dir: ROOT,
            name: name(text),
            expected: expected.map(Into::into),
        })
    }

    #[test]
    fn a_deleted_file_is_an_owned_version() {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        let created = bench.now;
        unlink(&mut bench, "a", None).unwrap();
        assert_eq!(unlink(&mut bench, "a", None), Err(Refusal::NotFound));
        let versions = bench.versions(ROOT);
        assert_eq!(versions.len(), 1);
        assert_eq!(versions[0].inode, file);
        assert_eq!(versions[0].key.created, created);
        assert!(versions[0].owned && versions[0].removed > created);
        assert_eq!(bench.stat(ROOT).unwrap().size, 0);
        assert_eq!(bench.stat(file).unwrap().size, 7);
    }

    #[test]
    fn file_with_other_bytes_than_expected_stays() {
        let mut bench = Bench::new();
        let inode = bench.create_file("a");
        let stamp = bench.stat(inode).unwrap().content();
        for (size, refusal) in [(stamp.size - 1, Some(Refusal::Changed)), (stamp.size, None)] {
            let expected = Some(ExpectedFile {
                inode,
                content: Some(ContentStamp { size, ..stamp }),
            });
            assert_eq!(
                bench
                    .change(UnlinkFile {
                        dir: ROOT,
                        name: name("a"),
                        expected
                    })
                    .err(),
                refusal
            );
        }
    }

    #[test]
    fn only_the_expected_file_and_no_directory_is_deleted() {
        let mut bench = Bench::new();
        let first = bench.create_file("a");
        let second = bench.create_file("b");
        let refused = unlink(&mut bench, "a", Some(second));
        assert_eq!(refused, Err(Refusal::Changed));
        unlink(&mut bench, "a", Some(first)).unwrap();
        bench.create_directory("d", 1);
        assert_eq!(unlink(&mut bench, "d", None), Err(Refusal::IsDirectory));
    }
}
