//! Only files of one shard share extents, and a file begins on the shard of its directory. So a
//! copy of a file of another shard begins in a temporary directory there, and is then renamed.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;

use eggs_client::{ClientError, EntryPath};
use eggs_proto::{InodeId, Name, NewAttributes, ShardId};
use tokio::sync::OnceCell;

use super::random_name;
use crate::TreeNode;
use crate::owners::OWNER_BITS;
use crate::source::ClusterPlace;

type ScratchCell = Rc<OnceCell<(Name, InodeId)>>;

/// The temporary subdirectories of one directory. They have its policies.
#[derive(Default)]
pub(crate) struct ScratchDirectories(RefCell<HashMap<ShardId, ScratchCell>>);

impl ScratchDirectories {
    /// Returns `dir` or a subdirectory, on this shard and for a file with these attributes.
    pub(super) async fn provide(
        &self,
        dir: &ClusterPlace,
        shard: ShardId,
        file: NewAttributes,
    ) -> Result<InodeId, ClientError> {
        if dir.attributes.inode.shard() == shard {
            return Ok(dir.attributes.inode);
        }
        let cell = self.0.borrow_mut().entry(shard).or_default().clone();
        let made = cell.get_or_try_init(async || {
            let (name, mode) = (random_name("scratch"), OWNER_BITS);
            let made = dir.client().make_directory_on(
                Some(shard),
                dir.entry_name(&name),
                NewAttributes { mode, ..file },
            );
            Box::pin(made).await.map(|inode| (name, inode))
        });
        Ok(made.await?.1)
    }

    pub(crate) async fn remove_all(&self, dir: &TreeNode) -> Result<(), ClientError> {
        for cell in self.0.take().into_values() {
            if let Some((dir, (name, inode))) = dir.in_cluster().zip(cell.get()) {
                let entry = EntryPath {
                    dir: dir.attributes.inode,
                    name: name.clone(),
                    path: name.to_string().into(),
                };
                Box::pin(
                    dir.client()
                        .remove_tree(&entry, *inode, |_, error| Err(error)),
                )
                .await?;
            }
        }
        Ok(())
    }
}
