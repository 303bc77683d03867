//! Registers: the content of the file `/registers-D/rK` is a value that is unique in the run.

use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Result;
use eggs_client::ClientError;
use eggs_proto::InodeId;
use eggs_proto::shard::Replace;

use super::rotation::ObjectRotation;
use super::worker::name;
use super::{WorkloadWorker, value};
use crate::history::{CallAnswer, ClientOperation};

const DIRECTORIES: u64 = 6;
const REGISTERS: u64 = 8;
const USES_MAX: u64 = 250;
/// One of so many workers only reads. A writer leaves a deposed leader with its first change, so it
/// would hardly ever see that leader's stale answers.
const WORKERS_PER_READER: u64 = 7;

pub(super) struct RegisterWorkload {
    dirs: Vec<InodeId>,
    keys: ObjectRotation<u64>,
    next_key: AtomicU64,
    next_value: AtomicU64,
}

impl RegisterWorkload {
    pub async fn prepare(worker: &mut WorkloadWorker) -> Result<Self> {
        let mut dirs = Vec::new();
        for dir in 0..DIRECTORIES {
            let made = worker.make_directory(InodeId::ROOT, directory(dir));
            dirs.push(made.await?);
        }
        Ok(Self {
            dirs,
            keys: ObjectRotation::new((0..REGISTERS).collect(), USES_MAX),
            next_key: AtomicU64::new(REGISTERS),
            next_value: AtomicU64::new(1),
        })
    }

    pub fn directories(&self) -> Vec<InodeId> {
        self.dirs.clone()
    }

    fn dir(&self, key: u64) -> InodeId {
        self.dirs[(key % DIRECTORIES) as usize]
    }

    /// Returns a register in use, and a new value.
    pub fn choose(&self, worker: &mut WorkloadWorker) -> (u64, u64) {
        let (at, used, due) = self.keys.choose(&mut worker.random);
        if due {
            let key = self.next_key.fetch_add(1, Ordering::Relaxed);
            self.keys.replace(at, key);
        }
        (used.object, self.next_value.fetch_add(1, Ordering::Relaxed))
    }

    pub async fn step(&self, worker: &mut WorkloadWorker) {
        let (key, value) = self.choose(worker);
        let only_reads = (worker.number + 1).is_multiple_of(WORKERS_PER_READER);
        match worker.random.below(if only_reads { 1 } else { 10 }) {
            0..=4 => {
                let read = self.read(worker, key);
                worker.ask(ClientOperation::Read { key }, read).await;
            }
            5 => {
                let write = self.write(worker, key, value, Replace::Never);
                worker
                    .ask(ClientOperation::Create { key, value }, write)
                    .await;
            }
            6 => {
                let delete = self.delete(worker, key);
                worker.ask(ClientOperation::Delete { key }, delete).await;
            }
            7 => {
                let beside = worker.random.below(self.dirs.len());
                let rename = self.rename_over(worker, key, value, self.dirs[beside]);
                worker
                    .ask(ClientOperation::RenameOver { key, value }, rename)
                    .await;
            }
            _ => {
                let write = self.write(worker, key, value, Replace::Files);
                worker
                    .ask(ClientOperation::Replace { key, value }, write)
                    .await;
            }
        }
    }

    pub async fn finish(&self, worker: &mut WorkloadWorker) {
        for used in self.keys.all() {
            let key = used.object;
            let worker = &*worker;
            worker
                .ask_at_last(ClientOperation::Read { key }, || self.read(worker, key))
                .await;
        }
    }

    async fn read(&self, worker: &WorkloadWorker, key: u64) -> Result<CallAnswer, ClientError> {
        let dentry = match worker.client.lookup(self.dir(key), &name(file(key))).await {
            Ok(dentry) => dentry,
            Err(error) if error.is_not_found() => return Ok(CallAnswer::Value { value: None }),
            Err(error) => return Err(error),
        };
        let reader = worker.client.open(dentry.inode).await?;
        let size = usize::try_from(reader.size()).unwrap_or(usize::MAX);
        Ok(value::decode(&reader.read_at(0, size).await?))
    }

    async fn write(
        &self,
        worker: &WorkloadWorker,
        key: u64,
        value: u64,
        replace: Replace,
    ) -> Result<CallAnswer, ClientError> {
        let content = value::encode(value);
        worker
            .write(self.dir(key), file(key), &content, replace)
            .await
            .map(|()| CallAnswer::Done)
    }

    async fn delete(&self, worker: &WorkloadWorker, key: u64) -> Result<CallAnswer, ClientError> {
        let name = name(file(key));
        let unlinked = worker.client.unlink(self.dir(key), &name, None);
        unlinked.await.map(|()| CallAnswer::Done)
    }

    async fn rename_over(
        &self,
        worker: &WorkloadWorker,
        key: u64,
        value: u64,
        beside: InodeId,
    ) -> Result<CallAnswer, ClientError> {
        let other = format!("new-{value}");
        let content = value::encode(value);
        if let Err(error) = worker
            .write(beside, other.clone(), &content, Replace::Never)
            .await
        {
            let why = format!("write beside: {error}");
            return Ok(CallAnswer::Failed { why });
        }
        let target = (self.dir(key), file(key));
        match worker.rename((beside, other), target, Replace::Files).await {
            Ok(()) => Ok(CallAnswer::Done),
            Err(error) if error.is_not_found() => Ok(CallAnswer::Wrong {
                why: "a file that was acknowledged is not there to be renamed".into(),
            }),
            Err(error) => Err(error),
        }
    }
}

/// The name of the directory of a register.
pub(super) fn directory(key: u64) -> String {
    format!("registers-{}", key % DIRECTORIES)
}

pub(super) fn file(key: u64) -> String {
    format!("r{key}")
}
