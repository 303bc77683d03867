//! The shell around the core: it answers the kernel's requests as `client/fuse/src/ops` does.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::{Deref, DerefMut};
use std::rc::{Rc, Weak};
use std::time::Duration;

use eggs_open_file::{
    DescriptorClose, FileLocks, LockRequest, NewFile, OpenFile, TableOwner, WriteAccess, WriteMode,
    WritePosition,
};
use eggs_proto::shard::{
    AbortTransient, LockKind, LockRange, LockSpace, NewTransient, RecallRequest, RenameDentry,
    RenewDraft, Replace, ReserveName, UnlinkFile,
};
use eggs_proto::{Attributes, ContentStamp, DRAFT_RENEW_MS, EditPolicy, InodeId, Refusal};
use eggs_shard::leader::{LeaderStep, PendingRequest};

use crate::cluster::{SimError, SimResult, StoredContent, place};
use crate::kernel::FileDescription;
use crate::opened::{NodeId, OpenFlags};
use crate::plan::PlantedBug;
use crate::world::{QueueTicket, TurnQueue, World};

/// An open file.
pub(crate) struct SimNode {
    pub id: NodeId,
    turns: TurnQueue,
    /// `None` while a task has the turn.
    state: RefCell<Option<FileState>>,
    view: Cell<NodeView>,
    users: Cell<u32>,
    writers: Cell<u32>,
}

/// What requests can learn without the turn.
#[derive(Clone, Copy)]
struct NodeView {
    inode: InodeId,
    /// The content, if it is just what the cluster shows.
    stored: Option<ContentStamp>,
    /// The name, if only this mount knows it.
    new_name: Option<&'static str>,
    has_draft: bool,
}

pub(crate) struct FileState {
    pub core: OpenFile,
    pub inode: InodeId,
    pub name: &'static str,
    pub links: u32,
    pub base: Option<StoredContent>,
    /// The unsaved bytes, at their offsets.
    pub written: Vec<u8>,
    /// The inode that a new file is going to be.
    pub transient: Option<NewTransient>,
    pub draft: Option<RenewDraft>,
    /// The number under which the steps have taken the turn to commit.
    pub turn: Option<u64>,
    /// Keeps lookups and recalls waiting while the last close is carried out.
    pub closing: Option<Rc<()>>,
    began_by: u64,
}

impl FileState {
    fn new(core: OpenFile, inode: InodeId, name: &'static str) -> Self {
        let (base, transient, draft, turn, closing) = (None, None, None, None, None);
        Self {
            core,
            inode,
            name,
            links: 1,
            base,
            written: Vec::new(),
            transient,
            draft,
            turn,
            closing,
            began_by: 0,
        }
    }

    pub fn stored(&self) -> StoredContent {
        self.base.expect("the core asks for this only with a base")
    }

    pub fn saved_draft(&self) -> RenewDraft {
        self.draft
            .clone()
            .expect("the core asks for this only with a draft")
    }

    fn view(&self) -> NodeView {
        NodeView {
            inode: self.inode,
            stored: self
                .base
                .map(|base| base.stamp)
                .filter(|_| !self.core.differs_from_cluster()),
            new_name: self.core.is_new().then_some(self.name),
            has_draft: self.core.has_draft(),
        }
    }
}

/// The turn at an open file.
pub(crate) struct LockedFile {
    pub node: Rc<SimNode>,
    state: Option<FileState>,
    _turn: QueueTicket,
}

impl LockedFile {
    pub fn note_state(&mut self) {
        if self.core.unsaved().is_none() {
            self.written.clear();
        }
        if !self.core.has_draft() {
            self.draft = None;
        }
        self.node.view.set(self.view());
    }
}

impl Deref for LockedFile {
    type Target = FileState;
    fn deref(&self) -> &FileState {
        self.state.as_ref().expect("it is here until the drop")
    }
}

impl DerefMut for LockedFile {
    fn deref_mut(&mut self) -> &mut FileState {
        self.state.as_mut().expect("it is here until the drop")
    }
}

