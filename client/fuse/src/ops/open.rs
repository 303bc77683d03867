//! Opening and creating files.
//!
//! A process that opens an existing file in order to replace or change its content gets a new
//! inode, because published content never changes. The kernel knows the new inode only after a
//! lookup. So the mount prepares the new file under the same name and answers the open with
//! `ESTALE`. The kernel then repeats the path walk within the same system call and finds the new
//! file.

use std::sync::Arc;
use std::time::Duration;

use eggs_proto::shard::Replace;
use eggs_proto::{Attributes, InodeId, InodeKind, NewAttributes};

use crate::attr::now;
use crate::backend::{ContentWriter, PublishRequest, PublishTarget};
use crate::content::{FileContent, NewContent};
use crate::errno::{Errno, FsResult};
use crate::failed_reads::CachedReader;
use crate::file_system::{Caller, FileSystem};
use crate::handles::{EmptyFile, Handle};
use crate::process;
use crate::publication::Access;
use crate::shared_file::{FileOrigin, NewSharedFile, SharedFile};
use crate::versions::NextVersion;
use crate::xattrs::Xattrs;
use eggs_proto::cdc::EntryName;

/// How long the kernel may take between the two halves of an open.
const REOPEN_MAX: Duration = Duration::from_secs(10);

/// An open file.
#[derive(Clone, Copy, Debug)]
pub struct OpenedFile {
    /// Number of the handle.
    pub handle: u64,
    /// What kind of handle.
    pub kind: OpenedAs,
}

/// How the kernel should treat an open file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenedAs {
    /// Content that never changes: the page cache may keep it.
    Immutable,
    /// The same, but pages of it from before it was published must go.
    Uncached,
    /// Being written, or empty: each read asks the mount.
    Direct,
}

/// What a process wants to do with a file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Intent {
    Read,
    Replace,
    /// Write without reading or appending. Editors open a file like this and then truncate it.
    Overwrite,
    Change,
}

fn intent(flags: i32) -> Intent {
    if flags & libc::O_TRUNC != 0 {
        return Intent::Replace;
    }
    match flags & libc::O_ACCMODE {
        libc::O_RDONLY => Intent::Read,
        libc::O_WRONLY if flags & libc::O_APPEND == 0 => Intent::Overwrite,
        _ => Intent::Change,
    }
}

fn access(flags: i32) -> Access {
    match intent(flags) {
        Intent::Read => Access::Read,
        Intent::Replace | Intent::Overwrite | Intent::Change => Access::Write,
    }
}

impl FileSystem {
    /// Opens an inode.
    pub async fn open(
        self: &Arc<Self>,
        who: Caller,
        inode: InodeId,
        flags: i32,
    ) -> FsResult<OpenedFile> {
        self.stored(inode).await;
        if let Some(file) = self.files.get(inode).filter(|file| file.waits_to_fill()) {
            file.expect_opener(who.pid); // its last close may come meanwhile
            // Another client has filled it, unless this mount has just done so.
            if self.backend.stat(inode).await?.size > 0 && file.waits_to_fill() {
                self.forget_file(&file);
            }
        }
        if let Some(file) = self.files.get(inode) {
            return self.join(who, &file, flags).await;
        }
        let what = intent(flags);
        let is_superseded = self.names.lock().is_superseded(inode);
        if what == Intent::Read && is_superseded {
            return Err(Errno::STALE);
        }
        if what == Intent::Read {
            let opened = self.open_published(who, inode).await;
            return opened.map_err(|errno| self.stale_if_gone(inode, errno));
        }
        let found = self.backend.stat(inode).await;
        let found = match found.map_err(|errno| self.stale_if_gone(inode, errno)) {
            Err(Errno::STALE) => None, // the kernel comes back only once: prepare for that
            found => Some(found?).filter(|_| !is_superseded),
        };
        let has_name = self.names.lock().place(inode).is_some();
        if let Some(attributes) = found.filter(|found| found.size == 0 && has_name) {
            let file = self.fill(who, attributes)?;
            return self.join(who, &file, flags).await;
        }
        let what = match what {
            Intent::Overwrite | Intent::Change if self.is_editable(who, inode).await? => {
                Intent::Change
            }
            Intent::Change => {
                return Err(if has_name && found.is_some() {
                    Errno::ROFS
                } else {
                    Errno::STALE
                });
            }
            Intent::Read | Intent::Replace | Intent::Overwrite => what,
        };
        match self.begin_version(who, inode, what).await? {
            Some(file) => self.join(who, &file, flags).await,
            None => Err(Errno::STALE),
        }
    }

