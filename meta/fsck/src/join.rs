//! Joins names, inodes and parents of the whole cluster.

use std::collections::BTreeSet;
use std::io;

use eggs_collections::{MergeSort, ScratchSpace};
use eggs_proto::fsck::{
    CdcFsckPage, Claim, Finding, FindingCode, FixStep, HeldLock, NameEnd, OwnerKey, PresentInode,
    ReportedTree, ShardFix, TreeFsckPage,
};
use eggs_proto::tree::TreeReport;
use eggs_proto::{InodeId, TransactionId};
use serde::{Deserialize, Serialize};

use crate::RUN_RECORDS;
use crate::loops::LoopSearch;
use crate::names::{created_at, end_name, keep_best, match_references};
use crate::shard_join::{can_coexist, miscount_finding};

/// What one page says about an inode.
#[derive(Serialize, Deserialize)]
pub(crate) enum InodeFact {
    Claim(Claim),
    Present(PresentInode),
    /// Its shard has found it to be a file with the right names.
    Verified,
    /// The coordinator has this parent.
    Parent(InodeId),
    /// It is a directory without a pending report.
    Reported(Box<ReportedTree>),
    /// A directory has these totals of it.
    Known(Box<TreeReport>),
}

/// What all pages say about an inode.
#[derive(Default)]
pub(crate) struct InodeFacts {
    pub claims: Vec<Claim>,
    pub present: Option<PresentInode>,
    is_verified: bool,
    parent: Option<InodeId>,
    reported: Option<ReportedTree>,
    known: Vec<TreeReport>,
}

impl InodeFacts {
    pub(crate) fn from_group(group: Vec<InodeFact>) -> Self {
        let mut all = Self::default();
        for fact in group {
            match fact {
                InodeFact::Claim(claim) => all.claims.push(claim),
                InodeFact::Present(present) => all.present = Some(present),
                InodeFact::Verified => all.is_verified = true,
                InodeFact::Parent(parent) => all.parent = Some(parent),
                InodeFact::Reported(tree) => all.reported = Some(*tree),
                InodeFact::Known(report) => all.known.push(*report),
            }
        }
        all
    }
}

/// The data that all shards and the coordinator have listed. The coordinator must be read after the
/// shards. The methods fail only if the [`ScratchSpace`] does.
pub struct Join {
    space: ScratchSpace,
    pub(crate) facts: MergeSort<InodeId, InodeFact>,
    pub(crate) locks: Vec<HeldLock>,
    /// Inodes that running transactions change.
    moving: BTreeSet<InodeId>,
    running: BTreeSet<TransactionId>,
    findings: Vec<Finding>,
}

impl Join {
    /// Begins a join without shards. [`ShardJoin::finish`](crate::ShardJoin::finish) adds one.
    pub const fn new(space: ScratchSpace) -> Self {
        Self {
            space,
            facts: MergeSort::new(space, RUN_RECORDS),
            locks: Vec::new(),
            moving: BTreeSet::new(),
            running: BTreeSet::new(),
            findings: Vec::new(),
        }
    }

    /// Adds a page of totals of directory trees.
    pub fn add_trees(&mut self, page: TreeFsckPage) -> io::Result<()> {
        for tree in page.reported {
            self.facts
                .push(tree.dir, InodeFact::Reported(tree.into()))?;
        }
        for report in page.known {
            self.facts
                .push(report.child, InodeFact::Known(report.into()))?;
        }
        Ok(())
    }

    pub fn add_cdc(&mut self, page: CdcFsckPage) -> io::Result<()> {
        self.findings.extend(page.findings);
        for running in page.running {
            self.running.insert(running.transaction);
            self.moving.extend(running.inodes);
        }
        let mut parents = page.parents.into_iter();
        parents.try_for_each(|(dir, parent)| self.facts.push(dir, InodeFact::Parent(parent)))
    }

