//! A file that is open for writing. All processes of this mount that open it share its content,
//! size and locks.
//!
//! **Invariant:** the content lock is taken before a name is changed or a file is published, so a
//! rename or unlink comes entirely before or entirely after a publication. The state lock is never
//! held across an await.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use eggs_client::Sought;
use eggs_proto::shard::Replace;
use eggs_proto::{AttributeChange, Attributes, InodeId, Name, Xattr, XattrMode, XattrName};
use parking_lot::Mutex;

use crate::attr::now;
use crate::backend::{ContentReader, PublishRequest, PublishTarget, StorageBackend};
use crate::content::FileContent;
use crate::errno::{Errno, FsResult};
use crate::file_system::Caller;
use crate::process::{self, FileParticipants};
use crate::publication::{
    Access, CloseFinding, DescriptorClose, OnFlush, OnRelease, PublicationState, TableOwner,
};
use crate::write_behind::ClosingFile;
use crate::xattrs::{self, Xattrs};
use conflicts::Resolution;
use eggs_proto::cdc::EntryName;
use mapping::MappingState;

mod attributes;
mod conflicts;
mod mapping;
mod names;

/// Threads remembered that opened a file for writing. Beyond that, the last close does not wait
/// until the file is published.
const OPENERS_MAX: usize = 32;
/// Threads remembered that are going to open the file.
const EXPECTED_MAX: usize = 1024;
/// How long the kernel may take until such a thread opens the file.
const EXPECTED_FOR: Duration = Duration::from_secs(1);
/// Writers remembered per file; more would be a file shared by very many processes.
const WRITERS_MAX: usize = 64;
/// The kernel names no table of descriptors with `copy_file_range`.
const UNKNOWN_TABLE: TableOwner = TableOwner(0);
const SET_UID: u32 = 0o4000;
const SET_GID: u32 = 0o2000;
const GROUP_EXECUTE: u32 = 0o0010;

/// A file that is open for writing.
pub struct SharedFile {
    /// The number by which the kernel knows it.
    pub node: InodeId,
    opener: u32,
    state: Mutex<State>,
    content: tokio::sync::Mutex<FileContent>,
}

struct State {
    place: EntryName,
    /// More names in the same directory.
    further: Vec<Name>,
    /// What the next publication does.
    target: PublishTarget,
    /// The inode that other clients see as this file.
    visible: Option<InodeId>,
    /// Whether the old content has to be cut before a process may write.
    fixed: bool,
    /// Whether all content is new since the file was opened or published, so that it may replace
    /// any other version.
    overwrites: bool,
    /// Whether a process has truncated it beside another one. Its writes may follow the
    /// publication.
    truncated_again: bool,
    /// Whether another client may create the same name meanwhile. A reservation does not prevent
    /// that: it keeps out only those that need a free name.
    shares_name: bool,
    /// See [`SharedFile::set_covers`].
    covers: Option<InodeId>,
    /// How often the next publication has searched for another name.
    followed: u32,
    /// A name that another client has taken from the file, while it was unchanged.
    outdated_at: Option<EntryName>,
    publication: PublicationState,
    /// As this mount shows them while the file is pending.
    attributes: Attributes,
    /// Those of `visible`, as this mount last knew them.
    known: Attributes,
    /// Changes of `attributes` since the last publication was sent.
    unsent: AttributeChange,
    /// Those that the next publication brings along.
    xattrs: Xattrs,
    writers: Vec<WritingThread>,
    /// Threads that opened it for writing, the first [`OPENERS_MAX`].
    openers: Vec<OpeningThread>,
    /// The inode number that programs see until the file is changed.
    original: InodeId,
    /// Whether it was ever changed since the first open.
    changed: bool,
    /// Threads that were sent back to look its name up, and are going to open it.
    expected: Vec<(u32, Instant)>,
    /// Whether it is closed, and waits for such threads.
    lingers: bool,
    /// Whether the kernel may cache pages of unpublished content.
    read_back: bool,
    /// Whether a program asked for durability after the last write.
    synced: bool,
    mapping: MappingState,
}

