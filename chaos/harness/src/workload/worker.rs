//! A worker: a client with its own random numbers, which records all its operations.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use eggs_client::{Client, ClientError, RenameEntry};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::Replace;
use eggs_proto::{AttributeChange, InodeId, Name, NewAttributes, Refusal};

use crate::Random;
use crate::history::{CallAnswer, ClientOperation, HistoryRecorder, RefusalKind};

/// Longest time for a final read, with repetitions.
const LAST_READ: Duration = Duration::from_secs(60);

pub struct WorkloadWorker {
    pub number: u64,
    /// The client. No other worker uses it.
    pub client: Client,
    pub recorder: Arc<HistoryRecorder>,
    /// Decides what the worker does.
    pub random: Random,
}

/// Builds a name. All names of the workloads are valid.
pub(super) fn name(text: String) -> Name {
    Name::new(text).expect("short and without a slash")
}

const fn attributes(mode: u32) -> NewAttributes {
    NewAttributes::new(mode, 0, 0)
}

impl WorkloadWorker {
    /// Runs an operation, and records the result.
    pub(super) async fn ask(
        &self,
        operation: ClientOperation,
        work: impl Future<Output = Result<CallAnswer, ClientError>>,
    ) -> CallAnswer {
        let reads = operation.only_reads();
        let ticket = self.recorder.call(self.number, operation);
        let answer = match work.await {
            Ok(answer) => answer,
            Err(error) => failed(&error, reads),
        };
        self.recorder.answer(ticket, answer.clone());
        answer
    }

    /// Runs a final read, and repeats it until it succeeds. A lasting failure is a violation,
    /// because there are no faults any more.
    pub(super) async fn ask_at_last<F>(&self, operation: ClientOperation, work: impl Fn() -> F)
    where
        F: Future<Output = Result<CallAnswer, ClientError>>,
    {
        let begin = Instant::now();
        let ticket = self.recorder.call(self.number, operation);
        let answer = loop {
            match work().await {
                Ok(answer) => break answer,
                Err(error) if begin.elapsed() > LAST_READ => {
                    let why =
                        format!("not answered {LAST_READ:?} after everything was healed: {error}");
                    break CallAnswer::Wrong { why };
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        };
        self.recorder.answer(ticket, answer);
    }

    /// Makes a directory before the load begins.
    pub(super) async fn make_directory(&self, dir: InodeId, text: String) -> Result<InodeId> {
        let made = self.mkdir(dir, text.clone());
        made.await
            .with_context(|| format!("make the directory {text}"))
    }

    pub(super) async fn mkdir(&self, dir: InodeId, text: String) -> Result<InodeId, ClientError> {
        let name = name(text);
        let made = self.client.make_directory(dir, &name, attributes(0o755));
        made.await
    }

    pub(super) async fn write(
        &self,
        dir: InodeId,
        text: String,
        content: &[u8],
        replace: Replace,
    ) -> Result<(), ClientError> {
        let mut writer = self.client.create(dir, attributes(0o644), &text);
        writer.write(content).await?;
        let name = name(text);
        let linked = writer.publish_as(&name, replace, AttributeChange::default());
        linked.await.map(drop)
    }

    pub(super) async fn rename(
        &self,
        source: (InodeId, String),
        target: (InodeId, String),
        replace: Replace,
    ) -> Result<(), ClientError> {
        let entry = |(dir, text)| EntryName::new(dir, name(text));
        let entry = RenameEntry {
            source: entry(source),
            target: entry(target),
        };
        self.client.rename(entry, replace).await
    }

    pub(super) async fn exists(&self, dir: InodeId, text: String) -> Result<bool, ClientError> {
        match self.client.lookup(dir, &name(text)).await {
            Ok(_) => Ok(true),
            Err(error) if error.is_not_found() => Ok(false),
            Err(error) => Err(error),
        }
    }

    pub(super) async fn names(&self, dir: InodeId) -> Result<Vec<(Vec<u8>, InodeId)>, ClientError> {
        /// Small pages, so that changes interrupt listings.
        const PAGE: u32 = 32;
        let (mut names, mut after) = (Vec::new(), None);
        loop {
            let page = self.client.list(dir, after, PAGE).await?;
            after = page.cursor();
            let found = page.entries.into_iter();
            names.extend(found.map(|e| (e.name.as_bytes().to_vec(), e.dentry.inode)));
            if !page.more || after.is_none() {
                return Ok(names);
            }
        }
    }

    /// The numbers in names with this prefix, ascending. Other names are violations.
    pub(super) async fn numbers(
        &self,
        dir: InodeId,
        prefix: &str,
    ) -> Result<CallAnswer, ClientError> {
        let mut elements = Vec::new();
        for (name, _) in self.names(dir).await? {
            let text = String::from_utf8_lossy(&name).into_owned();
            match text.strip_prefix(prefix).and_then(|n| n.parse().ok()) {
                Some(number) => elements.push(number),
                None => {
                    let why = format!("a listing has the name {text:?}, which no client made");
                    return Ok(CallAnswer::Wrong { why });
                }
            }
        }
        elements.sort_unstable();
        Ok(CallAnswer::Elements { elements })
    }
}

/// Converts an error into what it reveals about the effect of the call.
fn failed(error: &ClientError, reads: bool) -> CallAnswer {
    let why = error.to_string();
    match error {
        _ if reads => CallAnswer::Failed { why },
        ClientError::Refused(Refusal::Exists) => CallAnswer::Refused {
            why: RefusalKind::Exists,
        },
        ClientError::Refused(Refusal::NotFound) => CallAnswer::Refused {
            why: RefusalKind::NotFound,
        },
        ClientError::Refused(Refusal::Loop) => CallAnswer::Refused {
            why: RefusalKind::Loop,
        },
        ClientError::Refused(_) => CallAnswer::Failed { why },
        _no_decision => CallAnswer::Unknown { why },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_definite_refusals_are_recorded_as_refused() {
        let what = "shard 3".to_owned();
        let late = ClientError::Deadline { what };
        assert!(matches!(failed(&late, false), CallAnswer::Unknown { .. }));
        assert!(matches!(failed(&late, true), CallAnswer::Failed { .. }));
        let exists = ClientError::Refused(Refusal::Exists);
        let why = RefusalKind::Exists;
        assert_eq!(failed(&exists, false), CallAnswer::Refused { why });
        let locked = ClientError::Refused(Refusal::Locked);
        assert!(matches!(failed(&locked, false), CallAnswer::Failed { .. }));
    }
}
