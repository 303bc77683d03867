//! `undelete`: restores removed and replaced files.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::time::SystemTime;

use eggs_client::{ClientError, Intent, PathVersions, TreeOptions, Undeleted, Versions};
use eggs_proto::shard::{Replace, Snapshot};
use eggs_proto::{InodeId, Name, Time};
use serde_json::{Value, json};

use crate::context::{VerbContext, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::time::{PointInTime, show_log_ms};
use crate::output::{OutputFormat, VerbOutput};

/// How much to restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UndeleteDepth {
    /// One entry.
    One,
    /// A directory with its entries.
    Tree,
}

impl UndeleteDepth {
    /// Of the flag.
    pub(crate) const fn of(recursive: bool) -> Self {
        if recursive { Self::Tree } else { Self::One }
    }
}

/// What the flag means.
pub(crate) const fn replace(replace: bool) -> Replace {
    if replace {
        Replace::Files
    } else {
        Replace::Never
    }
}

/// What the flag means.
pub(crate) const fn intent(dry_run: bool) -> Intent {
    if dry_run { Intent::Plan } else { Intent::Do }
}

/// What the command line says.
#[derive(Clone, Debug)]
pub(crate) struct UndeleteOptions {
    pub(crate) depth: UndeleteDepth,
    pub(crate) name: Option<OsString>,
    pub(crate) version: Option<PointInTime>,
    pub(crate) deleted_after: Option<PointInTime>,
    pub(crate) replace: Replace,
    pub(crate) intent: Intent,
}

pub(crate) async fn run(
    context: &VerbContext,
    path: &OsStr,
    options: UndeleteOptions,
) -> Result<ExitStatus, VerbFailure> {
    let failed = |error| VerbFailure::remote("bring back", show(path), &error);
    let now = SystemTime::now();
    let since = options.deleted_after.map(|when| when.time(now));
    let at = options.version.map(|when| when.time(now));
    let places = context.client.path_history(path.as_bytes()).await;
    let places = places.map_err(failed)?;
    let versions = &places.first().expect("the list is never empty").versions;
    let mut job = UndeleteJob {
        format: context.format,
        intent: options.intent,
        output: VerbOutput::new(),
        told: Vec::new(),
        done: 0,
        failed: None,
    };
    let below = match tree(versions, &options) {
        Some(dir) => Some((dir, show(path))),
        None => {
            let chosen = choose_among(&places, at, since);
            let (place, version) = chosen.ok_or_else(|| nothing(path, versions))?;
            let name = match &options.name {
                Some(name) => Name::new(name.as_bytes()).map_err(|bad| failed(bad.into()))?,
                None => versions.entry.name.clone(),
            };
            let shown = renamed(path, &name);
            let outcome = match options.intent {
                Intent::Plan => Ok(()),
                Intent::Do => {
                    let client = &context.client;
                    let restored = client.undelete_path(place, version, &name, options.replace);
                    restored.await.map(drop)
                }
            };
            let back = outcome.is_ok();
            job.tell(&shown, version, outcome)?;
            let restored = (back && version.inode.is_directory()).then_some((version.inode, shown));
            match options.depth {
                UndeleteDepth::Tree => restored,
                UndeleteDepth::One => {
                    if let Some((_, shown)) = restored {
                        let hint = "restores what was in the directory";
                        eprintln!("eggscli: `eggscli undelete -r {shown}` {hint}");
                    }
                    None
                }
            }
        }
    };
    if let Some((dir, shown)) = below {
        let options = TreeOptions {
            deleted_after: since,
            intent: options.intent,
        };
        job.tree(context, (dir, &shown), options).await?;
    }
    job.end()
}

/// The existing directory, if the user wants its removed entries.
fn tree(versions: &Versions, options: &UndeleteOptions) -> Option<InodeId> {
    let only_below = options.version.is_none() && options.name.is_none();
    let current = versions.current?.inode;
    let meant = only_below && options.depth == UndeleteDepth::Tree && current.is_directory();
    meant.then_some(current)
}

/// Chooses among the current and the former directories of the path: the last removal wins.
fn choose_among(
    places: &[PathVersions],
    at: Option<Time>,
    since: Option<Time>,
) -> Option<(&PathVersions, &Snapshot)> {
    let oldest_first = places.iter().rev();
    let each = oldest_first.filter_map(|it| Some((it, choose(&it.versions, at, since)?)));
    each.max_by_key(|(_, version)| version.removed)
}

