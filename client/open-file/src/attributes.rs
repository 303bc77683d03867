//! The attributes of an open file (ADR 121).
//!
//! The cluster owns the attributes, even while this host has unpublished content. For such content,
//! the mount overrides only what its commit is going to change: size, times and set-id bits.
//!
//! **Invariant:** if a program has seen or set the modification time after the last write, the
//! published file gets exactly that time.

use eggs_proto::{AttributeChange, Attributes, FileTime, InodeId, NewTime, Ownership};

use crate::open_file::OpenFile;

/// The only copy that a mount keeps of the attributes of an open file.
#[derive(Clone, Debug)]
pub struct OpenAttributes {
    /// The attributes in the cluster. For a new file, those that the cluster is going to get.
    stored: Attributes,
    /// The size for the programs of this host, in bytes.
    size: u64,
    is_published: bool,
    unpublished: Option<UnpublishedChange>,
    revision: AttributesRevision,
}

/// Counts how often the attributes were updated from a reply of the cluster. The count tells
/// whether another reply may be outdated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AttributesRevision(u64);

/// What a change of content does to the set-id bits of its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetIdRule {
    Clear,
    /// The bits stay, unless an earlier unpublished write has cleared them, or another host has
    /// changed them or the file's owner or group.
    Keep,
}

/// A change of content that other hosts do not see yet.
#[derive(Clone, Copy, Debug)]
struct UnpublishedChange {
    mtime: FileTime,
    ctime: FileTime,
    /// Whether `mtime` is final. If not, the content gets the time at which it is published.
    is_time_fixed: bool,
    /// An upper bound for the number of bytes that programs have written.
    written_bytes: u64,
    set_ids: SetIdRule,
}

impl OpenAttributes {
    /// The attributes of a file without unpublished changes.
    pub fn new(stored: Attributes) -> Self {
        Self {
            stored,
            size: stored.size,
            is_published: true,
            unpublished: None,
            revision: AttributesRevision::default(),
        }
    }

    /// Restores the attributes after a takeover, from what [`OpenAttributes::shown`] and
    /// [`OpenAttributes::fixed_time`] returned in the earlier daemon.
    pub fn resume(shown: Attributes, fixed_time: Option<FileTime>, file: &OpenFile) -> Self {
        let mut resumed = Self::new(shown);
        resumed.unpublished = Some(UnpublishedChange {
            mtime: fixed_time.unwrap_or(shown.mtime),
            ctime: shown.ctime,
            is_time_fixed: fixed_time.is_some(),
            written_bytes: file.unpublished().written_bytes(),
            set_ids: SetIdRule::Keep,
        });
        resumed.follow_file(file);
        resumed
    }

    /// What the programs of this host see.
    pub fn shown(&self) -> Attributes {
        let mut shown = Attributes {
            size: self.size,
            ..self.stored
        };
        if let Some(change) = self.unpublished {
            (shown.mtime, shown.ctime) = (change.mtime, change.ctime);
            shown.physical_bytes = shown.physical_bytes.saturating_add(change.written_bytes);
            if self.is_published && change.set_ids == SetIdRule::Clear {
                shown.mode &= !Ownership::privileged_bits(shown.mode);
            }
        }
        shown
    }

    /// The inode of the file in the cluster.
    pub const fn inode(&self) -> InodeId {
        self.stored.inode
    }

    /// See [`OpenFile::is_published`].
    pub const fn is_published(&self) -> bool {
        self.is_published
    }

    /// The mode in the cluster. It may have set-id bits that the next commit clears.
    pub const fn stored_mode(&self) -> u32 {
        self.stored.mode
    }

    /// The modification time for the next commit. With `None`, the content gets the time at which
    /// it is published.
    pub fn fixed_time(&self) -> Option<FileTime> {
        let fixed = self.unpublished.filter(|change| change.is_time_fixed);
        fixed.map(|change| change.mtime)
    }

    /// Updates the attributes after the state of `file` has changed.
    pub fn follow_file(&mut self, file: &OpenFile) {
        (self.size, self.is_published) = (file.size(), file.is_published());
        self.unpublished = self.unpublished.filter(|_| file.differs_from_cluster());
        if !file.is_published() {
            self.stored.links = u32::from(file.is_new());
        }
    }

