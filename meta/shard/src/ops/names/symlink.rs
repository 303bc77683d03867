//! Creates a symlink or a special file. Both are stored in the same way.

use eggs_proto::shard::{CreateSymlink, NewDentry, Replace};
use eggs_proto::{InodeKind, InvalidArgument, SYMLINK_BYTES_MAX, SpecialKind};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::{
    CachedAttributes, FileContent, FileLifecycle, FileRecord, InodeRecord, device_number,
};
use crate::result::OpResult;
use crate::state::{OpenDirectory, ShardState};

impl Operation for CreateSymlink {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<NewDentry> {
        if self.target.is_empty()
            || self.target.len() > SYMLINK_BYTES_MAX
            || self.target.contains(&0)
        {
            return Err(InvalidArgument::Target.into());
        }
        let special = SpecialKind::of_mode(self.attributes.mode);
        if special.is_some() && device_number(&self.target).is_none() {
            return Err(InvalidArgument::Target.into());
        }

        let mut dir = OpenDirectory::open_attached(state, self.dir)?;
        let inode = state.fresh_inode(InodeKind::Symlink);
        let attributes = state.inherit_attributes(inode, self.attributes, &dir)?;
        let record = FileRecord {
            cache_owner: Some(dir.cache_owner(&self.name)),
            ..FileRecord::new(
                attributes,
                FileContent::Target(self.target),
                FileLifecycle::NAMED,
            )
        };
        let cached = CachedAttributes::from_file(&record);

        state.put_fresh_inode(inode, &InodeRecord::File(record))?;
        dir.replace_existing(state, &self.name, Replace::Never)?;
        dir.enter_with_cached(state, &self.name, inode, Some(cached))?;
        dir.close(state)?;
        Ok(NewDentry {
            inode,
            created: state.name_time,
        })
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{
        CreateSymlink, ReadLink, SetAttributes, ShardQuery, ShardReply, SymlinkTarget,
    };
    use eggs_proto::{AttributeChange, NewAttributes, Refusal};

    use super::*;
    use crate::testing::{Answer, Bench, NEW, ROOT, name};

    fn symlink(bench: &mut Bench, text: &str, target: &[u8]) -> Answer {
        bench.change(CreateSymlink {
            dir: ROOT,
            name: name(text),
            target: target.to_vec(),
            attributes: NEW,
        })
    }

    #[test]
    fn a_symlink_keeps_its_target() {
        let mut bench = Bench::new();
        symlink(&mut bench, "s", b"../\xff/x").unwrap();
        let inode = bench.lookup(ROOT, "s").unwrap();
        assert_eq!(inode.kind(), InodeKind::Symlink);
        let target = bench.query(&ShardQuery::ReadLink(ReadLink { inode }));
        assert_eq!(
            target,
            Ok(ShardReply::Target(SymlinkTarget(b"../\xff/x".to_vec())))
        );
        assert_eq!(bench.stat(inode).unwrap().size, 6);
        assert_eq!(symlink(&mut bench, "s", b"y"), Err(Refusal::Exists));
        let file = bench.create_file("f");
        let kind = bench.query(&ShardQuery::ReadLink(ReadLink { inode: file }));
        assert_eq!(kind, Err(Refusal::Invalid(InvalidArgument::Kind)));
    }

    #[test]
    fn bad_targets_are_refused() {
        let mut bench = Bench::new();
        for target in [&b""[..], b"a\0b", &[b'x'; SYMLINK_BYTES_MAX + 1]] {
            let refused = symlink(&mut bench, "s", target);
            assert_eq!(refused, Err(Refusal::Invalid(InvalidArgument::Target)));
        }
    }

    const BLOCK_DEVICE: u32 = 0o060_000;

    fn make(bench: &mut Bench, mode: u32, target: &[u8]) -> Answer {
        bench.change(CreateSymlink {
            dir: ROOT,
            name: name("a"),
            target: target.to_vec(),
            attributes: NewAttributes { mode, ..NEW },
        })
    }

    #[test]
    fn device_keeps_its_kind_and_reports_its_number_as_size() {
        let mut bench = Bench::new();
        make(&mut bench, BLOCK_DEVICE | 0o640, b"2049").unwrap();
        let inode = bench.lookup(ROOT, "a").unwrap();
        let change = AttributeChange {
            mode: Some(0o600),
            ..AttributeChange::default()
        };
        let change = SetAttributes { inode, change };
        bench.change(change).unwrap();
        let stat = bench.stat(inode).unwrap();
        assert_eq!((stat.mode, stat.size), (BLOCK_DEVICE | 0o600, 2049));
        assert_eq!(bench.listed("a").unwrap().attributes, Some(stat));
        let read = bench.query(&ShardQuery::ReadLink(ReadLink { inode }));
        assert_eq!(read, Err(Refusal::Invalid(InvalidArgument::Kind)));
    }

    #[test]
    fn other_kinds_and_numbers_are_refused() {
        let mut bench = Bench::new();
        for (mode, target, why) in [
            (BLOCK_DEVICE, &b"x"[..], InvalidArgument::Target),
            (0o040_755, b"1", InvalidArgument::Mode),
            (0o1_000_000, b"1", InvalidArgument::Mode),
        ] {
            let refused = make(&mut bench, mode, target);
            assert_eq!(refused, Err(Refusal::Invalid(why)), "{mode:o}");
        }
    }
}
