//! Puts the original directories back before a restore, if they have settings (ADR 123).
//!
//! A quota, a policy and an identity belong to an inode, and no snapshot records them. But a frozen
//! directory names its original. If that was removed or moved, the restore undeletes it or moves it
//! back. So it has the settings that it had last, and never looser ones of an earlier time.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::{Path, PathBuf};

use eggs_client::{
    Client, ClientError, DirectorySetting, DirectorySettings, EntryName, ListEntry,
    OptionalResult as _, Refusal, RenameEntry, Replace, fold_tree,
};
use eggs_proto::{DEPTH_MAX, InodeId, Name, Time};
use futures::TryStreamExt as _;

use crate::SyncSide::Target;
use crate::directories::DirectoryJob;
use crate::error::{EntryFault, EntryResult};
use crate::node::to_name;
use crate::target::random_name;
use crate::top::SyncRun;
use crate::{NodeRef, SyncCause, SyncError, join_name};

/// How the directories of a tree differ from those of its snapshot. Paths begin below the top.
#[derive(Default)]
pub(crate) struct DirectorySurvey {
    /// The originals with settings that come back to their paths.
    absent: BTreeMap<PathBuf, AbsentDirectory>,
    /// The settings that paths lack, because another directory with settings has taken them.
    lost: BTreeMap<PathBuf, DirectorySettings>,
    /// The live directories with settings that the snapshot does not have at their paths.
    strays: HashMap<InodeId, StrayDirectory>,
}

struct AbsentDirectory {
    original: InodeId,
    settings: DirectorySettings,
    /// Those of its settings that the directory which has its path lacks, if that has any.
    lacking: Option<DirectorySettings>,
}

struct StrayDirectory {
    path: PathBuf,
    /// Why the restore must not begin, unless it moves this directory back.
    objection: Option<SyncCause>,
}

/// What is the same for all directories of one survey.
struct SurveyScope<'a> {
    client: &'a Client,
    only: &'a Path,
    /// When the snapshot was made. `None` if it is of another directory, whose subdirectories must
    /// stay where they are.
    made: Option<Time>,
    survey: RefCell<DirectorySurvey>,
}

/// The directories that the tree and its snapshot have at one path.
#[derive(Default)]
struct DirectoryPair {
    live: Option<InodeId>,
    frozen: Option<InodeId>,
}

/// A directory that is gone, or that this identity cannot see, has no settings.
async fn find_settings(client: &Client, dir: InodeId) -> Result<DirectorySettings, ClientError> {
    match client.directory_settings(dir).await {
        Err(ClientError::Refused(Refusal::NotFound | Refusal::Denied(_))) => Ok(Default::default()),
        found => found,
    }
}

fn is_below_any(path: &Path, tops: &BTreeSet<PathBuf>) -> bool {
    path.ancestors().any(|it| tops.contains(it))
}