    /// A program has changed the content. `bytes` is the number of bytes that it has written.
    pub fn on_write(&mut self, now: FileTime, bytes: u64, set_ids: SetIdRule) {
        let before = self.unpublished;
        self.unpublished = Some(UnpublishedChange {
            mtime: now,
            ctime: now,
            is_time_fixed: false,
            written_bytes: before.map_or(bytes, |it| it.written_bytes.saturating_add(bytes)),
            set_ids: match (set_ids, before) {
                (SetIdRule::Keep, Some(before)) => before.set_ids,
                (rule, _) => rule,
            },
        });
    }

    /// A program has closed a deferred file. Other hosts wait for its content from now on, so it
    /// gets the current time, unless its time is fixed.
    pub fn on_appearing(&mut self, now: FileTime) {
        if let Some(change) = self.unpublished.as_mut().filter(|it| !it.is_time_fixed) {
            (change.mtime, change.ctime) = (now, now);
        }
    }

    /// A program asks for the attributes. The time that it sees must not change later, because git
    /// and editors compare it after `close`, and obstore makes an ETag of it.
    pub const fn on_stat(&mut self) {
        if let Some(change) = &mut self.unpublished {
            change.is_time_fixed = true;
        }
    }

    /// A program has changed attributes. If the shell has sent a part of the change to the file in
    /// the cluster, `answer` is the reply.
    pub fn on_change(
        &mut self,
        change: AttributeChange,
        answer: Option<Attributes>,
        now: FileTime,
    ) {
        self.stored = self.stored.with_change(change, now);
        if let Some(unpublished) = &mut self.unpublished {
            unpublished.ctime = unpublished.ctime.max(now);
            if let Some(time) = change.mtime {
                (unpublished.mtime, unpublished.is_time_fixed) =
                    (self.stored.mtime, time != NewTime::Now);
            }
            if change.mode.is_some() {
                unpublished.set_ids = SetIdRule::Keep;
            }
        }
        if let Some(answer) = answer {
            self.take_status(&answer);
        }
    }

    /// A program has set or removed an ACL, and `mode` is the resulting mode.
    pub const fn on_acl(&mut self, mode: u32) {
        self.stored.mode = mode;
        self.revision.0 += 1;
    }

    /// Returns true if `current` differs from these attributes in owner, group, mode or link count.
    pub fn is_behind(&self, current: &Attributes) -> bool {
        let status = |of: &Attributes| (of.uid, of.gid, of.mode, of.links);
        self.is_published && status(&self.stored) != status(current)
    }

    /// The caller reads this before it asks the cluster, and later passes it to
    /// [`OpenAttributes::follow_status`].
    pub const fn revision(&self) -> AttributesRevision {
        self.revision
    }

    /// Adopts owner, group, mode, link count, `atime` and `ctime` from `current`.
    ///
    /// If another reply has arrived since revision `asked`, that reply may be newer. Then this
    /// changes nothing and returns false.
    pub fn follow_status(&mut self, asked: AttributesRevision, current: &Attributes) -> bool {
        let is_newest = asked == self.revision;
        if is_newest && self.is_published && current.inode == self.stored.inode {
            self.take_status(current);
        }
        is_newest
    }

    /// The base of the file is now the content that `current` describes. The owner and mode in
    /// `current` may be outdated, so this ignores them.
    pub fn follow_content(&mut self, current: &Attributes) {
        self.stored = Attributes {
            ctime: self.stored.ctime.max(current.ctime),
            ..with_status(*current, &self.stored)
        };
    }

    /// The cluster has answered a step with these attributes. They may belong to another inode than
    /// before.
    pub fn on_answer(&mut self, current: &Attributes) {
        self.take_status(current);
        self.stored = *current;
    }

    /// The content was saved in this draft. A new file has no inode of its own yet, so it takes
    /// that of the draft.
    pub fn on_saved(&mut self, draft: &Attributes) {
        if !self.is_published {
            (self.stored.inode, self.stored.created) = (draft.inode, draft.created);
        }
        if let Some(change) = self.unpublished.as_mut().filter(|it| !it.is_time_fixed) {
            (change.mtime, change.ctime) = (draft.mtime, draft.ctime);
        }
    }