    /// The name by which a thread has reached an inode.
    pub(super) fn place_for(&self, who: Caller, inode: InodeId) -> Option<EntryName> {
        let link = self.reopening.last_link(who.pid);
        let names = self.names.lock();
        let link = link.filter(|link| names.inode(link) == Some(inode));
        link.or_else(|| names.last_place(inode).cloned())
    }

    async fn is_editable(&self, who: Caller, inode: InodeId) -> FsResult<bool> {
        match self.place_for(who, inode) {
            Some(place) => self.may_edit(place.dir).await,
            None => Ok(self.settings.edit),
        }
    }

    /// Opens a file that another process of this mount, or an earlier half of this open, has opened
    /// for writing.
    pub(super) async fn join(
        self: &Arc<Self>,
        who: Caller,
        file: &Arc<SharedFile>,
        flags: i32,
    ) -> FsResult<OpenedFile> {
        let access = access(flags);
        if matches!(intent(flags), Intent::Overwrite | Intent::Change) {
            file.keep_content();
        }
        file.opened(who.pid, access);
        if access == Access::Write && who.pid != 0 && file.original() != file.node {
            let mut readers = self.handles.readers_of(file.original()).into_iter();
            if readers.any(|reader| process::is_same(who.pid, reader)) {
                file.show_new_number(who.pid);
            }
        }
        if flags & libc::O_ACCMODE == libc::O_RDWR {
            file.mapped(); // perhaps: the kernel does not tell before a process uses a page
        }
        let shared = Handle::Shared(file.clone(), access);
        let opened = OpenedFile {
            handle: self.handles.add(shared),
            kind: OpenedAs::Direct,
        };
        let begun = match intent(flags) {
            Intent::Replace => self.truncate_open(who, file, 0).await,
            what @ (Intent::Overwrite | Intent::Change) if file.is_fixed() => {
                self.begin_edit(file, what).await
            }
            Intent::Read | Intent::Overwrite | Intent::Change => Ok(()),
        };
        if let Err(errno) = begun {
            if let Some(ending) = self.release(opened.handle) {
                self.finish(ending).await;
            }
            return Err(errno);
        }
        Ok(opened)
    }

    /// A process wants to change a file that another one has opened in order to truncate it.
    async fn begin_edit(&self, file: &SharedFile, what: Intent) -> FsResult<()> {
        if self.may_edit(file.place().dir).await? {
            file.allow_edits();
        }
        if what == Intent::Change && file.is_fixed() {
            return Err(Errno::ROFS);
        }
        Ok(())
    }

    async fn open_published(&self, who: Caller, inode: InodeId) -> FsResult<OpenedFile> {
        let reader = self.backend.open(inode).await?;
        if reader.size() == 0 {
            let empty = Handle::Empty(Arc::new(EmptyFile::new(inode)));
            return Ok(OpenedFile {
                handle: self.handles.add(empty),
                kind: OpenedAs::Direct,
            });
        }
        let kind = if self.take_unclean(inode) {
            OpenedAs::Uncached
        } else {
            OpenedAs::Immutable
        };
        let reader = Arc::new(CachedReader::new(reader));
        let handle = self.handles.add_reader(reader, who.pid);
        Ok(OpenedFile { handle, kind })
    }

