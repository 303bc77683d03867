//! The events of an open file, most of which are requests of the kernel. After each event, the
//! shell executes the steps that are due.

use std::ops::Range;

use eggs_proto::ContentStamp;
use eggs_proto::shard::DraftEnding;
use serde::{Deserialize, Serialize};

use crate::access::{WriteAccess, WriteMode};
use crate::appends::AppendTimer;
use crate::changes::ChangedBytes;
use crate::open_file::{FileNaming, OpenFile, StoreDeferral, StoreGoal, WriteConflict};
use crate::replacement::{CloseKind, Replacement};

/// The most writers that a file tracks separately. If it has more, the `close` of any process
/// stores the file.
const WRITERS_MAX: usize = 1024;
/// A growing file is stored after this many bytes.
pub(crate) const GROWTH_BYTES: u64 = 16 << 20;

/// Identifies a process by the id that the kernel gives to its table of file descriptors. Unlike a
/// process id, this also works in containers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TableOwner(pub u64);

impl TableOwner {
    /// Stands for any process. The kernel names no process for a mapped page, a copied range or a
    /// truncation.
    pub const UNKNOWN: Self = Self(0);
}

/// Where a write goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WritePosition {
    At(u64),
    End,
}

/// What the kernel knows about a process that closes a hidden file. All fields are false if the
/// mount cannot see the process.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProcessFacts {
    /// Whether another process has created or truncated the file, so that this one may only have
    /// inherited the descriptor.
    pub is_heir: bool,
    /// Whether a signal is killing it.
    pub is_killed: bool,
    /// Whether it still has the file as its standard output or error.
    pub redirects: bool,
}

impl OpenFile {
    /// A handle was opened for writing. If it appends, the file is published at once, so that all
    /// hosts append to the same inode.
    pub fn on_open(&mut self, handle: u64, access: WriteAccess) {
        self.handles.insert(handle, access);
        if access.mode == WriteMode::Append || (access.hides_nothing() && self.is_replacement()) {
            self.make_visible();
        }
    }

    /// The shell calls this first, then executes the steps, and then calls [`OpenFile::on_write`].
    /// The steps may move the end of the file.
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

    /// The shell calls this together with [`OpenFile::prepare_write`].
    ///
    /// A handle that may not overwrite stored bytes may still write beyond them, but another host
    /// may have extended the file. So the mount fetches the current size before the first such
    /// write, and a later merge may not overwrite the bytes of that host either.
    pub fn prepare_growth(&mut self, handle: u64, position: WritePosition) {
        let is_beyond = matches!(position, WritePosition::At(at) if at >= self.base_size());
        if is_beyond && self.fixed_bytes(Some(handle)) > 0 && self.replacement.is_none() {
            self.reloads |= self.unsaved.is_none();
            self.only_grows = true;
        }
    }

    /// An earlier daemon has handed the file over. If no handle may overwrite stored bytes, the
    /// unsaved writes may not overwrite any either.
    pub fn on_takeover(&mut self) {
        self.only_grows = self.fixed_bytes(None) > 0 && !self.appended;
    }

    /// The written ranges in which `current` must have only holes or zeros. Otherwise a merge would
    /// overwrite bytes that the policy protects.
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

    /// The shell calls this before [`OpenFile::on_write`] when the kernel writes mapped pages back.
    ///
    /// The program has changed these pages already, so it is too late to refuse them. If the policy
    /// protects the bytes, the mount therefore treats the change as a replacement of the file.
    pub fn prepare_writeback(&mut self, offset: u64) {
        if offset < self.fixed_bytes(None) && self.is_published() && !self.publishes_each_store() {
            self.replacement.get_or_insert_default().overwrites = true;
        }
    }

    /// A process writes `len` bytes, at least one. The shell then executes the steps, and calls
    /// [`OpenFile::accept_write`] if they succeed.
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

    /// The shell calls this first, then executes the steps, and then calls [`OpenFile::on_replace`]
    /// or [`OpenFile::on_resize`].
    ///
    /// If the file is about to be emptied, its draft is first published or set aside. So the bytes
    /// that a `close` or `fsync` has acknowledged are not lost.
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

    /// The shell calls this before a truncation to zero, if its empty base may be outdated.
    ///
    /// `current` is the content in the cluster. If another host has filled the file, the truncation
    /// has to replace that content, instead of only setting the time.
    pub fn set_replaced(&mut self, current: ContentStamp) {
        if current.size > 0 && self.draft.is_none() && self.base_size() == 0 {
            self.base = None;
        }
    }

