//! The verb `eggscli undelete`.

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::time::SystemTime;

use eggs_admin::format::show_printable;
use eggs_admin::format::time::{PointInTime, parse_when, show_log_ms};
use eggs_client::{
    ClientError, FollowLast, PathContext as _, PathError, PathVersions, RunMode, TreeOptions,
    Versions,
};
use eggs_proto::shard::{OldVersion, Replace};
use eggs_proto::{InodeId, Name, Refusal, Time};
use serde::Serialize;

use crate::context::{VerbContext, show_path};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{ListingPrinter, VerbOutput, VerbResult, ignore_closed_pipe};

/// Restore a removed or replaced file or directory.
#[derive(Debug, clap::Args)]
pub(crate) struct UndeleteArgs {
    /// Also restore the content of a directory. If the directory exists, restore the entries that
    /// were removed from it.
    #[arg(short, long)]
    recursive: bool,
    /// Restore under NAME in the same directory.
    #[arg(long = "as", value_name = "NAME")]
    name: Option<OsString>,
    /// Restore the version that existed at TIME instead of the newest one. `cat --help` shows the
    /// formats.
    #[arg(long, value_name = "TIME", value_parser = parse_when)]
    version: Option<PointInTime>,
    /// Restore only entries that were removed at or after TIME.
    #[arg(long, value_name = "TIME", value_parser = parse_when)]
    deleted_after: Option<PointInTime>,
    /// Replace an existing file, which then becomes an old version.
    #[arg(long)]
    replace: bool,
    /// List what would be restored, and change nothing.
    #[arg(short = 'n', long)]
    dry_run: bool,
    /// The former path.
    path: OsString,
}

pub(super) async fn run(context: &VerbContext, args: UndeleteArgs) -> VerbResult {
    let (client, path, now) = (&context.client, &args.path, SystemTime::now());
    let options = TreeOptions {
        deleted_after: args.deleted_after.map(|when| when.to_time(now)),
        intent: if args.dry_run {
            RunMode::Plan
        } else {
            RunMode::Do
        },
    };
    let mut job = UndeleteJob {
        context,
        options,
        listing: ListingPrinter::new(context.format, VerbOutput::new()),
        restored: 0,
        failure: None,
    };
    if args.wants_only_entries()
        && let Some(dir) = find_directory(context, path)
            .await
            .with_path("restore", path)?
    {
        job.restore_content(dir, &show_path(path)).await?;
        return job.finish();
    }
    let places = client.path_history(path.as_bytes()).await;
    let places = places.with_path("restore", path)?;
    let versions = &places.first().expect("the list is never empty").versions;
    let at = args.version.map(|when| when.to_time(now));
    let chosen = choose_among(&places, at, options.deleted_after);
    let (place, version) = chosen.ok_or_else(|| explain_no_version(path, versions))?;
    let name = match &args.name {
        Some(name) => Name::new(name.as_bytes()).map_err(ClientError::from),
        None => Ok(versions.entry.name.clone()),
    };
    let name = name.with_path("restore", path)?;
    let replace = if args.replace {
        Replace::Files
    } else {
        Replace::Never
    };
    let outcome = match options.intent {
        RunMode::Plan => Ok(version.inode),
        RunMode::Do => client.undelete_path(place, version, &name, replace).await,
    };
    let path = with_last_name(path, &name);
    job.report_version(&path, version, outcome.map(drop))?;
    if job.restored > 0 && version.inode.is_directory() {
        if args.recursive {
            job.restore_content(version.inode, &path).await?;
        } else {
            eprintln!("eggscli: `eggscli undelete -r {path}` restores the directory's content");
        }
    }
    job.finish()
}

impl UndeleteArgs {
    /// Returns true if an existing directory stays, and gets its removed entries back.
    const fn wants_only_entries(&self) -> bool {
        self.recursive && self.version.is_none() && self.name.is_none()
    }
}

async fn find_directory(
    context: &VerbContext,
    path: &OsStr,
) -> Result<Option<InodeId>, ClientError> {
    match context
        .client
        .resolve(path.as_bytes(), FollowLast::No)
        .await
    {
        Err(ClientError::Refused(Refusal::NotFound | Refusal::NotDirectory)) => Ok(None),
        found => Ok(Some(found?.inode).filter(|it| it.is_directory())),
    }
}

/// Chooses among the current and the former directories of the path: the last removal wins.
fn choose_among(
    places: &[PathVersions],
    at: Option<Time>,
    since: Option<Time>,
) -> Option<(&PathVersions, &OldVersion)> {
    let oldest_first = places.iter().rev();
    let each = oldest_first.filter_map(|it| Some((it, choose_version(&it.versions, at, since)?)));
    each.max_by_key(|(_, version)| version.removed)
}

/// Chooses the version to restore. Without a time, it is the one that was removed last.
fn choose_version(
    versions: &Versions,
    at: Option<Time>,
    since: Option<Time>,
) -> Option<&OldVersion> {
    let chosen = match at {
        None => versions.newest_kept(),
        Some(time) => versions.set_aside_at(time).or(versions.old_at(time)),
    };
    chosen.filter(|old| old.owned && !old.collecting && Some(old.removed) >= since)
}

fn explain_no_version(path: &OsStr, versions: &Versions) -> VerbFailure {
    let path = show_path(path);
    let sentence = if versions.current.is_some_and(|now| now.inode.is_directory()) {
        format!("{path} exists; `eggscli undelete -r {path}` restores what was removed from it")
    } else {
        format!("cannot restore {path}: no old version matches; see `eggscli history`")
    };
    VerbFailure::new(ExitStatus::Failed, sentence)
}

