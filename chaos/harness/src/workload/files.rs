//! Files of up to 6 MB in blocks. Clients read them in pieces, beginning anywhere.
//!
//! Each file is a register. So the checker compares each byte, and the order of events.
//!
//! In the workload `versions`, clients also create files by restoring deleted ones.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Result;
use eggs_client::ClientError;
use eggs_proto::InodeId;
use eggs_proto::shard::{OldVersion, Replace};
use parking_lot::Mutex;

use super::rotation::ObjectRotation;
use super::worker::name;
use super::{WorkloadWorker, value};
use crate::history::{CallAnswer, ClientOperation};

const DIRECTORIES: u64 = 4;
/// Files in use at once.
const FILES: u64 = 8;
const USES_MAX: u64 = 120;
/// Registers from this number on belong to this workload.
const FIRST: u64 = 1 << 40;
/// So many deleted files of each directory wait, so that faults meet them.
const DELETED_MIN: usize = 4;
/// Sizes of reads.
const PIECES: [usize; 3] = [200_000, 1 << 20, 8 << 20];

pub(super) struct FileWorkload {
    dirs: Vec<InodeId>,
    keys: ObjectRotation<u64>,
    next_key: AtomicU64,
    next_value: AtomicU64,
    /// Deleted files of each directory, with their values.
    deleted: Mutex<[VecDeque<(u64, OldVersion)>; DIRECTORIES as usize]>,
}

/// The order in which a client reads a file.
#[derive(Clone, Copy)]
struct ReadPieces {
    bytes: usize,
    /// Index of the first piece. The pieces before it come last.
    first: usize,
}

impl FileWorkload {
    pub async fn prepare(worker: &mut WorkloadWorker) -> Result<Self> {
        let mut dirs = Vec::new();
        for dir in 0..DIRECTORIES {
            let made = worker.make_directory(InodeId::ROOT, format!("files-{dir}"));
            dirs.push(made.await?);
        }
        Ok(Self {
            dirs,
            keys: ObjectRotation::new((FIRST..FIRST + FILES).collect(), USES_MAX),
            next_key: AtomicU64::new(FIRST + FILES),
            next_value: AtomicU64::new(value::LARGE),
            deleted: Mutex::default(),
        })
    }

    pub fn directories(&self) -> Vec<InodeId> {
        self.dirs.clone()
    }

    fn dir(&self, key: u64) -> InodeId {
        self.dirs[(key % DIRECTORIES) as usize]
    }

    pub async fn step(&self, worker: &mut WorkloadWorker) {
        let (at, used, due) = self.keys.choose(&mut worker.random);
        if due {
            let key = self.next_key.fetch_add(1, Ordering::Relaxed);
            self.keys.replace(at, key);
        }
        let key = used.object;
        let value = self.next_value.fetch_add(1, Ordering::Relaxed);
        match worker.random.below(16) {
            0 | 1 => {
                let write = self.write(worker, key, value, Replace::Never);
                worker
                    .ask(ClientOperation::Create { key, value }, write)
                    .await;
            }
            2 => {
                let write = self.write(worker, key, value, Replace::Files);
                worker
                    .ask(ClientOperation::Replace { key, value }, write)
                    .await;
            }
            3 => {
                let name = name(file(key));
                let unlinked = worker.client.unlink(self.dir(key), &name, None);
                let delete = async { unlinked.await.map(|()| CallAnswer::Done) };
                worker.ask(ClientOperation::Delete { key }, delete).await;
            }
            _ => {
                let bytes = PIECES[worker.random.below(PIECES.len())];
                let first = worker.random.below(usize::MAX);
                let read = self.read(worker, key, ReadPieces { bytes, first });
                worker.ask(ClientOperation::Read { key }, read).await;
            }
        }
    }

    /// Like [`FileWorkload::step`], but sometimes deletes a new file, or restores an earlier one.
    pub async fn step_with_versions(&self, worker: &mut WorkloadWorker) {
        if worker.random.percent(75) {
            return self.step(worker).await;
        }
        let Some(key) = worker.random.pick(&self.keys.all()).map(|used| used.object) else {
            return;
        };
        let (dir, at) = (self.dir(key), (key % DIRECTORIES) as usize);
        let oldest = {
            let waiting = &mut self.deleted.lock()[at];
            (waiting.len() > DELETED_MIN)
                .then(|| waiting.pop_front())
                .flatten()
        };
        if let Some((value, version)) = oldest {
            let name = name(file(key));
            let restored = worker.client.undelete(dir, &version, &name, Replace::Files);
            let restore = async { restored.await.map(|()| CallAnswer::Done) };
            worker
                .ask(ClientOperation::Replace { key, value }, restore)
                .await;
        } else if let Ok(deleted) = self.write_and_delete(worker, dir).await {
            self.deleted.lock()[at].extend(deleted);
        }
    }

    async fn write_and_delete(
        &self,
        worker: &WorkloadWorker,
        dir: InodeId,
    ) -> Result<Option<(u64, OldVersion)>, ClientError> {
        let value = self.next_value.fetch_add(1, Ordering::Relaxed);
        let file = format!("deleted-{value}");
        worker
            .write(dir, file.clone(), &value::encode(value), Replace::Never)
            .await?;
        let name = name(file);
        worker.client.unlink(dir, &name, None).await?;
        let version = worker.client.history(dir, &name).await?.pop();
        Ok(version.map(|version| (value, version)))
    }

    pub async fn finish(&self, worker: &mut WorkloadWorker) {
        let whole = ReadPieces {
            bytes: PIECES[1],
            first: 0,
        };
        for used in self.keys.all() {
            let (key, worker) = (used.object, &*worker);
            worker
                .ask_at_last(ClientOperation::Read { key }, || {
                    self.read(worker, key, whole)
                })
                .await;
        }
    }

    async fn read(
        &self,
        worker: &WorkloadWorker,
        key: u64,
        pieces: ReadPieces,
    ) -> Result<CallAnswer, ClientError> {
        let dentry = match worker.client.lookup(self.dir(key), &name(file(key))).await {
            Ok(dentry) => dentry,
            Err(error) if error.is_not_found() => return Ok(CallAnswer::Value { value: None }),
            Err(error) => return Err(error),
        };
        let reader = worker.client.open(dentry.inode).await?;
        let size = usize::try_from(reader.size()).unwrap_or(usize::MAX);
        let count = size.div_ceil(pieces.bytes);
        let mut parts = vec![bytes::Bytes::new(); count];
        for turn in 0..count {
            let piece = (pieces.first % count + turn) % count;
            let begin = piece * pieces.bytes;
            let len = pieces.bytes.min(size - begin);
            parts[piece] = reader.read_at(begin as u64, len).await?;
        }
        Ok(value::decode(&parts.concat()))
    }

    async fn write(
        &self,
        worker: &WorkloadWorker,
        key: u64,
        value: u64,
        replace: Replace,
    ) -> Result<CallAnswer, ClientError> {
        let content = value::encode(value);
        let written = worker.write(self.dir(key), file(key), &content, replace);
        written.await.map(|()| CallAnswer::Done)
    }
}

fn file(key: u64) -> String {
    format!("f{}", key - FIRST)
}
