//! Unlinks an unused file, and gives its owner two weeks more to bring it back.
//!
//! The old version counts as removed at the end of these weeks. So each retention policy, each
//! retention lock and each queue of old versions applies to it unchanged. A repeat is refused,
//! because the name no longer has the expected file.

use eggs_proto::Refusal;
use eggs_proto::last_use::EXPIRED_KEPT_MS;
use eggs_proto::shard::{ExpireFile, VersionKey};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::{OpenDirectory, ShardState};

impl Operation for ExpireFile {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let Self(unlink) = self;
        let (dir, name) = (unlink.dir, unlink.name.clone());
        let dentry = state.read().dentry(dir, &name)?;
        unlink.apply(state, ())?;
        let key = VersionKey {
            hash: name.hash_in(dir),
            name,
            created: dentry.ok_or(Refusal::NotFound)?.created,
        };
        let mut version = state.read().version(dir, &key)?.ok_or(Refusal::NotFound)?;
        version.removed_steady = state.steady.plus_ms(EXPIRED_KEPT_MS);
        let mut dir = OpenDirectory::open(state, dir)?;
        dir.set_version(state, &key, Some(version))?;
        dir.close_untouched(state)
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::UnlinkFile;

    use super::*;
    use crate::testing::{Bench, ROOT, name};

    #[test]
    fn expired_file_ages_two_weeks_later_than_a_deleted_one() {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        let expire = ExpireFile(UnlinkFile::new(ROOT, name("a")));
        assert_eq!(bench.change(expire.clone()), Err(Refusal::Forbidden));
        bench.serve(expire.clone()).unwrap();
        let old = bench.versions(ROOT).remove(0);
        assert_eq!((old.inode, old.owned), (file, true));
        assert_eq!(old.removed_steady, bench.now.plus_ms(EXPIRED_KEPT_MS));
        assert_eq!(bench.serve(expire), Err(Refusal::NotFound));
    }
}
