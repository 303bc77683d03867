//! The survey at the end of a run: reads every file that has a name, and then asks for the health.

use std::time::Duration;

use anyhow::{Context, Result};
use eggs_client::{Client, ClientError};
use eggs_proto::{InodeId, InodeKind, Refusal};
use futures::stream::{self, StreamExt as _};
use tokio::time::{Instant, sleep};

use crate::history::FileSurvey;
use crate::wait::is_starved;

/// Files that are read at the same time.
const FILES_PARALLEL: usize = 8;
/// Size of a read.
const PIECE_BYTES: usize = 4 << 20;
/// The cluster has so long after a failed read to report it, with room for a loaded machine.
const NOTICED: Duration = Duration::from_secs(60);

pub(super) async fn survey(client: &Client) -> Result<FileSurvey> {
    let (mut files, mut walk) = (Vec::new(), client.walk_tree(InodeId::ROOT));
    while let Some(found) = with_attempts(async || walk.next().await)
        .await
        .context("list all files")?
    {
        let dentry = found.entry.dentry;
        let is_inline = dentry.attributes.is_some_and(|it| it.physical_bytes == 0);
        if dentry.inode.kind() == InodeKind::File && !is_inline {
            files.push((found.path, dentry.inode));
        }
    }
    let reads = stream::iter(files).map(|(path, file)| async move {
        let read = with_attempts(async || read_whole(client, file).await).await;
        let error = read.err().filter(|error| !error.is_not_found())?;
        Some(format!("/{}: {error}", String::from_utf8_lossy(&path)))
    });
    let results: Vec<_> = reads.buffered(FILES_PARALLEL).collect().await;
    let mut survey = FileSurvey {
        unreadable: results.into_iter().flatten().collect(),
        findings: Vec::new(),
    };
    let begin = Instant::now();
    loop {
        let health = with_attempts(async || client.health().await).await?;
        survey.findings = Vec::from_iter(health.findings.into_iter().map(|found| found.code));
        if !survey.has_silent_loss() || begin.elapsed() > NOTICED {
            return Ok(survey);
        }
        sleep(Duration::from_millis(200)).await;
    }
}

async fn read_whole(client: &Client, file: InodeId) -> Result<(), ClientError> {
    let reader = client.open(file).await?;
    for offset in (0..reader.size()).step_by(PIECE_BYTES) {
        reader.read_at(offset, PIECE_BYTES).await?;
    }
    Ok(())
}

/// Repeats a call once if a starved machine has outlasted its wait. Missing blocks are a verdict.
async fn with_attempts<T>(
    mut work: impl AsyncFnMut() -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    match work().await {
        Err(
            error @ (ClientError::Deadline { .. }
            | ClientError::Unreachable { .. }
            | ClientError::Refused(Refusal::Locked)),
        ) if is_starved() => {
            eprintln!("retried: a call after the faults, on a starved machine: {error}");
            work().await
        }
        decided => decided,
    }
}
