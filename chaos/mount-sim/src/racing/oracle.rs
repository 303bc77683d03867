//! Judges a run by what programs were told and what the shard stores. It never asks a mount.
//!
//! Durability, inodes, the policy, merging and exclusion are checked under all faults. That content
//! becomes visible at the right moment is checked only while no request can fail.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use eggs_fuse::{Errno, FsResult, ProcessFacts, to_inode};
use eggs_open_file::HeldLock;
use eggs_proto::shard::{ContentChange, ShardChange, ShardReply};
use eggs_proto::{EditPolicy, InodeId};
use fuser::INodeNo;
use libc::{O_APPEND, O_RDONLY, O_TRUNC};

use super::NAMES;
use super::plan::{RunPlan, Workload};
use crate::shard::SimShard;
use crate::verdict::{MountPromise, count_judged, demand, fail};

pub struct OpenFacts {
    pub host: u64,
    pub handle: u64,
    pub flags: i32,
    pub name: &'static str,
    pub opener: u64,
    pub session: usize,
    pub began: u64,
}

/// The ranges of some content that are not zeros, with the value of their bytes.
type ByteRuns = Vec<(u8, Range<u64>)>;

/// The time in which the kernel has handles that write to one node.
#[derive(Default)]
struct WriteSession {
    mount: u64,
    node: Option<INodeNo>,
    name: &'static str,
    began: u64,
    opens: u32,
    handles: BTreeSet<u64>,
    /// The part of them whose `open` has returned.
    usable: BTreeSet<u64>,
    /// Whether the last `close` or `fsync` has failed.
    has_failed: bool,
    is_emptied: bool,
    is_created: bool,
    is_synced: bool,
    /// The number of `close` calls under way, and when the last one has returned.
    closing: u32,
    closed: u64,
    /// Whether any of its processes was killed.
    has_kill: bool,
    /// Whether the last process that has opened or written it, and then closed it, was killed.
    ends_killed: bool,
    /// Whether it was redirected output, or the mount cannot see a kill.
    survives_kill: bool,
}

struct WriteRecord {
    session: usize,
    process: u64,
    is_append: bool,
    at: u64,
    /// When the call has succeeded.
    ended: Option<u64>,
    len: u64,
    /// Where it was written, and where it was found later.
    places: Vec<Range<u64>>,
    is_acknowledged: bool,
    /// Whether the last `close` of its file has told the program that it is lost.
    is_refused: bool,
    /// Whether a program has emptied the file afterwards, in the same session.
    is_emptied: bool,
    /// When it first was in a file with a name.
    published: Option<u64>,
}

pub struct Oracle {
    plan: RunPlan,

    /// Whether requests fail, or a host was cut off or has crashed.
    pub is_disturbed: bool,
    /// The nodes that a program of their host has renamed, which publishes them.
    renamed: BTreeSet<(u64, INodeNo)>,
    /// The nodes that it has removed. A program may lose what it writes to those.
    removed: BTreeSet<(u64, INodeNo)>,
    clock: u64,
    sessions: Vec<WriteSession>,
    last_sessions: BTreeMap<(u64, INodeNo), usize>,
    /// By the value of their bytes.
    writes: BTreeMap<u8, WriteRecord>,
    /// Truncations to sizes other than zero: session, time and size.
    cuts: Vec<(usize, u64, u64)>,
    names: BTreeMap<&'static str, InodeId>,
    /// When a name was last renamed or removed.
    moved: u64,
    /// When a commit last edited a file in place, and that time as of the last replacement.
    last_edit: u64,
    replaced_edit: u64,
    contents: BTreeMap<InodeId, ByteRuns>,
    locks: Vec<(u64, InodeId, &'static str, HeldLock)>,
    /// The last write to each name, unless the file was emptied afterwards.
    last_writes: BTreeMap<&'static str, u8>,
    slots_end: u64,
}

/// What programs do.
impl Oracle {
    pub fn new(plan: RunPlan) -> Self {
        Self {
            plan,
            is_disturbed: plan.failures,
            renamed: BTreeSet::new(),
            removed: BTreeSet::new(),
            clock: 0,
            sessions: vec![WriteSession::default()], // for handles that only read
            last_sessions: BTreeMap::new(),
            writes: BTreeMap::new(),
            cuts: Vec::new(),
            names: BTreeMap::new(),
            moved: 0,
            last_edit: 0,
            replaced_edit: 0,
            contents: BTreeMap::new(),
            locks: Vec::new(),
            last_writes: BTreeMap::new(),
            slots_end: 0,
        }
    }

