//! Changes attributes of an inode, published or transient.

use eggs_proto::shard::SetAttributes;
use eggs_proto::{Attributes, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for SetAttributes {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<Attributes> {
        state.read().check_changeable(self.inode)?;
        let mut record = state.read().inode(self.inode)?.ok_or(Refusal::NotFound)?;
        record.common_mut().apply_change(&self.change, state.now)?;
        let own = record.common_mut();
        state.adapt_acl(self.inode, own, (self.inode, own.mode))?;
        state.put_inode(self.inode, &record)?;
        Ok(record.attributes(self.inode))
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{SetAttributes, ShardReply};
    use eggs_proto::{AttributeChange, FileTime, InodeId, InvalidArgument, NewTime, ShardId};

    use super::*;
    use crate::testing::{Answer, Bench, ROOT, directory_id};

    fn set(bench: &mut Bench, inode: InodeId, change: AttributeChange) -> Answer {
        bench.change(SetAttributes { inode, change })
    }

    #[test]
    fn set_attributes_changes_only_given_fields_and_ctime() {
        let mut bench = Bench::new();
        let file = bench.create_file("f");
        let before = bench.stat(file).unwrap();
        let change = AttributeChange {
            uid: Some(77),
            atime: Some(NewTime::At(FileTime(-5))),
            ..AttributeChange::default()
        };
        let Ok(ShardReply::Attributes(after)) = set(&mut bench, file, change) else {
            panic!("refused");
        };
        let expected = eggs_proto::Attributes {
            uid: 77,
            atime: FileTime(-5),
            ctime: FileTime::from(bench.now),
            ..before
        };
        assert_eq!(after, expected);
        assert_eq!(bench.stat(file).unwrap(), expected);
    }

    #[test]
    fn set_attributes_accepts_root_and_refuses_missing_inodes() {
        let mut bench = Bench::new();
        let mode = |mode| AttributeChange {
            mode: Some(mode),
            ..AttributeChange::default()
        };
        assert!(set(&mut bench, ROOT, mode(0o1777)).is_ok());
        assert_eq!(bench.stat(ROOT).unwrap().mode, 0o1777);
        let bad = set(&mut bench, ROOT, mode(0o40755));
        assert_eq!(bad, Err(Refusal::Invalid(InvalidArgument::Mode)));
        let missing = set(&mut bench, directory_id(ShardId(0), 3), mode(0));
        assert_eq!(missing, Err(Refusal::NotFound));
        let foreign = set(&mut bench, directory_id(ShardId(1), 3), mode(0));
        assert_eq!(foreign, Err(Refusal::WrongShard));
    }
}
