//! The subcommands of `mirror`, which look after continuous mirrors and buckets.

use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use eggs_admin::format::size::show_size;
use eggs_admin::format::table::TextTable;
use eggs_admin::format::time::{show_log, show_log_ms, show_span};
use eggs_admin::format::{show_name, show_printable};
use eggs_client::{Client, FollowLast};
use eggs_mirror::{BucketKey, MirrorBucket, TransferState};
use eggs_proto::Name;
use eggs_proto::activity::to_label;
use eggs_proto::registry::{
    ListScheduledJobs, ReportScheduledJob, ScheduledJobKind, ScheduledJobStatus,
};
use serde::Serialize;
use serde_json::json;

use super::place::{BucketOptions, MirrorPlace, place_parser};
use super::progress::MirrorProgress;
use crate::context::{CommandSession, VerbContext};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{OutputFormat, VerbResult};

#[derive(Debug, clap::Subcommand)]
pub(super) enum MirrorVerb {
    /// Show the lag of each continuous mirror. Exits with 4 if one is behind.
    Status,
    /// Stop watching a continuous mirror that has ended for good. Its snapshots stay.
    Forget {
        /// The directory, as `status` shows it.
        #[arg(value_parser = place_parser())]
        dir: MirrorPlace,
        /// The target, as `status` shows it.
        #[arg(value_parser = place_parser())]
        target: MirrorPlace,
    },
    /// List the snapshots in a bucket. Needs no cluster.
    List {
        /// s3://BUCKET/PREFIX.
        #[arg(value_parser = place_parser())]
        place: MirrorPlace,
    },
    /// Read all snapshots in a bucket, and check their digests. The next run of the mirror repairs
    /// what it finds. Needs no cluster.
    Verify {
        /// s3://BUCKET/PREFIX.
        #[arg(value_parser = place_parser())]
        place: MirrorPlace,
    },
    /// Delete snapshots in a bucket, and free their space.
    Delete {
        /// s3://BUCKET/PREFIX.
        #[arg(value_parser = place_parser())]
        place: MirrorPlace,
        /// The names of the snapshots.
        #[arg(required = true, value_parser = super::name_parser())]
        names: Vec<Name>,
    },
    /// Delete the snapshots in a bucket that no --keep option keeps. Needs no cluster.
    Prune {
        /// s3://BUCKET/PREFIX.
        #[arg(value_parser = place_parser(), requires = "rules")]
        place: MirrorPlace,
        #[command(flatten)]
        keep: super::KeepArgs,
        /// Delete them. Without this option, the command only lists them.
        #[arg(long)]
        yes: bool,
    },
    /// Write a new key for --key-file. Keep a copy of it outside of the cluster.
    Keygen {
        /// A new file.
        file: PathBuf,
    },
}

/// A text for people, and the same facts for programs.
#[derive(Serialize, derive_more::Display)]
#[serde(transparent)]
#[display("{text}")]
struct MirrorReport {
    facts: serde_json::Value,
    #[serde(skip)]
    text: String,
}

impl MirrorVerb {
    pub(super) async fn run(self, session: &CommandSession, options: &BucketOptions) -> VerbResult {
        let format = session.options.format();
        let (facts, text) = match self {
            Self::Status => return show_mirrors(&session.connect().await?).await,
            Self::List { place } => {
                return list_bucket(&place.open_bucket(options).await?, format).await;
            }
            Self::Verify { place } => {
                return verify_bucket(&place.open_bucket(options).await?, format).await;
            }
            Self::Forget { dir, target } => {
                forget_mirror(&session.connect().await?.client, &dir, &target).await?;
                let text = format!("the cluster no longer watches the mirror of {dir} to {target}");
                (
                    json!({ "path": dir.to_string(), "target": target.to_string() }),
                    text,
                )
            }
            Self::Delete { place, names } => {
                delete_snapshots(&place.open_bucket(options).await?, &names).await?
            }
            Self::Prune { place, keep, yes } => {
                let bucket = place.open_bucket(options).await?;
                let names =
                    Box::pin(bucket.list_expired(keep.to_policy().expect("clap demands a rule")))
                        .await?;
                if yes {
                    delete_snapshots(&bucket, &names).await?
                } else {
                    let (names, shown) = show_names(&names);
                    (
                        json!({ "expired": names }),
                        format!("--yes deletes {shown}"),
                    )
                }
            }
            Self::Keygen { file } => {
                BucketKey::create_file(&file)?;
                let file = file.display().to_string();
                let text =
                    format!("wrote {file}; keep a copy elsewhere, because a restore needs it");
                (json!({ "file": file }), text)
            }
        };
        format.print(&MirrorReport { facts, text })
    }
}

