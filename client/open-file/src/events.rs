//! What the kernel tells about an open file. The shell executes the steps after each event.

use std::ops::Range;

use eggs_proto::ContentStamp;
use eggs_proto::shard::DraftEnding;
use serde::{Deserialize, Serialize};

use crate::access::{WriteAccess, WriteMode};
use crate::appends::AppendTimer;
use crate::changes::ChangedBytes;
use crate::open_file::{FileNaming, OpenFile, StoreDeferral, StoreGoal, WriteConflict};
use crate::replacement::{CloseKind, Replacement};

/// Most writers that are told apart. With more, each `close` stores.
const WRITERS_MAX: usize = 1024;
/// A growing file is stored after this many bytes.
pub(crate) const GROWTH_BYTES: u64 = 16 << 20;

/// A process, as the kernel identifies its table of descriptors. That works in containers, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TableOwner(pub u64);

impl TableOwner {
    /// Any process: the kernel names none for a mapped page, a copied range or a truncation.
    pub const UNKNOWN: Self = Self(0);
}

/// Where a write goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WritePosition {
    At(u64),
    End,
}

/// What the kernel knows about a process that closes a hidden file. All is false if the mount
/// cannot see the process.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProcessFacts {
    /// Whether another process has created or truncated the file.
    pub is_heir: bool,
    /// Whether a signal is killing it.
    pub is_killed: bool,
    /// Whether it still has the file as its standard output or error.
    pub redirects: bool,
}

impl OpenFile {
    /// A handle was opened for writing. An appender needs the name, so that all hosts append to one
    /// inode.
    pub fn on_open(&mut self, handle: u64, access: WriteAccess) {
        self.handles.insert(handle, access);
        if access.mode == WriteMode::Append || (access.hides_nothing() && self.is_replacement()) {
            self.make_visible();
        }
    }

    /// Comes before [`OpenFile::on_write`], with the steps in between. The end of the file may move
    /// meanwhile.
    pub fn prepare_write(&mut self, position: WritePosition) {
        if let Some(replacement) = &mut self.replacement {
            replacement.closed = None; // the saved draft is no longer the whole file
        }
        let Some(unsaved) = &self.unsaved else {
            return;
        };
        let base = self.base_size();
        let grown = unsaved.growth(base).map_or(0, |range| range.end - base);
        let is_due = match position {
            WritePosition::End if self.appended && self.split_write.is_some() => {
                grown >= 4 * GROWTH_BYTES
            }
            WritePosition::End if self.appended => grown >= GROWTH_BYTES,
            // Appends and other changes are merged differently, so they are not stored together.
            _ if self.appended != self.is_append(position) => true,
            // Without a base, the bytes stream into the cluster.
            _ => base > 0 && grown >= GROWTH_BYTES,
        };
        // After a failure of the timer, the program gets the error.
        if is_due || self.timer == AppendTimer::Failed {
            self.make_durable();
        }
    }

    /// Comes with [`OpenFile::prepare_write`]. If a handle may not overwrite stored bytes, its
    /// first write beyond them needs the present size, and no later merge may overwrite them
    /// either.
    pub fn prepare_growth(&mut self, handle: u64, position: WritePosition) {
        let is_beyond = matches!(position, WritePosition::At(at) if at >= self.base_size());
        if is_beyond && self.fixed_bytes(Some(handle)) > 0 && self.replacement.is_none() {
            self.reloads |= self.unsaved.is_none();
            self.only_grows = true;
        }
    }

    /// Another daemon has handed the file over. If no handle may overwrite stored bytes, the
    /// waiting writes may not either.
    pub fn on_takeover(&mut self) {
        self.only_grows = self.fixed_bytes(None) > 0 && !self.appended;
    }

    /// The written ranges that a merge may lay only over holes and zeros, in the current content.
    pub fn guarded_ranges(&self, current: ContentStamp) -> Vec<Range<u64>> {
        let (base, is_guarded) = (self.base_size(), self.only_grows && !self.is_replacement());
        let ranges = self
            .unpublished
            .written()
            .map(|it| it.start.max(base)..it.end.min(current.size));
        Vec::from_iter(ranges.filter(|range| is_guarded && !range.is_empty()))
    }