fn with_last_name(path: &OsStr, name: &Name) -> String {
    show_path(Path::new(path).with_file_name(name.to_string()).as_ref())
}

#[derive(Serialize)]
struct RestoredVersion<'a> {
    path: &'a str,
    inode: String,
    created_ms: Time,
    removed_ms: Time,
    outcome: &'static str,
    error: Option<String>,
}

impl fmt::Display for RestoredVersion<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (path, removed) = (show_printable(self.path), show_log_ms(self.removed_ms));
        write!(f, "{} {path}  (removed {removed})", self.outcome)?;
        self.error.iter().try_for_each(|why| write!(f, ": {why}"))
    }
}

struct UndeleteJob<'a> {
    context: &'a VerbContext,
    options: TreeOptions,
    listing: ListingPrinter,
    restored: u64,
    failure: Option<PathError>,
}

impl UndeleteJob<'_> {
    async fn restore_content(&mut self, dir: InodeId, path: &str) -> Result<(), VerbFailure> {
        let (parent, mut printed) = (path.trim_end_matches('/'), Ok(()));
        let walk = self.context.client.undelete_tree(dir, self.options, |one| {
            let path = format!("{parent}/{}", String::from_utf8_lossy(&one.path));
            if let Err(failure) = self.report_version(&path, &one.version, one.outcome) {
                printed = Err(failure);
            }
        });
        if let Err(error) = walk.await.with_path("restore all of", path) {
            self.failure.get_or_insert(error);
        }
        printed
    }

    fn report_version(
        &mut self,
        path: &str,
        version: &OldVersion,
        outcome: Result<(), ClientError>,
    ) -> Result<(), VerbFailure> {
        let report = RestoredVersion {
            path,
            inode: version.inode.to_string(),
            created_ms: version.key.created,
            removed_ms: version.removed,
            outcome: match (&outcome, self.options.intent) {
                (Err(_), _) => "failed",
                (Ok(()), RunMode::Do) => "restored",
                (Ok(()), RunMode::Plan) => "would restore",
            },
            error: outcome.as_ref().err().map(ToString::to_string),
        };
        match outcome.with_path("restore", path) {
            Ok(()) => self.restored += 1,
            Err(error) => _ = self.failure.get_or_insert(error),
        }
        ignore_closed_pipe(self.listing.print_item(&report))
    }

    fn finish(self) -> VerbResult {
        ignore_closed_pipe(self.listing.finish())?;
        match (self.failure.map(VerbFailure::from), self.restored) {
            (None, 0) => {
                self.context.format.print_step(&"nothing to restore");
                Ok(ExitStatus::Fine)
            }
            (None, _) => Ok(ExitStatus::Fine),
            (Some(failure), 0) => Err(failure),
            (Some(failure), _) => {
                failure.print();
                Ok(ExitStatus::Partly)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::cdc::EntryName;
    use eggs_proto::shard::{Dentry, VersionKey, VersionKind};
    use eggs_proto::{InodeKind, NameHash, ShardId};

    use super::*;
    use crate::tests::parse_args;

    fn versions(old: &[(u64, u64)], current: Option<InodeId>) -> Versions {
        let name = Name::new("f").unwrap();
        let inode = InodeId::new(InodeKind::File, ShardId(0), 1);
        let version = |(created, removed): &(u64, u64)| OldVersion {
            key: VersionKey {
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
            kind: VersionKind::Version,
        };
        Versions {
            entry: EntryName::new(InodeId::ROOT, name.clone()),
            current: current.map(|inode| Dentry {
                inode,
                created: Time(100),
                attributes: None,
            }),
            old: old.iter().map(version).collect(),
        }
    }

    fn chosen(versions: &Versions, at: Option<u64>, since: Option<u64>) -> Option<u64> {
        let version = choose_version(versions, at.map(Time), since.map(Time));
        version.map(|version| version.key.created.0)
    }

    #[test]
    fn undelete_picks_the_newest_version_unless_a_time_is_given() {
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
    fn undelete_picks_a_draft_only_if_newest_or_chosen_by_time() {
        let all = versions(&[(1, 5), (7, 7)], Some(InodeId::ROOT));
        assert_eq!(chosen(&all, None, None), Some(7));
        let all = versions(&[(7, 7), (1, 9)], None);
        assert_eq!(chosen(&all, None, None), Some(1));
        assert_eq!(chosen(&all, Some(7), None), Some(7));
        assert_eq!(chosen(&all, Some(8), None), Some(1));
    }

    #[test]
    fn undelete_picks_the_last_removal_in_any_former_directory() {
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
        (all.old[1].kind, all.old[1].owned) = (VersionKind::Marker, false);
        assert_eq!(chosen(&all, None, None), Some(1));
        assert_eq!(all.set_aside_at(Time(5)), None);
    }

    #[test]
    fn recursive_undelete_of_an_existing_directory_selects_its_tree() {
        let selects = |line| {
            parse_args::<UndeleteArgs>(line)
                .unwrap()
                .wants_only_entries()
        };
        assert!(selects("-r -n /d") && !selects("-r --version @1 /d") && !selects("/d"));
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
            assert_eq!(with_last_name(OsStr::new(old), &name), new);
        }
    }

    #[test]
    fn undelete_parses_absolute_and_relative_times() {
        let args: UndeleteArgs =
            parse_args("-r --as b --version @5 --deleted-after 10m -n /a").unwrap();
        assert!(args.recursive && args.dry_run && !args.replace);
        assert_eq!((args.name, args.path), (Some("b".into()), "/a".into()));
        assert_eq!(args.version, Some(PointInTime::At(5)));
        assert_eq!(args.deleted_after, Some(PointInTime::Ago(600_000)));
    }
}