/// Chooses the version to restore. Without a time, it is the one that was removed last.
fn choose(versions: &Versions, at: Option<Time>, since: Option<Time>) -> Option<&Snapshot> {
    let chosen = match at {
        None => versions.newest_kept(),
        Some(time) => versions.set_aside_at(time).or(versions.old_at(time)),
    };
    chosen.filter(|old| old.owned && !old.collecting && Some(old.removed) >= since)
}

fn nothing(path: &OsStr, versions: &Versions) -> VerbFailure {
    let path = show(path);
    let sentence = if versions
        .current
        .as_ref()
        .is_some_and(|now| now.inode.is_directory())
    {
        format!("{path} is there; `eggscli undelete -r {path}` restores what was removed from it")
    } else {
        format!(
            "cannot bring back {path}: there is no old version that could; see `eggscli history`"
        )
    };
    VerbFailure::new(ExitStatus::Failed, sentence)
}

/// Replaces the last name of a path.
fn renamed(path: &OsStr, name: &Name) -> String {
    let text = show(path);
    let text = text.trim_end_matches('/');
    let parent = text.rfind('/').map_or("", |at| &text[..=at]);
    format!("{parent}{name}")
}

struct UndeleteJob {
    format: OutputFormat,
    intent: Intent,
    output: VerbOutput,
    told: Vec<Value>,
    done: u64,
    /// The first failure.
    failed: Option<VerbFailure>,
}

impl UndeleteJob {
    async fn tree(
        &mut self,
        context: &VerbContext,
        (dir, shown): (InodeId, &str),
        options: TreeOptions,
    ) -> Result<(), VerbFailure> {
        let mut broken = Ok(());
        let parent = shown.trim_end_matches('/');
        let tell = |one: Undeleted| {
            let path = format!("{parent}/{}", String::from_utf8_lossy(&one.path));
            let told = self.tell(&path, &one.version, one.outcome);
            if broken.is_ok() {
                broken = told;
            }
        };
        let walked = context.client.undelete_tree(dir, options, tell).await;
        if let Err(error) = walked {
            let failure = VerbFailure::remote("bring back all of", shown, &error);
            self.failed.get_or_insert(failure);
        }
        broken
    }

    fn tell(
        &mut self,
        path: &str,
        version: &Snapshot,
        outcome: Result<(), ClientError>,
    ) -> Result<(), VerbFailure> {
        let word = match (&outcome, self.intent) {
            (Err(_), _) => "failed",
            (Ok(()), Intent::Do) => "restored",
            (Ok(()), Intent::Plan) => "would restore",
        };
        let error = outcome.as_ref().err().map(ToString::to_string);
        match outcome {
            Ok(()) => self.done += 1,
            Err(error) => {
                let failure = VerbFailure::remote("bring back", path, &error);
                self.failed.get_or_insert(failure);
            }
        }
        match self.format {
            OutputFormat::Json => self.told.push(json!({
                "path": path,
                "inode": version.inode.to_string(),
                "created_ms": version.key.created.0,
                "removed_ms": version.removed.0,
                "outcome": word,
                "error": error,
            })),
            OutputFormat::Text => {
                let removed = show_log_ms(version.removed);
                let text: String = format!("{word} {path}  (removed {removed})");
                let why = error.map_or(String::new(), |error| format!(": {error}"));
                self.output.line(clean(&format!("{text}{why}")))?;
            }
        }
        Ok(())
    }

    fn end(mut self) -> Result<ExitStatus, VerbFailure> {
        match self.format {
            OutputFormat::Json => self.output.json(&Value::Array(self.told))?,
            OutputFormat::Text if self.done == 0 && self.failed.is_none() => {
                self.output.line("nothing to bring back")?;
            }
            OutputFormat::Text => {}
        }
        self.output.finish()?;
        match (self.failed, self.done) {
            (None, _) => Ok(ExitStatus::Fine),
            (Some(failure), 0) => Err(failure),
            (Some(failure), _) => {
                if let VerbFailure::Said { sentence, .. } = &failure {
                    eprintln!("eggscli: {sentence}");
                }
                Ok(ExitStatus::Partly)
            }
        }
    }
}

/// Control characters must not reach the terminal.
fn clean(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() { '?' } else { c })
        .collect()
}

#[cfg(test)]
mod tests {
    use eggs_client::OldEntry;
    use eggs_proto::shard::{Dentry, SnapshotKey, SnapshotKind};
    use eggs_proto::{InodeKind, NameHash, ShardId};