/// A thread that opened the file for writing.
#[derive(Clone, Copy, Debug)]
struct OpeningThread {
    thread: u32,
    /// The inode number that it saw then.
    number: InodeId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct WritingThread {
    thread: u32,
    owner: TableOwner,
}

/// What a process opened for writing.
#[derive(Clone, Copy, Debug)]
pub enum FileOrigin {
    /// A name that did not exist, and that other clients may create meanwhile.
    Create,
    /// No name: `O_TMPFILE`.
    Unnamed,
    /// A name that did not exist, and that the leader of the shard holds.
    CreateHeld,
    /// An existing file, to truncate it. Until then it has its old content, because the open may
    /// fail.
    Replace(InodeId),
    /// An existing file, to change its content.
    Edit(InodeId),
    /// An existing file, by a program that may truncate it before it writes. All other changes are
    /// refused.
    Overwrite(InodeId),
    /// An existing empty file.
    Fill(InodeId),
}

/// How a shared file begins.
pub struct NewSharedFile {
    /// Its name.
    pub place: EntryName,
    /// What was opened.
    pub beginning: FileOrigin,
    /// Its attributes; the inode is the one that the kernel is told.
    pub attributes: Attributes,
    /// The thread that opened it.
    pub opener: u32,
    /// Extended attributes of the version that it replaces.
    pub xattrs: Xattrs,
}

/// A file became visible.
#[derive(Clone, Debug)]
pub struct PublishedFile {
    /// Where.
    pub place: EntryName,
    /// The inode that other clients see.
    pub inode: InodeId,
    /// Whether the kernel may hold pages of it from before.
    pub may_be_cached: bool,
}

impl SharedFile {
    /// A file that no process has opened yet.
    pub fn new(from: NewSharedFile, content: FileContent) -> Self {
        let (target, visible) = match from.beginning {
            FileOrigin::Create | FileOrigin::CreateHeld | FileOrigin::Unnamed => {
                (PublishTarget::Name(Replace::Never), None)
            }
            FileOrigin::Replace(of) | FileOrigin::Edit(of) | FileOrigin::Overwrite(of) => {
                (PublishTarget::Version { of }, Some(of))
            }
            FileOrigin::Fill(of) => (PublishTarget::Content { of }, Some(of)),
        };
        let publication = match (visible, from.beginning) {
            (None, FileOrigin::Unnamed) => PublicationState::unnamed(),
            (None, _) => PublicationState::pending(),
            (Some(_), _) => PublicationState::published_before(),
        };
        Self {
            node: from.attributes.inode,
            opener: from.opener,
            state: Mutex::new(State {
                place: from.place,
                further: Vec::new(),
                target,
                visible,
                fixed: matches!(
                    from.beginning,
                    FileOrigin::Overwrite(_) | FileOrigin::Replace(_)
                ),
                overwrites: false,
                shares_name: matches!(from.beginning, FileOrigin::Create),
                covers: None,
                truncated_again: false,
                followed: 0,
                outdated_at: None,
                publication,
                attributes: from.attributes,
                known: from.attributes,
                unsent: AttributeChange::default(),
                xattrs: from.xattrs,
                writers: Vec::new(),
                openers: Vec::new(),
                original: match from.beginning {
                    FileOrigin::Edit(of) | FileOrigin::Overwrite(of) => of,
                    FileOrigin::Create
                    | FileOrigin::Unnamed
                    | FileOrigin::CreateHeld
                    | FileOrigin::Replace(_)
                    | FileOrigin::Fill(_) => from.attributes.inode,
                },
                changed: false,
                expected: Vec::new(),
                lingers: false,
                read_back: false,
                synced: false,
                mapping: MappingState::default(),
            }),
            content: tokio::sync::Mutex::new(content),
        }
    }

