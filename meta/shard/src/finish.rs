//! Signs write capabilities in replies.

use eggs_proto::shard::{PlacedBlock, ShardReply, StartedFile};
use eggs_proto::{DiskId, DiskKey, Statement};

/// Signs the capabilities of a reply with new blocks. Other replies stay as they are.
///
/// Only the leader calls this, after commit, and again when it repeats a remembered reply. The
/// capability of a disk with an unknown key stays zero. The disk then refuses the write, and
/// the client asks for a replacement.
pub fn sign_reply(reply: &mut ShardReply, keys: &dyn Fn(DiskId) -> Option<DiskKey>) {
    let sign = |blocks: &mut [PlacedBlock]| {
        for block in blocks {
            if let Some(key) = keys(block.facts.disk_id) {
                block.capability = key.sign(Statement::MayWrite(block.expiry), &block.facts);
            }
        }
    };
    match reply {
        ShardReply::Placed(blocks) | ShardReply::Started(StartedFile { blocks, .. }) => {
            sign(blocks)
        }
        ShardReply::Preallocated(all) => all.iter_mut().for_each(|it| sign(&mut it.blocks)),
        _other => {}
    }
}
