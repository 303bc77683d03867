//! Decides which names end if an inode has too many, or if directories form a loop.
//!
//! Both happen after a recovery, whose shards stem from different moments. A rename has then taken
//! effect on one shard and not on the other. Any one of the names is right, as of some moment.

use eggs_proto::fsck::{Claim, FixStep, ForeignName, NameEnd, OwnerKey, ShardFix};
use eggs_proto::{InodeId, Time};

pub(crate) fn end_name(claim: &Claim, end: NameEnd) -> FixStep {
    FixStep::Shard(ShardFix::EndName {
        owner: claim.owner.clone(),
        inode: claim.inode,
        end,
    })
}

/// The fix that keeps one name, with the hard links beside it. A name is better than an old
/// version. Then one that `is_expected` by the inode's own shard is better, and then the newer one.
pub(crate) fn keep_best(owned: &[&Claim], is_expected: impl Fn(InodeId) -> bool) -> Vec<FixStep> {
    let rank = |claim: &&&Claim| {
        let is_expected = is_expected(claim.owner.dir());
        (claim.is_current(), is_expected, created_at(claim))
    };
    let Some(best) = owned.iter().max_by_key(rank) else {
        return Vec::new();
    };
    let is_link = |claim: &Claim| {
        !claim.inode.is_directory() && claim.is_current() && claim.owner.dir() == best.owner.dir()
    };
    let others = owned.iter().filter(|c| *c != best && !is_link(c));
    others.map(|c| end_name(c, NameEnd::Moved)).collect()
}

/// The fix of a cross-linked file whose shard knows `known` references. A name on another shard
/// without a reference cannot hold the file beside others, so it ends.
pub(crate) fn match_references(file: InodeId, known: u32, owned: &[&Claim]) -> Vec<FixStep> {
    let foreign = owned.iter().filter_map(|claim| {
        let (reference, is_current) = (claim.reference?, claim.is_current());
        Some(ForeignName {
            reference,
            is_current,
        })
    });
    let mut foreign: Vec<_> = foreign.collect();
    foreign.sort_unstable();
    foreign.dedup_by_key(|name| name.reference);
    let mut bare = owned.to_vec();
    bare.retain(|claim| claim.reference.is_none() && claim.owner.dir().shard() != file.shard());
    let mut steps = match bare.len() == owned.len() {
        true => keep_best(&bare, |_| true),
        false => bare.iter().map(|c| end_name(c, NameEnd::Moved)).collect(),
    };
    steps.push(FixStep::Shard(ShardFix::References {
        file,
        known,
        foreign,
    }));
    steps
}

pub(crate) const fn created_at(claim: &Claim) -> Time {
    match &claim.owner {
        OwnerKey::Current { created, .. } => *created,
        OwnerKey::OldVersion { key, .. } => key.created,
    }
}