    pub const fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    /// Returns true if the values of a byte are nearly used up.
    pub fn is_full(&self) -> bool {
        self.writes.len() > 200
    }

    /// An offset for bytes that no other write overlaps.
    pub const fn take_slot(&mut self, len: u64) -> u64 {
        self.slots_end += len;
        self.slots_end - len
    }

    pub fn renames(&mut self, host: u64, node: INodeNo) {
        self.renamed.insert((host, node));
    }

    pub fn removes(&mut self, host: u64, node: INodeNo) {
        self.removed.insert((host, node));
    }

    /// Returns true if a program has made the file an ordinary one before its last `close`.
    fn is_published(&self, session: &WriteSession) -> bool {
        session.is_synced
            || session
                .node
                .is_some_and(|node| self.renamed.contains(&(session.mount, node)))
    }

    fn is_removed(&self, session: &WriteSession) -> bool {
        session
            .node
            .is_some_and(|node| self.removed.contains(&(session.mount, node)))
    }

    /// A program begins to open a node. This sets its session.
    pub fn opened(&mut self, file: &mut OpenFacts, node: INodeNo) {
        if file.flags == O_RDONLY {
            return;
        }
        let last = self.last_sessions.entry((file.host, node)).or_default();
        if self.sessions[*last].handles.is_empty() {
            *last = self.sessions.len();
            self.sessions.push(WriteSession {
                mount: file.host,
                node: Some(node),
                name: file.name,
                began: file.began,
                ..WriteSession::default()
            });
        }
        file.session = *last;
        self.sessions[*last].handles.insert(file.handle);
        self.sessions[*last].opens += 1;
        if file.flags & O_TRUNC != 0 {
            self.resized(file, 0);
        }
    }

    pub fn created(&mut self, file: &mut OpenFacts, node: INodeNo) {
        self.opened(file, node);
        self.sessions[file.session].is_created = true;
    }

    pub fn end_open(&mut self, file: &OpenFacts) {
        self.sessions[file.session].usable.insert(file.handle);
    }

    /// Returns the value for the bytes. Only the length of an append counts.
    pub fn begin_write(&mut self, file: &OpenFacts, process: u64, range: Range<u64>) -> u8 {
        let (value, is_append) = (self.writes.len() as u8 + 1, file.flags & O_APPEND != 0);
        let write = WriteRecord {
            session: file.session,
            process,
            is_append,
            at: self.tick(),
            ended: None,
            len: range.end - range.start,
            places: Vec::from_iter((!is_append).then_some(range)),
            is_acknowledged: false,
            is_refused: false,
            is_emptied: false,
            published: None,
        };
        self.writes.insert(value, write);
        value
    }

    pub fn end_write(&mut self, file: &OpenFacts, value: u8) {
        let now = self.tick();
        self.writes
            .entry(value)
            .and_modify(|write| write.ended = Some(now));
        self.last_writes.insert(file.name, value);
        let (write, session) = (&self.writes[&value], &self.sessions[file.session]);
        if self.plan.policy == EditPolicy::On
            || session.is_created
            || session.is_emptied
            || write.is_append
        {
            return;
        }
        // A new file that has joined another host's keeps its node, but not its inode.
        let own = session.node.and_then(|node| to_inode(node).ok());
        let inode = match self.moved {
            0 => self.names.get(file.name),
            _ => self.names.values().find(|named| Some(**named) == own),
        };
        let stored = inode.and_then(|inode| self.contents.get(inode));
        for (old, place) in stored.into_iter().flatten() {
            if overlap(place, &write.places[0])
                && self.writes[old].published.is_some_and(|at| at < file.began)
            {
                fail(
                    MountPromise::Policy,
                    format!("#{value} may overwrite #{old}"),
                );
            }
        }
    }

