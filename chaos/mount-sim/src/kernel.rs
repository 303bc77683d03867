//! A model of Linux and of the programs on it.
//!
//! Each process has descriptors of one open file. Each `close` sends FLUSH and waits. The last one
//! also queues RELEASE, and returns before the mount has read that.

use std::cell::Cell;
use std::rc::Rc;

use eggs_open_file::{
    DescriptorClose, HeldLock, LockRequest, TableOwner, WriteMode, WritePosition,
};
use eggs_proto::Refusal;
use eggs_proto::shard::{LockKind, LockRange, LockSpace};

use crate::cluster::{NAMES, SimResult};
use crate::mount::{SimMount, SimNode};
use crate::opened::{OpenFacts, OpenFlags};
use crate::plan::Workload;
use crate::world::World;

/// What `open` makes, and what `dup` and `fork` share.
pub(crate) struct FileDescription {
    pub facts: OpenFacts,
    pub node: Rc<SimNode>,
    descriptors: Cell<u32>,
    offset: Cell<u64>,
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
    /// Does nothing for a while.
    Idle,
}

#[derive(Clone)]
struct SimProcess {
    mount: Rc<SimMount>,
    id: u64,
    file: Rc<FileDescription>,
    descriptors: u32,
    /// Whether its last descriptor is the standard output.
    redirects: bool,
    /// Whether it has an exclusive lock of the whole file.
    holds_lock: bool,
}

/// Runs one program after the other.
pub(crate) async fn run_programs(mount: Rc<SimMount>, count: u64) {
    let world = &*mount.world;
    for _ in 0..count {
        world.dawdle().await;
        // Some programs start when the drafts of a paused mount have just ended.
        let pause_left = world.paused.get().1.saturating_sub(world.now_ms.get());
        if pause_left > 0 && world.dice.percent(40) {
            world
                .sleep(pause_left.saturating_sub(world.dice.below(1500)))
                .await;
        }
        let name = NAMES[world.dice.below(world.plan.names) as usize];
        if world.plan.moves && world.dice.percent(25) {
            move_name(&mount, name).await;
        }
        let (id, flags) = (world.number(), draw_flags(world));
        mount.note(|| format!("process {id} opens {name} with {flags:?}"));
        match open(&mount, id, name, flags).await {
            Ok(file) => {
                mount.note(|| {
                    format!(
                        "process {id} has handle {} of {}",
                        file.facts.handle, file.node.id
                    )
                });
                let mount = mount.clone();
                let process = SimProcess {
                    mount,
                    id,
                    file,
                    descriptors: 1,
                    redirects: false,
                    holds_lock: false,
                };
                process.run(1 + world.dice.below(8)).await;
            }
            Err(error) => mount.note(|| format!("process {id} gets {error:?}")),
        }
    }
}

fn draw_flags(world: &World) -> OpenFlags {
    use WriteMode::{Append, ReadWrite, WriteOnly};
    let dice = &world.dice;
    let (modes, truncates, is_exclusive): (&[_], _, _) = match world.plan.workload {
        Workload::Logs => (&[Append], false, false),
        Workload::Slots => (&[WriteOnly, ReadWrite], false, false),
        Workload::Replacements => (&[WriteOnly, ReadWrite], true, dice.percent(15)),
        Workload::Mixed if world.plan.empties => (
            &[Append, WriteOnly, ReadWrite],
            dice.percent(35),
            dice.percent(10),
        ),
        Workload::Counters | Workload::Mixed => (&[Append, WriteOnly, ReadWrite], false, false),
    };
    OpenFlags {
        mode: dice.percent(80).then(|| dice.pick(modes)),
        truncates,
        is_exclusive,
    }
}

async fn open(
    mount: &Rc<SimMount>,
    opener: u64,
    name: &'static str,
    mut flags: OpenFlags,
) -> SimResult<Rc<FileDescription>> {
    let world = &*mount.world;
    let began = world.oracle.borrow_mut().tick();
    let directory = mount.directory.ticket().wait(world).await;
    send_request(mount).await;
    mount.pass_gates().await;
    let found = mount.lookup(name).await?;
    let node = match (found, flags.mode) {
        (None, None) => return Err(Refusal::NotFound.into()),
        (Some(_), Some(_)) if flags.is_exclusive => return Err(Refusal::Exists.into()),
        (None, Some(_)) => mount.create(name, flags, opener).await?,
        (Some(id), _) => {
            drop(directory);
            send_request(mount).await;
            mount.load(id, name).await?
        }
    };
    flags.truncates &= found.is_some();
    let (descriptors, offset, handle) = (Cell::new(1), Cell::new(0), world.number());
    let mut file = FileDescription {
        facts: OpenFacts {
            handle,
            node: node.id,
            flags,
            name,
            opener,
            session: 0,
            began,
        },
        node,
        descriptors,
        offset,
    };
    let Some(mode) = flags.mode else {
        return Ok(Rc::new(file));
    };
    mount.read_queue();
    file.facts.session = world
        .oracle
        .borrow_mut()
        .opened(mount.id, &file.facts, found);
    let file = Rc::new(file);
    let opened = mount.open_to_write(&file, mode).await;
    opened.inspect_err(|_| queue_release(mount, &file))?;
    Ok(file)
}

