//! Joins all pages of one shard: files with their names, and blocks that are in two files.
//!
//! Most files have one owner, on their own shard. For these, only the inode number is kept.

use std::io;

use eggs_collections::MergeSort;
use eggs_proto::fsck::{
    Claim, Finding, FindingCode, FixStep, FsckPage, HeldLock, PresentInode, ShardFix,
};
use eggs_proto::{BlockId, InodeId, ShardId};

use crate::join::{InodeFact, InodeFacts};
use crate::{Join, RUN_RECORDS, ScratchSpace};

/// The pages of one shard. Its methods fail only if the [`ScratchSpace`] does.
pub struct ShardJoin {
    facts: MergeSort<InodeId, InodeFact>,
    blocks: MergeSort<(BlockId, InodeId), ()>,
    locks: Vec<HeldLock>,
}

impl ShardJoin {
    /// Begins a join without pages.
    pub const fn new(space: ScratchSpace) -> Self {
        Self {
            facts: MergeSort::new(space, RUN_RECORDS),
            blocks: MergeSort::new(space, RUN_RECORDS),
            locks: Vec::new(),
        }
    }

    pub fn add_page(&mut self, page: FsckPage) -> io::Result<()> {
        self.locks.extend(page.locks);
        for claim in page.claims {
            self.facts.push(claim.inode, InodeFact::Claim(claim))?;
        }
        for present in page.inodes {
            self.facts
                .push(inode_of(&present), InodeFact::Present(present))?;
        }
        (page.blocks.into_iter()).try_for_each(|pair| self.blocks.push(pair, ()))
    }

    /// Runs the checks within the shard, after its last page, and returns the suspects. `across`
    /// gets what the checks across shards need.
    pub fn finish(self, shard: ShardId, mut across: Option<&mut Join>) -> io::Result<Vec<Finding>> {
        let mut findings = find_duplicate_blocks(self.blocks)?;
        let mut sorted = self.facts.finish()?;
        while let Some((inode, group)) = sorted.next_group()? {
            let facts = InodeFacts::from_group(group);
            let is_verified = check_owners(shard, &facts, &mut findings);
            let Some(join) = &mut across else {
                continue;
            };
            if is_verified {
                join.facts.push(inode, InodeFact::Verified)?;
                continue;
            }
            let claims = facts.claims.into_iter().map(InodeFact::Claim);
            for fact in claims.chain(facts.present.map(InodeFact::Present)) {
                join.facts.push(inode, fact)?;
            }
        }
        if let Some(join) = across {
            join.locks.extend(self.locks);
        }
        Ok(findings)
    }
}

/// Returns true if the inode is a file with the right names, all on this shard.
fn check_owners(shard: ShardId, facts: &InodeFacts, findings: &mut Vec<Finding>) -> bool {
    let Some(PresentInode::Published {
        inode,
        owners,
        links,
    }) = facts.present
    else {
        return false;
    };
    let owned: Vec<_> = facts.claims.iter().filter(|claim| claim.owned).collect();
    let locked = owned.iter().any(|claim| claim.lock.is_some());
    if owned.len() != owners as usize && inode.shard() == shard {
        findings.push(miscount_finding(inode, owners, links, &owned));
    }
    let one = owned.len() == 1 && links == 1;
    !locked && owned.len() == owners as usize && (one || is_link_set(&owned, links))
}

fn find_duplicate_blocks(blocks: MergeSort<(BlockId, InodeId), ()>) -> io::Result<Vec<Finding>> {
    let (mut findings, mut last) = (Vec::new(), None);
    for record in blocks.finish()? {
        let ((block, second), ()) = record?;
        if let Some((_, first)) = last.replace((block, second)).filter(|it| it.0 == block) {
            let detail = format!("in {first} and {second}");
            let finding = Finding::new(FindingCode::BlockTwice, detail);
            findings.push(finding.with_block(block).with_inode(first));
        }
    }
    Ok(findings)
}

const fn inode_of(present: &PresentInode) -> InodeId {
    match present {
        PresentInode::Published { inode, .. }
        | PresentInode::Directory { inode, .. }
        | PresentInode::CrossLinked { inode, .. }
        | PresentInode::Removed { inode } => *inode,
    }
}

/// Returns true if these can be the names of one file, because all are in one directory.
pub(crate) fn can_coexist(owned: &[&Claim]) -> bool {
    let dir = owned.first().map(|claim| claim.owner.dir());
    let belongs = |claim: &&Claim| claim.is_current() && Some(claim.owner.dir()) == dir;
    owned.iter().all(belongs)
}

/// Returns true if these are all the names of a file with this number of links.
fn is_link_set(owned: &[&Claim], links: u32) -> bool {
    owned.len() == links as usize && can_coexist(owned)
}

pub(crate) fn miscount_finding(
    file: InodeId,
    owners: u32,
    links: u32,
    owned: &[&Claim],
) -> Finding {
    let found = owned.len();
    let detail =
        format!("{owners} owners on its shard and {links} names are recorded, {found} found");
    let owners = owned.iter().map(|claim| claim.owner.clone()).collect();
    let fix = FixStep::Shard(ShardFix::Owners { file, owners });
    let finding = Finding::new(FindingCode::FileOwners, detail);
    finding.with_inode(file).with_fix(fix)
}