fn show_names(names: &[Name]) -> (Vec<String>, String) {
    let names = Vec::from_iter(names.iter().map(show_name));
    let shown = if names.is_empty() {
        "no snapshot".to_owned()
    } else {
        names.join(", ")
    };
    (names, shown)
}

async fn delete_snapshots(
    bucket: &MirrorBucket,
    names: &[Name],
) -> Result<(serde_json::Value, String), VerbFailure> {
    let (freed, (names, shown)) = (
        Box::pin(bucket.delete_snapshots(names)).await?,
        show_names(names),
    );
    Ok((
        json!({ "deleted": names, "freed_bytes": freed }),
        format!("deleted {shown}, and freed {}", show_size(freed)),
    ))
}

/// Each continuous mirror, after its target.
async fn list_mirrors(client: &Client) -> Result<Vec<(String, ScheduledJobStatus)>, VerbFailure> {
    let jobs = client.call_registry(ListScheduledJobs).await;
    let jobs = jobs.map_err(|error| VerbFailure::remote("list", "the mirrors", &error))?;
    let mirrors = jobs
        .into_iter()
        .filter_map(|status| match &status.job.kind {
            ScheduledJobKind::Mirror { target } => Some((target.clone(), status)),
            ScheduledJobKind::Schedule => None,
        });
    Ok(mirrors.collect())
}

async fn show_mirrors(context: &VerbContext) -> VerbResult {
    let mirrors = list_mirrors(&context.client).await?;
    let (mut table, mut facts) = (
        TextTable::new("DIRECTORY|TARGET|>LAG|>ALLOWED|>LAST REPORT|VERIFIED|STATE"),
        Vec::new(),
    );
    for (target, status) in &mirrors {
        let [lag, allowed, silent] = [status.lag_ms, status.allowed_lag_ms, status.silent_ms]
            .map(|ms| show_span(ms / 1000 * 1000));
        let state = if status.is_late() { "behind" } else { "ok" };
        table.add_row(&[
            &status.path,
            target,
            &lag,
            &allowed,
            &format!("{silent} ago"),
            &status.verified.map_or("never".to_owned(), show_log),
            &state,
        ]);
        facts.push(json!({
            "path": status.path, "target": target, "lag_ms": status.lag_ms, "is_behind": status.is_late(),
            "allowed_lag_ms": status.allowed_lag_ms, "silent_ms": status.silent_ms,
            "verified_ms": status.verified,
        }));
    }
    let (mut text, mut exit) = (table.to_string(), ExitStatus::Fine);
    if mirrors.is_empty() {
        text = "no mirror runs continuously; see --follow and --every".to_owned();
    } else if mirrors.iter().any(|(_, status)| status.is_late()) {
        exit = ExitStatus::Degraded;
        text += "\nA running mirror reports every 10 seconds, and prints its errors. Start a silent one \
                 again,\nor retire it with `eggscli mirror forget DIRECTORY TARGET`.";
    }
    context.format.print_with_status(
        &MirrorReport {
            facts: facts.into(),
            text,
        },
        exit,
    )
}