async fn move_name(mount: &Rc<SimMount>, name: &'static str) {
    let world = &*mount.world;
    let _directory = mount.directory.ticket().wait(world).await;
    send_request(mount).await;
    mount.pass_gates().await;
    let names = world
        .dice
        .pick(&[Some(NAMES), Some([NAMES[1], NAMES[0]]), None]);
    mount.note(|| {
        names.map_or_else(
            || format!("unlink {name}"),
            |names| format!("rename {names:?}"),
        )
    });
    let _may_be_missing = match names {
        Some(names) => mount.rename(names).await,
        None => mount.unlink(name).await,
    };
}

async fn send_request(mount: &Rc<SimMount>) {
    mount.world.dawdle().await;
    mount.read_queue();
}

fn queue_release(mount: &Rc<SimMount>, file: &Rc<FileDescription>) {
    mount.world.oracle.borrow_mut().released(&file.facts);
    mount.releases.borrow_mut().push_back(file.clone());
    let reader = mount.clone();
    mount.world.spawn(mount.id, async move {
        reader
            .world
            .sleep(reader.world.dice.pick(&[0, 0, 10, 100]))
            .await;
        reader.read_queue();
    });
}

impl SimProcess {
    async fn run(mut self, calls: u64) {
        let world = self.mount.world.clone();
        for _ in 0..calls {
            let call = self.draw_call();
            send_request(&self.mount).await;
            self.mount
                .note(|| format!("process {} calls {call:?}", self.id));
            if let Err(error) = Box::pin(self.call(call)).await {
                self.mount
                    .note(|| format!("process {} gets {error:?}", self.id));
            }
            if self.descriptors == 0 {
                return;
            }
        }
        // An exiting process has no table of descriptors in `/proc`.
        self.redirects = false;
        let killed = world.dice.percent(15);
        self.mount.note(|| {
            format!(
                "process {} {}",
                self.id,
                if killed { "is killed" } else { "exits" }
            )
        });
        while self.descriptors > 0 {
            send_request(&self.mount).await;
            self.close(killed).await;
        }
    }

    fn draw_call(&self) -> SystemCall {
        use SystemCall::{
            Close, Dup, Fork, ForkExec, Idle, Lock, Read, Redirect, Sync, Truncate, Unlock, Write,
        };
        let (world, writes) = (&*self.mount.world, self.file.facts.flags.mode.is_some());
        let may_lock = self.id == self.file.facts.opener;
        let call = world.dice.pick(match world.plan.workload {
            Workload::Counters if self.holds_lock => &[Write, Write, Write, Truncate, Unlock],
            Workload::Counters => &[Lock, Lock, Lock, Lock, Unlock],
            Workload::Mixed => &[Write, Write, Write, Write, Truncate, Lock, Unlock],
            Workload::Logs | Workload::Slots | Workload::Replacements => &[Write],
        });
        match call {
            _ if world.dice.percent(45) => world.dice.pick(&[
                Read, Sync, Sync, Dup, Dup, Close, Redirect, Fork, ForkExec, Idle,
            ]),
            Write | Truncate if !writes => Read,
            Lock | Unlock if !may_lock => Read,
            call => call,
        }
    }

    async fn call(&mut self, call: SystemCall) -> SimResult<()> {
        let (mount, file) = (self.mount.clone(), self.file.clone());
        let world = &*mount.world;
        match call {
            SystemCall::Write => self.write().await?,
            SystemCall::Read => drop(mount.read(&file).await?),
            SystemCall::Truncate => {
                let size = match world.plan.workload {
                    Workload::Mixed if !world.plan.empties || world.dice.percent(50) => {
                        world.dice.pick(&[10, 60, 5000])
                    }
                    _other => 0,
                };
                mount.note(|| format!("  to {size} bytes"));
                mount.resize(&file, self.id, size).await?;
            }
            SystemCall::Sync if file.facts.flags.mode.is_none() => {}
            SystemCall::Sync => {
                let began = world.oracle.borrow_mut().syncs(&file.facts);
                let synced = mount.sync(&file).await;
                world.oracle.borrow_mut().acknowledge(
                    &world.shard.borrow(),
                    &file.facts,
                    None,
                    began,
                    &synced,
                );
            }
            SystemCall::Dup => self.add_descriptors(1),
            SystemCall::Close => {
                self.redirects &= self.descriptors > 1;
                self.close(false).await;
            }
            SystemCall::Redirect => {
                self.add_descriptors(1);
                self.redirects = true;
                self.close(false).await;
            }
            SystemCall::Fork | SystemCall::ForkExec => {
                let mut child = Self {
                    id: world.number(),
                    descriptors: 0,
                    holds_lock: false,
                    ..self.clone()
                };
                child.add_descriptors(self.descriptors);
                let calls = u64::from(call == SystemCall::Fork) * world.dice.below(4);
                world.spawn(mount.id, child.run(calls));
            }
            SystemCall::Lock => self.lock().await?,
            SystemCall::Unlock => {
                let lock = self.draw_lock();
                self.holds_lock = false;
                world.oracle.borrow_mut().unlocks(lock.owner);
                mount
                    .change_locks(&file, LockRequest::End(lock.owner, lock.range))
                    .await?;
            }
            SystemCall::Idle => world.sleep(world.dice.below(100)).await,
        }
        Ok(())
    }