impl SurveyScope<'_> {
    /// The settings of an original for which those of the directory at its path do not stand in.
    async fn find_lacking(
        &self,
        [original, live]: [InodeId; 2],
        settings: &DirectorySettings,
        mut present: DirectorySettings,
    ) -> Result<DirectorySettings, ClientError> {
        use DirectorySetting::{Audit, Policy, Quota, Schedule};
        // Another identity, another lock or other snapshots are not the same.
        (present.0).retain(|it| matches!(it, Audit | Policy | Quota | Schedule));
        if present.0.contains(&Policy) {
            let describe = |dir| self.client.directory_info(dir);
            let (then, now) = futures::try_join!(describe(original), describe(live))?;
            let is_set = |kind| now.policies.iter().any(|it| it.kind() == kind);
            if !then.policies.iter().all(|it| is_set(it.kind())) {
                present.0.remove(&Policy);
            }
        }
        Ok(settings.without(&present))
    }

    /// Decides whether a restore may go on with a directory that is not the original of its path.
    async fn find_objection(
        &self,
        (live, present): (InodeId, &DirectorySettings),
        has_frozen: bool,
    ) -> Result<Option<SyncCause>, ClientError> {
        if !has_frozen {
            let has_snapshots = present.0.contains(&DirectorySetting::Snapshots);
            return Ok(has_snapshots.then(|| Refusal::HasSnapshots.into()));
        }
        let is_root = present.0.contains(&DirectorySetting::IdentityRoot);
        let Some(made) = self.made.filter(|_| is_root) else {
            return Ok(None);
        };
        // A younger directory was made to take the place of the original.
        let created = self.client.directory_info(live).await?.attributes.created;
        Ok((created < made.into()).then_some(SyncCause::ForeignRoot))
    }

    /// Notes how two directories differ, and returns their subdirectories.
    async fn compare_pair(
        &self,
        path: &Path,
        DirectoryPair { live, frozen }: DirectoryPair,
    ) -> Result<BTreeMap<Name, DirectoryPair>, ClientError> {
        let client = self.client;
        let original = async {
            let Some(frozen) = frozen.filter(|_| self.made.is_some()) else {
                return Ok(None);
            };
            match client.describe_one(frozen).await {
                // Servers of 0.3.0 do not tell an identity with users.
                Err(ClientError::Refused(Refusal::Denied(_))) => Ok(live),
                found => found.map(|it| Some(it.source)),
            }
        };
        let list = async |dir: Option<InodeId>| match dir {
            Some(dir) => client.list_subdirectories(dir, usize::MAX).await,
            None => Ok(Vec::new()),
        };
        let (original, now, then) = futures::try_join!(original, list(live), list(frozen))?;
        let mut stray = None;
        if let Some(live) = live.filter(|it| Some(*it) != original)
            && let present = find_settings(client, live).await?
            && !present.is_empty()
        {
            let objection = self.find_objection((live, &present), frozen.is_some());
            let (path, objection) = (path.into(), objection.await?);
            (self.survey.borrow_mut().strays).insert(live, StrayDirectory { path, objection });
            stray = Some((live, present));
        }
        // A directory that only leads to the requested entry stays as it is.
        if let Some(original) = original.filter(|it| Some(*it) != live)
            && (live.is_none() || path.starts_with(self.only))
            && let settings = find_settings(client, original).await?
            && !settings.is_empty()
        {
            let lacking = match stray {
                Some((live, present)) => {
                    Some((self.find_lacking([original, live], &settings, present)).await?)
                }
                None => None,
            };
            let absent = AbsentDirectory {
                original,
                settings,
                lacking,
            };
            self.survey.borrow_mut().absent.insert(path.into(), absent);
        }
        let mut below = BTreeMap::<Name, DirectoryPair>::new();
        for ListEntry { name, dentry, .. } in now {
            below.entry(name).or_default().live = Some(dentry.inode);
        }
        for ListEntry { name, dentry, .. } in then {
            below.entry(name).or_default().frozen = Some(dentry.inode);
        }
        Ok(below)
    }
}