    /// The cluster has committed all of the content, with these attributes.
    ///
    /// If a program has seen another modification time while the commit was under way, this returns
    /// that time, and the caller has to set it in the cluster.
    pub fn on_commit(&mut self, committed: &Attributes) -> Option<FileTime> {
        let missing = self.fixed_time().filter(|time| *time != committed.mtime);
        self.unpublished = None;
        self.on_answer(committed);
        self.stored.mtime = missing.unwrap_or(committed.mtime);
        missing
    }

    fn take_status(&mut self, current: &Attributes) {
        let rights = |of: &Attributes| (Ownership::privileged_bits(of.mode), of.uid, of.gid);
        if let Some(change) = &mut self.unpublished
            && (rights(&self.stored) != rights(current) || self.stored.inode != current.inode)
        {
            change.set_ids = SetIdRule::Clear; // the writer has not set these
        }
        self.stored = with_status(self.stored, current);
        self.revision.0 += 1;
    }
}

/// Returns `content` with those attributes of `status` that do not describe the content.
const fn with_status(content: Attributes, status: &Attributes) -> Attributes {
    Attributes {
        uid: status.uid,
        gid: status.gid,
        mode: status.mode,
        links: status.links,
        atime: status.atime,
        ctime: status.ctime,
        ..content
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::NewAttributes;

    use super::*;

    fn owned(uid: u32, mode: u32) -> Attributes {
        Attributes::of_new(InodeId::ROOT, NewAttributes::new(mode, uid, 0), FileTime(1))
    }

    fn written(before: Attributes) -> OpenAttributes {
        let mut attributes = OpenAttributes::new(before);
        attributes.on_write(FileTime(5), 100, SetIdRule::Clear);
        attributes
    }

    fn chmod(attributes: &mut OpenAttributes, answer: Attributes) {
        let change = AttributeChange {
            mode: Some(answer.mode),
            ..AttributeChange::default()
        };
        attributes.on_change(change, Some(answer), FileTime(6));
    }

    #[test]
    fn unpublished_content_keeps_its_time_and_follows_owner_and_mode() {
        let (mut attributes, current) = (written(owned(7, 0o666)), owned(8, 0o600));
        assert!(attributes.is_behind(&current));
        assert!(attributes.follow_status(attributes.revision(), &current));
        let shown = attributes.shown();
        assert_eq!(
            (shown.uid, shown.mode, shown.mtime),
            (8, 0o600, FileTime(5))
        );
    }

    #[test]
    fn late_answer_does_not_undo_a_chmod() {
        let mut attributes = written(owned(7, 0o666));
        let asked = attributes.revision();
        chmod(&mut attributes, owned(7, 0o600));
        assert!(!attributes.follow_status(asked, &owned(7, 0o666)));
        assert_eq!(attributes.shown().mode, 0o600);
    }

    #[test]
    fn only_the_writer_keeps_a_set_id_bit_on_its_content() {
        let mut attributes = written(owned(7, 0o755));
        chmod(&mut attributes, owned(7, 0o4755));
        assert_eq!(attributes.shown().mode, 0o4755);
        attributes.follow_status(attributes.revision(), &owned(0, 0o4755));
        attributes.on_write(FileTime(7), 1, SetIdRule::Keep);
        assert_eq!(attributes.shown().mode, 0o755);
    }

    #[test]
    fn time_is_fixed_by_a_stat_until_the_next_write() {
        let mut attributes = written(owned(7, 0o644));
        attributes.on_stat();
        assert_eq!(attributes.fixed_time(), Some(FileTime(5)));
        attributes.on_write(FileTime(6), 1, SetIdRule::Clear);
        assert_eq!(attributes.fixed_time(), None);
        attributes.on_stat(); // while the commit is under way
        assert_eq!(attributes.on_commit(&owned(7, 0o644)), Some(FileTime(6)));
        assert_eq!(attributes.shown().mtime, FileTime(6));
    }
}