impl Drop for LockedFile {
    fn drop(&mut self) {
        self.note_state();
        self.node.state.replace(self.state.take());
    }
}

pub(crate) struct SimMount {
    pub world: Rc<World>,
    pub id: u64,
    /// Whether it cannot see processes.
    pub is_contained: bool,
    /// The kernel's lock of the directory.
    pub directory: TurnQueue,
    /// The RELEASE requests that the kernel has queued.
    pub releases: RefCell<VecDeque<Rc<FileDescription>>>,
    nodes: RefCell<BTreeMap<NodeId, Rc<SimNode>>>,
    /// Closed nodes of new files that have become another inode.
    moved: RefCell<BTreeSet<NodeId>>,
    gates: RefCell<Vec<Weak<()>>>,
    locks: RefCell<BTreeMap<InodeId, (TurnQueue, FileLocks)>>,
}

/// Opening, reading and writing.
impl SimMount {
    pub fn start(world: &Rc<World>, is_contained: bool) -> Rc<Self> {
        let mount = Rc::new(Self {
            world: world.clone(),
            id: world.number(),
            is_contained,
            directory: TurnQueue::default(),
            releases: RefCell::default(),
            nodes: RefCell::default(),
            moved: RefCell::default(),
            gates: RefCell::default(),
            locks: RefCell::default(),
        });
        world.spawn_background(mount.id, mount.clone().answer_recalls());
        world.spawn_background(mount.id, mount.clone().keep_drafts());
        mount
    }

    /// The first mount has the first number.
    fn is_gateway(&self) -> bool {
        self.world.plan.gateway && self.id == 1
    }

    pub fn note(&self, line: impl FnOnce() -> String) {
        self.world.note(self.id, line);
    }

    /// Chooses the node that this mount writes to, else one with the current version.
    pub async fn lookup(&self, name: &str) -> SimResult<Option<NodeId>> {
        if let Some(new) = self.nodes_with(|view| view.new_name == Some(name)).first() {
            return Ok(Some(new.id));
        }
        let due = self.world.oracle.borrow().due_writes(self.id, name);
        let found = self.world.look_up(self.id, name).await?;
        self.world.oracle.borrow_mut().demand_shown(&due);
        let Some(current) = found else {
            return Ok(None);
        };
        let mut nodes = self.nodes_with(|view| view.inode == current.inode);
        nodes.sort_by_key(|node| node.writers.get() == 0);
        for node in nodes {
            let stored = node.view.get().stored;
            if stored.is_some_and(|stored| stored.version != current.version) {
                if node.writers.get() == 0 {
                    continue;
                }
                let mut file = self.lock_file(&node).await;
                if !file.core.differs_from_cluster() {
                    file.core.request_refresh();
                }
                self.settle(&mut file).await?;
            } else if stored.is_some_and(|stored| stored != current.content()) {
                follow_appends(&mut *self.lock_file(&node).await, &current);
            }
            return Ok(Some(node.id));
        }
        let mut ids = (0..).map(|number| NodeId(current.inode, number));
        Ok(ids.find(|id| !self.nodes.borrow().contains_key(id)))
    }

    /// Returns the node of a new file. The kernel opens it next.
    pub async fn create(
        &self,
        name: &'static str,
        flags: OpenFlags,
        process: u64,
    ) -> SimResult<Rc<SimNode>> {
        if self.world.plan.policy == EditPolicy::On {
            let inode = self.create_file(name, Replace::Never, Vec::new()).await?;
            return self.load(NodeId(inode, 0), name).await;
        }
        let own = self.create_transient().await?;
        if flags.is_exclusive {
            let (dir, name) = (InodeId::ROOT, place(name).name);
            let reserve = ReserveName {
                file: own.file,
                cookie: own.cookie,
                dir,
                name,
            };
            self.world.change(self.id, reserve).await?;
        }
        let how = match flags.is_exclusive || flags.truncates {
            true => NewFile::Overwriting,
            false => NewFile::Merging,
        };
        let mut state = FileState::new(OpenFile::new(how), own.file, name);
        (state.transient, state.began_by) = (Some(own), process);
        Ok(self.acquire(NodeId(state.inode, 0), state))
    }