async fn forget_mirror(
    client: &Client,
    dir: &MirrorPlace,
    target: &MirrorPlace,
) -> Result<(), VerbFailure> {
    let (path, label) = (to_label(&dir.to_string()), to_label(&target.to_string()));
    // The directory may have another name by now, or be gone.
    let tree = match dir {
        MirrorPlace::Directory(path) => client.resolve(path.as_bytes(), FollowLast::Yes).await.ok(),
        MirrorPlace::Remote { .. } | MirrorPlace::Bucket { .. } => None,
    };
    let mut mirrors = list_mirrors(client).await?;
    mirrors.retain(|(found, status)| {
        let is_tree = tree
            .as_ref()
            .is_some_and(|tree| tree.inode == status.job.tree);
        *found == label && (status.path == path || is_tree)
    });
    if mirrors.is_empty() {
        let sentence = format!(
            "the cluster watches no mirror of {dir} to {target}; see `eggscli mirror status`"
        );
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    for (_, ScheduledJobStatus { job, .. }) in mirrors {
        let retired = client
            .call_registry(ReportScheduledJob {
                job,
                progress: None,
            })
            .await;
        retired.map_err(|error| VerbFailure::remote("forget", "the mirror", &error))?;
    }
    Ok(())
}

async fn list_bucket(bucket: &MirrorBucket, format: OutputFormat) -> VerbResult {
    let (mut table, mut facts) = (
        TextTable::new("NAME|CREATED|>FILES|>SIZE|STATE|DIGEST"),
        Vec::new(),
    );
    for snapshot in bucket.list_snapshots().await? {
        let (name, digest) = (
            show_name(&snapshot.name),
            snapshot.digest.map(|it| it.to_string()),
        );
        let (created, size) = (
            show_log(snapshot.lineage.identity.date),
            show_size(snapshot.bytes),
        );
        table.add_row(&[
            &name,
            &created,
            &snapshot.files,
            &size,
            &json!(snapshot.condition).as_str().unwrap_or_default(),
            &digest.as_deref().unwrap_or("-"),
        ]);
        facts.push(json!({
            "name": name, "created": show_log_ms(snapshot.lineage.identity.date), "files": snapshot.files,
            "bytes": snapshot.bytes, "digest": digest,
            "state": snapshot.condition,
        }));
    }
    format.print(&MirrorReport {
        facts: facts.into(),
        text: table.to_string(),
    })
}

async fn verify_bucket(bucket: &MirrorBucket, format: OutputFormat) -> VerbResult {
    let transfer = TransferState::new(None);
    let work = Box::pin(bucket.verify_snapshots(&transfer));
    let (checks, unnoted) = MirrorProgress::new(&transfer).show_during(work).await?;
    let (mut table, mut facts) = (TextTable::new("NAME|RESULT"), Vec::new());
    let mut details = String::new();
    for check in &checks {
        let report = super::MissingReport::new(&check.name, &check.missing);
        let result = match (report.count, check.is_degraded) {
            (0, false) => "intact",
            (0, true) => "degraded",
            _ => "damaged",
        };
        table.add_row(&[&report.name, &result]);
        if report.count > 0 {
            details += &format!("\n{report}");
        }
        facts.push(json!({ "name": report.name, "result": result, "count": report.count, "missing": report.missing }));
    }
    let (mut text, mut exit) = (table.to_string() + &details, ExitStatus::Fine);
    if checks.iter().any(|check| !check.is_intact()) {
        exit = if details.is_empty() {
            ExitStatus::Degraded
        } else {
            ExitStatus::Failed
        };
        text += "\nRun the mirror again: it repairs what the source or the bucket still has.";
    }
    if let Some(error) = unnoted {
        eprintln!(
            "eggscli: the mirror will not learn of this result: {}",
            show_printable(error.to_string())
        );
    }
    format.print_with_status(
        &MirrorReport {
            facts: facts.into(),
            text,
        },
        exit,
    )
}
