//! Opening and creating files.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use eggs_open_file::{NewFile, OpenFile, WriteAccess, WriteMode};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::Replace;
use eggs_proto::{AttributeChange, EditPolicy, InodeId, InodeKind, Name, QuotaCharge};
use fuser::INodeNo;
use futures::future::OptionFuture;

use super::write::NewSize;
use crate::attr::{SeenAttributes, to_inode, to_node};
use crate::bugs::{MountBug, planted};
use crate::cluster::created_attributes;
use crate::content::FileContent;
use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};
use crate::handles::FileHandle;
use crate::loans::LentFile;
use crate::node::{FileNode, FileState, LockedFile, require_loaded};
use crate::quota_claims::QuotaClaim;

/// A new file that is still open after this time keeps other hosts from removing its directory.
const GUARD_AFTER: Duration = Duration::from_secs(1);

/// An open file.
#[derive(Clone, Copy, Debug)]
pub struct OpenedFile {
    /// Number of the handle.
    pub handle: u64,
    /// Whether the kernel caches its content.
    pub kind: OpenedAs,
}

/// How the kernel should treat an open file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenedAs {
    /// Read through the page cache.
    Cached,
    /// The same, and the kernel reports each `close`, which ends the record locks of its process.
    CachedWithLocks,
    /// The same, after the kernel has dropped the pages that it has.
    CachedAnew,
    /// Being written: each read and write asks the mount.
    Direct,
}

/// What applies to a process that creates a file in order to write it.
#[derive(Clone, Copy)]
struct CreationTerms {
    who: Caller,
    access: WriteAccess,
    is_retention_locked: bool,
}

/// How a file is opened for writing; `None` if it is only read.
const fn write_mode(flags: i32) -> Option<WriteMode> {
    match flags & libc::O_ACCMODE {
        libc::O_RDONLY if flags & libc::O_TRUNC == 0 => None,
        _ if flags & libc::O_APPEND != 0 => Some(WriteMode::Append),
        libc::O_WRONLY => Some(WriteMode::WriteOnly),
        _ => Some(WriteMode::ReadWrite),
    }
}

/// A name for a file that has none of its own, or whose name the mount does not know.
pub(super) fn placeholder_name(dir: InodeId, file: InodeId) -> FsResult<EntryName> {
    let name = Name::new(format!(".eggsfs-{:x}", file.get()))?;
    Ok(EntryName { dir, name })
}

impl FileSystem {
    /// Opens a node.
    pub async fn open(
        self: &Arc<Self>,
        who: Caller,
        id: INodeNo,
        flags: i32,
    ) -> FsResult<OpenedFile> {
        if write_mode(flags).is_some() {
            self.cluster.check_changeable(to_inode(id)?)?;
        }
        self.refuse_lost(id)?;
        let (node, handle) = self.add_handle(id, flags)?;
        let opened = match write_mode(flags) {
            None => self.open_to_read(&node).await,
            Some(mode) => {
                let truncates = flags & libc::O_TRUNC != 0;
                let opened = self.open_to_write(who, &node, handle, mode, truncates);
                opened.await.map(|()| OpenedAs::Direct)
            }
        };
        self.finish_open(handle, opened).await
    }

    fn add_handle(self: &Arc<Self>, id: INodeNo, flags: i32) -> FsResult<(Arc<FileNode>, u64)> {
        let node = self.files.acquire_node(id, to_inode(id)?);
        self.watch_open_files();
        let open = FileHandle::new(node.clone(), eggs_trace::current_uid());
        let open = match write_mode(flags) {
            Some(_) => open.for_writing(),
            None => open,
        };
        Ok((node, self.handles.add_file(open)))
    }

    /// The kernel sends no RELEASE after a failed open.
    async fn finish_open(
        self: &Arc<Self>,
        handle: u64,
        kind: FsResult<OpenedAs>,
    ) -> FsResult<OpenedFile> {
        if kind.is_err() {
            self.release(handle).await;
        }
        kind.map(|kind| OpenedFile { handle, kind })
    }