    pub fn resized(&mut self, file: &OpenFacts, size: u64) {
        let at = self.tick();
        if size > 0 {
            return self.cuts.push((file.session, at, size));
        }
        self.sessions[file.session].is_emptied = true;
        self.last_writes.remove(file.name);
        for write in self
            .writes
            .values_mut()
            .filter(|write| write.session == file.session)
        {
            write.is_emptied = true;
        }
    }

    /// Returns the time at which the call begins.
    pub fn syncs(&mut self, file: &OpenFacts) -> u64 {
        self.sessions[file.session].is_synced = true;
        self.tick()
    }

    /// Returns the time at which the call begins.
    pub fn closes(
        &mut self,
        file: &OpenFacts,
        process: u64,
        close: ProcessFacts,
        is_unseen: bool,
    ) -> u64 {
        let wrote = self.writes.values().any(|write| write.process == process);
        let session = &mut self.sessions[file.session];
        session.closing += 1;
        session.has_kill |= close.is_killed;
        session.survives_kill |= close.redirects || is_unseen;
        // Two closes at once may reach the mount in either order.
        session.survives_kill |= close.is_killed && session.closing > 1;
        session.survives_kill |=
            !close.is_killed && session.has_kill && (wrote || process == file.opener);
        if wrote || process == file.opener {
            session.ends_killed = close.is_killed;
        }
        self.unlocks(process);
        self.tick()
    }

    /// The last descriptor of a handle is closed.
    pub fn released(&mut self, file: &OpenFacts) {
        let session = &mut self.sessions[file.session];
        session.handles.remove(&file.handle);
        if session.usable.remove(&file.handle) && session.usable.is_empty() && session.has_failed {
            for write in self.writes.values_mut() {
                write.is_refused |= write.session == file.session && !write.is_acknowledged;
            }
        }
        self.unlocks(file.handle);
    }

    /// Returns true if the policy protects bytes of another host from a waiting write of a session.
    fn would_overwrite(&self, session: usize) -> bool {
        let (all, mount) = (self.writes.values(), self.sessions[session].mount);
        let mut own = (all.clone())
            .filter(|it| it.session == session && !it.is_append && it.published.is_none());
        let foreign =
            all.filter(|it| self.sessions[it.session].mount != mount && it.published.is_some());
        let places = Vec::from_iter(foreign.flat_map(|it| &it.places));
        self.plan.policy != EditPolicy::On
            && own.any(|own| places.iter().any(|place| overlap(place, &own.places[0])))
    }

    /// An `fsync` has returned, or the `close` of a process.
    pub fn acknowledge(
        &mut self,
        shard: &SimShard,
        file: &OpenFacts,
        process: Option<u64>,
        began: u64,
        result: FsResult<()>,
    ) {
        if result != Err(Errno::ROFS) || !self.would_overwrite(file.session) {
            self.demand_success("close or fsync", result);
        }
        let (now, session) = (self.tick(), &mut self.sessions[file.session]);
        session.has_failed = result.is_err();
        if process.is_some() {
            (session.closing, session.closed) = (session.closing - 1, now);
        }
        if result.is_err() || self.is_removed(&self.sessions[file.session]) {
            return;
        }
        let mut is_news = false;
        for write in self.writes.values_mut() {
            let is_meant =
                write.session == file.session && process.is_none_or(|id| id == write.process);
            if is_meant
                && !write.is_refused
                && write.ended.is_some_and(|at| at < began)
                && !write.is_emptied
            {
                is_news |= !std::mem::replace(&mut write.is_acknowledged, true);
            }
        }
        if is_news {
            count_judged();
            self.demand_durable(shard);
        }
        let writes = file.flags != O_RDONLY;
        if process.is_none() || (writes && self.plan.policy == EditPolicy::On) {
            self.demand_visible(file, began);
        }
    }