    /// Shares an existing empty file, which keeps its inode when it gets content.
    fn fill(&self, who: Caller, attributes: Attributes) -> FsResult<Arc<SharedFile>> {
        let place = self.place_for(who, attributes.inode).ok_or(Errno::STALE)?;
        let content = FileContent::empty(self.new_content(&place, like(&attributes)));
        let new = NewSharedFile {
            place,
            beginning: FileOrigin::Fill(attributes.inode),
            attributes,
            opener: who.pid,
            xattrs: Xattrs::new(),
        };
        let file = Arc::new(SharedFile::new(new, content));
        Ok(self.files.add(file).unwrap_or_else(|known| known))
    }

    /// Prepares a new version under the name of an existing file. `None` if the kernel has to look
    /// the name up again. It does so only once. So what it is going to find then must be a file
    /// that it can open.
    async fn begin_version(
        self: &Arc<Self>,
        who: Caller,
        asked: InodeId,
        what: Intent,
    ) -> FsResult<Option<Arc<SharedFile>>> {
        self.backend.check_owner(who.uid)?;
        let place = self.place_for(who, asked).ok_or(Errno::ROFS)?;
        let expect = |file: &SharedFile| {
            file.expect_opener(who.pid);
            if what == Intent::Replace {
                self.reopening.will_truncate(who.pid, file.node);
            }
        };
        if let Some(known) = self.files.at(&place) {
            // A magic link such as `/dev/stdout` comes back without a lookup: it has no name to
            // walk.
            let is_same = {
                let names = self.names.lock();
                names.version_key(known.node) == names.version_key(asked)
            };
            let again = is_same && self.reopening.came_back(who.pid, asked);
            if !again {
                expect(&known);
                self.reopening.begins(who.pid, asked);
            }
            return Ok(again.then_some(known));
        }
        let current = match self.backend.lookup(&place).await {
            // Another client has removed it. With `O_CREAT`, the kernel now creates the file.
            Err(Errno::NOENT) => return Ok(None),
            found => found?,
        };
        if let Some(open) = self.files.get(current.inode) {
            expect(&open);
            return Ok(None);
        }
        if current.inode != asked && (current.size == 0 || current.inode.kind() != InodeKind::File)
        {
            return Ok(None);
        }
        let old = &current; // perhaps a file that has replaced the first one
        let all = self.backend.xattrs(old.inode).await?.into_iter();
        let xattrs = all.map(|one| (one.name, one.value)).collect();
        let new = like(old);
        let mut writer = self.backend.create(place.dir, new, &place.name).await?;
        let inode = writer.reserve().await?;
        let from = self.new_content(&place, new);
        let content = FileContent::edited(from, writer, old);
        let beginning = match what {
            Intent::Replace => FileOrigin::Replace(old.inode),
            Intent::Change => FileOrigin::Edit(old.inode),
            Intent::Overwrite | Intent::Read => FileOrigin::Overwrite(old.inode),
        };
        let attributes = Attributes {
            inode,
            links: 1,
            ..*old
        };
        let new = NewSharedFile {
            place,
            beginning,
            attributes,
            opener: who.pid,
            xattrs,
        };
        let file = Arc::new(SharedFile::new(new, content));
        if let Err(known) = self.add_version(old.inode, &file) {
            expect(&known); // another process was faster
            file.discard().await;
            return Ok(None);
        }
        self.invalidate_name(&file.place());
        self.reopening.begins(who.pid, asked);
        self.guard_directory(file.place().dir);
        expect(&file);
        self.drop_unopened(file, REOPEN_MAX);
        Ok(None)
    }

    /// Adds the next version of `old`, unless there is one, which is returned then.
    fn add_version(&self, old: InodeId, file: &Arc<SharedFile>) -> Result<(), Arc<SharedFile>> {
        // Under this lock, no process gets the new version before it shares the old one's `flock`.
        let mut names = self.names.lock();
        let new = self.files.add(file.clone())?.node;
        names.next_version(NextVersion { old, new });
        Ok(())
    }

