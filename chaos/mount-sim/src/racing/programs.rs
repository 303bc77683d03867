//! Programs that write, sync, fork, lock and get killed. Each has descriptors of one open file.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use eggs_fuse::{Errno, FsResult, ProcessFacts};
use eggs_open_file::{HeldLock, LockRequest};
use eggs_proto::DRAFT_MS;
use eggs_proto::shard::{LockKind, LockRange, LockSpace};
use futures::future::{BoxFuture, OptionFuture};
use libc::{O_APPEND, O_CREAT, O_EXCL, O_RDONLY, O_RDWR, O_TRUNC, O_WRONLY};
use tracing::info;

use super::oracle::OpenFacts;
use super::plan::{RunPlan, Workload};
use super::{NAMES, RacingHost};
use crate::dice::{self, dawdle, sleep_ms};
use crate::kernel::{FileDescription, HostKind, next_number};
use crate::shard::place;
use crate::verdict::{MountPromise, fail};

struct SharedFile {
    open: FileDescription,
    facts: OpenFacts,
    descriptors: AtomicU64,
    offset: AtomicU64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SystemCall {
    Write,
    Read,
    Truncate,
    Sync,
    Dup,
    Close,
    /// Makes the file the standard output, as a shell does.
    Redirect,
    Fork,
    /// Starts a child whose `exec` closes its descriptors.
    ForkExec,
    Lock,
    Unlock,
    Idle,
}

#[derive(Clone)]
struct SimProcess {
    host: RacingHost,
    id: u64,
    file: Arc<SharedFile>,
    descriptors: u64,
    facts: ProcessFacts,
    /// Whether it has an exclusive lock of the whole file.
    holds_lock: bool,
}

/// Runs one program after the other.
pub(super) async fn run_series(host: RacingHost, count: u64) {
    let plan = host.run.plan;
    for _ in 0..count {
        dawdle().await;
        // Some programs start when the drafts of a host that is cut off have just ended.
        if plan.outage && host.run.oracle.lock().is_disturbed && dice::percent(30) {
            sleep_ms(DRAFT_MS + dice::below(3000)).await;
        }
        let name = NAMES[dice::below(plan.names) as usize];
        if plan.moves && dice::percent(25) {
            let _may_be_missing = move_name(&host, name).await;
        }
        let (id, flags) = (next_number(), draw_flags(&plan));
        info!(
            "process {id} on host {} opens {name} with {flags:#o}",
            host.kernel.id
        );
        match open_file(&host, id, name, flags).await {
            Ok(file) => {
                info!("process {id} has node {:x}", file.open.node.0);
                host.run.oracle.lock().end_open(&file.facts);
                let process = SimProcess {
                    host: host.clone(),
                    id,
                    file: Arc::new(file),
                    descriptors: 1,
                    facts: ProcessFacts::default(),
                    holds_lock: false,
                };
                process.run(1 + dice::below(plan.calls_max)).await;
            }
            Err(errno @ (Errno::NOENT | Errno::EXIST | Errno::ROFS | Errno::STALE)) => {
                info!("process {id} gets {errno}")
            }
            Err(errno) => host.run.oracle.lock().demand_success("open", Err(errno)),
        }
    }
}

fn draw_flags(plan: &RunPlan) -> i32 {
    let (overwriting, any) = (
        &[O_WRONLY, O_RDWR],
        &[O_WRONLY | O_APPEND, O_WRONLY, O_RDWR],
    );
    let maybe = |flag, chance| if dice::percent(chance) { flag } else { 0 };
    let flags = match plan.workload {
        _ if dice::percent(20) => return O_RDONLY,
        Workload::Logs => O_WRONLY | O_APPEND,
        Workload::Slots => dice::pick(overwriting),
        Workload::Replacements => dice::pick(overwriting) | O_TRUNC | maybe(O_EXCL, 15),
        Workload::Mixed if plan.empties => dice::pick(any) | maybe(O_TRUNC, 35) | maybe(O_EXCL, 10),
        Workload::Counters | Workload::Mixed => dice::pick(any),
    };
    flags | O_CREAT
}

async fn open_file(
    host: &RacingHost,
    opener: u64,
    name: &'static str,
    flags: i32,
) -> FsResult<SharedFile> {
    let (kernel, oracle) = (&host.kernel, &host.run.oracle);
    let began = oracle.lock().tick();
    let directory = kernel.directory.lock().await;
    let due = oracle.lock().due_writes(kernel.id, name);
    let found = kernel.lookup(place(name)).await?.map(|seen| seen.node);
    oracle.lock().demand_published(kernel.id, found, &due);
    if found.is_some() && flags & O_EXCL != 0 {
        return Err(Errno::EXIST);
    }
    let _directory = found.is_none().then_some(directory);
    let mut facts = OpenFacts {
        host: kernel.id,
        handle: next_number(),
        flags,
        name,
        opener,
        session: 0,
        began,
    };
    let truncated = found
        .filter(|_| flags & O_TRUNC != 0)
        .map(|node| kernel.inode(node));
    let _changing = OptionFuture::from(truncated.as_ref().map(|it| it.changing.lock())).await;
    if let Some(node) = found {
        oracle.lock().opened(&mut facts, node);
    }
    let opened = kernel.open_found(opener, place(name), found, flags).await;
    let open = opened.inspect_err(|_| oracle.lock().released(&facts))?;
    if found.is_none() {
        oracle.lock().created(&mut facts, open.node);
    }
    Ok(SharedFile {
        open,
        facts,
        descriptors: AtomicU64::new(1),
        offset: AtomicU64::new(0),
    })
}

async fn move_name(host: &RacingHost, name: &'static str) -> FsResult<()> {
    let (kernel, oracle) = (&host.kernel, &host.run.oracle);
    let _directory = kernel.directory.lock().await;
    let source = NAMES
        .into_iter()
        .find(|other| *other != name)
        .filter(|_| dice::percent(65));
    info!("host {} gives the name {name} to {source:?}", kernel.id);
    if let Some(source) = source {
        let moved = kernel.lookup(place(source)).await?.ok_or(Errno::NOENT)?;
        oracle.lock().renames(kernel.id, moved.node);
    }
    if let Some(removed) = kernel.lookup(place(name)).await? {
        oracle.lock().removes(kernel.id, removed.node);
    }
    match source {
        Some(source) => kernel.rename([source, name]).await,
        None => kernel.unlink(name).await,
    }
}

impl SimProcess {
    fn run(mut self, calls: u64) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            for _ in 0..calls {
                let call = self.draw_call();
                info!("process {} calls {call:?}", self.id);
                match self.call(call).await {
                    Err(Errno::ROFS) => info!("the policy refuses process {}", self.id),
                    Err(Errno::STALE)
                        if self
                            .host
                            .run
                            .oracle
                            .lock()
                            .may_lack_version(&self.file.facts) => {}
                    result => self
                        .host
                        .run
                        .oracle
                        .lock()
                        .demand_success(&format!("{call:?} of process {}", self.id), result),
                }
                if self.descriptors == 0 {
                    return;
                }
            }
            // An exiting process has no table of descriptors in `/proc`.
            (self.facts.redirects, self.facts.is_killed) = (false, dice::percent(15));
            info!("process {} ends: {:?}", self.id, self.facts);
            while self.descriptors > 0 {
                self.close().await;
            }
        })
    }

    fn draw_call(&self) -> SystemCall {
        use SystemCall::{
            Close, Dup, Fork, ForkExec, Idle, Lock, Read, Redirect, Sync, Truncate, Unlock, Write,
        };
        let call = dice::pick(match self.host.run.plan.workload {
            _ if dice::percent(45) => &[
                Read, Sync, Sync, Dup, Dup, Close, Redirect, Fork, ForkExec, Idle,
            ],
            Workload::Counters if self.holds_lock => &[Write, Write, Write, Truncate, Unlock],
            Workload::Counters => &[Lock, Lock, Lock, Lock, Unlock],
            Workload::Mixed => &[Write, Write, Write, Write, Truncate, Lock, Unlock],
            Workload::Logs | Workload::Slots | Workload::Replacements => &[Write],
        });
        match call {
            Write | Truncate | Sync if self.file.facts.flags == O_RDONLY => Read,
            Lock | Unlock if self.id != self.file.facts.opener => Read,
            call => call,
        }
    }

    async fn call(&mut self, call: SystemCall) -> FsResult<()> {
        let (run, file) = (self.host.run.clone(), self.file.clone());
        match call {
            SystemCall::Write => self.write().await?,
            SystemCall::Read if run.plan.workload == Workload::Logs => {
                if file.open.read_racing().await?.contains(&0) {
                    fail(MountPromise::Fresh, "a log has zeros that no program wrote");
                }
            }
            SystemCall::Read => drop(file.open.read_all().await?),
            SystemCall::Truncate => {
                let size = match run.plan.workload {
                    Workload::Mixed if !run.plan.empties || dice::percent(50) => {
                        1 + dice::below(dice::pick(&[100, 9000]))
                    }
                    _other => 0,
                };
                let _changing = file.open.inode.changing.lock().await;
                info!("process {} truncates to {size} bytes", self.id);
                run.oracle.lock().resized(&file.facts, size);
                file.open.truncate(self.id, size).await?;
            }
            SystemCall::Sync => {
                let began = run.oracle.lock().syncs(&file.facts);
                let synced = file.open.sync().await;
                run.oracle.lock().acknowledge(
                    &run.cluster.shard.lock(),
                    &file.facts,
                    None,
                    began,
                    synced,
                );
            }
            SystemCall::Dup => self.add_descriptors(1),
            SystemCall::Close => {
                self.facts.redirects &= self.descriptors > 1;
                self.close().await;
            }
            SystemCall::Redirect => {
                self.add_descriptors(1);
                self.facts.redirects = true;
                self.close().await;
            }
            SystemCall::Fork | SystemCall::ForkExec => {
                let mut child = Self {
                    id: next_number(),
                    descriptors: 0,
                    holds_lock: false,
                    ..self.clone()
                };
                info!("process {} is its child", child.id);
                child.add_descriptors(self.descriptors);
                self.host
                    .spawn(child.run(u64::from(call == SystemCall::Fork) * dice::below(4)));
            }
            SystemCall::Lock => self.lock().await?,
            SystemCall::Unlock => {
                let lock = self.draw_lock();
                self.holds_lock = false;
                run.oracle.lock().unlocks(lock.owner);
                file.open
                    .set_lock(LockRequest::End(lock.owner, lock.range))
                    .await?;
            }
            SystemCall::Idle => sleep_ms(dice::below(dice::pick(&[100, 100, 1500]))).await,
        }
        Ok(())
    }

    async fn write(&self) -> FsResult<()> {
        let (run, file) = (&*self.host.run, &*self.file);
        if run.oracle.lock().is_full() {
            return Ok(());
        }
        let len = 1 + dice::below(if dice::percent(15) { 9000 } else { 30 });
        let offset = match run.plan.workload {
            Workload::Slots => run.oracle.lock().take_slot(len),
            Workload::Mixed if dice::percent(25) => dice::below(100),
            Workload::Mixed | Workload::Counters if dice::percent(50) => {
                file.open.read_all().await?.len() as u64
            }
            Workload::Logs | Workload::Replacements | Workload::Counters | Workload::Mixed => {
                file.offset.fetch_add(len, Relaxed)
            }
        };
        let _changing = file.open.inode.changing.lock().await;
        let value = run
            .oracle
            .lock()
            .begin_write(&file.facts, self.id, offset..offset + len);
        info!(
            "process {} writes #{value}: {len} bytes at {offset}",
            self.id
        );
        file.open
            .write(self.id, offset, vec![value; len as usize])
            .await?;
        run.oracle.lock().end_write(&file.facts, value);
        Ok(())
    }

    fn draw_lock(&self) -> HeldLock {
        let kind = if dice::percent(80) {
            LockKind::Exclusive
        } else {
            LockKind::Shared
        };
        let mut range = LockRange::whole(self.host.run.plan.lock_space, kind);
        let is_record = range.space == LockSpace::Record;
        if is_record && dice::percent(25) {
            range.first = dice::below(4);
            range.last = range.first + dice::below(4);
        }
        let owner = if is_record {
            self.id
        } else {
            self.file.facts.handle
        };
        HeldLock {
            owner,
            handle: self.file.open.opened.handle,
            process: 0,
            range,
        }
    }

    async fn lock(&mut self) -> FsResult<()> {
        let (oracle, lock) = (&self.host.run.oracle, self.draw_lock());
        self.holds_lock = false;
        oracle.lock().unlocks(lock.owner);
        for _ in 0..4 {
            match self.file.open.set_lock(LockRequest::Take(lock)).await {
                Err(Errno(libc::EWOULDBLOCK)) => sleep_ms(30).await,
                Err(errno) => return Err(errno),
                Ok(()) => {
                    info!("process {} has {:?}", self.id, lock.range);
                    oracle.lock().locked(
                        eggs_fuse::to_inode(self.file.open.node)?,
                        &self.file.facts,
                        lock,
                    );
                    self.holds_lock =
                        lock.range == LockRange::whole(lock.range.space, LockKind::Exclusive);
                    let seen = self.file.open.read_all().await?;
                    oracle.lock().read_under_lock(self.file.facts.name, &seen);
                    break;
                }
            }
        }
        Ok(())
    }

    fn add_descriptors(&mut self, count: u64) {
        self.descriptors += count;
        self.file.descriptors.fetch_add(count, Relaxed);
    }

    async fn close(&mut self) {
        let (run, file) = (&*self.host.run, &*self.file);
        self.holds_lock &= run.plan.lock_space == LockSpace::Flock;
        let is_unseen = self.host.kernel.kind == HostKind::Contained;
        let began = run
            .oracle
            .lock()
            .closes(&file.facts, self.id, self.facts, is_unseen);
        let closed = file.open.flush(self.id, self.facts).await;
        info!("process {} has closed a descriptor: {closed:?}", self.id);
        let mut oracle = run.oracle.lock();
        oracle.acknowledge(
            &run.cluster.shard.lock(),
            &file.facts,
            Some(self.id),
            began,
            closed,
        );
        self.descriptors -= 1;
        if file.descriptors.fetch_sub(1, Relaxed) == 1 {
            oracle.released(&file.facts);
            file.open.release();
        }
    }
}
