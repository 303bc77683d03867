//! Renames within one directory. The source leaves an old version that owns nothing. A replaced
//! file becomes an owned version.

use eggs_proto::shard::{NewDentry, RenameDentry, Replace};
use eggs_proto::{InodeId, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::{NameOccupant, OpenDirectory, ShardState, VersionOwnership};

impl Operation for RenameDentry {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<Option<NewDentry>> {
        let mut dir = OpenDirectory::open(state, self.dir)?;
        let (source, inode) = dir.get_unlocked(state, &self.source)?;
        if self.source == self.target {
            return Ok(None);
        }
        match (self.replace, dir.occupant(state, &self.target)?) {
            (Replace::Files | Replace::Exchange, Some(NameOccupant::Inode(other)))
                if other == inode =>
            {
                return Ok(None); // both names refer to the same file
            }
            (Replace::Exchange, None | Some(NameOccupant::Writer)) => {
                return Err(Refusal::NotFound.into());
            }
            (Replace::Exchange, Some(NameOccupant::Inode(_))) => {
                let (target, _) = dir.get_unlocked(state, &self.target)?;
                dir.move_to_version(state, &self.source, VersionOwnership::Elsewhere)?;
                dir.move_to_version(state, &self.target, VersionOwnership::Elsewhere)?;
                dir.enter_target(state, &self.source, target.target)?;
            }
            (Replace::Never, Some(_)) => return Err(Refusal::Exists.into()),
            (Replace::Files, Some(NameOccupant::Writer)) if inode.is_directory() => {
                return Err(Refusal::NotDirectory.into());
            }
            (Replace::Files, Some(NameOccupant::Inode(other))) => {
                check_kinds(inode, other)?;
                dir.move_to_version(state, &self.source, VersionOwnership::Elsewhere)?;
                dir.move_to_version(state, &self.target, VersionOwnership::Owned)?;
            }
            (Replace::Never, None) | (Replace::Files, None | Some(NameOccupant::Writer)) => {
                dir.move_to_version(state, &self.source, VersionOwnership::Elsewhere)?;
            }
        }
        dir.enter_target(state, &self.target, source.target)?;
        dir.close(state)?;
        let created = state.name_time;
        Ok(Some(NewDentry { inode, created }))
    }
}

fn check_kinds(source: InodeId, target: InodeId) -> OpResult<()> {
    match (source.is_directory(), target.is_directory()) {
        (false, false) => Ok(()),
        (true, true) => Err(Refusal::NeedsCoordinator.into()),
        (false, true) => Err(Refusal::IsDirectory.into()),
        (true, false) => Err(Refusal::NotDirectory.into()),
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::RenameDentry;

    use super::*;
    use crate::testing::{Answer, Bench, ROOT, name};

    fn rename(bench: &mut Bench, source: &str, target: &str, replace: Replace) -> Answer {
        bench.change(RenameDentry {
            dir: ROOT,
            source: name(source),
            target: name(target),
            replace,
        })
    }

    #[test]
    fn a_rename_moves_the_name_and_replaces_a_file() {
        let mut bench = Bench::new();
        let a = bench.create_file("a");
        let b = bench.create_file("b");
        rename(&mut bench, "a", "c", Replace::Never).unwrap();
        assert_eq!(bench.lookup(ROOT, "c"), Ok(a));
        rename(&mut bench, "c", "b", Replace::Files).unwrap();
        assert_eq!(bench.names(ROOT), Ok(vec!["b".to_string()]));
        let mut owned: Vec<_> = bench.versions(ROOT);
        owned.retain(|version| version.owned);
        assert_eq!(owned.len(), 1);
        assert_eq!(owned[0].inode, b);
        assert_eq!(bench.versions(ROOT).len(), 3);
    }

    #[test]
    fn rename_refuses_incompatible_targets() {
        let mut bench = Bench::new();
        bench.create_file("f");
        bench.create_file("g");
        bench.create_directory("d", 1);
        bench.create_directory("e", 2);
        let cases = [
            ("f", "g", Replace::Never, Refusal::Exists),
            ("f", "d", Replace::Files, Refusal::IsDirectory),
            ("d", "f", Replace::Files, Refusal::NotDirectory),
            ("d", "e", Replace::Files, Refusal::NeedsCoordinator),
            ("x", "f", Replace::Files, Refusal::NotFound),
            ("x", "x", Replace::Files, Refusal::NotFound),
            ("f", "x", Replace::Exchange, Refusal::NotFound),
        ];
        for (source, target, replace, refusal) in cases {
            let refused = rename(&mut bench, source, target, replace);
            assert_eq!(refused, Err(refusal), "{source} to {target}");
        }
        rename(&mut bench, "f", "f", Replace::Files).unwrap();
        rename(&mut bench, "d", "x", Replace::Files).unwrap();
        assert_eq!(bench.names(ROOT).unwrap(), ["e", "f", "g", "x"]);
    }

    #[test]
    fn an_exchange_swaps_even_a_file_and_a_directory() {
        let mut bench = Bench::new();
        let file = bench.create_file("f");
        let dir = bench.create_directory("d", 1);
        rename(&mut bench, "f", "d", Replace::Exchange).unwrap();
        assert_eq!(bench.lookup(ROOT, "d"), Ok(file));
        assert_eq!(bench.lookup(ROOT, "f"), Ok(dir));
        assert!(bench.versions(ROOT).iter().all(|version| !version.owned));
        assert_eq!(bench.stat(ROOT).unwrap().size, 2);
    }
}
