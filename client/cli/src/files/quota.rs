//! The verb `eggscli quota set|show|clear|list`.

use std::ffi::{OsStr, OsString};

use eggs_admin::ErrorContext as _;
use eggs_admin::format::size::parse_count;
use eggs_admin::reports::quota::QuotaReport;
use eggs_admin::reports::rows::TableReport;
use eggs_client::{Client, ClientError, OptionalResult as _, PathContext as _};
use eggs_proto::units::parse_size;
use eggs_proto::{QuotaLimits, QuotaUse};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use crate::context::VerbContext;
use crate::failure::ExitStatus;
use crate::output::VerbResult;

/// Most concurrent requests for totals.
const IN_FLIGHT: usize = 16;

/// Show or change the limits on bytes and files below a directory.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum QuotaVerb {
    /// Set the quota of a directory tree, replacing all its limits. Needs the cluster secret.
    Set(SetQuotaArgs),
    /// Show the quotas that apply to a directory: its own, and those of its ancestors.
    Show {
        /// The directory.
        #[arg(default_value = "/")]
        path: OsString,
    },
    /// Remove the quota of a directory. Needs the cluster secret.
    Clear {
        /// The directory.
        #[arg(required_unless_present = "removed")]
        path: Option<OsString>,
        /// Remove the quotas of all directories that no longer exist.
        #[arg(long, conflicts_with = "path")]
        removed: bool,
    },
    /// List all quotas of the cluster.
    List,
}

#[derive(Debug, clap::Args)]
pub(crate) struct SetQuotaArgs {
    /// The directory.
    path: OsString,
    /// Maximum total size of the files, such as 10T.
    #[arg(long, value_name = "SIZE", value_parser = parse_size, required_unless_present = "files")]
    bytes: Option<u64>,
    /// Include old versions in the size. A removed file then counts until its retention ends.
    #[arg(long, requires = "bytes")]
    count_old: bool,
    /// Maximum number of files, symlinks and directories, such as 1M for a million.
    #[arg(long, value_name = "NUMBER", value_parser = parse_count)]
    files: Option<u64>,
}

pub(super) async fn run(context: &VerbContext, verb: QuotaVerb) -> VerbResult {
    let client = &context.client;
    let is_of_directory = matches!(verb, QuotaVerb::Show { .. });
    let quotas = match verb {
        QuotaVerb::Set(args) => {
            let limits = QuotaLimits {
                bytes_max: args.bytes,
                files_max: args.files,
                counts_old: args.count_old,
            };
            return change_quota(context, &args.path, Some(limits)).await;
        }
        QuotaVerb::Clear { path, .. } => {
            if let Some(path) = path {
                return change_quota(context, &path, None).await;
            }
            clear_removed(client).await.context("clear old quotas")?;
            return Ok(ExitStatus::Fine);
        }
        QuotaVerb::Show { path } => {
            let action = "show the quotas of";
            let dir = context.resolve_directory(&path, action).await?;
            client.quotas(dir.inode).await.with_path(action, path)?
        }
        QuotaVerb::List => list_quotas(client).await.context("list the quotas")?,
    };
    let dirs: Vec<_> = quotas.iter().map(|quota| quota.quota.dir).collect();
    let paths = client.directory_paths(&dirs).await;
    let paths = paths.context("find the directories of the quotas")?;
    // A quota above the root of an identity limits it, too.
    let above = client
        .identity()
        .filter(|_| is_of_directory)
        .map(|_| b"/..".as_slice());
    let path = |quota: &QuotaUse| paths.get(&quota.quota.dir).map(Vec::as_slice).or(above);
    let rows = quotas.iter().map(|one| QuotaReport::new(one, path(one)));
    context.format.print(&TableReport(rows.collect()))
}

async fn change_quota(context: &VerbContext, path: &OsStr, new: Option<QuotaLimits>) -> VerbResult {
    let action = "change the quota of";
    let dir = context.resolve_directory(path, action).await?;
    let changed = context.client.set_quota(dir.inode, new).await;
    changed.with_path(action, path)?;
    Ok(ExitStatus::Fine)
}

/// Removes the quotas of removed directories.
async fn clear_removed(client: &Client) -> Result<(), ClientError> {
    for quota in &client.refresh_map().await?.quotas {
        let info = client.directory_info(quota.dir).await.if_found()?;
        if info.is_none_or(|info| info.removed) {
            client.set_quota(quota.dir, None).await?;
        }
    }
    Ok(())
}

async fn list_quotas(client: &Client) -> Result<Vec<QuotaUse>, ClientError> {
    let quotas = client.refresh_map().await?.quotas.clone();
    let used = stream::iter(quotas).map(async |quota| {
        let totals = client.tree_totals(quota.dir).await.if_found()?;
        Ok(QuotaUse::new(quota, totals.unwrap_or_default()))
    });
    used.buffered(IN_FLIGHT).try_collect().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::parse_args;

    #[test]
    fn set_needs_a_limit_and_parses_suffixes() {
        assert!(parse_args::<SetQuotaArgs>("/d").is_err());
        let args: SetQuotaArgs = parse_args("/d --bytes 10T --files 1M").unwrap();
        assert_eq!((args.bytes, args.files), (Some(10 << 40), Some(1_000_000)));
    }
}