    /// A process has set the size of the file through a handle. Other hosts see the new size when
    /// the call returns, unless the file is a replacement.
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

    /// FLUSH: a process closes a descriptor, which may or may not be the last one.
    ///
    /// If the process has written, the mount stores the file. If it has only inherited the
    /// descriptor, the mount stores nothing, except under the policy `edit on`.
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

    /// The new file is in a delegated directory, where its name is free. So a `close` need not
    /// store it.
    pub fn defer_store(&mut self) {
        self.deferral = StoreDeferral::UntilBatch;
    }

    /// The delegation will not store the file after all. If a `close` has skipped its store, the
    /// mount stores the file now.
    pub fn stop_deferring(&mut self) {
        if self.is_deferred() && self.is_closed() {
            self.make_durable();
        }
        self.deferral = self.deferral.min(StoreDeferral::Ended);
    }

    /// The delegation has lost earlier changes of the directory. If a later `close` has relied on
    /// the delegation, it counts as lost, too. Only a further `close` or an `fsync` publishes the
    /// file.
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

    /// Another host has taken the name of a new file since its draft was saved.
    ///
    /// The mount switches to that host's file during the `close`. Then the last RELEASE needs only
    /// one step, for which a recall can wait.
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

    /// A program wants a lock. A new file gets its name in the cluster first, because all hosts
    /// have to lock the same inode.
    pub fn prepare_lock(&mut self) {
        if self.is_new() {
            self.raise_goal(StoreGoal::Named);
        }
    }

    /// A program has got a lock, or opens the file. The mount fetches the base again, so that the
    /// program sees what other hosts have committed.
    pub fn request_refresh(&mut self) {
        if self.replacement.is_none() {
            self.make_durable();
        }
        self.reloads = true;
    }

    /// A program is about to give up an exclusive lock. The mount publishes its writes for the next
    /// holder, unless the program was killed while it wrote a replacement.
    pub fn prepare_unlock(&mut self) {
        let replacement = self.replacement.as_ref();
        if replacement.is_none_or(|new| new.at_release() == DraftEnding::Show) {
            self.make_visible();
        }
    }

    /// A process closes another file, on which it holds a lock. The mount first publishes what that
    /// process has written to this file, unless this file is hidden. Returns true if steps follow.
    pub fn store_writes_of(&mut self, owner: TableOwner) -> bool {
        let stores = self.replacement.is_none() && self.writers.contains(&owner);
        if stores {
            self.make_durable();
        }
        stores
    }

    /// The locks of the file have expired, and its writers fail from now on.
    ///
    /// The mount gives up their changes, which could overwrite those of the next holder. It still
    /// stores appends, because they overwrite nothing.
    pub fn on_lost_lock(&mut self) {
        match &mut self.replacement {
            Some(new) => (new.closed, new.redirected) = (Some(CloseKind::Killed), false),
            None if self.appended => {}
            None if self.unsaved.is_some() => self.conflict = Some(WriteConflict::GivenUp),
            None => self.drop_changes(),
        }
    }

    /// Returns the base if the mount may replace it with newer content from other hosts.
    ///
    /// Unsaved edits then stay on top of the new base. Unsaved appends have to be stored first,
    /// because their offsets depend on the end of the file.
    pub fn following_base(&self) -> Option<ContentStamp> {
        let is_published = self.naming == FileNaming::Published && self.draft.is_none();
        let is_on_base = (self.unsaved.as_ref()).is_none_or(|new| *new == self.unpublished);
        let follows = is_published && is_on_base && !self.is_replacement();
        self.base.filter(|_| follows && !self.has_unsaved_appends())
    }

    /// The file in the cluster has this content, which must not be older than the base. Returns
    /// true if it becomes the base.
    pub fn follow_content(&mut self, content: ContentStamp) -> bool {
        let follows = self.following_base().is_some_and(|base| base != content);
        if follows {
            self.take_foreign_base(content);
        }
        follows
    }

    /// Makes the content of another host the base. A handle that may not overwrite stored bytes may
    /// not overwrite those of the new base either.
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

    /// A program has removed the last name of a published file. If the cluster has no byte of it,
    /// the mount treats it as a scratch file and keeps its content on this host only.
    pub fn on_last_unlink(&mut self) {
        if self.base_size() == 0 && self.replacement.is_none() && !self.is_exported {
            (self.naming, self.appended) = (FileNaming::Nameless, false);
        }
    }

    /// A program links a nameless file. If the name is taken, the steps fail and the file stays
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