    /// Counts a user of a node, and loads it if it is not open.
    pub async fn load(&self, id: NodeId, name: &'static str) -> SimResult<Rc<SimNode>> {
        if let Some(node) = self.nodes.borrow().get(&id) {
            node.users.set(node.users.get() + 1);
            return Ok(node.clone());
        }
        let current = self.world.stat(self.id, id.0).await?;
        if self.moved.borrow().contains(&id) || !self.world.shard.borrow().is_published(id.0) {
            return Err(Refusal::NotFound.into());
        }
        let mut state = FileState::new(OpenFile::existing(current.content()), id.0, name);
        state.base = Some(StoredContent::of(&current));
        Ok(self.acquire(id, state))
    }

    fn acquire(&self, id: NodeId, state: FileState) -> Rc<SimNode> {
        let mut nodes = self.nodes.borrow_mut();
        let node = nodes.entry(id).or_insert_with(|| {
            let (view, state) = (Cell::new(state.view()), RefCell::new(Some(state)));
            let (users, writers) = Default::default();
            Rc::new(SimNode {
                id,
                turns: TurnQueue::default(),
                state,
                view,
                users,
                writers,
            })
        });
        node.users.set(node.users.get() + 1);
        node.clone()
    }

    pub async fn open_to_write(&self, open: &FileDescription, mode: WriteMode) -> SimResult<()> {
        open.node.writers.set(open.node.writers.get() + 1);
        let mut file = self.lock_file(&open.node).await;
        if file.core.is_nameless() && !file.core.has_writers() {
            return Err(Refusal::NotFound.into());
        }
        if !file.core.differs_from_cluster() {
            file.core.request_refresh();
            self.settle(&mut file).await?;
        }
        if file.links == 0 && !file.core.has_writers() {
            return Err(Refusal::NotFound.into());
        }
        let is_free = open.facts.flags.truncates
            || file.core.is_replacement()
            || file.core.is_nameless()
            || self.world.plan.plants(PlantedBug::PolicyIgnored)
            || self.content(&file).await?.iter().all(|byte| *byte == 0);
        let policy = match self.world.plan.policy {
            EditPolicy::On if self.world.plan.plants(PlantedBug::EditOnHides) => EditPolicy::Append,
            policy => policy,
        };
        let access = match is_free {
            true => Some(WriteAccess::unrestricted(policy, mode)),
            false => WriteAccess::by_policy(policy, mode, file.core.size()),
        };
        if self.is_gateway() {
            file.core.export();
        }
        file.core
            .on_open(open.facts.handle, access.ok_or(SimError::ReadOnly)?);
        if open.facts.flags.truncates {
            self.resize_locked(&mut file, open, open.facts.opener, None)
                .await?;
        }
        self.settle(&mut file).await
    }

    pub async fn read(&self, open: &FileDescription) -> SimResult<Vec<u8>> {
        let mut file = self.lock_file(&open.node).await;
        if file.core.has_unsaved_appends() {
            file.core.make_durable();
            self.settle(&mut file).await?;
        } else if !file.core.differs_from_cluster() && self.world.dice.percent(50) {
            let current = self.world.stat(self.id, file.inode).await?;
            follow_appends(&mut file, &current);
        }
        self.content(&file).await
    }

