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
use eggs_admin::format::size::{parse_size, show_size};
use eggs_admin::format::time::parse_span;
use eggs_admin::format::{show_name, show_printable};
use eggs_mirror::{
    FollowOptions, ForeignTarget, Mirror, MirrorError, MirrorEvent, MirrorOptions, TransferState,
};
use eggs_proto::Name;
use eggs_proto::snapshot::{SCHEDULE_MS_MIN, SNAPSHOTS_MAX};
use serde::Serialize;

use super::values::{RateArgument, parse_bandwidth};
use crate::context::CommandSession;
use crate::failure::{ExitStatus, VerbFailure};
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
    #[arg(long, value_name = "NAME", value_parser = name_parser(), conflicts_with_all = ["follow", "every", "keep", "latest"])]
    snapshot: Vec<Name>,
    /// Send only the newest snapshot.
    #[arg(long)]
    latest: bool,
    /// Keep running, and send each new snapshot.
    #[arg(long, group = "continuous")]
    follow: bool,
    /// Like --follow, and also take a snapshot this often, such as 15m. The source keeps only the
    /// last of these.
    #[arg(long, value_name = "TIME", value_parser = parse_period, group = "continuous")]
    every: Option<Duration>,
    /// Report MIRROR_BEHIND if the target is further behind [default: 1h and twice --every].
    #[arg(long, value_name = "TIME", value_parser = parse_period, requires = "continuous")]
    max_lag: Option<Duration>,
    /// Delete the oldest snapshots at the target beyond this number [default: delete none].
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..SNAPSHOTS_MAX as i64))]
    keep: Option<u16>,
    /// Send at most so many bytes per second, such as 50M.
    #[arg(long, value_name = "RATE", default_value = "unlimited", value_parser = |text: &str| parse_bandwidth(text, "unlimited"))]
    bandwidth: RateArgument,
    /// Give up after failing for so long without progress. A continuous mirror never gives up.
    #[arg(long, value_name = "TIME", default_value = "2m", value_parser = parse_span, conflicts_with = "continuous")]
    retry_for: u64,
    /// Accept a target that is the mirror of another directory, as after a restore.
    #[arg(long)]
    adopt: bool,
    /// File with the client secret of the other cluster [default: eggsfs/<host>_<port>.secret in
    /// ~/.config].
    #[arg(long, value_name = "FILE")]
    target_secret_file: Option<PathBuf>,
    /// A cluster receives large files in parts of this size, at which a transfer can resume. 0
    /// disables parts.
    #[arg(long, value_name = "SIZE", default_value = "1000M", value_parser = parse_size)]
    part_size: u64,
    #[command(flatten)]
    bucket: BucketOptions,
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

/// A change of the target.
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
            Self::Deleted { name } => write!(f, "deleted {name} at the target"),
        }
    }
}

impl MirrorArgs {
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
        progress.show_during(Box::pin(mirror.run_once())).await?;
        let changes = changes.take();
        if changes.is_empty() {
            format.print_step(&"the target is up to date");
        }
        format.print_if_json(&changes)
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
            newest: self.latest.then_some(1),
            keep: self.keep.map(usize::from),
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
        MirrorEvent::Retrying(error) => {
            eprintln!(
                "eggscli: trying again: {}",
                show_printable(error.to_string())
            );
            None
        }
    }
}
