//! A model of the promises of `blob/store`. Certified writes are stored, proved blocks are durable,
//! and erased blocks do not return.

use std::collections::{BTreeMap, BTreeSet};

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::block::{
    BlockChecked, BlockErased, BlockRefusal, BlockReply, BlockRequest, BlockResult, BlockWritten,
    CheckBlock, EraseBlock, WriteOrder,
};
use eggs_proto::{
    BlockFacts, BlockId, DiskId, DiskKey, ErasedBlocks, FailureDomainId, MacTag, NodeId, Statement,
    Time, Tombstone, is_capability_valid,
};

/// Capacity of a disk in bytes.
pub const CAPACITY_BYTES: u64 = 1 << 40;

/// One disk. Everything it holds is durable.
#[derive(Debug)]
pub struct Disk {
    pub disk_id: DiskId,
    pub node: NodeId,
    pub domain: FailureDomainId,
    /// Key for capabilities and proofs.
    pub key: DiskKey,
    /// Free space that it reports.
    pub available_bytes: u64,
    /// Blocks, as they were certified.
    pub blocks: BTreeMap<BlockId, BlockFacts>,
    pub lost: BTreeSet<BlockId>,
    /// Whether it ever lost a block.
    pub was_hit: bool,
    /// Whether it is gone for good.
    pub dead: bool,
    /// Its tombstones and watermarks.
    pub erased: ErasedBlocks,
}

impl Disk {
    /// An empty disk in its own process and failure domain.
    pub fn new(node: NodeId, key: DiskKey) -> Self {
        Self {
            disk_id: DiskId(u64::from(node.index()) + 1),
            node,
            domain: FailureDomainId(node.index()),
            key,
            available_bytes: CAPACITY_BYTES / 2,
            blocks: BTreeMap::new(),
            lost: BTreeSet::new(),
            was_hit: false,
            dead: false,
            erased: ErasedBlocks::default(),
        }
    }

    /// Loses some blocks, or all of them.
    pub fn lose(&mut self, mut loses: impl FnMut(BlockId) -> bool) {
        self.was_hit = true;
        let gone: Vec<BlockId> = self.blocks.keys().copied().filter(|b| loses(*b)).collect();
        for block in gone {
            self.blocks.remove(&block);
            self.lost.insert(block);
        }
    }

    /// Executes a request. The effect is durable.
    pub fn serve(&mut self, request: &BlockRequest, now: Time) -> BlockResult {
        if self.dead {
            return Err(BlockRefusal::WrongDisk);
        }
        match request {
            BlockRequest::Write(WriteOrder {
                facts,
                expiry,
                capability,
            }) => self.write(facts, *expiry, capability, now),
            BlockRequest::Erase(EraseBlock {
                facts,
                write_expiry,
                capability,
            }) => self.erase(facts, *write_expiry, capability, now),
            BlockRequest::Check(CheckBlock { block, .. }) => match self.blocks.get(block) {
                Some(facts) => Ok(BlockReply::Checked(BlockChecked {
                    checksum: facts.checksum,
                    size: facts.size,
                })),
                None => Err(BlockRefusal::NotFound),
            },
            BlockRequest::StoreForwards(_) => Ok(BlockReply::Noted),
            BlockRequest::Read(_)
            | BlockRequest::List(_)
            | BlockRequest::WriteMany(_)
            | BlockRequest::ReadMany(_)
            | BlockRequest::Locate(_)
            | BlockRequest::Describe(_)
            | BlockRequest::ReadForwards(_)
            | BlockRequest::Report(_)
            | BlockRequest::Damaged(_) => Err(BlockRefusal::Forbidden),
        }
    }

    fn write(
        &mut self,
        facts: &BlockFacts,
        expiry: Time,
        capability: &MacTag,
        now: Time,
    ) -> BlockResult {
        if facts.disk_id != self.disk_id {
            return Err(BlockRefusal::WrongDisk);
        }
        let statement = Statement::MayWrite(expiry);
        if !self.key.verify(statement, facts, capability) {
            return Err(BlockRefusal::BadCapability);
        }
        if !is_capability_valid(expiry, now) {
            return Err(BlockRefusal::Expired);
        }
        self.erased.check_write(facts.block, expiry)?;
        if self
            .blocks
            .get(&facts.block)
            .is_some_and(|known| known != facts)
        {
            return Err(BlockRefusal::BadPayload);
        }
        if self.available_bytes < facts.size {
            return Err(BlockRefusal::NoSpace);
        }
        self.blocks.insert(facts.block, *facts);
        self.lost.remove(&facts.block);
        let proof = self.key.sign(Statement::Written, facts);
        Ok(BlockReply::Written(BlockWritten { proof }))
    }

    fn erase(
        &mut self,
        facts: &BlockFacts,
        write_expiry: Time,
        capability: &MacTag,
        now: Time,
    ) -> BlockResult {
        if facts.disk_id != self.disk_id {
            return Err(BlockRefusal::WrongDisk);
        }
        let statement = Statement::MayErase(write_expiry);
        if !self.key.verify(statement, facts, capability) {
            return Err(BlockRefusal::BadCapability);
        }
        if !planted(Bug::TombstoneForgotten) {
            let tombstone = Tombstone::new(facts.block, write_expiry);
            self.erased.add_tombstone(tombstone);
        }
        // A block server sweeps periodically. Here a tombstone goes as early as it may.
        let watermarks = self.erased.next_watermarks(now);
        if !watermarks.is_empty() {
            self.erased.raise_watermarks(&watermarks);
        }
        self.blocks.remove(&facts.block);
        let proof = self.key.sign(Statement::Erased, facts);
        Ok(BlockReply::Erased(BlockErased { proof }))
    }
}