    pub fn offset_of(&self, position: WritePosition) -> u64 {
        match position {
            WritePosition::At(offset) => offset,
            WritePosition::End => self.size(),
        }
    }

    /// Comes before [`OpenFile::on_write`] for the pages of a mapping. The mount learns of them too
    /// late to refuse them. So if the policy protects these bytes, the program replaces the file.
    pub fn prepare_writeback(&mut self, offset: u64) {
        if offset < self.fixed_bytes(None) && self.is_published() && !self.publishes_each_store() {
            self.replacement.get_or_insert_default().overwrites = true;
        }
    }

    /// A process writes `len` bytes, at least one. [`OpenFile::accept_write`] follows the steps,
    /// unless they fail.
    pub fn on_write(&mut self, owner: TableOwner, position: WritePosition, len: u64) {
        let offset = self.offset_of(position);
        let range: Range<u64> = offset..offset.saturating_add(len);
        (self.appended, self.is_unaccepted) =
            (self.is_append(position), !self.has_accepted_bytes());
        self.record_change(owner, |changes| changes.record_write(range.clone()));
    }

    /// The process is told that its write has succeeded.
    pub const fn accept_write(&mut self) {
        self.is_unaccepted = false;
    }

    /// Comes before [`OpenFile::on_replace`] and [`OpenFile::on_resize`], with the steps in
    /// between. What a `close` or `fsync` has acknowledged does not vanish with the draft.
    pub fn prepare_resize(&mut self, size: u64) {
        if size > 0 && self.replacement.is_none() {
            self.request_refresh(); // another host may have changed the size
        }
        // Another host may have filled the empty file. Its bytes have to be cut off, too.
        let is_stored = self.naming == FileNaming::Published && self.draft.is_none();
        self.reloads |= size == 0 && self.size() == 0 && is_stored && self.unsaved.is_none();
        match &self.replacement {
            Some(old) if size == 0 && self.draft.is_some() && self.base_size() > 0 => {
                if old.at_deadline() == DraftEnding::Show {
                    self.make_visible();
                } else {
                    self.conflict = Some(WriteConflict::DraftEmptied);
                }
            }
            Some(_) | None => self.prepare_write(WritePosition::At(size)),
        }
    }

    /// A process has opened the file with `O_TRUNC`. The new content is hidden until the last
    /// close, unless a process appends to the file or the policy is `edit on`.
    pub fn on_replace(&mut self) {
        if !self.publishes_each_store() {
            self.replacement = Some(Replacement {
                overwrites: true,
                ..Replacement::default()
            });
        }
        self.truncate(0);
        match self.replacement {
            Some(_) => self.writers.clear(),
            None => self.make_durable(),
        }
    }

    /// Comes before a truncation to zero if the mount has not followed the file, which now has this
    /// content in the cluster. Truncating it is no longer a mere change of its time.
    pub fn set_replaced(&mut self, current: ContentStamp) {
        if current.size > 0 && self.draft.is_none() && self.base_size() == 0 {
            self.base = None;
        }
    }

    /// A process has given the file a size through a handle. Other hosts see that when the call
    /// returns, unless the file is a replacement.
    pub fn on_resize(&mut self, handle: u64, size: u64) {
        let replaces = (self.handles.get(&handle)).is_some_and(|it| it.replaces_by_truncation());
        if size == 0 && replaces && self.size() > 0 {
            self.on_replace();
        } else if size < self.size() {
            self.truncate(size);
        } else if size > self.size() {
            self.appended = false;
            self.record_change(TableOwner::UNKNOWN, |changes| changes.extend(size));
        }
        if self.replacement.is_none() {
            self.make_durable();
        }
    }