    async fn write(&self) -> SimResult<()> {
        let (world, file) = (&*self.mount.world, &*self.file);
        if world.oracle.borrow().is_full() {
            return Ok(());
        }
        let len = 1 + world
            .dice
            .below(if world.dice.percent(10) { 6000 } else { 30 });
        let position = match world.plan.workload {
            _ if file.facts.flags.mode == Some(WriteMode::Append) => WritePosition::End,
            Workload::Slots => WritePosition::At(world.oracle.borrow_mut().take_slot(len)),
            Workload::Mixed if world.dice.percent(25) => WritePosition::At(world.dice.below(100)),
            Workload::Mixed | Workload::Counters if world.dice.percent(50) => {
                WritePosition::At(self.mount.read(file).await?.len() as u64)
            }
            Workload::Logs | Workload::Replacements | Workload::Counters | Workload::Mixed => {
                WritePosition::At(file.offset.replace(file.offset.get() + len))
            }
        };
        self.mount.write(file, self.id, position, len).await
    }

    fn draw_lock(&self) -> HeldLock {
        let world = &*self.mount.world;
        let kind = if world.dice.percent(80) {
            LockKind::Exclusive
        } else {
            LockKind::Shared
        };
        let mut range = LockRange::whole(world.plan.lock_space, kind);
        let is_record = range.space == LockSpace::Record;
        if is_record && world.dice.percent(25) {
            range.first = world.dice.below(4);
            range.last = range.first + world.dice.below(4);
        }
        let owner = if is_record {
            self.id
        } else {
            self.file.facts.handle
        };
        HeldLock {
            owner,
            handle: self.file.facts.handle,
            process: 0,
            range,
        }
    }

    async fn lock(&mut self) -> SimResult<()> {
        let (world, lock) = (&*self.mount.world, self.draw_lock());
        self.holds_lock = false;
        world.oracle.borrow_mut().unlocks(lock.owner);
        for _ in 0..4 {
            let Some(inode) = self
                .mount
                .take_lock(&self.file, LockRequest::Take(lock))
                .await?
            else {
                world.sleep(30).await;
                continue;
            };
            self.mount
                .note(|| format!("process {} has {:?}", self.id, lock.range));
            world
                .oracle
                .borrow_mut()
                .locked(self.mount.id, inode, &self.file.facts, lock);
            self.holds_lock = lock.range == LockRange::whole(lock.range.space, LockKind::Exclusive);
            let seen = self.mount.read(&self.file).await?;
            world
                .oracle
                .borrow_mut()
                .read_under_lock(self.file.facts.name, &seen);
            break;
        }
        Ok(())
    }

    fn add_descriptors(&mut self, count: u32) {
        self.descriptors += count;
        self.file
            .descriptors
            .set(self.file.descriptors.get() + count);
    }

    async fn close(&mut self, killed: bool) {
        let (world, file) = (&*self.mount.world, &self.file);
        let close = DescriptorClose {
            owner: TableOwner(self.id),
            began: false,
            killed,
            redirects: self.redirects,
        };
        self.holds_lock &= world.plan.lock_space == LockSpace::Flock;
        let began = world
            .oracle
            .borrow_mut()
            .closes(&file.facts, close, self.mount.is_contained);
        let closed = self.mount.flush(file, close).await;
        self.mount
            .note(|| format!("process {} has closed a descriptor: {closed:?}", self.id));
        world.oracle.borrow_mut().acknowledge(
            &world.shard.borrow(),
            &file.facts,
            Some(self.id),
            began,
            &closed,
        );
        self.descriptors -= 1;
        if file.descriptors.replace(file.descriptors.get() - 1) == 1 {
            queue_release(&self.mount, file);
        }
    }
}
