//! Remembers which data replicas have acknowledged, and verifies it when they start again.

use std::collections::BTreeMap;
use std::path::Path;

use eggs_proto::GroupId;

use super::disk::disk_at;
use crate::StartError;
use crate::storage::codec;
use crate::storage::log::{LogChange, RecoveredLog, WriteJob};

#[derive(Clone, Default)]
pub(super) struct DiskPromises(BTreeMap<GroupId, GroupPromise>);

#[derive(Clone, Default)]
struct GroupPromise {
    vote: Option<Vec<u8>>,
    /// Index and hash of the last record.
    last: Option<(u64, u64)>,
}

/// Truncated and purged records are no longer acknowledged.
pub(crate) fn forget_promises(dir: &Path, jobs: &[WriteJob]) {
    let disk = disk_at(dir);
    let mut inner = disk.lock();
    for job in jobs {
        if matches!(
            job.change,
            LogChange::Truncate { .. } | LogChange::Purge { .. }
        ) {
            inner.promises.0.entry(job.group).or_default().last = None;
        }
    }
}

/// Records what is about to be acknowledged.
pub(crate) fn record_promises(dir: &Path, jobs: &[WriteJob]) {
    let disk = disk_at(dir);
    let mut inner = disk.lock();
    for job in jobs {
        let promise = inner.promises.0.entry(job.group).or_default();
        match &job.change {
            LogChange::Fact { .. } => {}
            LogChange::Vote(vote) => promise.vote = Some(vote.clone()),
            LogChange::Append(records) => {
                promise.last = records.last().map(|r| (r.index, r.hash)).or(promise.last);
            }
            LogChange::Truncate { .. } | LogChange::Purge { .. } => promise.last = None,
        }
    }
}

/// Compares the recovered logs with the acknowledged data.
pub(crate) fn check_promises(
    dir: &Path,
    found: &BTreeMap<GroupId, RecoveredLog>,
) -> Result<(), StartError> {
    let disk = disk_at(dir);
    let inner = disk.lock();
    for (group, promise) in &inner.promises.0 {
        let broken = |what: String| StartError::Group {
            group: *group,
            cause: format!("PROMISE BROKEN: {what}"),
        };
        let found = found.get(group).cloned().unwrap_or_default();
        let vote = found.vote.as_ref().map(codec::encode_vote);
        if let Some(promised) = &promise.vote
            && vote.as_ref() != Some(promised)
        {
            // An unacknowledged vote may have survived the crash, but only a later one.
            let later = codec::decode_vote(promised).ok() < found.vote;
            if !later {
                return Err(broken(format!("a vote: {:?}", found.vote)));
            }
        }
        let last = found.last.map(|id| id.index());
        if let Some((index, hash)) = promise.last {
            let other = last == Some(index) && found.hash != Some(hash);
            if last < Some(index) || other {
                return Err(broken(format!("entry {index}, the log ends with {last:?}")));
            }
        }
    }
    Ok(())
}