    /// FLUSH, which may or may not be the last one. The close of a writer stores. That of a process
    /// that has only inherited the descriptor costs nothing, except under the policy `edit on`.
    pub fn on_close(&mut self, owner: TableOwner, close: ProcessFacts) {
        let wrote = [owner, TableOwner::UNKNOWN];
        let wrote = wrote.iter().any(|owner| self.writers.contains(owner));
        let is_empty = self.size() == 0;
        let Some(replacement) = &mut self.replacement else {
            if wrote || self.has_edit_on() {
                self.make_durable();
            }
            return;
        };
        replacement.redirected |= close.redirects;
        // A shell has just moved the descriptor. There is nothing to save, and a close follows.
        let is_redirection = close.redirects && is_empty;
        // A killed process that may only have inherited the descriptor takes no close back.
        let is_bystander = close.is_heir && !self.writers.contains(&owner);
        let is_finished = replacement.closed == Some(CloseKind::InPeace);
        if close.is_killed && is_bystander && is_finished {
            return;
        }
        if (wrote || !close.is_heir) && !is_redirection {
            replacement.closed = Some(if close.is_killed {
                CloseKind::Killed
            } else {
                CloseKind::InPeace
            });
            if !self.is_deferred() {
                self.make_durable();
            }
        }
    }

    /// The new file is in a delegated directory, where its name is free. A `close` stores nothing.
    pub fn defer_store(&mut self) {
        self.deferral = StoreDeferral::UntilBatch;
    }

    /// The file does without the delegation. What a `close` would have stored is stored now.
    pub fn stop_deferring(&mut self) {
        if self.is_deferred() && self.is_closed() {
            self.make_durable();
        }
        self.deferral = self.deferral.min(StoreDeferral::Ended);
    }

    /// Earlier changes of the directory are lost, and so is a `close` that came after them and has
    /// relied on the delegation. Only a further `close` or an `fsync` publishes the file.
    pub fn on_lost_delegation(&mut self) {
        if self.is_deferred()
            && self.is_closed()
            && let Some(new) = &mut self.replacement
        {
            (new.closed, new.redirected) = (Some(CloseKind::Killed), false);
        }
    }

    /// A file that was created with `O_EXCL` has lost its delegation before it could reserve its
    /// name. It must not replace a file that another host has created meanwhile.
    pub fn on_missed_reservation(&mut self) {
        (self.needs_free_name, self.deferral) = (true, StoreDeferral::Ended);
    }

    /// Another host has taken the name of a new file since its draft was saved. Joining that file
    /// in a `close` keeps the last RELEASE a single step, which a recall can wait for.
    pub fn on_lost_name(&mut self) {
        self.conflict = Some(WriteConflict::NameTaken);
        self.make_durable();
    }

    pub fn make_durable(&mut self) {
        self.raise_goal(StoreGoal::Durable);
    }

    /// Publishes all changes, because a program syncs, renames or links the file.
    pub fn make_visible(&mut self) {
        self.raise_goal(StoreGoal::Published);
    }

    /// RELEASE: the last descriptor and the last mapping of a handle are gone.
    pub fn on_release(&mut self, handle: u64) {
        if self.handles.remove(&handle).is_none() || !self.handles.is_empty() {
            return;
        }
        self.note_split(None);
        let replacement = self.replacement.as_ref();
        self.raise_goal(match replacement.map(Replacement::at_release) {
            Some(DraftEnding::SetAside) => StoreGoal::SetAside,
            Some(DraftEnding::Show) | None => StoreGoal::Published,
        });
    }

    /// A program wants a lock. All hosts have to lock one inode.
    pub fn prepare_lock(&mut self) {
        if self.is_new() {
            self.raise_goal(StoreGoal::Named);
        }
    }

    /// A program has got a lock, or opens the file. It sees what other hosts have committed.
    pub fn request_refresh(&mut self) {
        if self.replacement.is_none() {
            self.make_durable();
        }
        self.reloads = true;
    }

    /// A program is about to give up an exclusive lock. The next holder sees what it wrote, unless
    /// it was killed within a replacement.
    pub fn prepare_unlock(&mut self) {
        let replacement = self.replacement.as_ref();
        if replacement.is_none_or(|new| new.at_release() == DraftEnding::Show) {
            self.make_visible();
        }
    }

