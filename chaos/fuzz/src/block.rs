//! Requests to a disk, with their capabilities.

use eggs_proto::block::{BlockRequest, BlockResult, EraseBlock, WriteBlocks, WriteOrder};
use eggs_proto::{BlockFacts, DiskKey, MacTag, Statement};

use crate::messages::read;

/// Decodes a request or an answer. A client without the key cannot sign.
pub fn block(bytes: &[u8]) {
    read::<BlockResult>(bytes);
    match read::<BlockRequest>(bytes) {
        Some(BlockRequest::Write(WriteOrder {
            facts,
            expiry,
            capability,
        })) => unsigned(&facts, Statement::MayWrite(expiry), capability),
        Some(BlockRequest::WriteMany(WriteBlocks { orders })) => {
            for it in orders {
                unsigned(&it.facts, Statement::MayWrite(it.expiry), it.capability);
            }
        }
        Some(BlockRequest::Erase(EraseBlock {
            facts,
            write_expiry,
            capability,
        })) => unsigned(&facts, Statement::MayErase(write_expiry), capability),
        Some(
            BlockRequest::Read(_)
            | BlockRequest::ReadMany(_)
            | BlockRequest::Check(_)
            | BlockRequest::List(_)
            | BlockRequest::Locate(_)
            | BlockRequest::Describe(_)
            | BlockRequest::StoreForwards(_)
            | BlockRequest::ReadForwards(_)
            | BlockRequest::Report(_)
            | BlockRequest::Damaged(_),
        )
        | None => {}
    }
}

fn unsigned(facts: &BlockFacts, statement: Statement, capability: MacTag) {
    let key = DiskKey::new([0x5a; 32]);
    assert!(
        !key.verify(statement, facts, &capability),
        "forged: {facts:?}"
    );
    let signed = key.sign(statement, facts);
    assert!(key.verify(statement, facts, &signed));
    assert!(!key.verify(Statement::Written, facts, &signed));
    let other = BlockFacts {
        size: facts.size ^ 1,
        ..*facts
    };
    assert!(!key.verify(statement, &other, &signed));
}
