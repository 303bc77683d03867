//! Joins names, inodes and parents of the whole cluster.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::audit::{
    CdcAuditPage, Claim, Finding, FindingCode, NameEnd, OwnerKey, PresentInode, RepairStep,
    ShardRepair, TreeAuditPage,
};
use eggs_proto::tree::{TreeReport, TreeTotals};
use eggs_proto::{InodeId, TransactionId};

use crate::Remainder;
use crate::names::{created, end_name, keep_best, loops, match_references};
use crate::shard_join::{are_together, miscounted};

/// The data that all shards and the coordinator have listed. The coordinator must be read after the
/// shards.
#[derive(Debug, Default)]
pub struct Join {
    claims: BTreeMap<InodeId, Vec<Claim>>,
    inodes: BTreeMap<InodeId, PresentInode>,
    /// Files with the right names, one sorted list per shard.
    settled: Vec<Vec<InodeId>>,
    locks: Vec<eggs_proto::audit::HeldLock>,
    parents: BTreeMap<InodeId, InodeId>,
    /// Inodes that running transactions change.
    moving: BTreeSet<InodeId>,
    running: BTreeSet<TransactionId>,
    /// Directories without a pending report, each with its parent and totals.
    reported: BTreeMap<InodeId, (InodeId, TreeTotals)>,
    /// What directories know about their children.
    known: Vec<TreeReport>,
    /// The name of each directory that has exactly one.
    names: BTreeMap<InodeId, Claim>,
    findings: Vec<Finding>,
}

impl Join {
    /// Adds a shard.
    pub fn add_shard(&mut self, left: Remainder) {
        for (inode, claims) in left.claims {
            self.claims.entry(inode).or_default().extend(claims);
        }
        for present in left.inodes {
            self.inodes.insert(inode_of(&present), present);
        }
        self.settled.push(left.settled);
        self.locks.extend(left.locks);
    }

    /// Adds a page of totals of directory trees.
    pub fn add_trees(&mut self, page: TreeAuditPage) {
        let reported = page.reported.into_iter();
        self.reported
            .extend(reported.map(|tree| (tree.dir, (tree.parent, tree.totals))));
        self.known.extend(page.known);
    }

    /// Adds a page of the coordinator.
    pub fn add_cdc(&mut self, page: CdcAuditPage) {
        self.findings.extend(page.findings);
        self.parents.extend(page.parents);
        for running in page.running {
            self.running.insert(running.transaction);
            self.moving.extend(running.inodes);
        }
    }

    /// Runs all checks and returns the suspects.
    pub fn finish(mut self) -> Vec<Finding> {
        self.check_locks();
        for present in std::mem::take(&mut self.inodes).into_values() {
            match present {
                PresentInode::Linked {
                    inode,
                    owners,
                    links,
                } => self.check_file(inode, owners, links),
                PresentInode::Directory {
                    inode,
                    parent,
                    barred,
                } => {
                    self.check_bar(inode, barred);
                    self.check_directory(inode, parent);
                }
                PresentInode::Removed { inode } => self.check_removed(inode),
                PresentInode::CrossLinked {
                    inode,
                    owners,
                    away,
                } => self.check_cross_linked(inode, owners, away),
            }
        }
        self.check_loops();
        self.check_claims_of_nothing();
        self.check_parents_of_nothing();
        self.check_reports();
        self.findings
    }

    /// Returns true if a running transaction may explain the names of an inode.
    fn is_moving(&self, inode: InodeId, claims: &[Claim]) -> bool {
        self.moving.contains(&inode) || claims.iter().any(|claim| claim.lock.is_some())
    }

    fn check_locks(&mut self) {
        for held in std::mem::take(&mut self.locks) {
            if !self.running.contains(&held.transaction) {
                let transaction = held.transaction;
                let detail = format!("by transaction {transaction}, which is not running");
                let finding = Finding::new(FindingCode::LockLeaked, detail);
                let finding = finding.of_name(held.name.dir, held.name.name.clone());
                let name = held.name;
                self.findings
                    .push(finding.repaired_by(RepairStep::Unlock { name, transaction }));
            }
        }
    }

    fn check_bar(&mut self, dir: InodeId, barred: Option<TransactionId>) {
        let Some(transaction) = barred.filter(|by| !self.running.contains(by)) else {
            return;
        };
        let detail = format!("by transaction {transaction}, which is not running");
        let finding = Finding::new(FindingCode::BarLeaked, detail).of_inode(dir);
        self.findings
            .push(finding.repaired_by(RepairStep::Unbar { dir, transaction }));
    }

