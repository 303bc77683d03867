//! Files without a name: `O_TMPFILE`.
//!
//! Programs link such a file when it is complete. So `link` publishes it, without waiting for the
//! close.

use std::sync::Arc;

use eggs_proto::cdc::EntryName;
use eggs_proto::{Attributes, InodeId, Name};

use super::open::{OpenedFile, fresh};
use crate::content::FileContent;
use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};
use crate::shared_file::{FileOrigin, NewSharedFile, SharedFile};
use crate::xattrs::Xattrs;

/// Describes the transient file, for people.
const NOTE: &str = "(unnamed)";

impl FileSystem {
    /// Creates a file without a name and opens it. It follows the policies of `dir`.
    pub async fn create_unnamed(
        self: &Arc<Self>,
        who: Caller,
        dir: InodeId,
        mode: u32,
        flags: i32,
    ) -> FsResult<(Attributes, OpenedFile)> {
        self.backend.check_quota(dir).await?;
        self.backend.check_owner(who.uid)?;
        let new = self.owned(who, dir, mode).await?;
        let mut writer = self.backend.create(dir, new, &Name::new(NOTE)?).await?;
        let inode = writer.reserve().await?;
        let name = Name::new(format!("{NOTE} {inode}"))?; // no other open file has it
        let place = EntryName { dir, name };
        let content = FileContent::new(self.new_content(&place, new), writer);
        let unnamed = NewSharedFile {
            place,
            beginning: FileOrigin::Unnamed,
            attributes: Attributes {
                links: 0,
                ..fresh(inode, new)
            },
            opener: who.pid,
            xattrs: Xattrs::new(),
        };
        let file = Arc::new(SharedFile::new(unnamed, content));
        let file = self.files.add(file).map_err(|_| Errno::EXIST)?;
        let opened = self.join(who, &file, flags).await?;
        self.names.lock().referenced(inode);
        Ok((file.attributes(), opened))
    }

    /// Publishes such a file under a free name. After `EEXIST` the program may try another one.
    pub(super) async fn link_unnamed(
        &self,
        file: &Arc<SharedFile>,
        place: EntryName,
    ) -> FsResult<Attributes> {
        file.name(&place).await?;
        if let Err(errno) = self.publish(file).await {
            file.withdraw_name().await;
            self.files.left(file, &place);
            return Err(errno);
        }
        self.names.lock().looked_up(place, file.node);
        Ok(file.attributes())
    }
}
