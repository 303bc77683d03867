//! Checks the limits on extended attributes.

use eggs_machine::{Fault, from_bytes};
use eggs_proto::fsck::{Finding, FindingCode};
use eggs_proto::{ContentTime, InodeId, XATTR_VALUE_BYTES_MAX, XATTRS_BYTES_MAX, XATTRS_MAX};

use super::tally::InodeTally;
use super::walk::FsckWalk;
use crate::keys;
use crate::records::{InodeRecord, XattrRecord};

impl FsckWalk<'_> {
    pub(super) fn check_xattr(
        &mut self,
        record: Option<&InodeRecord>,
        tally: &mut InodeTally,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), Fault> {
        let (inode, name) = keys::parse_xattr(key)?;
        let XattrRecord(value) = from_bytes(value)?;
        self.spend_budget(0);
        if ContentTime::is_named(&name) && record.is_some() {
            return Ok(()); // it does not count towards the limits
        }
        tally.xattrs += 1;
        tally.xattr_bytes += (name.as_bytes().len() + value.len()) as u64;
        if value.len() > XATTR_VALUE_BYTES_MAX {
            let detail = format!("one has {} bytes", value.len());
            self.add_finding(Finding::new(FindingCode::XattrsTooLarge, detail).with_inode(inode));
        }
        Ok(())
    }

    pub(super) fn check_xattr_totals(
        &mut self,
        inode: InodeId,
        record: Option<&InodeRecord>,
        tally: &InodeTally,
    ) {
        let detail = format!("{} of {} bytes", tally.xattrs, tally.xattr_bytes);
        if tally.xattrs > 0 && record.is_none() {
            let finding = Finding::new(FindingCode::XattrWithoutInode, detail.as_str());
            self.add_finding(finding.with_inode(inode));
        }
        if tally.xattrs > XATTRS_MAX as u64 || tally.xattr_bytes > XATTRS_BYTES_MAX as u64 {
            self.add_finding(Finding::new(FindingCode::XattrsTooLarge, detail).with_inode(inode));
        }
    }
}
