//! Keeps the settings of a directory from ending by accident (ADR 123).
//!
//! **Invariant:** only an operator removes a directory that has a retention lock or an audit.
//! **Invariant:** a removal with a condition leaves each directory that has a setting.

use eggs_cluster::{ClusterClient, Deadline};
use eggs_proto::cdc::{CdcOperation, RemovalCondition};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    DescribeDirectory, GetDirectorySettings, LookupName, Replace, ShardQuery, ShardReply,
};
use eggs_proto::{
    CallError, CallResult, DEPTH_MAX, DirectorySettings, InodeId, KEPT_SETTINGS, Refusal,
};

use crate::shard_query::ask_shard;

/// All settings of a directory, given those that its shard stores.
///
/// # Errors
/// `Unavailable` until this process has heard from the registry.
pub fn all_settings(
    cluster: &ClusterClient,
    dir: InodeId,
    stored: DirectorySettings,
) -> CallResult<DirectorySettings> {
    let all = cluster.complete_settings(dir, stored);
    all.ok_or_else(|| unavailable_error("the registry has not answered yet"))
}

/// The refusal of a caller that removes a directory with these settings; `None` if it may.
pub fn judge_removal(
    settings: &DirectorySettings,
    caller: PeerRole,
    condition: Option<&RemovalCondition>,
) -> Option<Refusal> {
    match (condition, caller) {
        (Some(_), _) => (!settings.is_empty()).then_some(Refusal::Changed),
        (None, PeerRole::Client) => settings.refusal_for_clients(),
        (None, PeerRole::Server) => None,
    }
}

/// Judges the directory that a transaction would remove or replace, if there is one. The refusal
/// belongs into the log, because the request may repeat one that has begun.
///
/// # Errors
/// `Unavailable` if a shard does not answer in time.
pub async fn check_removal(
    cluster: &ClusterClient,
    caller: PeerRole,
    operation: &CdcOperation,
    deadline: Deadline,
) -> CallResult<Option<Refusal>> {
    let (entry, condition) = match operation {
        CdcOperation::RemoveDirectory { entry, condition } => (entry, condition.as_ref()),
        CdcOperation::Rename {
            target, replace, ..
        } if *replace == Replace::Files => (target, None),
        CdcOperation::Rename { .. }
        | CdcOperation::MakeDirectory { .. }
        | CdcOperation::UndeleteDirectory { .. }
        | CdcOperation::Link { .. }
        | CdcOperation::SetAside { .. } => return Ok(None),
    };
    let ask = async |query| {
        let answer = Box::pin(ask_shard(cluster, &query, deadline)).await;
        answer.map_err(unavailable_error)
    };
    let protects_none = (cluster.fetched_settings())
        .is_some_and(|all| all.retention_locks.0.is_empty() && all.audited.is_empty());
    let mut stored = DirectorySettings::default();
    let dir = match condition {
        Some(&RemovalCondition { dir, .. }) => {
            // Below that level, the client has checked what the shard stores.
            if cluster.map().level.permits(&KEPT_SETTINGS)
                && let Ok(ShardReply::Settings(found)) =
                    ask(ShardQuery::Settings(GetDirectorySettings { dir })).await?
            {
                stored = found;
            }
            dir
        }
        None if protects_none || caller == PeerRole::Server => return Ok(None),
        None => {
            let (dir, name) = (entry.dir, entry.name.clone());
            match ask(ShardQuery::Lookup(LookupName { dir, name })).await? {
                Ok(ShardReply::Dentry(found)) => found.inode,
                Err(Refusal::Locked) => return Ok(Some(Refusal::Locked)),
                Ok(_) | Err(_) => return Ok(None),
            }
        }
    };
    let settings = all_settings(cluster, dir, stored)?;
    Ok(judge_removal(&settings, caller, condition))
}

/// The directories above a directory, which may be removed. The nearest one comes first.
///
/// # Errors
/// `Unavailable` if a shard does not answer in time.
pub async fn find_ancestors(
    cluster: &ClusterClient,
    mut dir: InodeId,
    deadline: Deadline,
) -> CallResult<Vec<InodeId>> {
    let mut ancestors = Vec::new();
    while dir != InodeId::ROOT && ancestors.len() < DEPTH_MAX {
        let answer = ask_shard(
            cluster,
            &ShardQuery::Directory(DescribeDirectory { dir }),
            deadline,
        )
        .await;
        let Ok(ShardReply::Directory(info)) = answer.map_err(unavailable_error)? else {
            break;
        };
        dir = info.parent;
        ancestors.push(dir);
    }
    Ok(ancestors)
}

/// The client may try again.
fn unavailable_error(cause: impl std::fmt::Display) -> CallError {
    CallError::Unavailable(format!("cannot check the settings of a directory: {cause}"))
}