    /// A thread opened it.
    pub fn opened(&self, thread: u32, access: Access) {
        let mut state = self.state.lock();
        state.publication.opened(access);
        state.mapping.reopened();
        let expected = state
            .expected
            .iter()
            .position(|(other, _)| *other == thread);
        if let Some(expected) = expected {
            state.expected.swap_remove(expected);
        }
        state.lingers = false;
        let known = state.openers.iter().any(|opener| opener.thread == thread);
        if access == Access::Write && !known && state.openers.len() < OPENERS_MAX {
            let number = state.number(self.node);
            state.openers.push(OpeningThread { thread, number });
        }
    }

    /// A process opens it for writing without truncating it, and so builds on what is published.
    pub fn keep_content(&self) {
        let mut state = self.state.lock();
        state.overwrites &= !state.publication.is_unchanged();
    }

    /// A thread was sent back to look its name up. It is going to open the file.
    pub fn expect_opener(&self, thread: u32) {
        let expected = &mut self.state.lock().expected;
        if expected.len() < EXPECTED_MAX {
            expected.push((thread, Instant::now()));
        }
    }

    /// Returns true if a thread is going to open the file.
    pub fn expects(&self, thread: u32) -> bool {
        let mut state = self.state.lock();
        let is_awaited = state.is_awaited() && !state.publication.is_removed();
        is_awaited && state.expected.iter().any(|(other, _)| *other == thread)
    }

    /// Returns true if the lookup of a thread finds this file without asking the cluster. Another
    /// client may have changed the name of a file that is idle or closed.
    pub fn answers_lookup(&self, thread: u32) -> bool {
        let lingers = self.state.lock().lingers;
        !self.is_unchanged() || !lingers && self.expects(thread)
    }

    /// Returns true if a process has to truncate the file before it writes.
    pub fn is_fixed(&self) -> bool {
        self.state.lock().fixed
    }

    /// Lets processes change the old content.
    pub fn allow_edits(&self) {
        self.state.lock().fixed = false;
    }

    /// Returns true if a handle is open that may write.
    pub fn has_writers(&self) -> bool {
        self.state.lock().publication.has_writers()
    }

    /// Returns true if a thread may open it next.
    pub fn is_awaited(&self) -> bool {
        self.state.lock().is_awaited()
    }

    /// The file is closed. Returns true if it has to wait for threads that may open it next.
    pub fn lingers_after_close(&self) -> bool {
        let mut state = self.state.lock();
        let is_whole = state.publication.is_unchanged() && !state.publication.is_removed();
        state.lingers = is_whole && state.is_awaited();
        state.lingers
    }

    /// Returns true if any handle is open.
    pub fn is_open(&self) -> bool {
        self.state.lock().publication.is_open()
    }

    /// Returns true if RELEASE has come for all writers, and the file is being published.
    pub fn is_being_published(&self) -> bool {
        let state = self.state.lock();
        state.publication.is_pending() && !state.publication.has_writers()
    }

    /// Returns true if other clients lack content or the name.
    pub fn is_pending(&self) -> bool {
        self.state.lock().publication.is_pending()
    }

    /// Returns true if no process changed it since it was published.
    pub fn is_unchanged(&self) -> bool {
        self.state.lock().publication.is_unchanged()
    }

    /// Returns true if its name leads to another inode, or to none, for other clients.
    pub fn is_hidden(&self) -> bool {
        self.state.lock().is_hidden(self.node)
    }

    /// Returns true if no other client has seen the file yet.
    pub fn is_unknown(&self) -> bool {
        let state = self.state.lock();
        state.visible.is_none() && !state.publication.is_removed()
    }

    /// Returns true if it is the next version of an inode.
    pub fn is_next_of(&self, inode: InodeId) -> bool {
        self.state.lock().visible == Some(inode)
    }

    /// What is not published never will be. Returns true if the name still leads to its inode.
    pub fn abandon(&self) -> bool {
        let mut state = self.state.lock();
        let has_name = !state.publication.is_removed();
        state.publication.removed();
        has_name && state.visible == Some(self.node)
    }

