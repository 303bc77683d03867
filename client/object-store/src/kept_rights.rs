//! A new object gets the rights of the file that it replaces (ADR 137).
//!
//! **Invariant:** no user can read the new file who could not read the old one.

use eggs_client::{AclKind, Attributes, ClientError, EncodedAcl, NewAttributes};

use crate::ObjectTree;
use crate::route::KeyRoute;

/// The permission bits. New content never has set-id bits.
const PERMISSIONS: u32 = 0o777;
const OWNER_PERMISSIONS: u32 = 0o700;
const READ_BY_ALL: u32 = 0o444;
/// The group and all others may search a directory.
const SEARCHED_BY_ALL: u32 = 0o011;

/// Owner, group, mode and ACL of a new file.
#[derive(Clone, Debug)]
pub(crate) struct FileRights {
    pub(crate) attributes: NewAttributes,
    /// Empty if the file gets none, or inherits one.
    pub(crate) acl: EncodedAcl,
}

impl FileRights {
    pub(crate) const fn is_readable_by_all(&self) -> bool {
        self.attributes.mode & READ_BY_ALL == READ_BY_ALL && self.acl.0.is_empty()
    }
}

impl ObjectTree {
    /// The rights of a file whose key is new.
    pub(crate) fn default_rights(&self) -> FileRights {
        FileRights {
            attributes: self.owner.of_file(),
            acl: EncodedAcl::default(),
        }
    }

    /// The rights of a file that replaces `old`.
    pub(crate) async fn rights_of(&self, old: &Attributes) -> Result<FileRights, ClientError> {
        Ok(FileRights {
            attributes: NewAttributes::new(old.mode & PERMISSIONS, old.uid, old.gid),
            acl: self.client.fetch_acl(old, AclKind::Access).await?,
        })
    }

    /// The rights of a file that replaces a symlink to `old`. The directories of the target no
    /// longer protect the file. So if one of them is closed to some users, only the writer gets
    /// rights.
    pub(crate) async fn rights_behind_link(
        &self,
        old: &Attributes,
        [link, target]: [&KeyRoute; 2],
    ) -> Result<FileRights, ClientError> {
        for dir in Vec::from_iter(target.directories_beyond(link)) {
            let mode = self.client.stat(dir).await?.mode;
            if mode & SEARCHED_BY_ALL != SEARCHED_BY_ALL || AclKind::Access.is_in(mode) {
                let (mode, owner) = (old.mode & OWNER_PERMISSIONS, self.owner);
                return Ok(FileRights {
                    attributes: NewAttributes::new(mode, owner.uid, owner.gid),
                    acl: EncodedAcl::default(),
                });
            }
        }
        self.rights_of(old).await
    }
}