    /// A process closes another file that it has locked. What it wrote here is published first,
    /// unless this file is hidden. Returns true if steps follow.
    pub fn store_writes_of(&mut self, owner: TableOwner) -> bool {
        let stores = self.replacement.is_none() && self.writers.contains(&owner);
        if stores {
            self.make_durable();
        }
        stores
    }

    /// The locks of the file have expired, and its writers fail from now on. Their changes must not
    /// overwrite those of the next holder. Appends cannot.
    pub fn on_lost_lock(&mut self) {
        match &mut self.replacement {
            Some(new) => (new.closed, new.redirected) = (Some(CloseKind::Killed), false),
            None if self.appended => {}
            None if self.unsaved.is_some() => self.conflict = Some(WriteConflict::GivenUp),
            None => self.drop_changes(),
        }
    }

    /// The stored content, if it can follow the changes of other hosts. Unsaved edits stay on top
    /// of it. Unsaved appends have to be stored first, because they move with the end.
    pub fn following_base(&self) -> Option<ContentStamp> {
        let is_published = self.naming == FileNaming::Published && self.draft.is_none();
        let is_on_base = (self.unsaved.as_ref()).is_none_or(|new| *new == self.unpublished);
        let follows = is_published && is_on_base && !self.is_replacement();
        self.base.filter(|_| follows && !self.has_unsaved_appends())
    }

    /// The cluster has this content, which is not older than the base. Returns true if it becomes
    /// the base.
    pub fn follow_content(&mut self, content: ContentStamp) -> bool {
        let follows = self.following_base().is_some_and(|base| base != content);
        if follows {
            self.take_foreign_base(content);
        }
        follows
    }

    /// A handle that may not overwrite stored bytes may not overwrite these either.
    pub(crate) fn take_foreign_base(&mut self, content: ContentStamp) {
        (self.base, self.has_foreign_base) = (Some(content), true);
        for access in self.handles.values_mut().filter(|it| it.fixed_bytes > 0) {
            access.fixed_bytes = access.fixed_bytes.max(content.size);
        }
    }

    /// A program has removed the name of a new file, or has renamed another file over it.
    pub fn on_unlink(&mut self) {
        self.deferral = StoreDeferral::None;
        self.lose_name();
    }

    pub(crate) fn lose_name(&mut self) {
        if self.is_new() {
            self.naming = FileNaming::Nameless;
        }
    }

    /// A program has removed the last name of a file that the cluster knows. If the cluster has no
    /// byte of it, it is a scratch file, which stays on this host like a removed new one.
    pub fn on_last_unlink(&mut self) {
        if self.base_size() == 0 && self.replacement.is_none() && !self.is_exported {
            (self.naming, self.appended) = (FileNaming::Nameless, false);
        }
    }

    /// A program gives a nameless file a name. If that is taken, the steps fail and the file stays
    /// nameless.
    pub fn on_link(&mut self) {
        (self.naming, self.needs_free_name) = (FileNaming::New, true);
        self.replacement.get_or_insert_default();
        self.unsaved.get_or_insert_default();
        self.make_visible();
    }

    /// Returns true if a write goes to the end of the file, wherever other hosts have moved that.
    pub fn is_append(&self, position: WritePosition) -> bool {
        let is_at_end = !matches!(position, WritePosition::At(_));
        is_at_end && self.replacement.is_none() && self.naming == FileNaming::Published
    }

    fn truncate(&mut self, size: u64) {
        if size == 0 {
            self.only_grows = false;
            for access in self.handles.values_mut() {
                access.fixed_bytes = 0;
            }
        }
        self.appended = false;
        self.record_change(TableOwner::UNKNOWN, |changes| changes.truncate(size));
    }

    fn record_change(&mut self, owner: TableOwner, change: impl Fn(&mut ChangedBytes)) {
        change(self.unsaved.get_or_insert_default());
        change(&mut self.unpublished);
        let is_crowded = self.writers.len() >= WRITERS_MAX;
        self.writers.insert(if is_crowded {
            TableOwner::UNKNOWN
        } else {
            owner
        });
    }
}