    /// Returns true if its content was published as another inode than the kernel knows.
    pub fn has_left_node(&self) -> bool {
        let state = self.state.lock();
        state.changed
            && !state.publication.is_removed()
            && state.visible.is_some_and(|visible| visible != self.node)
    }

    /// Returns true if it is removed or abandoned.
    pub fn is_removed(&self) -> bool {
        self.state.lock().publication.is_removed()
    }

    /// The inode number that programs see until the file is changed.
    pub fn original(&self) -> InodeId {
        self.state.lock().original
    }

    /// The inode number that a thread sees.
    ///
    /// A file has the number of the version before until it is changed: editors compare it before
    /// they write. Then it has a new one: readers compare it to find out whether they have to open
    /// the file again. But a process that opened the file for writing sees no change of the number.
    /// SQLite refuses to go on if that changes.
    pub fn shown_number(&self, thread: u32) -> InodeId {
        let state = self.state.lock();
        let shown = state.number(self.node);
        if state.original == self.node {
            return shown;
        }
        let openers = state.openers.clone();
        drop(state);
        let mut openers = openers.iter();
        let opener = openers.find(|opener| process::is_same(thread, opener.thread));
        opener.map_or(shown, |opener| opener.number)
    }

    /// An opener also has the version before open for reading. It sees the new number from its open
    /// on, and so learns that its other descriptor is outdated. Blosc2 relies on that.
    pub fn show_new_number(&self, thread: u32) {
        let openers = &mut self.state.lock().openers;
        if let Some(opener) = openers.iter_mut().find(|opener| opener.thread == thread) {
            opener.number = self.node;
        }
    }

    /// Writes; at the end if `offset` is `None`.
    pub async fn write(
        &self,
        who: Caller,
        owner: TableOwner,
        offset: Option<u64>,
        data: Bytes,
    ) -> FsResult<()> {
        let mut content = self.content.lock().await;
        self.must_be_changeable()?;
        self.note_writer(who, owner);
        let offset = offset.unwrap_or(content.size());
        let result = content.write(offset, data).await;
        self.changed(who, content.size());
        result
    }

    /// Copies a part of a published file without moving its bytes. `None` if that is not possible.
    pub async fn copy_from(
        &self,
        who: Caller,
        source: &Arc<dyn ContentReader>,
        (from, to): (u64, u64),
        len: u64,
    ) -> FsResult<Option<u64>> {
        let mut content = self.content.lock().await;
        self.must_be_changeable()?;
        let copied = content.copy_from(source, from, to, len);
        if copied.is_some_and(|bytes| bytes > 0) {
            self.note_writer(who, UNKNOWN_TABLE);
            self.changed(who, content.size());
        }
        Ok(copied)
    }

    /// Cuts or extends.
    pub async fn truncate(&self, who: Caller, size: u64) -> FsResult<()> {
        let mut content = self.content.lock().await;
        if size == 0 {
            let mut state = self.state.lock();
            state.truncated_again = state.overwrites || state.publication.has_several_writers();
            state.overwrites = true;
            state.fixed = false;
        }
        if content.size() == size {
            return Ok(());
        }
        self.must_be_changeable()?;
        let result = content.truncate(size).await;
        self.changed(who, content.size());
        result
    }

    /// Extends to at least `size`.
    pub async fn extend(&self, who: Caller, size: u64) -> FsResult<()> {
        let current = self.content.lock().await.size();
        self.truncate(who, size.max(current)).await
    }

    /// Reads what was written so far.
    pub async fn read(&self, offset: u64, len: usize) -> FsResult<Bytes> {
        let mut content = self.content.lock().await;
        self.state.lock().read_back = true;
        content.read(offset, len).await
    }

    /// Finds data or a hole in what was written so far.
    pub async fn seek(&self, offset: u64, sought: Sought) -> FsResult<Option<u64>> {
        self.content.lock().await.seek(offset, sought).await
    }