    /// Runs all checks and returns the suspects. The join is empty afterwards.
    pub fn finish(&mut self) -> io::Result<Vec<Finding>> {
        self.check_locks();
        let mut sorted =
            std::mem::replace(&mut self.facts, MergeSort::new(self.space, RUN_RECORDS)).finish()?;
        let mut loops = LoopSearch::new(self.space);
        while let Some((inode, group)) = sorted.next_group()? {
            if let Some(name) = self.check_inode(inode, &InodeFacts::from_group(group)) {
                loops.hard_link(name)?;
            }
        }
        // Without its name, a directory of the loop is adopted next.
        for name in loops.finish()? {
            let detail = format_claims(std::slice::from_ref(&name));
            let finding = Finding::new(FindingCode::ParentsLoop, detail).with_inode(name.inode);
            let fix = end_name(&name, NameEnd::Moved);
            self.findings.push(finding.with_fix(fix));
        }
        Ok(std::mem::take(&mut self.findings))
    }

    /// Returns the name of a directory that has exactly one.
    fn check_inode(&mut self, inode: InodeId, facts: &InodeFacts) -> Option<Claim> {
        self.check_reports(facts);
        let claims = facts.claims.as_slice();
        let is_moving = self.is_moving(inode, claims);
        match facts.present {
            Some(PresentInode::Directory { parent, barred, .. }) => {
                self.check_bar(inode, barred);
                if is_moving || inode == InodeId::ROOT {
                    return None;
                }
                return self.check_directory(inode, parent, facts);
            }
            Some(_) if is_moving => return None,
            None if is_moving => {}
            Some(PresentInode::Published { owners, links, .. }) => {
                self.check_file(inode, owners, links, claims);
            }
            Some(PresentInode::CrossLinked { owners, away, .. }) => {
                self.check_cross_linked(inode, owners, away, claims);
            }
            Some(PresentInode::Removed { .. }) => self.check_removed(inode, claims),
            None => self.check_dangling_claims(inode, facts),
        }
        if let Some(parent) = facts.parent.filter(|_| !self.moving.contains(&inode)) {
            self.report_stale_parent(inode, parent);
        }
        None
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
                let finding = finding.with_name(held.name.dir, held.name.name.clone());
                let name = held.name;
                self.findings
                    .push(finding.with_fix(FixStep::Unlock { name, transaction }));
            }
        }
    }

    fn check_bar(&mut self, dir: InodeId, barred: Option<TransactionId>) {
        let Some(transaction) = barred.filter(|by| !self.running.contains(by)) else {
            return;
        };
        let detail = format!("by transaction {transaction}, which is not running");
        let finding = Finding::new(FindingCode::BarLeaked, detail).with_inode(dir);
        self.findings
            .push(finding.with_fix(FixStep::Unbar { dir, transaction }));
    }

    fn check_file(&mut self, inode: InodeId, owners: u32, links: u32, claims: &[Claim]) {
        let owned: Vec<&Claim> = claims.iter().filter(|claim| claim.owned).collect();
        let (code, fixes) = match owned.len() {
            0 => (
                FindingCode::FileWithoutName,
                [
                    FixStep::Shard(ShardFix::Owners {
                        file: inode,
                        owners: Vec::new(),
                    }),
                    FixStep::Adopt {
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
            count if count == 1 || can_coexist(&owned) => {
                if count != links as usize {
                    let finding = miscount_finding(inode, owners, links, &owned);
                    self.findings.push(finding);
                }
                return;
            }
            _ => (
                FindingCode::FileWithSeveralNames,
                keep_best(&owned, |dir| dir.shard() == inode.shard()),
            ),
        };
        let mut finding = Finding::new(code, format_claims(claims)).with_inode(inode);
        finding.fix = fixes;
        self.findings.push(finding);
    }

    /// Checks a file with names in several directories. Each of them holds it.
    fn check_cross_linked(&mut self, inode: InodeId, owners: u32, away: u32, claims: &[Claim]) {
        if claims.iter().any(|claim| claim.collecting) {
            return;
        }
        let owned = || claims.iter().filter(|claim| claim.owned);
        let here = owned().filter(|claim| claim.owner.dir().shard() == inode.shard());
        let here = here.count();
        let found = (here, owned().count() - here);
        if found != (owners as usize, away as usize) {
            let detail = format!(
                "{owners} owners on its shard and {away} on others are recorded; {}",
                format_claims(claims)
            );
            let mut finding = Finding::new(FindingCode::FileOwners, detail);
            if here == owners as usize {
                finding.fix = match_references(inode, away, &owned().collect::<Vec<_>>());
            }
            self.findings.push(finding.with_inode(inode));
        }
    }

    fn check_directory(
        &mut self,
        dir: InodeId,
        parent: InodeId,
        facts: &InodeFacts,
    ) -> Option<Claim> {
        let (claims, known) = (facts.claims.as_slice(), facts.parent);
        let owned: Vec<_> = claims.iter().filter(|claim| claim.owned).collect();
        let finding = |code| Finding::new(code, format_claims(claims)).with_inode(dir);
        let name = match owned.as_slice() {
            [] => {
                let fix = FixStep::Adopt {
                    inode: dir,
                    parent: Some(parent),
                    known,
                };
                let finding = finding(FindingCode::DirectoryWithoutName);
                self.findings.push(finding.with_fix(fix));
                return None;
            }
            [only] if only.is_current() => only,
            // Only its parent knows of its removal, so it may have entries. It is adopted next.
            [only] => {
                let finding = finding(FindingCode::DirectoryWithoutName);
                let fix = end_name(only, NameEnd::Moved);
                self.findings.push(finding.with_fix(fix));
                return None;
            }
            _ => {
                let mut finding = finding(FindingCode::DirectoryWithSeveralNames);
                finding.fix = keep_best(&owned, |dir| dir == parent);
                self.findings.push(finding);
                return None;
            }
        };
        let holder = name.owner.dir();
        if parent != holder {
            let fix = FixStep::Shard(ShardFix::Parent {
                dir,
                known: parent,
                parent: holder,
            });
            let mut finding = finding(FindingCode::DirectoryParent);
            finding.detail = format!("its record has the parent {parent}; {}", finding.detail);
            self.findings.push(finding.with_fix(fix));
        }
        // The coordinator asks the shard for a parent that the shard has chosen by itself.
        if known != Some(holder) && (known.is_some() || !dir.is_subdirectory()) {
            let mut finding = finding(FindingCode::CoordinatorParent);
            let stored = known.map_or_else(|| "none".into(), |known| known.to_string());
            finding.detail = format!(
                "the coordinator has the parent {stored}; {}",
                finding.detail
            );
            let parent = Some(holder);
            self.findings
                .push(finding.with_fix(FixStep::Parent { dir, known, parent }));
        }
        Some((*name).clone())
    }

    fn check_removed(&mut self, dir: InodeId, claims: &[Claim]) {
        let owned = claims.iter().filter(|claim| claim.owned);
        let (names, versions): (Vec<&Claim>, _) = owned.partition(|claim| claim.is_current());
        for (at, claim) in names.iter().enumerate() {
            let end = match (at, versions.len()) {
                (0, 0) => NameEnd::Removed,
                _ => NameEnd::Moved,
            };
            self.report_dangling(claim, "the directory was removed; ", end);
        }
        if versions.len() != 1 {
            let detail = format!("it was removed; {}", format_claims(claims));
            let mut finding = Finding::new(FindingCode::DirectoryWithoutName, detail);
            finding.fix = keep_best(&versions, |_| true);
            if names.is_empty() && versions.is_empty() {
                finding.fix.push(FixStep::Revive { dir });
            }
            self.findings.push(finding.with_inode(dir));
        }
    }

    /// Checks names that refer to a missing inode, or to one that another name owns.
    fn check_dangling_claims(&mut self, inode: InodeId, facts: &InodeFacts) {
        let claims = facts.claims.as_slice();
        // The shard itself checks names of its own inodes.
        let foreign = |claim: &&Claim| claim.owner.dir().shard() != inode.shard();
        let owned: Vec<_> = claims
            .iter()
            .filter(|claim| claim.owned && !claim.collecting)
            .filter(foreign)
            .collect();
        if inode.is_directory() {
            for claim in owned.into_iter().filter(|claim| claim.is_current()) {
                self.report_dangling(claim, "", NameEnd::Moved);
            }
        } else if !owned.is_empty() && facts.is_verified {
            let mut finding =
                Finding::new(FindingCode::FileWithSeveralNames, format_claims(claims));
            finding.fix = owned.iter().map(|c| end_name(c, NameEnd::Moved)).collect();
            self.findings.push(finding.with_inode(inode));
        } else {
            for claim in owned {
                self.report_dangling(claim, "", NameEnd::Moved);
            }
        }
    }

    fn report_dangling(&mut self, claim: &Claim, why: &str, end: NameEnd) {
        let code = if claim.inode.is_directory() {
            FindingCode::NameWithoutInode
        } else {
            FindingCode::NameWithoutFile
        };
        let detail = format!("{why}{}", format_claims(std::slice::from_ref(claim)));
        let name = claim.owner.name().clone();
        let finding = Finding::new(code, detail).with_inode(claim.inode);
        let finding = finding.with_name(claim.owner.dir(), name);
        self.findings.push(finding.with_fix(end_name(claim, end)));
    }

    /// Compares the totals of each directory with those that its parent knows.
    ///
    /// Only directories without a pending report are compared. The evidence contains the version of
    /// the last report, so a new report changes it.
    fn check_reports(&mut self, facts: &InodeFacts) {
        let Some(ReportedTree { parent, totals, .. }) = &facts.reported else {
            return;
        };
        for known in &facts.known {
            let (dir, child) = (known.parent, known.child);
            if *parent != dir || *totals == known.totals || self.moving.contains(&child) {
                continue;
            }
            let detail = format!(
                "{dir} has its totals as {} since {}; they are {totals}",
                known.totals, known.version.0
            );
            let finding = Finding::new(FindingCode::TreeReport, detail).with_inode(child);
            let forget = FixStep::Shard(ShardFix::ForgetReport { dir, child });
            let again = FixStep::Shard(ShardFix::ReportAgain { dir: child });
            self.findings.push(finding.with_fix(forget).with_fix(again));
        }
    }

    fn report_stale_parent(&mut self, dir: InodeId, parent: InodeId) {
        let detail = format!("the coordinator has the parent {parent}");
        let code = FindingCode::CoordinatorParentOfNothing;
        let fix = FixStep::Parent {
            dir,
            known: Some(parent),
            parent: None,
        };
        let finding = Finding::new(code, detail).with_inode(dir);
        self.findings.push(finding.with_fix(fix));
    }
}

/// The evidence in a finding. It contains creation times, so that a name that is used again looks
/// different.
fn format_claims(claims: &[Claim]) -> String {
    if claims.is_empty() {
        return "no name".into();
    }
    let show = |claim: &Claim| {
        let kind = match (&claim.owner, claim.owned) {
            (OwnerKey::Current { .. }, _) => "name",
            (OwnerKey::OldVersion { .. }, true) => "version",
            (OwnerKey::OldVersion { .. }, false) => "trace",
        };
        let (dir, name) = (claim.owner.dir(), claim.owner.name());
        format!("{kind} {name} in {dir} of {}", created_at(claim).0)
    };
    let mut shown: Vec<String> = claims.iter().map(show).collect();
    shown.sort_unstable();
    shown.join(", ")
}