    /// Returns the state of a node, and true if this call has fetched it.
    async fn load_node(&self, node: &FileNode) -> FsResult<(LockedFile, bool)> {
        let mut slot = node.lock_slot().await;
        let is_first = slot.is_none();
        if is_first {
            let (file, client) = (to_inode(node.id)?, &self.cluster.client);
            let opened = client.open(file).await.map_err(Errno::from);
            let mut base = opened.map_err(|errno| self.stale_if_gone(node.id, errno))?;
            let (place, known) = self.names.lock().last_seen(node.id);
            self.refuse_moved(node.id)?;
            let place = place.map_or_else(|| placeholder_name(InodeId::ROOT, file), Ok)?;
            let attributes = match known.filter(|known| known.content() == base.content()) {
                Some(known) => known,
                None => {
                    self.drop_attributes(node.id);
                    self.cluster.stat(file).await?
                }
            };
            if attributes.version != base.content().version {
                base = client.reader_for(file, None, attributes.content()); // replaced in between
            }
            let is_foreign = self.names.lock().may_have_foreign_pages(node.id);
            node.has_foreign_pages.store(is_foreign, Ordering::Release);
            let is_outdated = self.names.lock().renew_pages(node.id, Some(base.content()));
            node.is_outdated.store(is_outdated, Ordering::Release);
            let core = OpenFile::existing(base.content());
            let mut content = FileContent::new(self.settings.spool_dir.clone());
            content.base = Some(base);
            node.update_view(slot.insert(FileState::new(core, content, attributes, place)));
        }
        Ok((require_loaded(slot)?, is_first))
    }

    /// A reader that finds the node open shares its content. The lookup has just chosen the node
    /// for having the current one.
    async fn open_to_read(&self, node: &FileNode) -> FsResult<OpenedAs> {
        if node.view.lock().attributes.is_none() {
            drop(self.load_node(node).await?);
        }
        if self.settings.gateway {
            return Ok(OpenedAs::Direct); // the NFS clients cache
        }
        self.drop_outdated_pages(node).await;
        Ok(if node.has_foreign_pages.load(Ordering::Acquire) {
            OpenedAs::CachedAnew
        } else if self.has_locks(node) {
            OpenedAs::CachedWithLocks
        } else {
            OpenedAs::Cached
        })
    }

    async fn open_to_write(
        self: &Arc<Self>,
        who: Caller,
        node: &Arc<FileNode>,
        handle: u64,
        mode: WriteMode,
        truncates: bool,
    ) -> FsResult<()> {
        let (mut file, is_first) = self.load_node(node).await?;
        if file.core.is_nameless() && !file.core.has_writers() {
            return Err(Errno::STALE); // its writer was killed: the kernel looks the name up again
        }
        if !file.core.has_writers() {
            self.cluster.check_writable(file.attributes.inode).await?;
        }
        if !is_first && !file.core.differs_from_cluster() {
            file.core.request_refresh();
            file = self.settle_file(node, file).await?;
        }
        if file.attributes.links == 0 && !file.core.has_writers() {
            return Err(Errno::STALE); // since the lookup, it has become an old version
        }
        let policy;
        (policy, file.is_retention_locked) = self.write_policy(file.place.dir).await?;
        // The shard would refuse the commit, but few programs look at the result of `close`.
        let has_content = file.core.base_size() > 0 && !file.core.is_new();
        if file.is_retention_locked && (has_content || mode == WriteMode::Append) {
            return Err(Errno::PERM);
        }
        if file.core.is_new() {
            let who = who.identified();
            if file.creators.iter().all(|known| known.uid != who.uid) {
                file.creators.push(who);
            }
        }
        if self.settings.gateway {
            self.check_exported_write(file.place.dir).await?;
            file.core.export();
        }
        let access = if truncates {
            WriteAccess::unrestricted(policy, mode)
        } else {
            self.access_by_policy(&mut file, policy, mode).await?
        };
        file.core.on_open(handle, access);
        self.handles.record_access(handle, access);
        if truncates {
            file = self.resize(who, node, file, NewSize::Replaced).await?;
        }
        drop(self.settle_file(node, file).await?);
        Ok(())
    }