    use super::*;

    fn versions(old: &[(u64, u64)], current: Option<InodeId>) -> Versions {
        let name = Name::new("f").unwrap();
        let inode = InodeId::new(InodeKind::File, ShardId(0), 1);
        let snapshot = |(created, removed): &(u64, u64)| Snapshot {
            key: SnapshotKey {
                hash: NameHash(1),
                name: name.clone(),
                created: Time(*created),
            },
            removed: Time(*removed),
            removed_steady: Time(*removed),
            inode,
            owned: true,
            collecting: false,
            reference: None,
            kind: SnapshotKind::Version,
        };
        Versions {
            entry: OldEntry {
                dir: InodeId::ROOT,
                name: name.clone(),
            },
            current: current.map(|inode| Dentry {
                inode,
                created: Time(100),
                attributes: None,
            }),
            old: old.iter().map(snapshot).collect(),
        }
    }

    fn chosen(versions: &Versions, at: Option<u64>, since: Option<u64>) -> Option<u64> {
        let version = choose(versions, at.map(Time), since.map(Time));
        version.map(|version| version.key.created.0)
    }

    #[test]
    fn the_newest_version_comes_back_unless_a_time_is_given() {
        let mut all = versions(&[(1, 5), (5, 9), (20, 30)], None);
        assert_eq!(chosen(&all, None, None), Some(20));
        assert_eq!(chosen(&all, Some(5), None), Some(5));
        assert_eq!(chosen(&all, Some(4), None), Some(1));
        assert_eq!(chosen(&all, Some(9), None), None);
        assert_eq!(chosen(&all, None, Some(31)), None);
        assert_eq!(chosen(&all, Some(4), Some(6)), None);
        all.old[2].collecting = true;
        all.old[1].owned = false;
        assert_eq!(chosen(&all, None, None), Some(1));
    }

    #[test]
    fn a_draft_comes_back_if_it_is_the_newest_or_its_time_is_given() {
        let all = versions(&[(1, 5), (7, 7)], Some(InodeId::ROOT));
        assert_eq!(chosen(&all, None, None), Some(7));
        let all = versions(&[(7, 7), (1, 9)], None);
        assert_eq!(chosen(&all, None, None), Some(1));
        assert_eq!(chosen(&all, Some(7), None), Some(7));
        assert_eq!(chosen(&all, Some(8), None), Some(1));
    }

    #[test]
    fn the_last_removal_in_any_former_directory_comes_back() {
        let places = [&[][..], &[(20, 30)], &[(1, 5)]].map(|old| PathVersions {
            way: Vec::new(),
            versions: versions(old, None),
        });
        let removed = |at| choose_among(&places, at, None).map(|(_, old)| old.removed.0);
        assert_eq!(removed(None), Some(30));
        assert_eq!(removed(Some(Time(2))), Some(5));
    }

    #[test]
    fn a_marker_is_never_chosen() {
        let mut all = versions(&[(1, 5), (5, 5)], None);
        (all.old[1].kind, all.old[1].owned) = (SnapshotKind::Marker, false);
        assert_eq!(chosen(&all, None, None), Some(1));
        assert_eq!(all.set_aside_at(Time(5)), None);
    }

    #[test]
    fn of_a_directory_that_is_there_the_tree_is_meant() {
        let dir = InodeId::new(InodeKind::Directory, ShardId(3), 1);
        let mut options = UndeleteOptions {
            depth: UndeleteDepth::of(true),
            name: None,
            version: None,
            deleted_after: None,
            replace: replace(false),
            intent: intent(true),
        };
        assert_eq!(tree(&versions(&[], Some(dir)), &options), Some(dir));
        assert_eq!(tree(&versions(&[], None), &options), None);
        options.version = Some(PointInTime::At(1));
        assert_eq!(tree(&versions(&[], Some(dir)), &options), None);
        options.version = None;
        options.depth = UndeleteDepth::of(false);
        assert_eq!(tree(&versions(&[], Some(dir)), &options), None);
    }

    #[test]
    fn paths_get_their_new_names() {
        let name = Name::new("new").unwrap();
        for (old, new) in [
            ("/a/b", "/a/new"),
            ("a", "new"),
            ("/a/", "/new"),
            ("/a", "/new"),
        ] {
            assert_eq!(renamed(OsStr::new(old), &name), new);
        }
    }
}