    pub async fn write(
        self: &Rc<Self>,
        open: &FileDescription,
        process: u64,
        position: WritePosition,
        len: u64,
    ) -> SimResult<()> {
        let mut file = self.lock_file(&open.node).await;
        file.core.prepare_write(position);
        self.settle(&mut file).await?;
        let offset = file.core.offset_of(position);
        let (range, fixed) = (
            offset..offset + len,
            file.core.fixed_bytes(Some(open.facts.handle)),
        );
        if position == WritePosition::At(offset) && offset < fixed {
            let stored = self.world.fetch(self.id, file.stored()).await?;
            let mut hit = stored
                .iter()
                .take(range.end.min(fixed) as usize)
                .skip(offset as usize);
            if fixed == u64::MAX || hit.any(|byte| *byte != 0) {
                return Err(SimError::ReadOnly);
            }
        }
        let value =
            self.world
                .oracle
                .borrow_mut()
                .wrote(&open.facts, process, file.inode, range.clone());
        self.note(|| format!("  {}: write #{value} at {range:?}", open.node.id));
        let end = file.written.len().max(range.end as usize);
        file.written.resize(end, 0);
        file.written[offset as usize..range.end as usize].fill(value);
        file.core.on_write(TableOwner(process), position, len);
        if file.core.has_unsaved_appends() {
            self.world
                .spawn(self.id, self.clone().store_appends(open.node.clone()));
        }
        self.settle(&mut file).await
    }

    async fn store_appends(self: Rc<Self>, node: Rc<SimNode>) {
        self.world.sleep(self.world.dice.below(400)).await;
        let mut file = self.lock_file(&node).await;
        if file.core.has_unsaved_appends() {
            file.core.make_durable();
            let _the_close_tries_again = self.settle(&mut file).await;
        }
    }

    pub async fn resize(&self, open: &FileDescription, process: u64, size: u64) -> SimResult<()> {
        let mut file = self.lock_file(&open.node).await;
        if size != 0
            && size != file.core.size()
            && size < file.core.fixed_bytes(Some(open.facts.handle))
        {
            return Err(SimError::ReadOnly);
        }
        self.resize_locked(&mut file, open, process, Some(size))
            .await
    }

    /// Without a size, this is `O_TRUNC`.
    async fn resize_locked(
        &self,
        file: &mut LockedFile,
        open: &FileDescription,
        process: u64,
        size: Option<u64>,
    ) -> SimResult<()> {
        file.core.prepare_resize(size.unwrap_or(0));
        self.settle(file).await?;
        self.world
            .oracle
            .borrow_mut()
            .resized(&open.facts, size.unwrap_or(0));
        match size {
            Some(size) => file.core.on_resize(open.facts.handle, size),
            None => file.core.on_replace(),
        }
        if size.unwrap_or(0) == 0 {
            file.began_by = process;
        }
        self.settle(file).await
    }

    async fn lock_file(&self, node: &Rc<SimNode>) -> LockedFile {
        self.lock_with(node, node.turns.ticket()).await
    }

    async fn lock_with(&self, node: &Rc<SimNode>, ticket: QueueTicket) -> LockedFile {
        let _turn = ticket.wait(&self.world).await;
        LockedFile {
            node: node.clone(),
            state: node.state.take(),
            _turn,
        }
    }

    fn nodes_with(&self, wanted: impl Fn(NodeView) -> bool) -> Vec<Rc<SimNode>> {
        self.nodes
            .borrow()
            .values()
            .filter(|node| wanted(node.view.get()))
            .cloned()
            .collect()
    }
}

/// Closing, and drafts.
impl SimMount {
    pub async fn flush(&self, open: &FileDescription, mut close: DescriptorClose) -> SimResult<()> {
        let (plan, mut stored) = (self.world.plan, Ok(()));
        if open.facts.flags.mode.is_some() && !plan.plants(PlantedBug::FlushDropped) {
            let mut file = self.lock_file(&open.node).await;
            close.began = self.is_contained || [0, close.owner.0].contains(&file.began_by);
            close.killed &= !self.is_contained && !plan.plants(PlantedBug::KillOverlooked);
            close.redirects &= !self.is_contained;
            file.core.on_close(close);
            stored = self.settle(&mut file).await;
        }
        let all = LockRange::whole(LockSpace::Record, LockKind::Exclusive);
        let unlocked = self
            .change_locks(open, LockRequest::End(close.owner.0, all))
            .await;
        stored.and(unlocked.map(drop))
    }

