//! Returns the target of a symlink.

use crate::query::{Query, QueryContext};
use eggs_proto::shard::{ReadLink, SymlinkTarget};
use eggs_proto::{InvalidArgument, SpecialKind};

use crate::records::FileContent;
use crate::result::OpResult;
use crate::state::StateReader;

impl Query for ReadLink {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let inode = match self.inode.is_read_only() {
            true => read.part_at(self.inode, 0)?.inode,
            false => self.inode,
        };
        let file = read.file(inode)?;
        match file.content {
            FileContent::Target(target) if SpecialKind::of_mode(file.attributes.mode).is_none() => {
                Ok(SymlinkTarget(target))
            }
            FileContent::Target(_) | FileContent::Extents { .. } | FileContent::Whole(_) => {
                Err(InvalidArgument::Kind.into())
            }
        }
    }
}