    /// Creates a file and opens it. The kernel has just looked the name up and found no file.
    pub async fn create(
        self: &Arc<Self>,
        who: Caller,
        place: EntryName,
        mode: u32,
        flags: i32,
    ) -> FsResult<(SeenAttributes, OpenedFile)> {
        self.cluster.check_changeable(place.dir)?;
        if self.settings.gateway {
            self.check_exported_write(place.dir).await?;
        }
        let terms = self.creation_terms(who, place.dir, flags);
        let terms = OptionFuture::from(write_mode(flags).map(|_| terms)).await;
        let terms = terms.transpose()?;
        if let Some(terms) = terms.filter(|terms| terms.access.policy != EditPolicy::On) {
            let how = if flags & (libc::O_EXCL | libc::O_TRUNC) == 0 {
                NewFile::Merging
            } else {
                NewFile::Overwriting
            };
            return self.create_hidden(place, mode, flags, how, terms).await;
        }
        // A file that no descriptor can fill appears at once, too: a lock file, mostly.
        let (seen, opened) = match self.make_file(who, place.clone(), mode).await {
            Ok(seen) => match terms {
                Some(terms) => (seen, self.open_created(&seen, place, flags, terms).await),
                None => (seen, self.open(who, seen.node, flags).await),
            },
            Err(Errno::EXIST) if flags & libc::O_EXCL == 0 => {
                // With `ESTALE` the kernel begins again, and checks the caller's rights itself.
                let found = self.lookup(who, place).await;
                let seen = found.map_err(|errno| match errno {
                    Errno::NOENT => Errno::STALE,
                    other => other,
                })?;
                let is_file = seen.attributes.inode.kind() == InodeKind::File;
                match is_file && who.may_open(&seen.attributes) {
                    true => (seen, self.open(who, seen.node, flags).await),
                    false => (seen, Err(Errno::STALE)),
                }
            }
            Err(errno) => return Err(errno),
        };
        Ok((seen, opened.inspect_err(|_| self.forget(seen.node, 1))?))
    }

    /// Refuses a new file now if its `close` would fail, because few programs look at that result.
    async fn creation_terms(
        &self,
        who: Caller,
        dir: InodeId,
        flags: i32,
    ) -> FsResult<CreationTerms> {
        let mode = write_mode(flags).ok_or(Errno::INVAL)?;
        let (mut claim, charge) = (QuotaClaim::default(), QuotaCharge::of_file(1, None));
        self.cluster.raise_claim(dir, &mut claim, charge).await?;
        self.cluster.check_owner(who.uid)?;
        let (mut policy, is_retention_locked) = self.write_policy(dir).await?;
        if planted(MountBug::EditOnHides) {
            policy = EditPolicy::Append;
        }
        if is_retention_locked && mode == WriteMode::Append {
            return Err(Errno::PERM); // only its first commit would succeed
        }
        Ok(CreationTerms {
            who,
            access: WriteAccess::unrestricted(policy, mode),
            is_retention_locked,
        })
    }

    /// Opens an empty file that this mount has just published. That needs no request.
    async fn open_created(
        self: &Arc<Self>,
        made: &SeenAttributes,
        place: EntryName,
        flags: i32,
        terms: CreationTerms,
    ) -> FsResult<OpenedFile> {
        let (node, handle) = self.add_handle(made.node, flags)?;
        let (inode, empty) = (made.attributes.inode, made.attributes.content());
        let mut slot = node.lock_slot().await;
        let file = slot.get_or_insert_with(|| {
            self.names.lock().renew_pages(node.id, Some(empty));
            let mut content = FileContent::new(self.settings.spool_dir.clone());
            content.base = Some(self.cluster.client.reader_for(inode, None, empty));
            FileState::new(OpenFile::existing(empty), content, made.attributes, place)
        });
        if self.settings.gateway {
            file.core.export();
        }
        file.is_retention_locked = terms.is_retention_locked;
        file.core.on_open(handle, terms.access);
        self.handles.record_access(handle, terms.access);
        let settled = self.settle_file(&node, require_loaded(slot)?).await;
        self.finish_open(handle, settled.map(|_| OpenedAs::Direct))
            .await
    }

    /// Creates a file without a name and opens it: `O_TMPFILE`. It follows the policies of `dir`.
    pub(crate) async fn create_unnamed(
        self: &Arc<Self>,
        who: Caller,
        dir: InodeId,
        mode: u32,
        flags: i32,
    ) -> FsResult<(SeenAttributes, OpenedFile)> {
        let (place, flags) = (placeholder_name(dir, dir)?, flags & !libc::O_EXCL);
        self.cluster.check_changeable(dir)?;
        let terms = self.creation_terms(who, dir, flags).await?;
        self.create_hidden(place, mode, flags, NewFile::Nameless, terms)
            .await
    }