    pub async fn sync(&self, open: &FileDescription) -> SimResult<()> {
        let mut file = self.lock_file(&open.node).await;
        match self.world.plan.plants(PlantedBug::SyncHides) {
            true => file.core.make_durable(),
            false => file.core.make_visible(),
        }
        self.settle(&mut file).await
    }

    /// The queue is first in, first out. So this comes before each other request.
    pub fn read_queue(self: &Rc<Self>) {
        for open in self.releases.take() {
            let turn = open
                .facts
                .flags
                .mode
                .map(|_| (open.node.turns.ticket(), Rc::new(())));
            self.gates
                .borrow_mut()
                .extend(turn.iter().map(|(_, gate)| Rc::downgrade(gate)));
            self.world.spawn(self.id, self.clone().release(open, turn));
        }
    }

    async fn release(
        self: Rc<Self>,
        open: Rc<FileDescription>,
        turn: Option<(QueueTicket, Rc<()>)>,
    ) {
        let node = &open.node;
        if let Some((ticket, gate)) = turn {
            let mut file = self.lock_with(node, ticket).await;
            self.note(|| format!("RELEASE of handle {}", open.facts.handle));
            file.core.on_release(open.facts.handle);
            file.closing = Some(gate);
            let stored = self.settle(&mut file).await;
            self.world.oracle.borrow_mut().demand_success(&stored);
            file.closing = None;
        }
        let _expires_otherwise = self
            .change_locks(&open, LockRequest::Release(open.facts.handle))
            .await;
        node.writers
            .set(node.writers.get() - u32::from(open.facts.flags.mode.is_some()));
        if node.users.replace(node.users.get() - 1) == 1 {
            self.nodes.borrow_mut().remove(&node.id);
            if node.view.get().inode != node.id.0 {
                self.moved.borrow_mut().insert(node.id);
            }
        }
    }

    /// Waits for the releases that the mount has read so far.
    pub async fn pass_gates(&self) {
        self.gates
            .borrow_mut()
            .retain(|gate| gate.strong_count() > 0);
        let closed = self.gates.borrow().clone();
        self.world
            .wait_until(|| closed.iter().all(|gate| gate.strong_count() == 0))
            .await;
    }

    pub fn has_draft(&self) -> bool {
        self.nodes
            .borrow()
            .values()
            .any(|node| node.view.get().has_draft)
    }

    async fn answer_recalls(self: Rc<Self>) {
        let mut request = RecallRequest {
            owner: self.id,
            answered: None,
        };
        loop {
            self.world.wait_until(|| self.has_draft()).await;
            let (poll, mut last) = (
                PendingRequest::for_poll(request, Duration::from_secs(2)),
                None,
            );
            self.world.pass_leader(poll, |step| last = Some(step)).await;
            self.world.dawdle().await;
            if let Some(LeaderStep::Recall(Some(recall))) = last {
                if !self.world.plan.plants(PlantedBug::RecallAnsweredEarly) {
                    self.read_queue();
                }
                self.pass_gates().await;
                self.note(|| "answers a recall".to_owned());
                request.answered = Some(recall);
            }
        }
    }

    async fn keep_drafts(self: Rc<Self>) {
        loop {
            self.world.sleep(DRAFT_RENEW_MS).await;
            for node in self.nodes_with(|view| view.has_draft) {
                let file = self.lock_file(&node).await;
                if let Some(draft) = file.draft.clone() {
                    let _the_next_store_finds_out = self.world.change(self.id, draft).await;
                }
            }
        }
    }
}

