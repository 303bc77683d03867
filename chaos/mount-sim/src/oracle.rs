//! Judges a run by what programs were told and what the shard stores. It never asks the core.
//!
//! Durability, inodes, the policy, merging and exclusion are checked under all faults. That content
//! becomes visible at the right moment is checked only until the first time-out, pause or crash.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use eggs_open_file::{DescriptorClose, HeldLock, WriteMode};
use eggs_proto::shard::{ShardChange, ShardReply};
use eggs_proto::{EditPolicy, InodeId};

use crate::cluster::{NAMES, SHARD, SimResult, SimShard};
use crate::opened::{NodeId, OpenFacts};
use crate::plan::{RunPlan, Workload};

/// What a mount promises: see `docs/use/mount.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MountPromise {
    /// What `close` or `fsync` has acknowledged is in a file, a draft or an old version.
    Durable,
    /// Other hosts see a replacement after its last `close`, not before, and not after a kill,
    /// unless a program has synced it.
    Whole,
    /// They see all earlier writes after an `fsync`, and under `edit on` after each `close`.
    Visible,
    /// A file keeps its inode.
    SameInode,
    /// The policy `edit` protects stored bytes, and no commit fails without a fault.
    Policy,
    /// Two hosts never lose or blend each other's writes.
    Merged,
    /// Locks exclude, and a holder sees what the last one wrote.
    Locks,
    /// The run ends, and leaves a sound shard.
    Sound,
}

/// A broken promise.
#[derive(Clone, Debug)]
pub struct Violation {
    /// Which one.
    pub promise: MountPromise,
    /// What has happened.
    pub text: String,
}

/// The ranges of some content that are not zeros, with the value of their bytes.
type ByteRuns = Vec<(u8, Range<u64>)>;

/// The time in which the kernel has handles that write to one node.
#[derive(Default)]
pub(crate) struct WriteSession {
    mount: u64,
    node: Option<NodeId>,
    name: &'static str,
    began: u64,
    opens: u32,
    handles: BTreeSet<u64>,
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
    /// Whether a program of this host has renamed the file, which shows it.
    pub renamed: bool,
    /// Whether a program of this host has removed the file before the cluster knew it.
    pub removed: bool,
}

impl WriteSession {
    /// Returns true if a program has made the file an ordinary one before its last `close`.
    const fn is_published(&self) -> bool {
        self.renamed || self.is_synced
    }
}

struct WriteRecord {
    session: usize,
    process: u64,
    is_append: bool,
    at: u64,
    len: u64,
    /// Where it was written, and where it was found later.
    places: Vec<Range<u64>>,
    is_acknowledged: bool,
    /// Whether a program has emptied the file afterwards, in the same session.
    is_emptied: bool,
    /// When it first was in a file with a name.
    shown: Option<u64>,
}

pub(crate) struct Oracle {
    plan: RunPlan,
    pub violation: Option<Violation>,
    /// Whether a request has timed out, or a mount has paused or crashed.
    pub is_disturbed: bool,
    /// New files whose name another host has created at the same time. Their mount saves them
    /// again, and readers may see the other file meanwhile.
    pub raced: BTreeSet<(u64, NodeId)>,
    clock: u64,
    sessions: Vec<WriteSession>,
    last_sessions: BTreeMap<(u64, NodeId), usize>,
    /// By the value of their bytes.
    writes: BTreeMap<u8, WriteRecord>,
    /// Truncations to sizes other than zero: session, time and size.
    cuts: Vec<(usize, u64, u64)>,
    names: BTreeMap<&'static str, InodeId>,
    /// When a name was last renamed or removed.
    moved: u64,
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
            violation: None,
            is_disturbed: false,
            raced: BTreeSet::new(),
            clock: 0,
            sessions: vec![WriteSession::default()], // for handles that only read
            last_sessions: BTreeMap::new(),
            writes: BTreeMap::new(),
            cuts: Vec::new(),
            names: BTreeMap::new(),
            moved: 0,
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

    pub fn fail(&mut self, promise: MountPromise, text: String) {
        self.violation.get_or_insert(Violation { promise, text });
    }