impl DirectorySurvey {
    /// Compares the directories on the way to `only`, and below it. Errors begin with `top`.
    ///
    /// # Errors
    /// `HasSnapshots` if a directory with snapshots would have to go, and `ForeignRoot` if an
    /// identity would get the files of another directory.
    pub(crate) async fn take(
        client: &Client,
        [frozen, live]: [InodeId; 2],
        [top, only]: [&Path; 2],
    ) -> Result<Self, SyncError> {
        let catalog = Box::pin(client.snapshot_catalog(live)).await;
        let catalog = catalog.map_err(Target.failed_at(top))?;
        let own = catalog.published().find(|it| it.id.root == frozen);
        let (made, survey) = (own.map(|it| it.created), RefCell::default());
        let scope = SurveyScope {
            client,
            only,
            made,
            survey,
        };
        let enter = async |(path, pair): (PathBuf, DirectoryPair)| {
            let below = Box::pin(scope.compare_pair(&path, pair)).await;
            let below = below
                .map_err(Target.failed_at(&top.join(&path)))?
                .into_iter();
            let below = below.map(|(name, pair)| (join_name(&path, &name), pair));
            let is_wanted = |(it, _): &(PathBuf, _)| it.starts_with(only) || only.starts_with(it);
            Ok::<_, SyncError>(((), Vec::from_iter(below.filter(is_wanted))))
        };
        let (live, frozen) = (Some(live), Some(frozen));
        let pair = (PathBuf::new(), DirectoryPair { live, frozen });
        fold_tree(pair, enter, async |(), _| Ok(())).await?;
        let mut survey = scope.survey.into_inner();
        while survey.give_up_taken_paths() {}
        let leaving = survey.leaving_paths();
        let staying = (survey.strays.values()).filter(|it| !is_below_any(&it.path, &leaving));
        let mut objections = staying.filter_map(|it| Some((&it.path, it.objection.clone()?)));
        match objections.next() {
            Some((path, cause)) => Err(Target.failed_at(&top.join(path))(cause)),
            None => Ok(survey),
        }
    }

    /// An original does not come back if a directory with settings stays at its path. Then it may
    /// keep the path of another original in turn, so this returns true if it has found one.
    fn give_up_taken_paths(&mut self) -> bool {
        let (leaving, before) = (self.leaving_paths(), self.absent.len());
        self.absent.retain(|path, absent| {
            let Some(lacking) = absent
                .lacking
                .clone()
                .filter(|_| !is_below_any(path, &leaving))
            else {
                return true;
            };
            (self.lost).extend((!lacking.is_empty()).then(|| (path.clone(), lacking)));
            false
        });
        self.absent.len() < before
    }

    /// The paths that the returning directories have now.
    fn leaving_paths(&self) -> BTreeSet<PathBuf> {
        let paths = self.returning().map(|it| self.strays[&it].path.clone());
        paths.collect()
    }

    /// Returns true if an original with settings is not at its path.
    pub(crate) fn has_settings(&self) -> bool {
        !self.absent.is_empty() || !self.lost.is_empty()
    }

    /// The live directories that the restore moves back to their paths.
    pub(crate) fn returning(&self) -> impl Iterator<Item = InodeId> {
        let originals = self.absent.values().map(|it| it.original);
        originals.filter(|it| self.strays.contains_key(it))
    }
}

