//! Sets an extended attribute of an inode, published or transient.
//!
//! **Invariant:** an inode has at most `XATTRS_MAX` extended attributes, with at most
//! `XATTRS_BYTES_MAX` bytes of names and values. They are removed with the inode.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::SetXattr;
use eggs_proto::{InvalidArgument, Refusal, XATTR_VALUE_BYTES_MAX, XattrMode};

use crate::operation::{Growth, Operation, PeerRole};
use crate::prepare::PrepareContext;
use crate::records::XattrRecord;
use crate::result::OpResult;
use crate::state::{ShardState, StateReader, check_settable};

impl Operation for SetXattr {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn prepare(&self, _: StateReader<'_>, _: &PrepareContext<'_>) -> OpResult<()> {
        Ok(check_settable(&self.name)?)
    }

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        state.read().check_changeable(self.inode)?;
        if self.value.len() > XATTR_VALUE_BYTES_MAX {
            return Err(InvalidArgument::Range.into());
        }
        state.read().inode(self.inode)?.ok_or(Refusal::NotFound)?;
        let known = state.read().xattr(self.inode, &self.name)?;
        let mode = match planted(Bug::XattrModeIgnored) {
            false => self.mode,
            true => XattrMode::Set,
        };
        match (mode, &known) {
            (XattrMode::Create, Some(_)) => return Err(Refusal::Exists.into()),
            (XattrMode::Replace, None) => return Err(Refusal::NoAttribute.into()),
            (XattrMode::Set, _) | (XattrMode::Create, None) | (XattrMode::Replace, Some(_)) => {}
        }
        state.check_room(self.inode, &self.name, &self.value)?;
        state.set_xattr(self.inode, &self.name, Some(XattrRecord(self.value)))?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{
        AbortTransient, GetXattr, ListXattrs, RemoveXattr, SetXattr, ShardQuery, ShardReply,
    };
    use eggs_proto::{InodeId, ShardId, XATTRS_MAX, XattrName};

    use super::*;
    use crate::testing::{Answer, Bench, ROOT, directory_id};

    const DONE: Answer = Ok(ShardReply::Done);

    fn name(text: &str) -> XattrName {
        XattrName::new(text).unwrap()
    }

    fn set(bench: &mut Bench, inode: InodeId, text: &str, value: &[u8], mode: XattrMode) -> Answer {
        bench.change(SetXattr {
            inode,
            name: name(text),
            value: value.to_vec(),
            mode,
        })
    }

    fn remove(bench: &mut Bench, inode: InodeId, text: &str) -> Answer {
        let name = name(text);
        bench.change(RemoveXattr { inode, name })
    }

    fn get(bench: &Bench, inode: InodeId, text: &str) -> Result<Vec<u8>, Refusal> {
        let name = name(text);
        match bench.query(&ShardQuery::GetXattr(GetXattr { inode, name }))? {
            ShardReply::Xattr(value) => Ok(value.0),
            other => panic!("{other:?}"),
        }
    }

    fn list(bench: &Bench, inode: InodeId) -> Result<Vec<String>, Refusal> {
        match bench.query(&ShardQuery::ListXattrs(ListXattrs { inode }))? {
            ShardReply::Xattrs(all) => Ok(all.iter().map(|one| one.name.to_string()).collect()),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn attributes_are_set_read_listed_and_removed() {
        let mut bench = Bench::new();
        let file = bench.create_file("f");
        let before = bench.stat(file).unwrap();
        assert_eq!(set(&mut bench, file, "user.b", b"1", XattrMode::Set), DONE);
        assert_eq!(
            set(&mut bench, file, "user.a", b"", XattrMode::Create),
            DONE
        );
        assert_eq!(get(&bench, file, "user.b"), Ok(b"1".to_vec()));
        assert_eq!(get(&bench, file, "user.a"), Ok(Vec::new()));
        assert_eq!(get(&bench, file, "user.c"), Err(Refusal::NoAttribute));
        assert_eq!(list(&bench, file).unwrap(), ["user.a", "user.b"]);
        let after = bench.stat(file).unwrap();
        assert!(after.ctime > before.ctime && after.mtime == before.mtime);
        assert_eq!(remove(&mut bench, file, "user.b"), DONE);
        let again = remove(&mut bench, file, "user.b");
        assert_eq!(again, Err(Refusal::NoAttribute));
        assert_eq!(list(&bench, file).unwrap(), ["user.a"]);
    }

    #[test]
    fn create_and_replace_modes_check_existence() {
        let mut bench = Bench::new();
        let replace = set(&mut bench, ROOT, "user.a", b"1", XattrMode::Replace);
        assert_eq!(replace, Err(Refusal::NoAttribute));
        assert_eq!(
            set(&mut bench, ROOT, "user.a", b"1", XattrMode::Create),
            DONE
        );
        let create = set(&mut bench, ROOT, "user.a", b"2", XattrMode::Create);
        assert_eq!(create, Err(Refusal::Exists));
        assert_eq!(
            set(&mut bench, ROOT, "user.a", b"2", XattrMode::Replace),
            DONE
        );
        assert_eq!(get(&bench, ROOT, "user.a"), Ok(b"2".to_vec()));
    }

    #[test]
    fn xattrs_beyond_the_limit_are_refused() {
        let mut bench = Bench::new();
        let large = vec![7; XATTR_VALUE_BYTES_MAX];
        let file = bench.create_file("f");
        let too_large = [large.as_slice(), b"x"].concat();
        let refused = set(&mut bench, file, "user.a", &too_large, XattrMode::Set);
        assert_eq!(refused, Err(Refusal::Invalid(InvalidArgument::Range)));
        for text in ["user.a", "user.b", "user.c"] {
            assert_eq!(set(&mut bench, file, text, &large, XattrMode::Set), DONE);
        }
        let full = set(&mut bench, file, "user.d", &large, XattrMode::Set);
        assert_eq!(full, Err(Refusal::AttributesFull));
        assert_eq!(
            set(&mut bench, file, "user.c", &large, XattrMode::Set),
            DONE
        );
        let other = bench.create_file("g");
        for number in 0..XATTRS_MAX {
            let text = format!("user.{number}");
            assert_eq!(set(&mut bench, other, &text, b"", XattrMode::Set), DONE);
        }
        let full = set(&mut bench, other, "user.x", b"", XattrMode::Set);
        assert_eq!(full, Err(Refusal::AttributesFull));
    }

    #[test]
    fn destroying_an_inode_removes_its_xattrs() {
        let mut bench = Bench::new();
        let file = bench.create_transient();
        assert_eq!(
            set(&mut bench, file.file, "user.a", b"1", XattrMode::Set),
            DONE
        );
        bench
            .change(AbortTransient {
                file: file.file,
                cookie: file.cookie,
            })
            .unwrap();
        assert_eq!(bench.destroy(file.file), Ok(1));
        assert_eq!(get(&bench, file.file, "user.a"), Err(Refusal::NotFound));
        assert_eq!(list(&bench, file.file), Err(Refusal::NotFound));
        let late = set(&mut bench, file.file, "user.a", b"1", XattrMode::Set);
        assert_eq!(late, Err(Refusal::NotFound));
        let elsewhere = directory_id(ShardId(9), 1);
        let wrong = set(&mut bench, elsewhere, "user.a", b"", XattrMode::Set);
        assert_eq!(wrong, Err(Refusal::WrongShard));
    }
}
