//! Quotas of a small tree, with a map for a cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    DescribeDirectory, DirectoryInfo, GetTreeTotals, Replace, ShardQuery, ShardReply, StatInode,
};
use eggs_proto::tree::{TreeSums, TreeTotals};
use eggs_proto::{
    Attributes, FileTime, InodeId, InodeKind, Name, Quota, QuotaCharge, QuotaLimits, QuotaRule,
    Refusal, ShardId,
};

use super::{QuotaCheck, QuotaDemand, QuotaVerdict, QuotaView};

const fn dir(number: u64) -> InodeId {
    InodeId::new(InodeKind::Directory, ShardId(0), number)
}

fn quota(dir: InodeId, bytes_max: u64) -> Quota {
    let limits = QuotaLimits {
        bytes_max: Some(bytes_max),
        files_max: Some(100),
        counts_old: false,
    };
    Quota { dir, limits }
}

/// A tree of directories, and the bytes below each of them.
#[derive(Default)]
struct SmallTree {
    parents: BTreeMap<InodeId, InodeId>,
    bytes: BTreeMap<InodeId, u128>,
    asked: usize,
}

impl SmallTree {
    /// root / 1 / 2 / 3, and root / 9
    fn new() -> Self {
        let parents = [
            (dir(1), InodeId::ROOT),
            (dir(2), dir(1)),
            (dir(3), dir(2)),
            (dir(9), InodeId::ROOT),
        ];
        Self {
            parents: parents.into(),
            ..Self::default()
        }
    }

    fn answer(&mut self, query: &ShardQuery) -> Result<ShardReply, Refusal> {
        self.asked += 1;
        match query {
            ShardQuery::Directory(DescribeDirectory { dir }) => {
                let parent = *self.parents.get(dir).ok_or(Refusal::NotFound)?;
                Ok(ShardReply::Directory(DirectoryInfo {
                    attributes: attributes(*dir),
                    parent,
                    policies: Vec::new(),
                    removed: false,
                    versions: 0,
                    has_retention_lock: false,
                    acl: Default::default(),
                }))
            }
            ShardQuery::Tree(GetTreeTotals { dir }) => {
                let current = TreeSums {
                    bytes: self.bytes.get(dir).copied().unwrap_or(0),
                    ..TreeSums::default()
                };
                let old = TreeSums::default();
                Ok(ShardReply::Tree(TreeTotals { current, old }))
            }
            other => panic!("{other:?}"),
        }
    }

    fn check(
        &mut self,
        view: &mut QuotaView,
        quotas: &[Quota],
        demand: QuotaDemand,
        now: u64,
    ) -> QuotaVerdict {
        let now = Duration::from_secs(now);
        let mut check = QuotaCheck::new(demand);
        loop {
            match check.evaluate(view, quotas, now.saturating_sub(Duration::from_secs(1))) {
                Ok(verdict) => return verdict,
                Err(query) => {
                    let answer = self.answer(&query);
                    check.record_answer(view, query, answer, now);
                }
            }
        }
    }
}

fn attributes(inode: InodeId) -> Attributes {
    let time = FileTime::default();
    Attributes {
        inode,
        size: 0,
        physical_bytes: 0,
        links: 1,
        mode: 0,
        uid: 0,
        gid: 0,
        mtime: time,
        ctime: time,
        atime: time,
        created: time,
        version: inode,
        generation: 0,
    }
}

fn adds(dir: InodeId, bytes: u128) -> QuotaDemand {
    let charge = QuotaCharge {
        bytes,
        files: 1,
        old_bytes: 0,
    };
    QuotaDemand::Adds {
        dir,
        charge,
        rule: QuotaRule::Strict,
    }
}

#[test]
fn every_quota_above_a_directory_counts() {
    use QuotaVerdict::{Exceeds, Fits};
    let (mut tree, mut view) = (SmallTree::new(), QuotaView::default());
    tree.bytes = [(dir(1), 50), (dir(3), 10)].into();
    let quotas = [quota(dir(1), 60), quota(dir(3), 100)];
    let mut check = |dir, bytes| tree.check(&mut view, &quotas, adds(dir, bytes), 0);
    assert_eq!([check(dir(3), 10), check(dir(3), 11)], [Fits, Exceeds]);
    assert_eq!([check(dir(2), 10), check(dir(2), 11)], [Fits, Exceeds]);
    assert_eq!(
        [check(dir(9), 999), check(InodeId::ROOT, 999)],
        [Fits, Fits]
    );
}

#[test]
fn without_quotas_no_shard_is_asked() {
    let (mut tree, mut view) = (SmallTree::new(), QuotaView::default());
    let verdict = tree.check(&mut view, &[], adds(dir(3), 1), 0);
    assert_eq!((verdict, tree.asked), (QuotaVerdict::Fits, 0));
}

#[test]
fn cached_quota_use_expires() {
    use QuotaVerdict::{Exceeds, Fits};
    let (mut tree, mut view) = (SmallTree::new(), QuotaView::default());
    let quotas = [quota(dir(1), 60), quota(dir(9), 5)];
    let demand = || adds(dir(3), 10);
    assert_eq!(tree.check(&mut view, &quotas, demand(), 5), Fits);
    let asked = tree.asked;
    assert_eq!(tree.check(&mut view, &quotas, demand(), 6), Fits);
    assert_eq!(tree.asked, asked);
    tree.bytes.insert(dir(1), 55);
    assert_eq!(tree.check(&mut view, &quotas, demand(), 8), Exceeds);
    // The directory moves below another quota.
    tree.parents.insert(dir(2), InodeId::ROOT);
    assert_eq!(tree.check(&mut view, &quotas, demand(), 10), Fits);
    tree.parents.insert(dir(2), dir(9));
    assert_eq!(tree.check(&mut view, &quotas, demand(), 12), Exceeds);
}

#[test]
fn move_charges_only_entered_quotas() {
    use QuotaVerdict::{Exceeds, Fits};
    let (mut tree, mut view) = (SmallTree::new(), QuotaView::default());
    tree.bytes = [(dir(1), 55), (dir(9), 3)].into();
    let quotas = [quota(dir(1), 60), quota(dir(9), 100)];
    let name = Name::new("f").unwrap();
    let entry = |dir| EntryName::new(dir, name.clone());
    let file = InodeId::new(InodeKind::File, ShardId(0), 7);
    let mut check = |from, to, replace| {
        let demand = QuotaDemand::Moves {
            source: entry(from),
            target: entry(to),
            replace,
        };
        let mut check = QuotaCheck::new(demand);
        loop {
            let query = match check.evaluate(&view, &quotas, Duration::ZERO) {
                Ok(verdict) => return verdict,
                Err(query) => query,
            };
            let answer = match &query {
                ShardQuery::Lookup(_) => Ok(ShardReply::Dentry(eggs_proto::shard::Dentry {
                    inode: file,
                    created: eggs_proto::Time(1),
                    attributes: None,
                })),
                ShardQuery::Stat(StatInode { inode }) => Ok(ShardReply::Attributes(Attributes {
                    size: 10,
                    ..attributes(*inode)
                })),
                query => tree.answer(query),
            };
            check.record_answer(&mut view, query, answer, Duration::ZERO);
        }
    };
    assert_eq!(check(dir(9), dir(3), Replace::Never), Exceeds);
    assert_eq!(
        check(dir(2), dir(3), Replace::Never),
        Fits,
        "it stays below"
    );
    assert_eq!(check(dir(2), dir(9), Replace::Never), Fits, "it leaves");
    let exchange = check(dir(2), dir(9), Replace::Exchange);
    assert_eq!(exchange, Exceeds, "the other file enters");
}
