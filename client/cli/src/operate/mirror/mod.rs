//! `mirror`: copies snapshots to another cluster or to a bucket, and back.

mod place;
mod progress;
mod upkeep;

use std::cell::RefCell;
use std::fmt::{self, Display};
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{OsStringValueParser, TypedValueParser};
use eggs_admin::format::size::show_size;
use eggs_admin::format::{show_name, show_printable};
use eggs_mirror::{
    FollowOptions, ForeignTarget, KeepPolicy, Mirror, MirrorError, MirrorEvent, MirrorOptions,
    MissingEntries, TransferState,
};
use eggs_proto::Name;
use eggs_proto::snapshot::{KeptPeriods, SCHEDULE_MS_MIN};
use eggs_proto::units::{parse_size, parse_span};
use serde::Serialize;

use super::values::{RateArgument, parse_bandwidth};
use crate::context::{CommandSession, advise_identities, parse_relative};
use crate::failure::{ExitStatus, VerbFailure};
use crate::kept_periods::{PeriodArgs, count_parser};
use crate::output::{OutputFormat, VerbOutput, VerbResult};
use place::{BucketOptions, MirrorPlace};
use progress::MirrorProgress;

/// The lag that a continuous mirror may have beyond two of its periods.
const LAG_MARGIN: Duration = Duration::from_secs(3600);

#[derive(Debug, clap::Args)]
#[command(
    subcommand_negates_reqs = true,
    override_usage = "eggscli mirror [OPTIONS] <SOURCE> <TARGET>\n       eggscli mirror [OPTIONS] <COMMAND>"
)]
pub(crate) struct MirrorArgs {
    #[command(subcommand)]
    verb: Option<upkeep::MirrorVerb>,
    /// A directory with snapshots, or s3://BUCKET/PREFIX to restore.
    #[arg(required = true, value_parser = place::place_parser())]
    source: Option<MirrorPlace>,
    /// eggsfs://HOST:PORT/DIR with the address of another cluster's registry, s3://BUCKET/PREFIX,
    /// or a directory of this cluster. At first it must be new or empty.
    #[arg(required = true, value_parser = place::place_parser())]
    target: Option<MirrorPlace>,
    /// Send only the snapshot with this name or digest. May be repeated.
    #[arg(long, value_name = "NAME", value_parser = name_parser(), conflicts_with_all = ["follow", "every", "rules", "latest"])]
    snapshot: Vec<Name>,
    /// Send only the newest snapshot.
    #[arg(long)]
    latest: bool,
    /// Keep running, and send each new snapshot.
    #[arg(long, group = "continuous")]
    follow: bool,
    /// Like --follow, and also take a snapshot this often, such as 15m. The source keeps only the
    /// last of these.
    #[arg(long, value_name = "DURATION", value_parser = parse_period, group = "continuous")]
    every: Option<Duration>,
    /// Report MIRROR_BEHIND if the target is further behind [default: 1h and twice --every].
    #[arg(long, value_name = "DURATION", value_parser = parse_period, requires = "continuous")]
    max_lag: Option<Duration>,
    /// Restore only this file or directory, to the same relative path in TARGET. It comes from the
    /// newest snapshot, or from --snapshot. Nothing is removed, and no snapshot is made.
    #[arg(long, value_name = "PATH", conflicts_with_all = ["continuous", "rules", "adopt"])]
    path: Option<std::ffi::OsString>,
    #[command(flatten)]
    keep: KeepArgs,
    /// Send at most so many bytes per second, such as 50M.
    #[arg(long, value_name = "RATE", default_value = "unlimited", value_parser = |text: &str| parse_bandwidth(text, "unlimited"))]
    bandwidth: RateArgument,
    /// Give up after failing for so long without progress. A continuous mirror never gives up.
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = parse_span, conflicts_with = "continuous")]
    retry_for: u64,
    /// Go on although the target has snapshots or changes that the source does not know. These
    /// snapshots stay, and a new one saves the changes.
    #[arg(long)]
    adopt: bool,
    /// File with the client secret of the other cluster, or with its cluster secret for --keep
    /// [default: eggsfs/<host>_<port>.secret in ~/.config].
    #[arg(long, value_name = "FILE")]
    target_secret_file: Option<PathBuf>,
    /// A cluster receives large files in parts of this size, at which a transfer can resume. 0
    /// disables parts.
    #[arg(long, value_name = "SIZE", default_value = "1000M", value_parser = parse_size)]
    part_size: u64,
    #[command(flatten)]
    bucket: BucketOptions,
}

/// Without any rule, all snapshots stay.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("rules").multiple(true))]
struct KeepArgs {
    /// Keep the newest COUNT snapshots at the target. Those that no --keep option keeps are
    /// deleted.
    #[arg(long, value_name = "COUNT", group = "rules", value_parser = count_parser())]
    keep: Option<u16>,
    #[command(flatten)]
    periods: PeriodArgs,
    /// Snapshots that have arrived within this time stay, and displace no older one.
    #[arg(long, value_name = "DURATION", default_value = "3d", value_parser = parse_span, requires = "rules")]
    min_age: u64,
}

