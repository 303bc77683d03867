//! Fixes what fsck has found. Recomputes derived data, and gives names to inodes without one.
//!
//! Each fix works on the current state, not on what fsck saw. Its work per request is
//! limited, so a recount takes several requests. A repeat does no harm.

mod adopt;
mod cache_attributes;
mod dates;
mod end_name;
mod owners;
mod parent;
mod recount;
mod references;

use eggs_proto::fsck::ShardFix;
use eggs_proto::shard::ShardReply;
use eggs_proto::{InodeId, InvalidArgument, Refusal, SORT_BOUND_BYTES_MAX};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpReply;
use crate::state::ShardState;

impl Operation for ShardFix {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpReply {
        if self.shard() != state.shard {
            return Err(Refusal::WrongShard.into());
        }
        match self {
            ShardFix::Directory { dir } => return recount::count_directory(state, dir),
            ShardFix::File { file } => return recount::count_file(state, file),
            ShardFix::DiskIndex { disk_id, file } => {
                return recount::count_disk(state, file, disk_id);
            }
            ShardFix::Recount { from, .. } => return recount::count_shard(state, from),
            ShardFix::GoOn { inode } => return recount::continue_recount(state, Some(inode)),
            ShardFix::Adopt { dir, name, inode } => {
                return adopt::adopt_inode(state, dir, &name, inode);
            }
            ShardFix::Parent { dir, known, parent } => {
                parent::set_parent(state, dir, parent::ParentChange { known, parent })?;
            }
            ShardFix::DeadlineIndex { deadline, file } => {
                state.rewrite_deadline(deadline, file)?;
            }
            ShardFix::Owners { file, owners } => owners::set_owners(state, file, &owners)?,
            ShardFix::ForgetReport { dir, child } => {
                state.read().directory(dir)?;
                state.forget_report(dir, child)?;
            }
            ShardFix::EndName { owner, inode, end } => {
                end_name::apply(state, &owner, inode, end)?;
            }
            ShardFix::References {
                file,
                known,
                foreign,
            } => references::set_references(state, file, known, &foreign)?,
            ShardFix::Carry { dir, name } => cache_attributes::apply(state, dir, &name)?,
            ShardFix::InodeDates { inode } => dates::clamp_inode(state, inode)?,
            ShardFix::NameDates { dir, name } => return dates::clamp_name(state, dir, &name),
            ShardFix::NameIndex { key, .. } => {
                if key.len() > SORT_BOUND_BYTES_MAX {
                    return Err(InvalidArgument::List.into());
                }
                state.rewrite_name_row(&key)?;
            }
            ShardFix::ReportAgain { dir } => {
                state.read().directory(dir)?;
                if dir == InodeId::ROOT {
                    return Err(InvalidArgument::Kind.into());
                }
                state.mark_tree(dir);
            }
        }
        Ok(ShardReply::Done)
    }
}
