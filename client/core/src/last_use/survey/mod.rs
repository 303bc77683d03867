//! Walks a tree to find what is unused. The collector's walk also gives new files their records,
//! and removes what has expired.
//!
//! A file counts as used with each directory above it. So a tree that is moved in has just arrived,
//! and so has all that a new policy covers.

mod data_sets;

use std::collections::{BTreeSet, HashMap};

use eggs_proto::last_use::{LastUse, TrackedTree, UseExpiry, UseFingerprint, UseGrain};
use eggs_proto::shard::{DirectoryCursor, ExpireFile, ListEntry, RecordUses, UnlinkFile};
use eggs_proto::tree::TreeSums;
use eggs_proto::{Attributes, ExpectedFile, InodeId, InodeKind, Name, Refusal, ShardId, Time};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;

use super::records::{KnownUses, SeenSubject};
use crate::client::Client;
use crate::error::ClientError;
use crate::{ListingPage, OptionalResult as _, fold_tree};

/// Entries per request.
const PAGE: u32 = 1024;
/// Files of one directory that are removed at the same time. The shard batches their changes.
const REMOVALS_IN_FLIGHT: usize = 32;

/// When the policy of each tracked directory began.
type PolicyBeginnings = HashMap<InodeId, Time>;

/// An unused file, or a whole data set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnusedEntry {
    /// The path below the directory of the search, with `/` between the names.
    pub path: Vec<u8>,
    /// The file, or the directory of the data set.
    pub inode: InodeId,
    /// What it holds.
    pub sums: TreeSums,
    /// The date of its last use.
    pub last_used: Time,
}

/// What [`Client::find_unused`] looks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnusedSearch {
    /// Each file that has been unused for so many milliseconds.
    Files(u64),
    /// What this rule would remove. That leaves out subdirectories with a policy of their own.
    Expiring(UseExpiry),
}

/// Follows the walk of a tree.
pub trait SurveyObserver {
    /// The walk has looked at so many further names.
    fn count_names(&self, _names: usize) {}

    /// A search has found this, or the collector has removed this file.
    fn note_entry(&self, entry: UnusedEntry);
}

impl Client {
    /// Returns the date on which a file of a directory was last read or written, or has arrived.
    /// It is no earlier than the policy on use, and `None` without one.
    ///
    /// # Errors
    /// `NotFound`. Also the [common errors](crate#errors), even if only one replica of a shard is
    /// down. A retry is safe.
    pub async fn last_used(&self, dir: InodeId, name: &Name) -> Result<Option<Time>, ClientError> {
        if self.tracking_of(dir).await?.is_none() {
            return Ok(None);
        }
        let dentry = self.lookup(dir, name).await?;
        let file = self.stat(dentry.inode).await?;
        let fingerprint = UseFingerprint::of_file(&file, dentry.created);
        let seen = [(dir, None), (file.inode, Some(fingerprint))];
        let trees = self.tracked_trees().await?;
        let trees = trees.iter().map(|tree| (tree.dir, tree.began)).collect();
        let (above, _) = self.fetch_uses_above(dir, &trees).await?;
        let own = self.fetch_uses(&seen).await?.last.into_values();
        Ok(Some(own.fold(above, LastUse::or_later).date))
    }