impl KeepArgs {
    fn to_policy(&self) -> Option<KeepPolicy> {
        let periods = self.periods.to_periods();
        (self.keep.is_some() || periods != KeptPeriods::default()).then_some(KeepPolicy {
            last: self.keep.map_or(0, usize::from),
            periods,
            min_age_ms: self.min_age,
        })
    }
}

fn name_parser() -> impl TypedValueParser<Value = Name> {
    OsStringValueParser::new().try_map(|text| Name::new(text.as_bytes()))
}

fn parse_period(text: &str) -> Result<Duration, String> {
    match parse_span(text)? {
        ms @ SCHEDULE_MS_MIN.. => Ok(Duration::from_millis(ms)),
        _ => Err("expected at least 1s".to_owned()),
    }
}

impl From<MirrorError> for VerbFailure {
    fn from(error: MirrorError) -> Self {
        if let MirrorError::Cluster {
            side,
            action,
            source,
        } = &error
        {
            return Self::remote(&show_printable(action), format!("at the {side}"), source);
        }
        let is_usage = matches!(error, MirrorError::Unsupported(_));
        let exit = if is_usage {
            ExitStatus::Usage
        } else {
            ExitStatus::Failed
        };
        Self::new(exit, show_printable(error.to_string()))
    }
}

#[derive(Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
enum TargetChange {
    Sent {
        name: String,
        digest: String,
        files: u64,
        bytes: u64,
    },
    Deleted {
        name: String,
    },
    Repaired {
        name: String,
    },
    Saved {
        name: String,
    },
    Missing(MissingReport),
    NotDeleted {
        error: String,
    },
    Restored {
        path: String,
        files: u64,
        bytes: u64,
    },
    Returned {
        name: String,
    },
}

impl Display for TargetChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sent {
                name,
                digest,
                files,
                bytes,
            } => {
                write!(
                    f,
                    "sent {name}: {files} files, {}, digest {digest}",
                    show_size(*bytes)
                )
            }
            Self::Repaired { name } => write!(f, "repaired {name} at the target"),
            Self::Saved { name } => {
                write!(f, "saved the changes at the target in the snapshot {name}")
            }
            Self::Returned { name } => write!(
                f,
                "the directory is at its newest snapshot, {name}; `eggscli snapshot restore` chooses another"
            ),
            Self::Missing(report) => report.fmt(f),
            Self::NotDeleted { error } => write!(f, "kept old snapshots: {error}"),
            Self::Restored { path, files, bytes } => {
                write!(f, "restored {path}: {files} files, {}", show_size(*bytes))
            }
            Self::Deleted { name } => write!(f, "deleted {name} at the target"),
        }
    }
}

/// What one snapshot lacks.
#[derive(Serialize)]
struct MissingReport {
    name: String,
    count: u64,
    missing: Vec<MissingPath>,
}

#[derive(Serialize)]
struct MissingPath {
    path: String,
    reason: String,
}

impl MissingReport {
    fn new(snapshot: &Name, all: &MissingEntries) -> Self {
        let mut listed = all.listed.clone();
        listed.sort();
        Self {
            name: show_name(snapshot),
            count: all.count,
            missing: listed
                .into_iter()
                .map(|(path, reason)| MissingPath { path, reason })
                .collect(),
        }
    }
}

impl Display for MissingReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entries missing from {}: {}", self.name, self.count)?;
        self.missing.iter().try_for_each(|it| {
            write!(
                f,
                "\n  {}: {}",
                show_printable(&it.path),
                show_printable(&it.reason)
            )
        })
    }
}

impl MirrorArgs {
    /// Only an operator deletes the copies in a cluster.
    pub(super) fn prunes_own_cluster(&self) -> bool {
        self.keep.to_policy().is_some() && matches!(self.target, Some(MirrorPlace::Directory(_)))
    }