/// Locks and names.
impl SimMount {
    /// Returns the locked inode, or `None` if another lock is in the way.
    pub async fn take_lock(
        &self,
        open: &FileDescription,
        request: LockRequest,
    ) -> SimResult<Option<InodeId>> {
        let mut file = self.lock_file(&open.node).await;
        file.core.prepare_lock();
        self.settle(&mut file).await?;
        drop(file);
        if !self.change_locks(open, request).await? {
            return Ok(None);
        }
        let mut file = self.lock_file(&open.node).await;
        file.core.request_refresh();
        self.settle(&mut file).await.map(|()| Some(file.inode))
    }

    pub async fn change_locks(
        &self,
        open: &FileDescription,
        request: LockRequest,
    ) -> SimResult<bool> {
        let inode = open.node.view.get().inode;
        let ticket = self.locks.borrow_mut().entry(inode).or_default().0.ticket();
        let _turn = ticket.wait(&self.world).await;
        let held = self.locks.borrow()[&inode].1.clone();
        let Ok(next) = held.after_request(request) else {
            return Ok(false);
        };
        let mut result = Ok(true);
        if held.releases_bytes(&next) && !self.world.plan.plants(PlantedBug::UnlockBeforeShowing) {
            let mut file = self.lock_file(&open.node).await;
            file.core.prepare_unlock();
            result = self.settle(&mut file).await.map(|()| true);
        }
        if next.ranges() != held.ranges() {
            match self.set_locks(inode, self.id, next.ranges()).await {
                Ok(true) => {}
                refused if matches!(request, LockRequest::Take(_)) => return refused,
                failed => result = failed,
            }
        }
        self.locks.borrow_mut().entry(inode).or_default().1 = next;
        result
    }

    pub async fn unlink(&self, name: &str) -> SimResult<()> {
        if let Some(file) = self.new_file_at(name).await {
            return self.unlink_new(file).await;
        }
        let (dir, name) = (InodeId::ROOT, place(name).name);
        self.world
            .change(
                self.id,
                UnlinkFile {
                    dir,
                    name,
                    expected: None,
                },
            )
            .await
    }

    pub async fn rename(&self, [source, target]: [&'static str; 2]) -> SimResult<()> {
        let known = self
            .world
            .look_up(self.id, source)
            .await?
            .map(|found| found.inode);
        for node in
            self.nodes_with(|view| view.new_name == Some(source) || Some(view.inode) == known)
        {
            if node.writers.get() > 0 {
                let mut file = self.lock_file(&node).await;
                self.world
                    .oracle
                    .borrow_mut()
                    .session_at(self.id, node.id)
                    .renamed = true;
                file.core.make_visible();
                self.settle(&mut file).await?;
            }
        }
        let replaced = self.new_file_at(target).await;
        let (dir, source, target) = (InodeId::ROOT, place(source).name, place(target).name);
        let rename = RenameDentry {
            dir,
            source,
            target,
            replace: Replace::Files,
        };
        self.world.change(self.id, rename).await?;
        match replaced {
            Some(file) => self.unlink_new(file).await,
            None => Ok(()),
        }
    }

    async fn new_file_at(&self, name: &str) -> Option<LockedFile> {
        let node = self.nodes_with(|view| view.new_name == Some(name)).pop()?;
        Some(self.lock_file(&node).await).filter(|file| file.core.is_new())
    }

    async fn unlink_new(&self, mut file: LockedFile) -> SimResult<()> {
        if let Some(NewTransient { file, cookie }) = file.transient.take() {
            self.world
                .change(self.id, AbortTransient { file, cookie })
                .await?;
        }
        self.world
            .oracle
            .borrow_mut()
            .session_at(self.id, file.node.id)
            .removed = true;
        file.core.on_unlink();
        self.settle(&mut file).await
    }
}

fn follow_appends(file: &mut FileState, current: &Attributes) {
    let base = file
        .core
        .following_base()
        .filter(|_| !file.core.differs_from_cluster());
    let has_grown = base.is_some_and(|it| it.version == current.version && it.size < current.size);
    if has_grown && file.core.follow_content(current.content()) {
        file.base = Some(StoredContent::of(current));
    }
}