    /// Tells the observer of each unused file or data set below a directory, and returns their sum.
    /// It changes nothing. Files without a policy on use never count as unused.
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`, `Forbidden` for a restricted client. Also the
    /// [common errors](crate#errors), even if only one replica of a shard is down. A retry is safe.
    pub async fn find_unused(
        &self,
        dir: InodeId,
        search: UnusedSearch,
        observer: &impl SurveyObserver,
    ) -> Result<TreeSums, ClientError> {
        let (goal, rule) = match search {
            UnusedSearch::Expiring(rule) => (SurveyGoal::Preview, rule),
            UnusedSearch::Files(after_ms) => {
                let depth = None;
                (SurveyGoal::Count, UseExpiry { after_ms, depth })
            }
        };
        let survey = TreeSurvey::new(self, goal, Some(rule), observer).await?;
        survey.walk_from(dir).await
    }

    /// Does the work of a collector for one tree. It tells the observer of each file that it has
    /// removed, and returns the sum of what has expired. It needs the cluster secret.
    ///
    /// # Errors
    /// As [`Client::find_unused`]. A retry is safe, and finishes the work.
    pub async fn follow_use_policy(
        &self,
        tree: TrackedTree,
        observer: &impl SurveyObserver,
    ) -> Result<TreeSums, ClientError> {
        let rule = tree.policy.expiry;
        let survey = TreeSurvey::new(self, SurveyGoal::Maintain, rule, observer).await?;
        let expired = survey.walk_from(tree.dir).await?;
        for shard in survey.shards.into_inner() {
            self.commit_reads(shard, survey.grain).await?;
        }
        Ok(expired)
    }

    /// The last use that holds for all that is below a directory, by itself and its ancestors.
    async fn fetch_uses_above(
        &self,
        dir: InodeId,
        trees: &PolicyBeginnings,
    ) -> Result<(LastUse, KnownUses), ClientError> {
        let ancestors = self.inner.metadata.ancestors(dir, self.deadline()).await?;
        let policy_of = |dir| trees.get(&dir).map(UseFingerprint::of_facts);
        let seen = Vec::from_iter(ancestors.map(|dir| (dir.to_catalog(), policy_of(dir))));
        let known = self.fetch_uses(&seen).await?;
        let all = known.last.values().copied();
        Ok((all.fold(LastUse::NEVER, LastUse::or_later), known))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SurveyGoal {
    Count,
    Preview,
    /// Write records, and remove what has expired.
    Maintain,
}

struct TreeSurvey<'a, O> {
    client: &'a Client,
    goal: SurveyGoal,
    rule: Option<UseExpiry>,
    observer: &'a O,
    trees: PolicyBeginnings,
    grain: UseGrain,
    /// The shards that the walk has asked.
    shards: Mutex<BTreeSet<ShardId>>,
}

/// A page of a directory that a walk has yet to list.
#[derive(Clone, Debug)]
struct PendingPage {
    dir: InodeId,
    parent: InodeId,
    /// The directory at which the walk began, and the names that have led here from it.
    top: InodeId,
    names: Vec<Name>,
    /// `None` for the first page.
    after: Option<DirectoryCursor>,
    /// When the policy of the directory began; `None` without one.
    began: Option<Time>,
    fingerprint: Option<UseFingerprint>,
    /// The last use that holds for the whole directory.
    above: LastUse,
    /// Whether its data set is being removed.
    is_doomed: bool,
}

impl PendingPage {
    /// The path of the directory, or of a name in it.
    fn path_of(&self, name: Option<&Name>) -> Vec<u8> {
        Vec::from_iter(self.names.iter().chain(name).map(Name::as_bytes)).join(&b'/')
    }

    fn following(&self, page: &ListingPage) -> Option<Self> {
        let after = Some(page.cursor().filter(|_| page.more)?);
        let same = self.clone();
        Some(Self { after, ..same })
    }
}

/// What a walk has found in a page, and below it.
#[derive(Clone, Copy, Debug)]
struct TreeFindings {
    last: LastUse,
    all: TreeSums,
    unused: TreeSums,
    /// Whether it has a regular file. The uses of symlinks alone are too uncertain.
    has_file: bool,
    /// Whether the removal of the page's directory has begun.
    is_expiring: bool,
}

impl TreeFindings {
    fn with_parts(self, below: Vec<Self>) -> Self {
        below.into_iter().fold(self, |sum, part| Self {
            last: sum.last.or_later(part.last),
            all: sum.all.plus(part.all),
            unused: sum.unused.plus(part.unused),
            has_file: sum.has_file || part.has_file,
            ..sum
        })
    }
}

impl<'a, O: SurveyObserver> TreeSurvey<'a, O> {
    async fn new(
        client: &'a Client,
        goal: SurveyGoal,
        rule: Option<UseExpiry>,
        observer: &'a O,
    ) -> Result<Self, ClientError> {
        let trees = client.tracked_trees().await?;
        Ok(Self {
            client,
            goal,
            rule,
            observer,
            trees: trees.iter().map(|tree| (tree.dir, tree.began)).collect(),
            grain: UseGrain::of_cluster(&trees).unwrap_or(UseGrain::DAY),
            shards: Mutex::default(),
        })
    }

    async fn walk_from(&self, dir: InodeId) -> Result<TreeSums, ClientError> {
        let client = self.client;
        let (above, known) = client.fetch_uses_above(dir, &self.trees).await?;
        self.record_arrivals(&known).await?;
        let mut ancestors = client
            .inner
            .metadata
            .ancestors(dir, client.deadline())
            .await?;
        let top = PendingPage {
            dir,
            parent: dir,
            top: dir,
            names: Vec::new(),
            is_doomed: false,
            after: None,
            began: ancestors.find_map(|dir| self.trees.get(&dir).copied()),
            fingerprint: self.trees.get(&dir).map(UseFingerprint::of_facts),
            above,
        };
        let leave = |(page, own), below| self.leave_page(page, own, below);
        let found = fold_tree(top, |page| self.enter_page(page), leave).await?;
        Ok(found.unused)
    }

    /// The depth of data sets, if the rule has any.
    fn set_depth(&self) -> Option<usize> {
        self.rule?.depth.map(|depth| depth.max(1).into())
    }

    fn has_expired(&self, last: LastUse) -> bool {
        (self.rule).is_some_and(|rule| last.unused_ms >= rule.after_ms.max(1))
    }

    async fn list_page(&self, at: &PendingPage) -> Result<ListingPage, ClientError> {
        let listing = (self.client).list_with_attributes(at.dir, at.after.clone(), PAGE);
        let (entries, more) = (Vec::new(), false);
        Ok(listing
            .await
            .if_found()?
            .unwrap_or(ListingPage { entries, more }))
    }

    async fn enter_page(
        &self,
        mut at: PendingPage,
    ) -> Result<((PendingPage, TreeFindings), Vec<PendingPage>), ClientError> {
        let page = self.list_page(&at).await?;
        self.observer.count_names(page.entries.len());
        let tree = at.dir.to_catalog();
        let mut seen: Vec<SeenSubject> = vec![(tree, at.fingerprint), (at.dir, None)];
        seen.extend(files_of(&page).map(|(entry, file)| {
            let fingerprint = UseFingerprint::of_file(file, entry.dentry.created);
            (file.inode, Some(fingerprint))
        }));
        let mut known = self.client.fetch_uses(&seen).await?;
        for (entry, file) in files_of(&page).filter(|(_, file)| file.links > 1) {
            known.note_name(file.inode, entry.dentry.created);
        }
        self.record_arrivals(&known).await?;
        let now = LastUse::recent(eggs_rpc::clock::date());
        at.above = at.above.or_later(known.last[&tree]);
        // Records that an earlier policy has left are not kept up to date.
        let listed = (at.above).or_later(at.began.map_or(now, |_| known.last[&at.dir]));
        let (below, has_own_policy) = self.pages_below(&at, &page);
        let mut found = TreeFindings {
            // A data set with such a directory cannot go whole.
            last: if has_own_policy { now } else { listed },
            all: TreeSums::default(),
            unused: TreeSums::default(),
            has_file: false,
            is_expiring: known.expiring.contains(&tree),
        };
        let is_in_set = (self.set_depth()).is_some_and(|depth| at.names.len() >= depth);
        let mut expired = Vec::new();
        for (entry, file) in files_of(&page) {
            let last = listed.or_later(known.last[&file.inode]);
            let is_file = file.inode.kind() == InodeKind::File;
            found.last = found.last.or_later(last);
            found.all = found.all.plus(TreeSums::of_inode(file));
            found.has_file |= is_file;
            if at.is_doomed || (!is_in_set && is_file && self.has_expired(last)) {
                expired.push((entry, file, last.date));
            }
        }
        let is_spared = at.is_doomed && !self.has_expired(found.last);
        if is_spared || (!expired.is_empty() && self.has_moved(&at).await?) {
            found.last = found.last.or_later(now);
            return Ok(((at, found), Vec::new()));
        }
        let sums = expired.iter().map(|(_, file, _)| TreeSums::of_inode(file));
        found.unused = sums.fold(found.unused, TreeSums::plus);
        self.expire_files(&at, expired).await?;
        Ok(((at, found), below))
    }

    /// Returns true if the directory has left its place since the collector has listed that, which
    /// may be hours ago. Its owner may have moved it to safety.
    async fn has_moved(&self, at: &PendingPage) -> Result<bool, ClientError> {
        if self.goal != SurveyGoal::Maintain || at.names.is_empty() {
            return Ok(false);
        }
        match self.client.lookup_names(at.top, &at.names).await {
            Err(ClientError::Refused(_)) => Ok(true),
            found => Ok(found?.inode != at.dir),
        }
    }

    /// The next page and the subdirectories. Returns true if it has left one out, because the rule
    /// ends at its policy.
    fn pages_below(&self, at: &PendingPage, page: &ListingPage) -> (Vec<PendingPage>, bool) {
        let (mut below, mut has_left_out) = (Vec::new(), false);
        for ListEntry { name, dentry, .. } in &page.entries {
            let (dir, own) = (dentry.inode, self.trees.get(&dentry.inode));
            if own.is_some() && self.goal != SurveyGoal::Count {
                has_left_out = true;
            } else if dir.is_directory() {
                let named = UseFingerprint::of_facts(&(at.began, at.dir, dentry.created));
                below.push(PendingPage {
                    dir,
                    parent: at.dir,
                    top: at.top,
                    names: [&at.names[..], std::slice::from_ref(name)].concat(),
                    is_doomed: at.is_doomed,
                    after: None,
                    began: own.copied().or(at.began),
                    fingerprint: own
                        .map(UseFingerprint::of_facts)
                        .or(at.began.and(Some(named))),
                    above: at.above,
                });
            }
        }
        below.extend(at.following(page));
        (below, has_left_out)
    }

    async fn leave_page(
        &self,
        at: PendingPage,
        own: TreeFindings,
        below: Vec<TreeFindings>,
    ) -> Result<TreeFindings, ClientError> {
        let mut found = own.with_parts(below);
        if at.after.is_some() {
            return Ok(found);
        }
        let is_set = self.set_depth() == Some(at.names.len());
        let goes = is_set && (found.has_file || found.is_expiring) && self.has_expired(found.last);
        match (self.goal, goes) {
            (SurveyGoal::Maintain, true) => found.unused = Box::pin(self.remove_set(at)).await?,
            (SurveyGoal::Maintain, false) if found.is_expiring => {
                Box::pin(self.spare_set(at)).await?
            }
            (SurveyGoal::Count | SurveyGoal::Preview, true) => {
                found.unused = found.all;
                self.observer.note_entry(UnusedEntry {
                    path: at.path_of(None),
                    inode: at.dir,
                    sums: found.all,
                    last_used: found.last.date,
                });
            }
            (_, false) => {}
        }
        Ok(found)
    }

    /// Tells the observer of files, each with the date of its last use. A collector removes them.
    async fn expire_files(
        &self,
        at: &PendingPage,
        files: Vec<(&ListEntry, &Attributes, Time)>,
    ) -> Result<(), ClientError> {
        let expire = async |(entry, file, last_used): (&ListEntry, &Attributes, Time)| {
            if self.goal == SurveyGoal::Maintain {
                let change = ExpireFile(UnlinkFile {
                    dir: at.dir,
                    name: entry.name.clone(),
                    expected: Some(ExpectedFile {
                        inode: file.inode,
                        content: Some(file.content()),
                    }),
                });
                match self.client.shard_change(at.dir.shard(), change).await {
                    Err(ClientError::Refused(Refusal::NotFound | Refusal::Changed)) => {
                        return Ok(());
                    }
                    result => result?,
                }
            }
            self.observer.note_entry(UnusedEntry {
                path: at.path_of(Some(&entry.name)),
                inode: file.inode,
                sums: TreeSums::of_inode(file),
                last_used,
            });
            Ok(())
        };
        let removals = stream::iter(files).map(expire);
        (removals.buffer_unordered(REMOVALS_IN_FLIGHT).try_collect()).await
    }

    async fn record_arrivals(&self, known: &KnownUses) -> Result<(), ClientError> {
        if self.goal != SurveyGoal::Maintain {
            return Ok(());
        }
        self.shards.lock().extend(known.arrivals.keys());
        for (shard, events) in known.arrivals.iter().filter(|(_, all)| !all.is_empty()) {
            let (grain, events) = (self.grain, events.clone());
            (self
                .client
                .shard_change(*shard, RecordUses { grain, events }))
            .await?;
        }
        Ok(())
    }
}

/// The files and symlinks of a page.
fn files_of(page: &ListingPage) -> impl Iterator<Item = (&ListEntry, &Attributes)> {
    let files = (page.entries.iter()).filter(|entry| !entry.dentry.inode.is_directory());
    files.filter_map(|entry| Some((entry, entry.dentry.attributes.as_ref()?)))
}