    pub(super) async fn run(mut self, session: &CommandSession) -> VerbResult {
        let (source, target) = match (self.verb.take(), self.source.take(), self.target.take()) {
            (Some(verb), None, None) => return Box::pin(verb.run(session, &self.bucket)).await,
            (None, Some(source), Some(target)) => (source, target),
            _ => {
                return Err(VerbFailure::usage(
                    "write a directory with the name of a subcommand as a path, such as /list",
                ));
            }
        };
        self.check_places(&source, &target)?;
        let (format, follow) = (session.options.format(), self.follow_options());
        let transfer = TransferState::new(self.bandwidth.0);
        let (progress, changes) = (MirrorProgress::new(&transfer), RefCell::new(Vec::new()));
        let on_event = |event: MirrorEvent<'_>| {
            progress.suspend(|| {
                let Some(change) = describe_event(event) else {
                    return;
                };
                if follow.is_some() || format == OutputFormat::Text {
                    // A closed output does not stop the transfer.
                    let mut output = VerbOutput::new();
                    let printed = output.print_record(format, change.to_string(), &change);
                    printed.and_then(|()| output.finish()).ok();
                }
                if follow.is_none() {
                    changes.borrow_mut().push(change);
                }
            });
        };
        let secret = self.target_secret_file.as_deref();
        let mirror = Mirror {
            source: source.open_source(session, &self.bucket).await?,
            target: target
                .open_target(session, &self.bucket, secret, self.part_size)
                .await?,
            options: self.mirror_options(),
            transfer: &transfer,
            on_event: &on_event,
        };
        if let Some(options) = follow {
            match progress
                .show_during(Box::pin(mirror.run_continuously(options)))
                .await? {}
        }
        if let Some(path) = self.path.as_deref().map(parse_relative).transpose()? {
            progress
                .show_during(Box::pin(mirror.restore_path(&path)))
                .await?;
            let restored = TargetChange::Restored {
                path: show_printable(path.as_os_str().as_bytes()),
                files: transfer.sent_files(),
                bytes: transfer.sent_bytes(),
            };
            format.print_step(&restored);
            changes.borrow_mut().push(restored);
        } else {
            progress.show_during(Box::pin(mirror.run_once())).await?;
            if source.is_bucket() {
                advise_identities(&target.to_string());
            }
        }
        let changes = changes.take();
        if changes.is_empty() {
            format.print_step(&"the target is up to date");
        }
        let printed = format.print_if_json(&changes);
        let sentence = if changes
            .iter()
            .any(|it| matches!(it, TargetChange::Missing(_)))
        {
            "the target lacks the listed entries; see \"When files are missing\" in docs/operate/mirror.md"
        } else if changes
            .iter()
            .any(|it| matches!(it, TargetChange::NotDeleted { .. }))
        {
            "old snapshots stay; --keep needs the cluster secret of the target, or a key that can delete"
        } else {
            return printed;
        };
        Err(VerbFailure::new(ExitStatus::Partly, sentence))
    }

    /// Refuses options that would have no effect. A key must never be ignored.
    fn check_places(&self, source: &MirrorPlace, target: &MirrorPlace) -> Result<(), VerbFailure> {
        let problem = if source.is_bucket() && target.is_bucket() {
            "one of the two must be a directory; an S3 client copies a bucket to another"
        } else if !source.is_bucket() && !target.is_bucket() && self.bucket.is_given() {
            "--key-file and --endpoint are for buckets; the traffic of clusters is always encrypted"
        } else if self.target_secret_file.is_some() && !matches!(target, MirrorPlace::Remote { .. })
        {
            "--target-secret-file is for a target such as eggsfs://HOST:PORT/DIR"
        } else {
            return Ok(());
        };
        Err(VerbFailure::usage(problem))
    }

    fn mirror_options(&self) -> MirrorOptions {
        MirrorOptions {
            chosen: self.snapshot.clone(),
            is_latest_only: self.latest,
            keep: self.keep.to_policy(),
            foreign: if self.adopt {
                ForeignTarget::Adopt
            } else {
                ForeignTarget::Refuse
            },
            patience: Duration::from_millis(self.retry_for),
        }
    }

    fn follow_options(&self) -> Option<FollowOptions> {
        let usual_lag = self.every.unwrap_or_default() * 2 + LAG_MARGIN;
        (self.follow || self.every.is_some()).then(|| FollowOptions {
            every: self.every,
            allowed_lag: self.max_lag.unwrap_or(usual_lag),
        })
    }
}

/// Returns the change of the target. Prints a failure to standard error.
fn describe_event(event: MirrorEvent<'_>) -> Option<TargetChange> {
    match event {
        MirrorEvent::Sent(sent) => Some(TargetChange::Sent {
            name: show_name(&sent.name),
            digest: sent.digest.to_string(),
            files: sent.files,
            bytes: sent.bytes,
        }),
        MirrorEvent::Deleted(name) => Some(TargetChange::Deleted {
            name: show_name(name),
        }),
        MirrorEvent::Repaired(name) => Some(TargetChange::Repaired {
            name: show_name(name),
        }),
        MirrorEvent::Returned(name) => Some(TargetChange::Returned {
            name: show_name(name),
        }),
        MirrorEvent::Saved(name) => Some(TargetChange::Saved {
            name: show_name(name),
        }),
        MirrorEvent::Missing(name, missing) => {
            Some(TargetChange::Missing(MissingReport::new(name, missing)))
        }
        MirrorEvent::NotDeleted(error) => Some(TargetChange::NotDeleted {
            error: show_printable(error.to_string()),
        }),
        MirrorEvent::Retrying(error) => {
            eprintln!(
                "eggscli: trying again: {}",
                show_printable(error.to_string())
            );
            None
        }
    }
}
