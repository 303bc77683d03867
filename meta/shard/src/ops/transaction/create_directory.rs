//! Creates a directory inode. A repeat by the same transaction succeeds.

use eggs_proto::shard::CreateDirectory;
use eggs_proto::{InvalidArgument, Ownership, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::{DirectoryRecord, InodeRecord};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for CreateDirectory {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        state.read().check_shard(self.dir)?;
        if !self.dir.is_directory() || !self.parent.is_directory() {
            return Err(InvalidArgument::Kind.into());
        }
        match state.read().inode(self.dir)? {
            None => {
                let parent = Ownership::from(&self.attributes).with_acl(&self.default_acl.0);
                let attributes = state.inherit_from(self.dir, self.attributes, &parent)?;
                let record = DirectoryRecord::new(attributes, self.parent, Some(self.transaction));
                state.put_fresh_inode(self.dir, &InodeRecord::Directory(record))?;
                Ok(())
            }
            Some(InodeRecord::Directory(known)) if known.made_by == Some(self.transaction) => {
                Ok(())
            }
            Some(_) => Err(Refusal::Exists.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{
        AbandonDirectory, AttachDirectory, CreateDirectory, InodePage, Replace, ShardChange,
        ShardQuery, ShardReply, VisitDirectories,
    };
    use eggs_proto::{InodeId, InodeKind, ShardId, TransactionId};

    use super::*;
    use crate::testing::{Answer, Bench, NEW, ROOT, T1, T2, directory_id, name};

    fn create(bench: &mut Bench, dir: InodeId, transaction: TransactionId) -> Answer {
        bench.serve(CreateDirectory {
            dir,
            parent: ROOT,
            attributes: NEW,
            transaction,
            default_acl: Default::default(),
        })
    }

    fn attach(bench: &mut Bench, text: &str, dir: InodeId) -> Answer {
        bench.serve(AttachDirectory {
            parent: ROOT,
            name: name(text),
            dir,
            transaction: T1,
        })
    }

    #[test]
    fn a_directory_is_made_once_and_only_by_its_transaction() {
        let mut bench = Bench::new();
        let dir = directory_id(ShardId(0), 5);
        let done = Ok(ShardReply::Done);
        assert_eq!(create(&mut bench, dir, T1), done);
        assert_eq!(create(&mut bench, dir, T1), done);
        assert_eq!(create(&mut bench, dir, T2), Err(Refusal::Exists));
        assert_eq!(create(&mut bench, ROOT, T1), Err(Refusal::Exists));
        let foreign = directory_id(ShardId(1), 5);
        assert_eq!(create(&mut bench, foreign, T1), Err(Refusal::WrongShard));
        let file = InodeId::new(InodeKind::File, ShardId(0), 5);
        let kind = create(&mut bench, file, T1);
        assert_eq!(kind, Err(Refusal::Invalid(InvalidArgument::Kind)));
        assert_eq!(bench.usage().directories, 2);
        let all = ShardQuery::VisitDirectories(VisitDirectories {
            after: None,
            limit: 10,
        });
        let inodes = vec![ROOT, dir];
        let more = false;
        assert_eq!(
            bench.query(&all),
            Ok(ShardReply::Inodes(InodePage { inodes, more }))
        );
    }

    #[test]
    fn abandoned_directory_is_removed_only_if_empty() {
        let mut bench = Bench::new();
        let dir = directory_id(ShardId(0), 5);
        create(&mut bench, dir, T1).unwrap();
        let abandon =
            |transaction| ShardChange::AbandonDirectory(AbandonDirectory { dir, transaction });
        assert_eq!(bench.serve(abandon(T2)), Err(Refusal::Changed));
        bench.create_file_as(dir, "f", Replace::Never).unwrap();
        assert_eq!(bench.serve(abandon(T1)), Err(Refusal::NotEmpty));
        let empty = directory_id(ShardId(0), 6);
        create(&mut bench, empty, T1).unwrap();
        let abandon = AbandonDirectory {
            dir: empty,
            transaction: T1,
        };
        assert_eq!(bench.serve(abandon.clone()), Ok(ShardReply::Done));
        assert_eq!(bench.serve(abandon), Ok(ShardReply::Done));
        assert_eq!(bench.stat(empty), Err(Refusal::NotFound));
    }

    #[test]
    fn a_directory_gets_its_name_once() {
        let mut bench = Bench::new();
        let dir = directory_id(ShardId(77), 5); // may be on any shard
        let first = attach(&mut bench, "d", dir);
        assert!(matches!(first, Ok(ShardReply::Published { .. })));
        assert_eq!(attach(&mut bench, "d", dir), first);
        let other = directory_id(ShardId(77), 6);
        assert_eq!(attach(&mut bench, "d", other), Err(Refusal::Exists));
        assert_eq!(bench.lookup(ROOT, "d"), Ok(dir));
    }

    #[test]
    fn only_servers_may_take_steps() {
        let mut bench = Bench::new();
        let change = CreateDirectory {
            dir: directory_id(ShardId(0), 5),
            parent: ROOT,
            attributes: NEW,
            transaction: T1,
            default_acl: Default::default(),
        };
        assert_eq!(bench.change(change), Err(Refusal::Forbidden));
    }
}