    fn check_file(&mut self, inode: InodeId, owners: u32, links: u32) {
        let claims = self.claims.remove(&inode).unwrap_or_default();
        if self.is_moving(inode, &claims) {
            return;
        }
        let owned: Vec<&Claim> = claims.iter().filter(|claim| claim.owned).collect();
        let (code, repairs) = match owned.len() {
            0 => (
                FindingCode::FileWithoutName,
                [
                    RepairStep::Shard(ShardRepair::Owners {
                        file: inode,
                        owners: Vec::new(),
                    }),
                    RepairStep::Adopt {
                        inode,
                        parent: None,
                        known: None,
                    },
                ]
                .into_iter()
                .skip(usize::from(owners == 0))
                .collect(),
            ),
            1 if links == 1 => return,
            count if count == 1 || are_together(&owned) => {
                if count != links as usize {
                    let finding = miscounted(inode, (owners, links), &owned);
                    self.findings.push(finding);
                }
                return;
            }
            _ => (
                FindingCode::FileWithSeveralNames,
                keep_best(&owned, |dir| dir.shard() == inode.shard()),
            ),
        };
        let mut finding = Finding::new(code, show(&claims)).of_inode(inode);
        finding.repair = repairs;
        self.findings.push(finding);
    }

    /// Checks a file with names in several directories. Each of them holds it.
    fn check_cross_linked(&mut self, inode: InodeId, owners: u32, away: u32) {
        let claims = self.claims.remove(&inode).unwrap_or_default();
        if self.is_moving(inode, &claims) || claims.iter().any(|claim| claim.collecting) {
            return;
        }
        let owned = || claims.iter().filter(|claim| claim.owned);
        let here = owned().filter(|claim| claim.owner.dir().shard() == inode.shard());
        let here = here.count();
        let found = (here, owned().count() - here);
        if found != (owners as usize, away as usize) {
            let detail = format!(
                "{owners} owners on its shard and {away} on others are recorded; {}",
                show(&claims)
            );
            let mut finding = Finding::new(FindingCode::FileOwners, detail);
            if here == owners as usize {
                finding.repair = match_references(inode, away, &owned().collect::<Vec<_>>());
            }
            self.findings.push(finding.of_inode(inode));
        }
    }

    fn check_directory(&mut self, dir: InodeId, parent: InodeId) {
        let claims = self.claims.remove(&dir).unwrap_or_default();
        if dir == InodeId::ROOT || self.is_moving(dir, &claims) {
            self.parents.remove(&dir);
            return;
        }
        let known = self.parents.remove(&dir);
        let owned: Vec<_> = claims.iter().filter(|claim| claim.owned).collect();
        let finding = |code| Finding::new(code, show(&claims)).of_inode(dir);
        let holder = match owned.as_slice() {
            [] => {
                let repair = RepairStep::Adopt {
                    inode: dir,
                    parent: Some(parent),
                    known,
                };
                let finding = finding(FindingCode::DirectoryWithoutName);
                return self.findings.push(finding.repaired_by(repair));
            }
            [only] if only.is_current() => only,
            // Only its parent knows of its removal, so it may have entries. It is adopted next.
            [only] => {
                let finding = finding(FindingCode::DirectoryWithoutName);
                let repair = end_name(only, NameEnd::Moved);
                return self.findings.push(finding.repaired_by(repair));
            }
            _ => {
                let mut finding = finding(FindingCode::DirectoryWithSeveralNames);
                finding.repair = keep_best(&owned, |dir| dir == parent);
                return self.findings.push(finding);
            }
        };
        self.names.insert(dir, (*holder).clone());
        let holder = holder.owner.dir();
        if parent != holder {
            let repair = RepairStep::Shard(ShardRepair::Parent {
                dir,
                known: parent,
                parent: holder,
            });
            let mut finding = finding(FindingCode::DirectoryParent);
            finding.detail = format!("its record has the parent {parent}; {}", finding.detail);
            self.findings.push(finding.repaired_by(repair));
        }
        if known != Some(holder) {
            let mut finding = finding(FindingCode::CoordinatorParent);
            let stored = known.map_or_else(|| "none".into(), |known| known.to_string());
            finding.detail = format!(
                "the coordinator has the parent {stored}; {}",
                finding.detail
            );
            let parent = Some(holder);
            self.findings
                .push(finding.repaired_by(RepairStep::Parent { dir, known, parent }));
        }
    }

    fn check_removed(&mut self, dir: InodeId) {
        let claims = self.claims.remove(&dir).unwrap_or_default();
        if self.is_moving(dir, &claims) {
            self.parents.remove(&dir);
            return;
        }
        let owned = claims.iter().filter(|claim| claim.owned);
        let (names, snapshots): (Vec<&Claim>, _) = owned.partition(|claim| claim.is_current());
        for (at, claim) in names.iter().enumerate() {
            let end = match (at, snapshots.len()) {
                (0, 0) => NameEnd::Removed,
                _ => NameEnd::Moved,
            };
            self.dangles(claim, "the directory was removed; ", end);
        }
        if snapshots.len() != 1 {
            let detail = format!("it was removed; {}", show(&claims));
            let mut finding = Finding::new(FindingCode::DirectoryWithoutName, detail);
            finding.repair = keep_best(&snapshots, |_| true);
            if names.is_empty() && snapshots.is_empty() {
                finding.repair.push(RepairStep::Revive { dir });
            }
            self.findings.push(finding.of_inode(dir));
        }
    }

