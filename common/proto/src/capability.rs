//! Capabilities permit writing or erasing a block. Proofs show that it happened.
//!
//! Both are HMAC-SHA256 over all facts, truncated to 128 bits. The key belongs to the disk
//!. Clients carry capabilities and proofs, but cannot make them.
//!
//! **Invariant:** a capability or proof is valid for only one disk, block, size, checksum and
//! operation. Only the capability of a preallocated block leaves size and checksum to its writer.

use hmac::{Hmac, KeyInit, Mac};
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use subtle::ConstantTimeEq;

use crate::{BlockId, Checksum, DiskId, PAGE_BYTES, PREALLOCATED_BLOCK_BYTES_MAX, Time};

/// The key of one disk: known to it, the registry and the shards. Never printed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskKey([u8; 32]);

impl DiskKey {
    /// Takes 32 random bytes.
    pub const fn new(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl std::fmt::Debug for DiskKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DiskKey(..)")
    }
}

/// A tag that only a holder of the key can make.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MacTag(pub [u8; 16]);

/// The facts that a tag covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockFacts {
    pub disk_id: DiskId,
    pub block: BlockId,
    /// Its size in bytes.
    pub size: u64,
    /// Checksum over the whole block.
    pub checksum: Checksum,
}

impl Checksum {
    /// The checksum of a preallocated block, whose content is not known yet. Its size is one page.
    pub const OF_PREALLOCATION: Self = Self(0);
}

/// What a capability permits its holder to write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WritePermission {
    Exact,
    /// Any content (ADR 86). So the disk must keep the first content that it has proved.
    Preallocated,
}

/// The meaning of a tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Statement {
    /// A shard: the block may be written until the given time.
    MayWrite(Time),
    /// A shard: the block may be erased. At the given time its write capabilities expire. Until
    /// then, the disk must remember that the block is gone.
    MayErase(Time),
    /// A disk: the block is stored durably.
    Written,
    /// A disk: the block is gone and cannot come back.
    Erased,
}

impl DiskKey {
    /// Makes the tag of a statement.
    pub fn sign(&self, statement: Statement, facts: &BlockFacts) -> MacTag {
        let (code, time) = match statement {
            Statement::MayWrite(until) => (1u8, until),
            Statement::MayErase(until) => (2, until),
            Statement::Written => (3, Time(0)),
            Statement::Erased => (4, Time(0)),
        };
        let mut mac =
            Hmac::<Sha256>::new_from_slice(&self.0).expect("HMAC takes a key of any length");
        mac.update(b"eggsfs block v1");
        mac.update(&[code]);
        mac.update(&facts.disk_id.0.to_le_bytes());
        mac.update(&facts.block.0.to_le_bytes());
        mac.update(&facts.size.to_le_bytes());
        mac.update(&facts.checksum.0.to_le_bytes());
        mac.update(&time.0.to_le_bytes());
        let full = mac.finalize().into_bytes();
        let mut tag = [0u8; 16];
        tag.copy_from_slice(&full[..16]);
        MacTag(tag)
    }

    /// Checks a tag in constant time.
    pub fn verify(&self, statement: Statement, facts: &BlockFacts, tag: &MacTag) -> bool {
        self.sign(statement, facts).0.ct_eq(&tag.0).into()
    }

    /// Checks a capability that ends at `expiry`. Returns `None` if it does not permit this write.
    pub fn verify_write(
        &self,
        expiry: Time,
        facts: &BlockFacts,
        capability: &MacTag,
    ) -> Option<WritePermission> {
        let statement = Statement::MayWrite(expiry);
        let preallocated = BlockFacts {
            size: PAGE_BYTES as u64,
            checksum: Checksum::OF_PREALLOCATION,
            ..*facts
        };
        if facts.size <= PREALLOCATED_BLOCK_BYTES_MAX
            && self.verify(statement, &preallocated, capability)
        {
            return Some(WritePermission::Preallocated);
        }
        (self.verify(statement, facts, capability)).then_some(WritePermission::Exact)
    }
}

/// Returns true if a capability to write, which ends at `expiry`, is valid at `date`.
pub fn is_capability_valid(expiry: Time, date: Time) -> bool {
    date <= expiry && expiry <= date.plus_ms(crate::CAPABILITY_MS + crate::CLOCK_SKEW_MS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FACTS: BlockFacts = BlockFacts {
        disk_id: DiskId(1),
        block: BlockId(2),
        size: 4096,
        checksum: Checksum(4),
    };

    #[test]
    fn a_tag_fits_only_its_own_statement_and_facts() {
        let key = DiskKey::new([5; 32]);
        let tag = key.sign(Statement::MayWrite(Time(10)), &FACTS);
        assert!(key.verify(Statement::MayWrite(Time(10)), &FACTS, &tag));
        let other_statements = [
            Statement::MayWrite(Time(11)),
            Statement::MayErase(Time(10)),
            Statement::Written,
            Statement::Erased,
        ];
        for statement in other_statements {
            assert!(!key.verify(statement, &FACTS, &tag), "{statement:?}");
        }
        let other_facts = [
            BlockFacts {
                disk_id: DiskId(9),
                ..FACTS
            },
            BlockFacts {
                block: BlockId(9),
                ..FACTS
            },
            BlockFacts {
                size: 8192,
                ..FACTS
            },
            BlockFacts {
                checksum: Checksum(9),
                ..FACTS
            },
        ];
        for facts in other_facts {
            assert!(
                !key.verify(Statement::MayWrite(Time(10)), &facts, &tag),
                "{facts:?}"
            );
        }
        assert!(!DiskKey::new([6; 32]).verify(Statement::MayWrite(Time(10)), &FACTS, &tag));
    }
}
