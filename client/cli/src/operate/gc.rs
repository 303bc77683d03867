//! `gc status|damaged|scrub|pause|resume|throttle|convert`.

use std::path::PathBuf;

use eggs_admin::AdminSession;
use eggs_admin::reports::damage::find_damaged_files;
use eggs_admin::work::{self, WorkControl};
use eggs_proto::settings::PAUSE_MS_MAX;
use eggs_proto::units::parse_span;
use eggs_proto::work::WorkKind;

use super::values::{RateArgument, parse_bandwidth};
use crate::output::{OutputFormat, VerbResult};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum GcVerb {
    /// Show the rate and remaining time of all background work, and count files with lost blocks.
    Status,
    /// List unreadable files and files with reduced redundancy, the worst first.
    Damaged(ListingArgs),
    /// Verify the blocks of a file, a tree or a disk now, and repair the damaged ones. Needs the
    /// cluster secret.
    Scrub {
        /// A file, a directory, or the ID of a disk from `disk list`.
        #[arg(value_name = "PATH|DISK")]
        target: PathBuf,
        #[command(flatten)]
        listing: ListingArgs,
    },
    /// Pause one kind of work. Needs the cluster secret.
    Pause {
        /// `repair`, `balance`, `scrub`, `collect` or `convert`.
        work: WorkKind,
        /// Resume the work automatically after TIME, at most 30d.
        #[arg(long = "for", value_name = "DURATION", default_value = "1h", value_parser = parse_pause)]
        ms: u64,
    },
    /// Resume paused work. Needs the cluster secret.
    Resume {
        /// `repair`, `balance`, `scrub`, `collect` or `convert`.
        work: WorkKind,
    },
    /// Override the bandwidth limit of one kind of work. Needs the cluster secret.
    Throttle {
        /// `repair`, `balance`, `scrub` or `convert`.
        work: WorkKind,
        /// Bytes per second for each collector, such as 50M. `default` restores the limit from the
        /// options of eggsgc.
        #[arg(value_parser = |text: &str| parse_bandwidth(text, "default"))]
        rate: RateArgument,
    },
    /// Re-encode existing files with the erasure scheme and storage class of their current policy.
    /// Needs the cluster secret.
    Convert(ConvertArgs),
}

#[derive(Debug, clap::Args)]
pub(crate) struct ListingArgs {
    /// List at most NUMBER damaged files, and only count the others.
    #[arg(long, value_name = "NUMBER", default_value_t = 10_000)]
    limit: usize,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ConvertArgs {
    /// A file or a directory tree. Without a path, list the running conversions.
    path: Option<PathBuf>,
    /// Only show what would be converted.
    #[arg(short = 'n', long, requires = "path")]
    dry_run: bool,
    /// Cancel the conversion. Files that are already converted keep their new layout.
    #[arg(long, requires = "path", conflicts_with = "dry_run")]
    cancel: bool,
}

impl GcVerb {
    pub(super) async fn run(self, admin: &AdminSession, format: OutputFormat) -> VerbResult {
        let client = &admin.client;
        let send =
            async |kind, change| format.print(&work::control_work(client, kind, change).await?);
        match self {
            Self::Status => format.print(&work::fetch_work_report(client).await?),
            Self::Damaged(listing) => {
                let report = find_damaged_files(admin, listing.limit).await?;
                let status = format.print_with_status(&report, report.verdict().into())?;
                report.failure.map_or(Ok(status), |error| Err(error.into()))
            }
            Self::Scrub { target, listing } => {
                let report = work::scrub_files(admin, &target, listing.limit).await?;
                format.print_with_status(&report, report.verdict().into())
            }
            Self::Pause { work, ms } => send(work, WorkControl::PauseMs(ms)).await,
            Self::Resume { work } => send(work, WorkControl::PauseMs(0)).await,
            Self::Throttle { work, rate } => send(work, WorkControl::BytesPerSecond(rate.0)).await,
            Self::Convert(args) => match &args.path {
                None => format.print(&work::list_conversions(client).await?),
                Some(path) if args.cancel => {
                    format.print(&work::cancel_conversion(client, path).await?)
                }
                Some(path) if !args.dry_run => {
                    format.print(&work::start_conversion(client, path).await?)
                }
                Some(path) => format.print(&work::preview_conversion(admin, path).await?),
            },
        }
    }
}

fn parse_pause(text: &str) -> Result<u64, String> {
    match parse_span(text)? {
        ms @ 1..=PAUSE_MS_MAX => Ok(ms),
        _ => Err("a pause lasts from 1s to 30d".into()),
    }
}