    /// Finds directories that are below themselves. Without a name, one of them is adopted next.
    fn check_loops(&mut self) {
        for name in loops(&self.names) {
            let detail = show(std::slice::from_ref(name));
            let finding = Finding::new(FindingCode::ParentsLoop, detail).of_inode(name.inode);
            let repair = end_name(name, NameEnd::Moved);
            self.findings.push(finding.repaired_by(repair));
        }
    }

    /// Checks the remaining names. They refer to a missing inode, or to one that another name owns.
    fn check_claims_of_nothing(&mut self) {
        for (inode, claims) in std::mem::take(&mut self.claims) {
            if self.is_moving(inode, &claims) {
                continue;
            }
            let settled = || {
                self.settled
                    .iter()
                    .any(|list| list.binary_search(&inode).is_ok())
            };
            // The shard itself checks names of its own inodes.
            let foreign = |claim: &&Claim| claim.owner.dir().shard() != inode.shard();
            let owned: Vec<_> = claims
                .iter()
                .filter(|claim| claim.owned && !claim.collecting)
                .filter(foreign)
                .collect();
            if inode.is_directory() {
                for claim in owned.into_iter().filter(|claim| claim.is_current()) {
                    self.dangles(claim, "", NameEnd::Moved);
                }
            } else if !owned.is_empty() && settled() {
                let mut finding = Finding::new(FindingCode::FileWithSeveralNames, show(&claims));
                finding.repair = owned.iter().map(|c| end_name(c, NameEnd::Moved)).collect();
                self.findings.push(finding.of_inode(inode));
            } else {
                for claim in owned {
                    self.dangles(claim, "", NameEnd::Moved);
                }
            }
        }
    }

    fn dangles(&mut self, claim: &Claim, why: &str, end: NameEnd) {
        let code = if claim.inode.is_directory() {
            FindingCode::NameWithoutInode
        } else {
            FindingCode::NameWithoutFile
        };
        let detail = format!("{why}{}", show(std::slice::from_ref(claim)));
        let name = claim.owner.name().clone();
        let finding = Finding::new(code, detail).of_inode(claim.inode);
        let finding = finding.of_name(claim.owner.dir(), name);
        self.findings
            .push(finding.repaired_by(end_name(claim, end)));
    }

    /// Compares the totals of each directory with those that its parent knows.
    ///
    /// Only directories without a pending report are compared. The evidence contains the version of
    /// the last report, so a new report changes it.
    fn check_reports(&mut self) {
        for known in std::mem::take(&mut self.known) {
            let (dir, child) = (known.parent, known.child);
            let Some((parent, totals)) = self.reported.get(&child) else {
                continue;
            };
            if *parent != dir || *totals == known.totals || self.moving.contains(&child) {
                continue;
            }
            let detail = format!(
                "{dir} has its totals as {} since {}; they are {totals}",
                known.totals, known.version.0
            );
            let finding = Finding::new(FindingCode::TreeReport, detail).of_inode(child);
            let forget = RepairStep::Shard(ShardRepair::ForgetReport { dir, child });
            let again = RepairStep::Shard(ShardRepair::ReportAgain { dir: child });
            self.findings
                .push(finding.repaired_by(forget).repaired_by(again));
        }
    }

    fn check_parents_of_nothing(&mut self) {
        for (dir, parent) in std::mem::take(&mut self.parents) {
            if self.moving.contains(&dir) {
                continue;
            }
            let detail = format!("the coordinator has the parent {parent}");
            let code = FindingCode::CoordinatorParentOfNothing;
            let repair = RepairStep::Parent {
                dir,
                known: Some(parent),
                parent: None,
            };
            let finding = Finding::new(code, detail).of_inode(dir);
            self.findings.push(finding.repaired_by(repair));
        }
    }
}

const fn inode_of(present: &PresentInode) -> InodeId {
    match present {
        PresentInode::Linked { inode, .. }
        | PresentInode::Directory { inode, .. }
        | PresentInode::CrossLinked { inode, .. }
        | PresentInode::Removed { inode } => *inode,
    }
}

/// The evidence in a finding. It contains creation times, so that a name that is used again looks
/// different.
fn show(claims: &[Claim]) -> String {
    if claims.is_empty() {
        return "no name".into();
    }
    let show = |claim: &Claim| {
        let kind = match (&claim.owner, claim.owned) {
            (OwnerKey::Current { .. }, _) => "name",
            (OwnerKey::Snapshot { .. }, true) => "snapshot",
            (OwnerKey::Snapshot { .. }, false) => "trace",
        };
        let (dir, name) = (claim.owner.dir(), claim.owner.name());
        format!("{kind} {name} in {dir} of {}", created(claim).0)
    };
    let mut shown: Vec<String> = claims.iter().map(show).collect();
    shown.sort_unstable();
    shown.join(", ")
}