    /// Waits for what is on its way to the disks, without publishing it.
    pub async fn sync(&self) -> FsResult<()> {
        let mut content = self.content.lock().await;
        self.needs_durability();
        content.sync().await
    }

    /// A program asked for durability.
    pub fn needs_durability(&self) {
        self.state.lock().synced = true;
    }

    /// Returns true if a program has asked for durability of all that is not published.
    pub fn is_synced(&self) -> bool {
        let state = self.state.lock();
        state.synced && state.publication.is_pending()
    }

    /// Extended attributes that are not visible yet; else the inode that has them.
    pub fn xattrs(&self) -> Result<InodeId, Xattrs> {
        let state = self.state.lock();
        match state.visible {
            Some(inode) if !state.publication.is_removed() => Ok(inode),
            Some(_) | None => Err(state.xattrs.clone()),
        }
    }

    /// Sets an extended attribute, of what is visible first.
    pub async fn set_xattr(
        &self,
        backend: &dyn StorageBackend,
        xattr: Xattr,
        mode: XattrMode,
    ) -> FsResult<()> {
        let _content = self.content.lock().await;
        if let Ok(inode) = self.xattrs() {
            backend.set_xattr(inode, xattr.clone(), mode).await?;
            self.state.lock().xattrs.insert(xattr.name, xattr.value);
            return Ok(());
        }
        xattrs::set(&mut self.state.lock().xattrs, xattr, mode)
    }

    /// Removes an extended attribute.
    pub async fn remove_xattr(
        &self,
        backend: &dyn StorageBackend,
        name: &XattrName,
    ) -> FsResult<()> {
        let _content = self.content.lock().await;
        if let Ok(inode) = self.xattrs() {
            backend.remove_xattr(inode, name).await?;
            self.state.lock().xattrs.remove(name);
            return Ok(());
        }
        let removed = self.state.lock().xattrs.remove(name);
        removed.map(drop).ok_or(Errno::NODATA)
    }

    /// Whose descriptors tell whether a close by `closer` is the last one.
    pub fn participants(&self, closer: u32) -> FileParticipants {
        let state = self.state.lock();
        let wrote = state.writers.iter().map(|writer| writer.thread);
        let opened = state.openers.iter().map(|opener| opener.thread);
        FileParticipants {
            closer,
            opener: self.opener,
            writers: wrote.chain(opened).collect(),
        }
    }

    /// The file is the standard output or error of a program, or a process appends to it.
    pub fn mark_as_log(&self) {
        self.state.lock().publication.mark_as_log();
    }

    /// FLUSH: tells what to do.
    pub fn flushed(
        &self,
        closer: u32,
        (owner, handle): (TableOwner, u64),
        finding: CloseFinding,
    ) -> OnFlush {
        let mut state = self.state.lock();
        // The kernel does not tell which process changed a mapped page.
        let wrote = state.mapping.wrote()
            || state.writers.iter().any(|writer| writer.owner == owner)
            || state.writers.iter().any(|writer| {
                writer.owner == UNKNOWN_TABLE
                    && closer != 0
                    && process::is_same(closer, writer.thread)
            });
        // A process that was not looked at may have the file open.
        let finding = match finding {
            CloseFinding::NoneLeft | CloseFinding::BystanderLeft
                if state.openers.len() == OPENERS_MAX =>
            {
                CloseFinding::WriterLeft
            }
            found => found,
        };
        state.publication.flushed(DescriptorClose {
            owner,
            handle,
            wrote,
            finding,
        })
    }

    /// What the last close of the file depends on with `--write-behind`.
    pub async fn closing(&self) -> ClosingFile {
        ClosingFile {
            at_hand: self.content.lock().await.is_at_hand(),
            synced: self.state.lock().synced,
        }
    }

    /// Why the last publication failed, if it did.
    pub fn failure(&self) -> Option<Errno> {
        self.state.lock().publication.failure()
    }

