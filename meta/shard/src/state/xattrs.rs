//! Extended attributes of an inode.

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{Fault, from_bytes};
use eggs_proto::{
    CONTENT_TIMES, ContentTime, FileTime, InodeId, Refusal, Xattr, XattrName, xattrs_fit,
};

use super::{KeyRange, ShardState, StateReader};
use crate::keys;
use crate::records::XattrRecord;
use crate::result::OpResult;

impl StateReader<'_> {
    pub(crate) fn xattr(self, id: InodeId, name: &XattrName) -> Result<Option<XattrRecord>, Fault> {
        self.get(keys::XATTRS, &keys::xattr(id, name))
    }

    /// All extended attributes of an inode, sorted by name. Their number is limited.
    pub(crate) fn xattrs(self, id: InodeId) -> Result<Vec<Xattr>, Fault> {
        let mut all = self.xattr_rows(id)?;
        all.retain(|it| !ContentTime::is_named(&it.name));
        Ok(all)
    }

    /// The same, and the row of the [`ContentTime`].
    fn xattr_rows(self, id: InodeId) -> Result<Vec<Xattr>, Fault> {
        let range = KeyRange::under(keys::XATTRS, &keys::inode(id));
        range.read_rows(self.store, usize::MAX, |key, value| {
            let (_, name) = keys::parse_xattr(key)?;
            let XattrRecord(value) = from_bytes(value)?;
            Ok(Xattr { name, value })
        })
    }

    /// Returns false only if none of these inodes has an extended attribute. It takes one seek.
    pub(crate) fn may_have_xattrs(
        self,
        inodes: impl Iterator<Item = InodeId>,
    ) -> Result<bool, Fault> {
        let prefixes: Vec<_> = inodes.map(keys::inode).collect();
        let Some((first, last)) = prefixes.iter().min().zip(prefixes.iter().max()) else {
            return Ok(false);
        };
        let range = KeyRange {
            until: keys::after_prefix(last),
            ..KeyRange::starting_at(keys::XATTRS, first.to_vec())
        };
        range.has_rows(self.store)
    }
}

impl ShardState<'_> {
    /// Sets or removes an extended attribute of an inode that exists.
    pub(crate) fn set_xattr(
        &mut self,
        id: InodeId,
        name: &XattrName,
        value: Option<XattrRecord>,
    ) -> OpResult<()> {
        let mut record = self.read().inode(id)?.ok_or(Refusal::NotFound)?;
        record.common_mut().ctime = FileTime::from(self.now);
        self.store_xattr(id, record.common_mut(), name, value.map(|it| it.0))?;
        Ok(self.put_inode(id, &record)?)
    }

    /// Refuses an extended attribute that does not fit beside the others of an inode.
    pub(crate) fn check_room(&self, id: InodeId, name: &XattrName, value: &[u8]) -> OpResult<()> {
        let all = match self.level.permits(&CONTENT_TIMES) {
            true => self.read().xattrs(id)?,
            false => self.read().xattr_rows(id)?, // as replicas of 0.3.0 count
        };
        let others = all.iter().filter(|other| other.name != *name);
        let others = others.map(|other| (&other.name, other.value.as_slice()));
        if xattrs_fit(others.chain([(name, value)])) {
            Ok(())
        } else {
            Err(Refusal::AttributesFull.into())
        }
    }

    /// Gives an old version the extended attributes of its file.
    pub(super) fn copy_xattrs(&mut self, file: InodeId, old: InodeId) -> Result<(), Fault> {
        for Xattr { name, value } in self.read().xattr_rows(file)? {
            self.put(keys::XATTRS, &keys::xattr(old, &name), &XattrRecord(value));
        }
        Ok(())
    }

    pub(crate) fn remove_xattrs(&mut self, id: InodeId) -> Result<(), Fault> {
        for Xattr { name, .. } in self.read().xattr_rows(id)? {
            if !planted(Bug::XattrsOutliveInode) {
                self.store.delete(keys::XATTRS, &keys::xattr(id, &name));
            }
        }
        Ok(())
    }
}