    /// Forgets a file unless it is opened soon.
    pub(super) fn drop_unopened(self: &Arc<Self>, file: Arc<SharedFile>, patience: Duration) {
        let fs = self.clone();
        tokio::spawn(async move {
            while !file.is_open() {
                tokio::time::sleep(patience).await;
                if !file.is_open() && !file.is_awaited() {
                    fs.forget_file(&file);
                    return file.discard().await;
                }
            }
        });
    }

    pub(super) fn new_content(&self, place: &EntryName, new: NewAttributes) -> NewContent {
        NewContent {
            backend: self.backend.clone(),
            spool_dir: self.settings.spool_dir.clone(),
            dir: place.dir,
            new,
            note: place.name.clone(),
        }
    }

    /// Creates a file and opens it. The kernel has just looked the name up and found no file.
    pub async fn create(
        self: &Arc<Self>,
        who: Caller,
        place: EntryName,
        mode: u32,
        flags: i32,
    ) -> FsResult<(Attributes, OpenedFile)> {
        let exclusive = flags & libc::O_EXCL != 0;
        if !exclusive && self.stored_at(&place).await {
            return Err(Errno::STALE); // another process was faster: the kernel looks the file up
        }
        if let Some(file) = self.files.at(&place) {
            if exclusive {
                return Err(Errno::EXIST);
            }
            let opened = self.join(who, &file, flags).await?;
            self.names.lock().looked_up(place, file.node);
            return Ok((file.attributes(), opened));
        }
        if access(flags) == Access::Read {
            return self.create_to_read(who, place, mode, exclusive).await;
        }
        // Few programs look at the result of `close`, so a full directory already refuses this.
        self.backend.check_quota(place.dir).await?;
        self.backend.check_owner(who.uid)?;
        let new = self.owned(who, place.dir, mode).await?;
        let held = if exclusive {
            self.hold_free_name(&place).await
        } else {
            None
        };
        let reserves_name = exclusive && held.is_none();
        let mut writer = if reserves_name {
            self.backend.create_exclusive(&place, new).await?
        } else {
            self.backend.create(place.dir, new, &place.name).await?
        };
        let inode = writer.reserve().await?;
        let from = self.new_content(&place, new);
        let content = if reserves_name {
            FileContent::claimed(from, writer)
        } else {
            FileContent::new(from, writer)
        };
        let created = NewSharedFile {
            place: place.clone(),
            beginning: match held {
                Some(_) => FileOrigin::CreateHeld,
                None => FileOrigin::Create,
            },
            attributes: fresh(inode, new),
            opener: who.pid,
            xattrs: Xattrs::new(),
        };
        self.inherit_locks(&place, inode);
        let file = Arc::new(SharedFile::new(created, content));
        let file = match self.files.add(file.clone()) {
            Ok(file) => file,
            Err(_) if exclusive => {
                file.discard().await;
                if let Some(id) = held {
                    self.end_hold(&place, id).await;
                }
                return Err(Errno::EXIST);
            }
            Err(known) => {
                file.discard().await;
                known
            }
        };
        self.guard_directory(place.dir);
        if let Some(id) = held {
            self.keep_name(&file, id);
        }
        let opened = self.join(who, &file, flags).await?;
        self.names.lock().looked_up(place, file.node);
        Ok((file.attributes(), opened))
    }

    /// A lock file is dropped when its creator is killed, but other processes may be waiting for
    /// its lock. The next file of that name shares their lock.
    fn inherit_locks(&self, place: &EntryName, new: InodeId) {
        let old = self.names.lock().inode(place);
        let dropped = old
            .and_then(|old| self.files.get(old))
            .filter(|file| file.is_removed());
        if let Some(dropped) = dropped {
            let old = dropped.node;
            self.names.lock().next_version(NextVersion { old, new });
        }
    }