    /// Returns true if the values of a byte are nearly used up.
    pub fn is_full(&self) -> bool {
        self.writes.len() > 200
    }

    pub fn acknowledged(&self) -> usize {
        self.writes
            .values()
            .filter(|write| write.is_acknowledged)
            .count()
    }

    /// An offset for bytes that no other write overlaps.
    pub const fn take_slot(&mut self, len: u64) -> u64 {
        self.slots_end += len;
        self.slots_end - len
    }

    pub fn session_at(&mut self, mount: u64, node: NodeId) -> &mut WriteSession {
        &mut self.sessions[self.last_sessions.get(&(mount, node)).copied().unwrap_or(0)]
    }

    /// Returns the session. `found` is the result of the lookup.
    pub fn opened(&mut self, mount: u64, file: &OpenFacts, found: Option<NodeId>) -> usize {
        if self.session_at(mount, file.node).handles.is_empty() {
            self.last_sessions
                .insert((mount, file.node), self.sessions.len());
            let (node, name, began) = (Some(file.node), file.name, file.began);
            self.sessions.push(WriteSession {
                mount,
                node,
                name,
                began,
                ..WriteSession::default()
            });
        }
        let session = self.session_at(mount, file.node);
        session.handles.insert(file.handle);
        session.opens += 1;
        session.is_created |= found.is_none();
        self.last_sessions[&(mount, file.node)]
    }

    /// Returns the value for the bytes.
    pub fn wrote(
        &mut self,
        file: &OpenFacts,
        process: u64,
        inode: InodeId,
        range: Range<u64>,
    ) -> u8 {
        let is_append = file.flags.mode == Some(WriteMode::Append);
        let value = self.writes.len() as u8 + 1;
        let WriteSession {
            is_created,
            is_emptied,
            ..
        } = self.sessions[file.session];
        let is_protected = self.plan.policy != EditPolicy::On && !is_created && !is_emptied;
        let mut stored = self.contents.get(&inode).into_iter().flatten();
        let hit = stored.find(|(old, place)| {
            overlap(place, &range) && self.writes[old].shown.is_some_and(|at| at < file.began)
        });
        if let Some((old, _)) = hit.filter(|_| is_protected && !is_append) {
            self.fail(
                MountPromise::Policy,
                format!("#{value} may overwrite #{old}"),
            );
        }
        let write = WriteRecord {
            session: file.session,
            process,
            is_append,
            at: self.tick(),
            len: range.end - range.start,
            places: vec![range],
            is_acknowledged: false,
            is_emptied: false,
            shown: None,
        };
        self.writes.insert(value, write);
        self.last_writes.insert(file.name, value);
        value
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
    pub fn closes(&mut self, file: &OpenFacts, close: DescriptorClose, is_unseen: bool) -> u64 {
        let process = close.owner.0;
        let wrote = self.writes.values().any(|write| write.process == process);
        let session = &mut self.sessions[file.session];
        session.closing += 1;
        session.has_kill |= close.killed;
        session.survives_kill |= close.redirects || is_unseen;
        // Two closes at once may reach the mount in either order.
        session.survives_kill |=
            !close.killed && session.has_kill && (wrote || process == file.opener);
        if wrote || process == file.opener {
            session.ends_killed = close.killed;
        }
        self.unlocks(process);
        self.tick()
    }

    /// The last descriptor of a handle is closed.
    pub fn released(&mut self, file: &OpenFacts) {
        self.sessions[file.session].handles.remove(&file.handle);
        self.unlocks(file.handle);
    }

    /// An `fsync` has returned, or the `close` of a process.
    pub fn acknowledge(
        &mut self,
        shard: &SimShard,
        file: &OpenFacts,
        process: Option<u64>,
        began: u64,
        result: &SimResult<()>,
    ) {
        self.demand_success(result);
        let (now, session) = (self.tick(), &mut self.sessions[file.session]);
        if process.is_some() {
            (session.closing, session.closed) = (session.closing - 1, now);
        }
        if result.is_err() || session.removed {
            return;
        }
        let mut is_news = false;
        for write in self.writes.values_mut() {
            let is_meant =
                write.session == file.session && process.is_none_or(|id| id == write.process);
            if is_meant && write.at < began && !write.is_emptied {
                is_news |= !std::mem::replace(&mut write.is_acknowledged, true);
            }
        }
        if is_news {
            self.demand_durable(shard);
        }
        let writes = file.flags.mode.is_some();
        if process.is_none() || (writes && self.plan.policy == EditPolicy::On) {
            self.demand_visible(file, began);
        }
    }

    pub fn demand_success(&mut self, result: &SimResult<()>) {
        if result.is_err() && !self.is_disturbed {
            self.fail(
                MountPromise::Policy,
                "a store has failed without a fault".to_owned(),
            );
        }
    }

    pub fn locked(&mut self, mount: u64, inode: InodeId, file: &OpenFacts, lock: HeldLock) {
        let is_unmoved = !self.plan.moves && self.moved == 0;
        let conflict = self.locks.iter().find(|(_, other, name, held)| {
            let is_same_file = *other == inode || (is_unmoved && *name == file.name);
            is_same_file && held.range.conflicts_with(&lock.range)
        });
        if let Some((.., held)) = conflict {
            self.fail(
                MountPromise::Locks,
                format!("{lock:?} is granted beside {held:?}"),
            );
        }
        self.locks.push((mount, inode, file.name, lock));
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
            self.fail(MountPromise::Locks, format!("the holder misses #{last}"));
        }
    }
}