    async fn create_hidden(
        self: &Arc<Self>,
        place: EntryName,
        mode: u32,
        flags: i32,
        how: NewFile,
        terms: CreationTerms,
    ) -> FsResult<(SeenAttributes, OpenedFile)> {
        let CreationTerms { who, access, .. } = terms;
        let new = self.new_file_attributes(who, place.dir, mode).await?;
        let dir = self.cluster.to_cluster(place.dir);
        let mut writer = self
            .cluster
            .client
            .create(dir, new, &place.name.to_string());
        let may_defer = how != NewFile::Nameless
            && access.mode != WriteMode::Append
            && self.may_borrow(place.dir).await?;
        let borrowing = OptionFuture::from(may_defer.then(|| self.borrow_name(&place)));
        let (reserved, lent) = tokio::join!(writer.reserve_inode(), borrowing);
        let (attributes, lent) = (created_attributes(reserved?, 0, new), lent.flatten());
        let is_exclusive = flags & libc::O_EXCL != 0;
        let owes_reservation =
            is_exclusive && lent.as_ref().is_some_and(|it| !it.loan.has_reservations());
        let is_exclusive = is_exclusive && !owes_reservation;
        let mut reservation = None;
        if is_exclusive {
            self.loans.drain_directory(place.dir).await;
            writer.reserve_name(&place.name).await?;
            reservation = Some(writer.cookie().await?);
        }
        let (node, handle) = self.add_handle(to_node(attributes.inode), flags)?;
        let mut content = FileContent::new(self.settings.spool_dir.clone());
        content.inode = Some(writer);
        let mut state = FileState::new(OpenFile::new(how), content, attributes, place.clone());
        (state.began_by, state.is_exclusive) = (who.pid, is_exclusive);
        (state.creators, state.is_retention_locked) = (vec![who], terms.is_retention_locked);
        state.reservation = reservation;
        node.touch(&mut state, who.pid);
        if let Some(loan) = lent.as_ref().map(|used| used.loan.clone()) {
            loan.apply_change(|_| state.core.defer_store());

            state.lent = Some(LentFile {
                loan,
                owes_reservation,
            });
        }
        let mut slot = node.lock_slot().await;
        node.update_view(slot.insert(state));
        let created = async {
            let mut file = require_loaded(slot)?;
            if how != NewFile::Nameless && !self.files.enter_name(&place, &node) {
                file.core.on_unlink();
                return Err(Errno::STALE); // the kernel looks the other file up
            }
            file.core.on_open(handle, access);
            self.handles.record_access(handle, access);
            Ok(self.settle_file(&node, file).await?.attributes)
        };
        let created = created.await;
        drop(lent);
        let opened = self
            .finish_open(handle, created.map(|_| OpenedAs::Direct))
            .await?;
        let seen = SeenAttributes::open(node.id, created?);
        if how == NewFile::Nameless {
            self.names.lock().add_reference(node.id);
        } else {
            self.names.lock().record_lookup(place, &seen);
            tokio::spawn(guard_directory(Arc::downgrade(&node)));
        }
        Ok((seen, opened))
    }

    /// Creates an empty file without opening it.
    pub(crate) async fn make_file(
        &self,
        who: Caller,
        place: EntryName,
        mode: u32,
    ) -> FsResult<SeenAttributes> {
        self.check_name_free(&place)?;
        self.loans.drain_directory(place.dir).await;
        let new = self.new_file_attributes(who, place.dir, mode).await?;
        let mut writer = self
            .cluster
            .client
            .create(self.cluster.to_cluster(place.dir), new, "");
        let published = writer.publish_as(&place.name, Replace::Never, AttributeChange::default());
        let attributes = created_attributes(published.await?.inode, 0, new);
        Ok(self.record_created(place, attributes))
    }
}

/// Reserves a name that no reader sees. Otherwise only `close` could report a removed directory.
async fn guard_directory(node: std::sync::Weak<FileNode>) -> Option<()> {
    tokio::time::sleep(GUARD_AFTER).await;
    let mut file = node.upgrade()?.lock().await.ok()?;
    let guard = placeholder_name(file.place.dir, file.attributes.inode).ok()?;
    let is_needed = file.core.is_new() && !file.is_exclusive;
    let transient = file.content.transient().filter(|_| is_needed)?;
    transient.reserve_name(&guard.name).await.ok()
}