    /// Returns true if, since this `open`, a commit has changed a file without leaving an old
    /// version, and a replacement has followed. The reader can then neither keep nor follow it.
    pub fn may_lack_version(&self, file: &OpenFacts) -> bool {
        file.began < self.replaced_edit
    }

    pub fn demand_success(&self, call: &str, result: FsResult<()>) {
        if !self.is_disturbed {
            demand(call, result);
        }
    }

    pub fn locked(&mut self, inode: InodeId, file: &OpenFacts, lock: HeldLock) {
        let is_unmoved = !self.plan.moves && self.moved == 0;
        let conflict = self.locks.iter().find(|(_, other, name, held)| {
            let is_same_file = *other == inode || (is_unmoved && *name == file.name);
            is_same_file && held.range.conflicts_with(&lock.range)
        });
        if let Some((.., held)) = conflict {
            fail(
                MountPromise::Locks,
                format!("{lock:?} is granted beside {held:?}"),
            );
        }
        self.locks.push((file.host, inode, file.name, lock));
    }

    /// From now on, an owner does not rely on any of its locks.
    pub fn unlocks(&mut self, owner: u64) {
        self.locks.retain(|(.., held)| held.owner != owner);
    }

    pub fn crashed(&mut self, mount: u64) {
        self.is_disturbed = true;
        self.locks.retain(|(holder, ..)| *holder != mount);
    }

    pub fn read_under_lock(&mut self, name: &str, seen: &[u8]) {
        let is_checked = self.plan.workload == Workload::Counters && !self.is_disturbed;
        if let Some(last) = self.last_writes.get(name).filter(|_| is_checked)
            && !self.sessions[self.writes[last].session].has_kill
            && !seen.contains(last)
        {
            fail(MountPromise::Locks, format!("the holder misses #{last}"));
        }
    }
}

/// What the shard stores.
impl Oracle {
    /// Looks at the shard after a change.
    pub fn observe(&mut self, shard: &SimShard, change: &ShardChange, reply: &ShardReply) {
        let mut files = match reply {
            ShardReply::Committed(committed) => BTreeSet::from([committed.attributes.inode]),
            ShardReply::Attributes(draft) => BTreeSet::from([draft.inode]),
            ShardReply::Transient(_) | ShardReply::LockConflict(_) => return,
            _other => BTreeSet::new(),
        };
        let moves =
            self.plan.moves && matches!(change, ShardChange::Rename(_) | ShardChange::Unlink(_));
        let now = self.tick();
        match change {
            ShardChange::Commit(it) if matches!(it.change, ContentChange::Edit(_)) => {
                self.last_edit = now
            }
            ShardChange::EndDraft(it) if it.new_name.is_none() => {
                self.replaced_edit = self.last_edit
            }
            _other => {}
        }
        let named = NAMES
            .into_iter()
            .filter_map(|name| Some((name, shard.named(name)?)));
        let before = std::mem::replace(&mut self.names, named.collect());
        if moves {
            self.moved = now;
        } else if let Some((name, _)) = before
            .iter()
            .find(|(name, old)| self.names.get(*name) != Some(old))
        {
            fail(
                MountPromise::SameInode,
                format!("{name} has lost its inode"),
            );
        }
        if before != self.names {
            tracing::info!("the names are {:?}", self.names);
        }
        if before != self.names || matches!(change, ShardChange::DestroyTransient(_)) {
            files.extend(self.names.values());
        }
        for file in files {
            let runs = runs_of(&shard.bytes(file));
            tracing::info!("{}: {file} has {runs:?}", change.kind());
            self.judge_content(file, &runs);
            self.contents.insert(file, runs);
        }
    }