/// What the shard stores.
impl Oracle {
    /// Looks at the shard after a change. Returns lines for the trace.
    pub fn observe(
        &mut self,
        shard: &SimShard,
        change: &ShardChange,
        reply: &ShardReply,
    ) -> Vec<String> {
        let mut files = match reply {
            ShardReply::Committed(committed) => BTreeSet::from([committed.attributes.inode]),
            ShardReply::Attributes(draft) => BTreeSet::from([draft.inode]),
            ShardReply::Transient(_) | ShardReply::LockConflict(_) => return Vec::new(),
            _other => BTreeSet::new(),
        };
        let moves = matches!(change, ShardChange::Rename(_) | ShardChange::Unlink(_));
        let (now, mut lines) = (self.tick(), Vec::new());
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
            self.fail(
                MountPromise::SameInode,
                format!("{name} has lost its inode"),
            );
        }
        if before != self.names {
            lines.extend(
                self.names
                    .iter()
                    .map(|(name, file)| format!("{name} is {file}")),
            );
        }
        if before != self.names || matches!(change, ShardChange::DestroyTransient(_)) {
            files.extend(self.names.values());
        }
        for file in files {
            let runs = runs_of(&shard.bytes(file));
            self.judge_content(file, &runs);
            if self.contents.get(&file) != Some(&runs) {
                lines.push(format!("{file} has {runs:?}"));
                self.contents.insert(file, runs);
            }
        }
        lines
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
            if is_named && write.shown.is_none() {
                write.shown = Some(self.clock);
                self.judge_showing(*value);
            }
            if is_torn || is_repeated {
                self.fail(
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
            self.fail(MountPromise::Merged, format!("{file} has lost #{lost}"));
        }
        let sessions: BTreeSet<_> = runs
            .iter()
            .map(|(value, _)| self.writes[value].session)
            .collect();
        let is_blend = sessions.len() > 1
            && !sessions
                .iter()
                .any(|one| self.sessions[*one].is_published());
        if workload == Workload::Replacements && is_blend {
            self.fail(
                MountPromise::Merged,
                format!("{file} blends two replacements"),
            );
        }
    }

