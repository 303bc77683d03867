//! `quota set|show|clear|list`: shows and changes quotas.

use std::collections::BTreeMap;
use std::ffi::OsStr;

use eggs_client::ClientError;
use eggs_proto::{InodeId, QuotaCharge, QuotaLimits, QuotaUse};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde_json::{Value, json};

use super::args::QuotaVerb;
use crate::context::{VerbContext, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::size::show_size;
use crate::format::table::{ColumnAlign, lines};
use crate::output::{OutputFormat, VerbOutput};

/// Requests at the same time.
const IN_FLIGHT: usize = 16;

pub(crate) async fn run(context: &VerbContext, verb: QuotaVerb) -> Result<ExitStatus, VerbFailure> {
    match verb {
        QuotaVerb::Set {
            path,
            bytes,
            files,
            count_old,
            ..
        } => {
            let limits = QuotaLimits {
                bytes_max: bytes,
                files_max: files,
                counts_old: count_old,
            };
            change(context, &path, Some(limits)).await?;
        }
        QuotaVerb::Clear {
            path: Some(path), ..
        } => change(context, &path, None).await?,
        QuotaVerb::Clear { path: None, .. } => {
            let cleared = clear_removed(context).await;
            cleared.map_err(|error| VerbFailure::remote("clear", "old quotas", &error))?;
        }
        QuotaVerb::Show { path } => {
            let doing = "show the quotas of";
            let dir = context.directory(&path, doing).await?;
            let quotas = context.client.quotas(dir.inode).await;
            print(context, quotas)
                .await
                .map_err(|error| error.told(doing, &show(&path)))?;
        }
        QuotaVerb::List => {
            let quotas = all(context).await;
            print(context, quotas)
                .await
                .map_err(|error| error.told("list", "the quotas"))?;
        }
    }
    Ok(ExitStatus::Fine)
}

async fn change(
    context: &VerbContext,
    path: &OsStr,
    limits: Option<QuotaLimits>,
) -> Result<(), VerbFailure> {
    let doing = "change the quota of";
    let dir = context.directory(path, doing).await?;
    let changed = context.client.set_quota(dir.inode, limits).await;
    changed.map_err(|error| VerbFailure::remote(doing, show(path), &error))
}

/// Removes the quotas of removed directories.
async fn clear_removed(context: &VerbContext) -> Result<(), ClientError> {
    let client = &context.client;
    for quota in &client.refresh_map().await?.quotas {
        let removed = match client.directory(quota.dir).await {
            Err(error) if error.is_not_found() => true,
            found => found?.removed,
        };
        if removed {
            client.set_quota(quota.dir, None).await?;
        }
    }
    Ok(())
}

/// All quotas of the cluster, with their use.
async fn all(context: &VerbContext) -> Result<Vec<QuotaUse>, ClientError> {
    let map = context.client.refresh_map().await?;
    let used = stream::iter(map.quotas.clone()).map(|quota| async move {
        let totals = match context.client.tree(quota.dir).await {
            Err(error) if error.is_not_found() => Default::default(), // it was removed
            totals => totals?,
        };
        Ok(QuotaUse::new(quota, totals))
    });
    used.buffered(IN_FLIGHT).try_collect().await
}

/// Why quotas were not printed.
enum PrintFailure {
    Client(ClientError),
    Output(VerbFailure),
}

impl PrintFailure {
    fn told(self, doing: &str, what: &str) -> VerbFailure {
        match self {
            Self::Client(error) => VerbFailure::remote(doing, what, &error),
            Self::Output(failure) => failure,
        }
    }
}

async fn print(
    context: &VerbContext,
    quotas: Result<Vec<QuotaUse>, ClientError>,
) -> Result<(), PrintFailure> {
    let quotas = quotas.map_err(PrintFailure::Client)?;
    let dirs: Vec<InodeId> = quotas.iter().map(|quota| quota.quota.dir).collect();
    let paths = context.client.directory_paths(&dirs).await;
    let paths = paths.map_err(PrintFailure::Client)?;
    let mut output = VerbOutput::new();
    let printed = match context.format {
        OutputFormat::Json => {
            let all = quotas.iter().map(|quota| as_json(quota, &paths));
            output.json(&all.collect())
        }
        OutputFormat::Text => output.lines(&as_lines(&quotas, &paths)),
    };
    printed
        .and_then(|()| output.finish())
        .map_err(PrintFailure::Output)
}

type DirectoryPaths = BTreeMap<InodeId, Vec<u8>>;

/// The path of a directory; `None` if it was removed.
fn path_of(dir: InodeId, paths: &DirectoryPaths) -> Option<String> {
    let path = paths.get(&dir)?;
    Some(String::from_utf8_lossy(path).into_owned())
}

fn as_json(quota: &QuotaUse, paths: &DirectoryPaths) -> Value {
    let used = QuotaCharge::from(quota.used);
    let QuotaLimits {
        bytes_max,
        files_max,
        counts_old,
    } = quota.quota.limits;
    json!({
        "path": path_of(quota.quota.dir, paths),
        "inode": quota.quota.dir.to_string(),
        "bytes": narrow(used.bytes),
        "bytes_max": bytes_max,
        "files": used.files,
        "files_max": files_max,
        "counts_old": counts_old,
    })
}

fn narrow(bytes: u128) -> u64 {
    u64::try_from(bytes).unwrap_or(u64::MAX)
}

fn as_lines(quotas: &[QuotaUse], paths: &DirectoryPaths) -> Vec<String> {
    if quotas.is_empty() {
        return vec!["no quota".into()];
    }
    let heading = [
        "DIRECTORY",
        "BYTES",
        "LIMIT",
        "USED",
        "FILES",
        "LIMIT",
        "USED",
    ];
    let row = |quota: &QuotaUse| {
        let used = QuotaCharge::from(quota.used);
        let limits = quota.quota.limits;
        let limit = |limit: Option<u64>, text: fn(u64) -> String| limit.map_or("-".into(), text);
        let path = path_of(quota.quota.dir, paths);
        let mut path = path.unwrap_or_else(|| format!("{} (removed)", quota.quota.dir));
        if limits.counts_old {
            path += " (with old versions)";
        }
        vec![
            path,
            show_size(narrow(used.bytes)),
            limit(limits.bytes_max, show_size),
            percent(used.bytes, limits.bytes_max),
            used.files.to_string(),
            limit(limits.files_max, |files| files.to_string()),
            percent(used.files.into(), limits.files_max),
        ]
    };
    let heading = heading.map(String::from).to_vec();
    let rows: Vec<Vec<String>> = std::iter::once(heading)
        .chain(quotas.iter().map(row))
        .collect();
    let (left, right) = (ColumnAlign::Left, ColumnAlign::Right);
    lines(&[left, right, right, right, right, right, right], &rows)
}

fn percent(used: u128, limit: Option<u64>) -> String {
    match limit {
        None => "-".into(),
        Some(limit) => {
            let percent = used.saturating_mul(100) / u128::from(limit.max(1));
            format!("{percent}%")
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::Quota;
    use eggs_proto::tree::TreeSums;

    use super::*;

    #[test]
    fn use_and_limits_are_side_by_side() {
        let quota = |bytes_max, files_max| QuotaUse {
            quota: Quota {
                dir: InodeId::ROOT,
                limits: QuotaLimits {
                    bytes_max,
                    files_max,
                    counts_old: false,
                },
            },
            used: TreeSums {
                files: 8,
                directories: 1,
                bytes: 512,
                physical_bytes: 4096,
            },
        };
        let paths = BTreeMap::from([(InodeId::ROOT, b"/a".to_vec())]);
        let shown = as_lines(&[quota(Some(1024), None), quota(None, Some(10))], &paths);
        assert_eq!(
            shown,
            [
                "DIRECTORY  BYTES  LIMIT  USED  FILES  LIMIT  USED",
                "/a          512B     1K   50%      9      -     -",
                "/a          512B      -     -      9     10   90%",
            ]
        );
        let removed = as_lines(&[quota(Some(0), None)], &BTreeMap::new());
        assert!(removed[1].contains("(removed)") && removed[1].contains("51200%"));
        let json = as_json(&quota(Some(1024), None), &paths);
        assert_eq!(
            (&json["path"], &json["bytes_max"]),
            (&json!("/a"), &json!(1024))
        );
        assert_eq!(json["files_max"], Value::Null);
    }
}