    fn judge_content(&mut self, file: InodeId, runs: &ByteRuns) {
        let (workload, is_named) = (
            self.plan.workload,
            self.names.values().any(|named| *named == file),
        );
        for (value, place) in runs {
            let write = self
                .writes
                .get_mut(value)
                .expect("only programs write bytes");
            if !write.places.contains(place) {
                write.places.push(place.clone());
            }
            let is_torn = workload == Workload::Logs && place.end - place.start != write.len;
            let is_repeated = bytes_of(runs, *value) > write.len;
            if is_named && write.published.is_none() {
                write.published = Some(self.clock);
                self.judge_publication(*value);
            }
            if is_torn || is_repeated {
                fail(
                    MountPromise::Merged,
                    format!("{file} has #{value} twice, or torn"),
                );
            }
        }
        let only_edits = workload == Workload::Mixed && !self.plan.empties;
        let mut before = self.contents.get(&file).into_iter().flatten();
        let is_lost =
            |run: &&(u8, _)| !runs.contains(run) && !self.may_be_overwritten(&self.writes[&run.0]);
        if (only_edits || matches!(workload, Workload::Logs | Workload::Slots))
            && is_named
            && let Some((lost, _)) = before.find(is_lost)
        {
            fail(MountPromise::Merged, format!("{file} has lost #{lost}"));
        }
        let sessions: BTreeSet<_> = runs
            .iter()
            .map(|(value, _)| self.writes[value].session)
            .collect();
        let is_blend = sessions.len() > 1
            && !sessions
                .iter()
                .any(|one| self.is_published(&self.sessions[*one]));
        if workload == Workload::Replacements && is_blend {
            fail(
                MountPromise::Merged,
                format!("{file} blends two replacements"),
            );
        }
    }

    fn judge_publication(&mut self, value: u8) {
        let write = &self.writes[&value];
        let session = &self.sessions[write.session];
        // A second open publishes what was closed before its truncation.
        let is_plain = self.plan.workload == Workload::Replacements && session.opens == 1;
        if !is_plain || self.is_published(session) || (self.is_disturbed && self.plan.failures) {
            return;
        }
        let mut own = self
            .writes
            .values()
            .filter(|other| other.session == write.session);
        let is_unfinished =
            session.closing == 0 && own.any(|other| other.ended > Some(session.closed));
        let is_killed = session.ends_killed && !session.survives_kill;
        let problem = match self.is_disturbed {
            false if !session.handles.is_empty() => "before its last close",
            false if is_killed => "although its writer was killed",
            true if is_unfinished => "although its writer has not finished",
            true | false => return,
        };
        fail(
            MountPromise::Whole,
            format!("#{value} is published {problem}"),
        );
    }

    /// The writes of other mounts that a lookup must not miss if it begins now.
    pub fn due_writes(&self, mount: u64, name: &str) -> Vec<u8> {
        let due = self.writes.iter().filter(|(_, write)| {
            let session = &self.sessions[write.session];
            let is_closed = session.handles.is_empty()
                && !session.has_kill
                && !self.is_removed(session)
                && write.ended.is_some();
            is_closed && session.mount != mount && session.name == name && write.published.is_none()
        });
        due.map(|(value, _)| *value).collect()
    }

    /// A lookup has found this node. If that is a new file of its own host, it has asked no server.
    pub fn demand_published(&self, host: u64, found: Option<INodeNo>, due: &[u8]) {
        let own = found.and_then(|node| self.last_sessions.get(&(host, node)));
        if own.is_some_and(|own| {
            self.sessions[*own].is_created && !self.sessions[*own].handles.is_empty()
        }) {
            return;
        }
        let missed = due.iter().find(|value| {
            let write = &self.writes[value];
            let session = &self.sessions[write.session];
            let is_excused = self.moved > session.began || write.is_emptied;
            write.published.is_none() && !is_excused && !self.may_be_overwritten(write)
        });
        if let Some(value) = missed.filter(|_| !self.is_disturbed) {
            fail(
                MountPromise::Whole,
                format!("#{value} is hidden after its last close"),
            );
        }
    }