    fn judge_showing(&mut self, value: u8) {
        let write = &self.writes[&value];
        let session = &self.sessions[write.session];
        // A second open shows what was closed before its truncation.
        let is_plain = self.plan.workload == Workload::Replacements && session.opens == 1;
        if !is_plain || session.is_published() || (self.is_disturbed && self.plan.failures) {
            return;
        }
        let mut own = self
            .writes
            .values()
            .filter(|other| other.session == write.session);
        let is_unfinished = session.closing == 0 && own.any(|other| other.at > session.closed);
        let is_killed = session.ends_killed && !session.survives_kill;
        let problem = match self.is_disturbed {
            false if !session.handles.is_empty() => "before its last close",
            false if is_killed => "although its writer was killed",
            true if is_unfinished => "although its writer has not finished",
            true | false => return,
        };
        self.fail(MountPromise::Whole, format!("#{value} is shown {problem}"));
    }

    /// The writes of other mounts that a lookup must not miss if it begins now.
    pub fn due_writes(&self, mount: u64, name: &str) -> Vec<u8> {
        let due = self.writes.iter().filter(|(_, write)| {
            let session = &self.sessions[write.session];
            let is_closed = session.handles.is_empty() && !session.has_kill && !session.removed;
            is_closed && session.mount != mount && session.name == name && write.shown.is_none()
        });
        due.map(|(value, _)| *value).collect()
    }

    pub fn demand_shown(&mut self, due: &[u8]) {
        let missed = due.iter().find(|value| {
            let write = &self.writes[value];
            let session = &self.sessions[write.session];
            let raced = session
                .node
                .is_some_and(|node| self.raced.contains(&(session.mount, node)));
            let is_excused = raced || self.moved > session.began || write.is_emptied;
            write.shown.is_none() && !is_excused && !self.may_be_overwritten(write)
        });
        if let Some(value) = missed.filter(|_| !self.is_disturbed) {
            self.fail(
                MountPromise::Whole,
                format!("#{value} is hidden after its last close"),
            );
        }
    }

    /// Other hosts see what was written before a call began.
    fn demand_visible(&mut self, file: &OpenFacts, began: u64) {
        let is_excused = self.moved > 0 || self.sessions[file.session].removed;
        let hidden = self.writes.iter().find(|(_, write)| {
            let is_due = write.session == file.session && write.at < began && !write.is_emptied;
            is_due && write.shown.is_none() && !self.may_be_overwritten(write)
        });
        if let Some((value, _)) = hidden.filter(|_| !is_excused) {
            let text = format!("#{value} is hidden after an fsync, or a close under `edit on`");
            self.fail(MountPromise::Visible, text);
        }
    }

    fn demand_durable(&mut self, shard: &SimShard) {
        let acknowledged = self
            .writes
            .iter()
            .filter(|(_, write)| write.is_acknowledged);
        let mut missing: Vec<_> = acknowledged.collect();
        for file in shard.durable_files() {
            if !missing.is_empty() {
                let runs = runs_of(&shard.bytes(file));
                missing.retain(|(value, write)| bytes_of(&runs, **value) < write.len);
            }
        }
        if let Some((value, _)) = missing
            .iter()
            .find(|(_, write)| !self.may_be_overwritten(write))
        {
            self.fail(
                MountPromise::Durable,
                format!("#{value} was acknowledged, and is nowhere"),
            );
        }
    }

    /// Edits need not leave an old version. But emptying a file does, so that is no excuse.
    fn may_be_overwritten(&self, write: &WriteRecord) -> bool {
        let may_follow = |session, at| at > write.at || session != write.session;
        let hits = |range: &Range<u64>| write.places.iter().any(|place| overlap(place, range));
        let is_cut = |&(session, at, size): &_| may_follow(session, at) && hits(&(size..u64::MAX));
        let is_same_content = |other: &WriteRecord| {
            self.plan.workload != Workload::Replacements || other.session == write.session
        };
        self.cuts.iter().any(is_cut)
            || self.writes.values().any(|other| {
                let is_pending = other.shown.is_none_or(|shown| shown > write.at);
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
        self.raced.clear();
        for name in NAMES {
            self.demand_shown(&self.due_writes(0, name));
        }
        let findings = eggs_shard::invariants::check(SHARD, &shard.store);
        if !findings.as_ref().is_ok_and(Vec::is_empty) {
            self.fail(MountPromise::Sound, format!("{findings:?}"));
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