    /// No descriptor of a file that is created to be read can fill it. So it appears at once,
    /// empty: a lock file, mostly.
    async fn create_to_read(
        &self,
        who: Caller,
        place: EntryName,
        mode: u32,
        exclusive: bool,
    ) -> FsResult<(Attributes, OpenedFile)> {
        let attributes = match self.make_file(who, place.clone(), mode).await {
            Err(Errno::EXIST) if !exclusive => {
                let attributes = self.backend.lookup(&place).await?;
                self.names.lock().looked_up(place, attributes.inode);
                attributes
            }
            made => made?,
        };
        let opened = self.open_published(who, attributes.inode).await?;
        Ok((attributes, opened))
    }

    /// Creates an empty file without opening it.
    pub async fn make_file(
        &self,
        who: Caller,
        place: EntryName,
        mode: u32,
    ) -> FsResult<Attributes> {
        self.must_be_free(&place)?;
        let new = self.owned(who, place.dir, mode).await?;
        let mut writer = self.backend.create(place.dir, new, &place.name).await?;
        let inode = writer.reserve().await?;
        let attributes = fresh(inode, new);
        self.inherit_locks(&place, inode);
        publish_empty(writer, &place, attributes, Replace::Never).await?;
        self.names.lock().looked_up(place, inode);
        Ok(attributes)
    }

    /// Gives a published file another size, for `truncate(2)`, and sends the kernel back to look it
    /// up.
    pub(crate) async fn resize(
        self: &Arc<Self>,
        who: Caller,
        old: &Attributes,
        size: u64,
    ) -> FsResult<()> {
        if old.inode.kind() != InodeKind::File {
            return Err(Errno::INVAL);
        }
        if old.size == 0 && !self.names.lock().is_superseded(old.inode) {
            let file = self.fill(who, *old)?;
            return self.resize_and_publish(who, &file, size).await;
        }
        let what = match size {
            0 => Intent::Replace,
            _ if self.is_editable(who, old.inode).await? => Intent::Change,
            _ => return Err(Errno::ROFS),
        };
        let begun = self.begin_version(who, old.inode, what).await?;
        let place = self.place_for(who, old.inode);
        let file = begun.or_else(|| self.files.at(&place?));
        // Another process may have it open: then the next lookup finds that file.
        if let Some(file) = file.filter(|file| !file.is_open()) {
            self.resize_and_publish(who, &file, size).await?;
        }
        Err(Errno::STALE)
    }

    pub(super) async fn resize_and_publish(
        self: &Arc<Self>,
        who: Caller,
        file: &Arc<SharedFile>,
        size: u64,
    ) -> FsResult<()> {
        file.keep_content();
        file.opened(who.pid, Access::Write);
        let handle = self
            .handles
            .add(Handle::Shared(file.clone(), Access::Write));
        let resized = self.truncate_open(who, file, size).await;
        let published = match resized {
            Ok(()) => self.publish(file).await,
            Err(errno) => Err(errno),
        };
        if let Some(ending) = self.release(handle) {
            self.finish(ending).await;
        }
        published
    }
}

async fn publish_empty(
    mut writer: Box<dyn ContentWriter>,
    place: &EntryName,
    attributes: Attributes,
    replace: Replace,
) -> FsResult<()> {
    let publish = PublishRequest {
        name: place.name.clone(),
        target: PublishTarget::Name(replace),
        attributes,
        xattrs: Xattrs::new(),
    };
    let published = writer.publish(publish).await;
    if published.is_err() {
        writer.scrap().await;
    }
    Ok(published.map(drop)?)
}

/// Attributes of a file that begins now.
pub(super) fn fresh(inode: InodeId, new: NewAttributes) -> Attributes {
    let time = now();
    Attributes {
        inode,
        size: 0,
        physical_bytes: 0,
        links: 1,
        mode: new.mode,
        uid: new.uid,
        gid: new.gid,
        mtime: time,
        ctime: time,
        atime: time,
        created: time,
    }
}

/// Attributes of a new version.
pub(crate) const fn like(old: &Attributes) -> NewAttributes {
    NewAttributes {
        mode: old.mode,
        uid: old.uid,
        gid: old.gid,
        mtime: None,
        atime: None,
    }
}