    /// RELEASE: tells what to do.
    pub fn released(&self, access: Access) -> OnRelease {
        self.state.lock().publication.released(access)
    }

    /// Makes all of the content visible. `None` if it is, or if the name is gone.
    pub async fn publish(&self) -> FsResult<Option<PublishedFile>> {
        let mut content = self.content.lock().await;
        self.adopt_changes(content.backend().as_ref()).await;
        let (published, old, changed) = loop {
            let Some((place, publish)) = self.state.lock().next_publication() else {
                return Ok(None);
            };
            let target = publish.target;
            let error = match content.publish(publish).await {
                Ok(inode) => {
                    let backend = content.backend().clone();
                    let (old, changed) = self.end_publication(backend.as_ref(), inode).await;
                    let published = PublishedFile {
                        may_be_cached: self.state.lock().read_back && inode == self.node,
                        place,
                        inode,
                    };
                    break (published, old, changed);
                }
                Err(error) => error,
            };
            match self
                .resolve(content.backend().as_ref(), target, error)
                .await
            {
                Ok(Resolution::Again) => {}
                Ok(Resolution::Done) => return Ok(None),
                Err(error) => {
                    tracing::warn!(dir = %place.dir, name = %place.name, %error, "a file was not published");
                    let errno = Errno::from(error);
                    self.state.lock().publication.failed(errno);
                    return Err(errno);
                }
            }
        };
        self.publish_further(&mut content, &published, old).await?;
        changed?;
        Ok(Some(published))
    }

    /// Drops what is not published.
    pub async fn discard(&self) {
        self.content.lock().await.discard().await;
    }

    fn must_be_changeable(&self) -> FsResult<()> {
        if self.state.lock().fixed {
            Err(Errno::ROFS)
        } else {
            Ok(())
        }
    }

    fn note_writer(&self, who: Caller, owner: TableOwner) {
        let writer = WritingThread {
            thread: who.pid,
            owner,
        };
        let writers = &mut self.state.lock().writers;
        if !writers.contains(&writer) {
            if writers.len() == WRITERS_MAX {
                writers.remove(0);
            }
            writers.push(writer);
        }
    }

    fn changed(&self, who: Caller, size: u64) {
        let mut state = self.state.lock();
        state.publication.changed();
        state.changed = true;
        state.synced = false;
        let attributes = &mut state.attributes;
        attributes.size = size;
        attributes.mtime = now();
        attributes.ctime = attributes.mtime;
        // The kernel leaves this to the file system when it writes without its page cache.
        if who.uid != 0 {
            attributes.mode &= !SET_UID;
            if attributes.mode & GROUP_EXECUTE != 0 {
                attributes.mode &= !SET_GID;
            }
        }
    }
}

impl PublishTarget {
    const fn replaces_any(self) -> bool {
        match self {
            Self::Name(_) => true,
            Self::Version { .. } | Self::Content { .. } => false,
        }
    }
}

impl State {
    fn is_awaited(&mut self) -> bool {
        self.expected
            .retain(|(_, since)| since.elapsed() < EXPECTED_FOR);
        !self.expected.is_empty()
    }

    fn is_hidden(&self, node: InodeId) -> bool {
        let is_outdated = self.outdated_at.as_ref() == Some(&self.place);
        !self.publication.is_removed() && self.visible != Some(node) && !is_outdated
    }

    const fn number(&self, node: InodeId) -> InodeId {
        if self.changed { node } else { self.original }
    }

    fn next_publication(&mut self) -> Option<(EntryName, PublishRequest)> {
        if !self.publication.is_pending() {
            return None;
        }
        self.unsent = AttributeChange::default();
        if self.shares_name && self.overwrites && self.changed && self.target.replaces_any() {
            self.target = PublishTarget::Name(Replace::Files);
        }
        let publish = PublishRequest {
            name: self.place.name.clone(),
            target: self.target,
            attributes: self.attributes,
            xattrs: self.xattrs.clone(),
        };
        Some((self.place.clone(), publish))
    }
}