impl SyncRun<'_> {
    /// Brings each original with settings back to its path, and reports those that cannot come.
    pub(crate) async fn return_originals(
        &self,
        client: &Client,
        survey: &DirectorySurvey,
        tops: [&NodeRef; 2],
    ) -> Result<(), SyncError> {
        for (path, lacking) in &survey.lost {
            self.tolerate::<()>(Err(SyncCause::LostSettings(lacking.clone()).into()), path)?;
        }
        let leaving = survey.leaving_paths();
        let mut waiting = HashSet::<_>::from_iter(survey.returning());
        for (path, absent) in &survey.absent {
            waiting.remove(&absent.original);
            let is_needed = |dir: InodeId, at: &Path| {
                let first = leaving.range(at.to_owned()..).next();
                waiting.contains(&dir) || (at == path && first.is_some_and(|it| it.starts_with(at)))
            };
            let (original, mut undeleted) = (absent.original, Vec::new());
            let returning = async {
                let is_in_tree = survey.strays.contains_key(&original);
                let source = provide_name(client, original, is_in_tree, &mut undeleted).await?;
                self.move_directory(client, tops, (source, original), path, is_needed)
                    .await
            };
            let returned = Box::pin(returning).await;
            if returned.is_ok() {
                undeleted.pop(); // the original itself
            }
            for EntryName { dir, name } in undeleted.into_iter().rev() {
                let _or_it_is_in_use = client.remove_directory(dir, &name).await;
            }
            let lost = |fault: EntryFault| match fault.1.is_outage() {
                true => fault,
                false => SyncCause::LostSettings(absent.settings.clone()).into(),
            };
            self.tolerate(returned.map_err(lost), path)?;
        }
        Ok(())
    }

    /// Moves a directory to a path, and makes the missing directories on the way. A directory that
    /// is in the way and `is_needed` elsewhere gets a temporary name.
    async fn move_directory(
        &self,
        client: &Client,
        [frozen, live]: [&NodeRef; 2],
        (source, moved): (EntryName, InodeId),
        path: &Path,
        is_needed: impl Fn(InodeId, &Path) -> bool,
    ) -> EntryResult<()> {
        let mut dir = DirectoryJob::new(PathBuf::new(), frozen.clone(), live.clone());
        for name in path {
            let name = to_name(name)?;
            let (below, frozen) = (
                join_name(&dir.path, &name),
                dir.source.find_entry(&name).await?,
            );
            let frozen = frozen.ok_or(Refusal::NotFound)?;
            let parent = dir.target.inode().ok_or(Refusal::NotFound)?;
            let mut found = dir.target.find_entry(&name).await?;
            if let Some(live) = found.as_ref().and_then(|it| it.inode()) {
                if live == moved && below == path {
                    return Ok(());
                }
                if is_needed(live, &below) {
                    let [source, target] =
                        [name.clone(), random_name("moved")].map(|it| EntryName::new(parent, it));
                    self.open_directory(&dir).await?;
                    (client.rename(RenameEntry { source, target }, Replace::Never)).await?;
                    found = None;
                }
            }
            let live = match found {
                Some(live) if live.is_directory() && below != path => live,
                in_the_way => {
                    self.open_directory(&dir).await?;
                    if let Some(live) = in_the_way {
                        let is_gone = self.remove_extra(&dir, &name, live).await;
                        (is_gone.map_err(|error| error.cause)?.then_some(()))
                            .ok_or(Refusal::NotEmpty)?;
                    }
                    if below == path {
                        let target = EntryName::new(parent, name);
                        return Ok(client
                            .rename(RenameEntry { source, target }, Replace::Never)
                            .await?);
                    }
                    self.create_directory(&dir.target, &name, &frozen).await?
                }
            };
            dir = DirectoryJob::new(below, frozen, live);
        }
        Ok(())
    }
}

/// Returns the name of a directory. A removed one comes back only into its last parent, so this
/// undeletes it with the removed directories above it, and adds their names to `undeleted`.
///
/// Refuses a live directory that is not in the restored tree, because someone uses it elsewhere.
async fn provide_name(
    client: &Client,
    original: InodeId,
    is_in_tree: bool,
    undeleted: &mut Vec<EntryName>,
) -> Result<EntryName, ClientError> {
    let (mut removed, mut info) = (Vec::new(), client.directory_info(original).await?);
    if !info.removed {
        let entries = client.list_subdirectories(info.parent, usize::MAX).await?;
        let entry = (entries.into_iter()).find(|it| it.dentry.inode == original && is_in_tree);
        return Ok(EntryName::new(
            info.parent,
            entry.ok_or(Refusal::NotFound)?.name,
        ));
    }
    while info.removed && removed.len() < DEPTH_MAX {
        removed.push((info.parent, info.attributes.inode));
        info = client.directory_info(info.parent).await?;
    }
    for (parent, dir) in removed.into_iter().rev() {
        let owners = client.stream_old_versions(parent);
        let mut owners = owners.try_filter(|old| std::future::ready(old.inode == dir && old.owned));
        let old = owners.try_next().await?.ok_or(Refusal::NoVersion)?;
        let name = match client.lookup(parent, &old.key.name).await.if_found()? {
            None => old.key.name.clone(),
            Some(_) => random_name("former"),
        };
        client.undelete(parent, &old, &name, Replace::Never).await?;
        undeleted.push(EntryName::new(parent, name));
    }
    Ok(undeleted.last().ok_or(Refusal::NoVersion)?.clone())
}
