//! Keeps the [`ContentTime`] of files that have changed in place (ADR 137).
//!
//! The row is in the table of extended attributes, so it goes wherever they go, and ends with its
//! inode. It does not count towards their limits.

use eggs_machine::Fault;
use eggs_proto::{
    CONTENT_TIMES, ContentTime, FileTime, InodeId, InvalidArgument, XattrName, decode, encode,
};

use super::{ShardState, StateReader};
use crate::keys;
use crate::records::{InodeRecord, XattrRecord};

/// Refuses a client that wants to set or remove the attribute.
pub(crate) fn check_settable(name: &XattrName) -> Result<(), InvalidArgument> {
    match ContentTime::is_named(name) {
        true => Err(InvalidArgument::Kind),
        false => Ok(()),
    }
}

impl StateReader<'_> {
    pub(crate) fn stored_content_time(self, id: InodeId) -> Result<Option<FileTime>, Fault> {
        let row = self.xattr(id, &ContentTime::xattr_name())?;
        Ok(row.and_then(|XattrRecord(bytes)| decode(&bytes).ok()))
    }

    /// The encoded [`ContentTime`] of a file. If the file changed before the cluster kept such
    /// times, its ctime stands in, which is never too early.
    pub(crate) fn content_time(self, id: InodeId) -> Result<Option<Vec<u8>>, Fault> {
        let Some(InodeRecord::File(file)) = self.inode(id)? else {
            return Ok(None);
        };
        let content = file.stamp(id);
        let has_changed = content.version != id || file.lineage.is_some_and(|it| it.is_log);
        let changed = self.stored_content_time(id)?;
        let changed = changed.or(has_changed.then_some(file.attributes.ctime));
        Ok(changed.map(|changed| encode(&ContentTime { content, changed })))
    }
}

impl ShardState<'_> {
    /// Notes that a published file has got new content now.
    pub(crate) fn note_content_time(&mut self, id: InodeId) {
        if self.level.permits(&CONTENT_TIMES) {
            let key = keys::xattr(id, &ContentTime::xattr_name());
            let now = XattrRecord(encode(&FileTime::from(self.now)));
            self.put(keys::XATTRS, &key, &now);
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{
        DraftEnding, GetXattr, KeepOld, ListXattrs, RemoveXattr, SetAttributes, SetXattr,
        ShardQuery, ShardReply,
    };
    use eggs_proto::{AttributeChange, FeatureLevel, NewTime, XattrMode};

    use super::*;
    use crate::testing::{Bench, place, replace, terms};

    fn changed(bench: &Bench, inode: InodeId) -> Option<FileTime> {
        let name = ContentTime::xattr_name();
        let ShardReply::Xattr(value) = bench
            .query(&ShardQuery::GetXattr(GetXattr { inode, name }))
            .ok()?
        else {
            panic!("another reply");
        };
        let time: ContentTime = decode(&value.0).unwrap();
        assert_eq!(time.content, bench.stat(inode).unwrap().content());
        Some(time.changed)
    }

    fn set_mode_and_mtime(bench: &mut Bench, inode: InodeId) {
        let change = AttributeChange {
            mode: Some(0o600),
            mtime: Some(NewTime::At(FileTime(1))),
            ..AttributeChange::default()
        };
        bench.change(SetAttributes { inode, change }).unwrap();
    }

    #[test]
    fn content_time_moves_with_each_content_and_with_nothing_else() {
        let changes: [fn(&mut Bench, InodeId); 3] = [
            |bench, file| _ = bench.append(file, b"more").unwrap(),
            |bench, file| {
                let change = replace(bench.inline_content(b"new"), place("f"), KeepOld::Always);
                bench.commit(file, change).unwrap();
            },
            |bench, file| {
                let draft = bench.inline_content(b"draft");
                bench.save(&draft, terms(place("f"), Some(file))).unwrap();
                bench.end(&draft, DraftEnding::Show, None).unwrap();
            },
        ];
        let mut bench = Bench::new();
        let file = bench.create_file("f");
        set_mode_and_mtime(&mut bench, file);
        assert_eq!(changed(&bench, file), None);
        for change in changes {
            change(&mut bench, file);
            let then = FileTime::from(bench.now);
            set_mode_and_mtime(&mut bench, file);
            assert!(bench.stat(file).unwrap().ctime > then);
            assert_eq!(changed(&bench, file), Some(then));
        }
        let listed = bench.query(&ShardQuery::ListXattrs(ListXattrs { inode: file }));
        assert_eq!(listed, Ok(ShardReply::Xattrs(Vec::new())));
    }

    #[test]
    fn ctime_stands_in_for_a_change_before_the_upgrade() {
        let mut bench = Bench::new();
        bench.map.level = FeatureLevel::FIRST;
        let file = bench.create_file("f");
        bench.append(file, b"more").unwrap();
        set_mode_and_mtime(&mut bench, file);
        assert_eq!(changed(&bench, file), Some(bench.stat(file).unwrap().ctime));
    }

    #[test]
    fn clients_cannot_change_the_content_time() {
        let mut bench = Bench::new();
        let (inode, name) = (bench.create_file("f"), ContentTime::xattr_name());
        bench.append(inode, b"more").unwrap();
        let set = SetXattr {
            inode,
            name: name.clone(),
            value: encode(&FileTime(1)),
            mode: XattrMode::Set,
        };
        let refused = Err(eggs_proto::Refusal::Invalid(InvalidArgument::Kind));
        assert_eq!(bench.change(set), refused);
        assert_eq!(bench.change(RemoveXattr { inode, name }), refused);
    }
}
