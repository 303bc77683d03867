//! Signs write certificates in replies.

use eggs_proto::shard::PlacedBlock;
use eggs_proto::shard::{ShardReply, StartedFile};
use eggs_proto::{BlockServiceId, ServiceKey, Statement};

/// Signs the certificates of a reply with new blocks. Other replies stay as they are.
///
/// Only the leader calls this, after commit, and again when it repeats a remembered reply. The
/// certificate of a service with an unknown key stays zero. The service then refuses the write, and
/// the client asks for a replacement.
pub fn sign_reply(reply: &mut ShardReply, keys: &dyn Fn(BlockServiceId) -> Option<ServiceKey>) {
    let sign = |blocks: &mut [PlacedBlock]| {
        for block in blocks {
            if let Some(key) = keys(block.facts.service) {
                block.certificate = key.sign(Statement::MayWrite(block.expiry), &block.facts);
            }
        }
    };
    match reply {
        ShardReply::Placed(blocks) | ShardReply::Started(StartedFile { blocks, .. }) => {
            sign(blocks)
        }
        ShardReply::Granted(all) => all.iter_mut().for_each(|it| sign(&mut it.blocks)),
        _other => {}
    }
}
