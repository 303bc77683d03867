//! Restores deleted or replaced files.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use eggs_client::{Client, ClientError, RunMode, TreeOptions, Versions};
use eggs_proto::shard::{OldVersion, Replace};
use eggs_proto::{InodeId, Refusal};
use serde::Deserialize;

use crate::answer::ApiError;
use crate::jobs::{BackgroundJob, JobJson};
use crate::paths;
use crate::session::DashboardSession;

/// How long to wait for the end of a job before the answer.
const JOB_WAIT: Duration = Duration::from_secs(2);

#[derive(Deserialize)]
pub(crate) struct RestoreRequest {
    path: String,
    /// The inode of the version, as `GET file` lists it. The default is the newest version.
    inode: Option<String>,
}

/// `POST restore`: restores a version under its old name, a directory with its content.
///
/// It replaces a file that has the name now, which becomes an old version. Large trees continue in
/// the background; see [`crate::jobs`].
pub(crate) async fn restore_version(
    session: DashboardSession,
    Json(request): Json<RestoreRequest>,
) -> Result<Json<JobJson>, ApiError> {
    let path = paths::decode(&request.path)?;
    let (client, _permit) = session.acquire_client().await?;
    let versions = client.versions(&path).await?;
    let version = choose_version(&versions, request.inode.as_deref())
        .ok_or(ClientError::Refused(Refusal::NoVersion))?
        .clone();
    let entry = versions.entry;
    let job = session
        .dashboard
        .jobs
        .start_job(format!("Restore {}", paths::show_name(&path)))?;
    let restored = client.undelete(entry.dir, &version, &entry.name, Replace::Files);
    if let Err(error) = restored.await {
        job.count_step(Err(error.to_string()));
        job.mark_ended();
        return Err(error.into());
    }
    job.count_step(Ok(()));
    if version.inode.is_directory() {
        let content = restore_content(client.clone(), version.inode, job.clone());
        let mut content = tokio::spawn(content);
        let _ = tokio::time::timeout(JOB_WAIT, &mut content).await;
    } else {
        job.mark_ended();
    }
    Ok(Json(job.to_json()))
}

fn choose_version<'a>(versions: &'a Versions, inode: Option<&str>) -> Option<&'a OldVersion> {
    let is_wanted = |old: &OldVersion| inode.is_none_or(|inode| old.inode.to_string() == inode);
    let mut newest_first = versions.old.iter().rev();
    newest_first.find(|old| old.owned && !old.collecting && is_wanted(old))
}

async fn restore_content(client: Client, dir: InodeId, job: Arc<BackgroundJob>) {
    let options = TreeOptions {
        deleted_after: None,
        intent: RunMode::Do,
    };
    let report = |one: eggs_client::Undeleted| {
        let path = paths::show_name(&one.path);
        job.count_step(one.outcome.map_err(|error| format!("{path}: {error}")));
    };
    if let Err(error) = client.undelete_tree(dir, options, report).await {
        job.count_step(Err(error.to_string()));
    }
    job.mark_ended();
}
