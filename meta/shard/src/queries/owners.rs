//! Returns the directories of a published file, or the place of a draft.

use std::collections::BTreeSet;

use crate::query::{Query, QueryContext};
use eggs_proto::Refusal;
use eggs_proto::shard::{ContentPart, FileOwners, FileStage, GetOwners};

use crate::records::FileLifecycle;
use crate::result::OpResult;
use crate::state::StateReader;

impl Query for GetOwners {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let id = self.file;
        let content = match id.is_frozen() {
            true => read.frozen_parts(id)?.0,
            false => vec![ContentPart::whole(id)],
        };
        let first = content.first().ok_or(Refusal::NoVersion)?.inode;
        let file = read.file(first)?;
        let stage = match file.lifecycle {
            FileLifecycle::Transient(_) => {
                FileStage::Draft(file.draft().ok_or(Refusal::NotFound)?.place.clone())
            }
            FileLifecycle::Held { .. } => FileStage::Held,
            FileLifecycle::Published { owners: 0, .. } => FileStage::Moved,
            FileLifecycle::CrossLinked { names: 0, .. } => FileStage::Removed,
            FileLifecycle::Published { .. } if file.is_removed() => FileStage::Removed,
            FileLifecycle::Published { .. } | FileLifecycle::CrossLinked { .. } => FileStage::Named,
        };
        let local = file.parents.local.iter().map(|holder| holder.dir);
        let dirs = local.chain(file.parents.watchers.iter().copied()).collect();
        let trees = BTreeSet::from_iter(read.holds(first)?.iter().map(|hold| hold.tree));
        Ok(FileOwners {
            stage,
            dirs,
            content,
            trees: trees.into_iter().collect(),
        })
    }
}