    /// Other hosts see what was written before a call began.
    fn demand_visible(&mut self, file: &OpenFacts, began: u64) {
        let is_excused = self.moved > 0 || self.is_removed(&self.sessions[file.session]);
        let hidden = self.writes.iter().find(|(_, write)| {
            let is_due = write.session == file.session
                && write.ended.is_some_and(|at| at < began)
                && !write.is_emptied;
            is_due
                && !write.is_refused
                && write.published.is_none()
                && !self.may_be_overwritten(write)
        });
        if let Some((value, _)) = hidden.filter(|_| !is_excused) {
            let text = format!("#{value} is hidden after an fsync, or a close under `edit on`");
            fail(MountPromise::Visible, text);
        }
    }

    fn demand_durable(&mut self, shard: &SimShard) {
        let acknowledged = self
            .writes
            .iter()
            .filter(|(_, write)| write.is_acknowledged);
        let mut missing: Vec<_> = acknowledged.collect();
        let drafts = shard
            .transients()
            .into_iter()
            .filter_map(|it| it.draft.and(Some(it.file)));
        let old = shard
            .old_versions()
            .into_iter()
            .filter_map(|it| it.owned.then_some(it.inode));
        for file in self.names.values().copied().chain(drafts).chain(old) {
            if !missing.is_empty() {
                let runs = runs_of(&shard.bytes(file));
                missing.retain(|(value, write)| bytes_of(&runs, **value) < write.len);
            }
        }
        if let Some((value, _)) = missing
            .iter()
            .find(|(_, write)| !self.may_be_overwritten(write))
        {
            fail(
                MountPromise::Durable,
                format!("#{value} was acknowledged, and is nowhere"),
            );
        }
    }

    /// Edits need not leave an old version. But emptying a file does, so that is no excuse.
    fn may_be_overwritten(&self, write: &WriteRecord) -> bool {
        let may_follow = |session, at| at > write.at || session != write.session;
        // An append has no place until it is stored.
        let hits = |range: &Range<u64>| {
            write.places.is_empty() || write.places.iter().any(|place| overlap(place, range))
        };
        let is_cut = |&(session, at, size): &_| may_follow(session, at) && hits(&(size..u64::MAX));
        let is_same_content = |other: &WriteRecord| {
            self.plan.workload != Workload::Replacements || other.session == write.session
        };
        self.cuts.iter().any(is_cut)
            || self.writes.values().any(|other| {
                let is_pending = other.published.is_none_or(|published| published > write.at);
                may_follow(other.session, other.at)
                    && is_pending
                    && is_same_content(other)
                    && !other.is_append
                    && hits(&other.places[0])
            })
    }

    /// All programs have ended, and so have all drafts.
    pub fn finish(&mut self, shard: &SimShard) {
        self.demand_durable(shard);

        for name in NAMES {
            self.demand_published(0, None, &self.due_writes(0, name));
        }
    }
}

const fn overlap(one: &Range<u64>, other: &Range<u64>) -> bool {
    one.start < other.end && other.start < one.end
}

fn runs_of(bytes: &[u8]) -> ByteRuns {
    let (mut runs, mut rest) = (Vec::new(), bytes);
    while let Some(&value) = rest.first() {
        let start = (bytes.len() - rest.len()) as u64;
        let len = rest
            .iter()
            .position(|byte| *byte != value)
            .unwrap_or(rest.len());
        runs.extend((value != 0).then_some((value, start..start + len as u64)));
        rest = &rest[len..];
    }
    runs
}

fn bytes_of(runs: &ByteRuns, value: u8) -> u64 {
    let own = runs.iter().filter(|(other, _)| *other == value);
    own.map(|(_, place)| place.end - place.start).sum()
}
