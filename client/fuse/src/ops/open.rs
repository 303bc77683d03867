//! Opening and creating files.

use std::sync::Arc;

use eggs_open_file::{NewFile, OpenAttributes, OpenFile, SetIdRule, WriteAccess, WriteMode};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::Replace;
use eggs_proto::{
    AclKind, AttributeChange, DirectoryUse, EditPolicy, InodeId, InodeKind, Ownership, QuotaCharge,
};
use fuser::{FopenFlags, INodeNo};
use futures::future::OptionFuture;

use super::write::NewSize;
use crate::bugs::{MountBug, planted};
use crate::delegations::DelegatedFile;
use crate::file_system::FileSystem;
use crate::files::handles::FileHandle;
use crate::files::node::{FileNode, FileState, LockedFile, placeholder_name, require_loaded};
use crate::files::quota_claims::QuotaClaim;
use crate::kernel::attr::{SeenAttributes, created_attributes, now, to_inode, to_node};
use crate::kernel::caller::Caller;
use crate::kernel::errno::{Errno, FsResult};
use crate::ledger::HandleStanding;

/// Each read and write of such a handle asks the mount.
const UNCACHED: FopenFlags = FopenFlags::FOPEN_DIRECT_IO;

#[derive(Clone, Copy, Debug)]
pub struct OpenedFile {
    pub handle: u64,
    /// Whether the kernel caches its content, and reports each `close`.
    pub flags: FopenFlags,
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

impl FileSystem {
    pub async fn open(
        self: &Arc<Self>,
        who: Caller,
        id: INodeNo,
        flags: i32,
    ) -> FsResult<OpenedFile> {
        if write_mode(flags).is_some() {
            self.check_changeable(to_inode(id)?)?;
        }
        self.files.refuse_lost(id)?;
        let (node, handle) = self.add_handle(id, flags)?;
        let opened = match write_mode(flags) {
            None => self.open_to_read(&node).await,
            Some(mode) => {
                let truncates = flags & libc::O_TRUNC != 0;
                let opened = self.open_to_write(who, &node, handle, mode, truncates);
                opened.await.map(|()| UNCACHED)
            }
        };
        self.finish_open(handle, opened).await
    }

    fn add_handle(self: &Arc<Self>, id: INodeNo, flags: i32) -> FsResult<(Arc<FileNode>, u64)> {
        let node = self
            .files
            .nodes
            .acquire_node(id, to_inode(id)?, &self.mount.ledger);
        self.files.watch_open_files();
        self.mount.client.note_read(to_inode(id)?);
        let mut open = FileHandle::new(node.clone(), eggs_trace::current_uid());
        open.writes = write_mode(flags).is_some();
        let number = self.files.handles.next_number();
        self.files
            .handles
            .put_file(number, open, HandleStanding::Usable);
        Ok((node, number))
    }

    /// Gives a handle the right to write, also for the time after a crash.
    fn add_writer(&self, file: &mut FileState, handle: u64, access: WriteAccess) {
        if self.mount.settings.gateway {
            file.core.export();
        }
        file.core.on_open(handle, access);
        let after_crash = HandleStanding::Dormant(access);
        self.files.handles.record_standing(handle, after_crash);
    }

    /// The kernel sends no RELEASE after a failed open.
    async fn finish_open(
        self: &Arc<Self>,
        handle: u64,
        flags: FsResult<FopenFlags>,
    ) -> FsResult<OpenedFile> {
        if flags.is_err() {
            self.release(handle).await;
        }
        flags.map(|flags| OpenedFile { handle, flags })
    }

    /// Returns the state of a node, and true if this call has fetched it.
    async fn load_node(&self, node: &FileNode) -> FsResult<(LockedFile, bool)> {
        let mut slot = node.lock_slot().await;
        let is_first = slot.is_none();
        if is_first {
            let (file, client) = (to_inode(node.id)?, &self.mount.client);
            let opened = client.open(file).await.map_err(Errno::from);
            let mut base = opened.map_err(|errno| self.stale_if_gone(node.id, errno))?;
            let place = self.mount.names.lock().last_place(node.id).cloned();
            let known = self.mount.names.lock().last_attributes(node.id);
            self.refuse_moved(node.id)?;
            let place = place.map_or_else(|| placeholder_name(self.root, file), Ok)?;
            let attributes = match known.filter(|known| known.content() == base.content()) {
                Some(known) => known,
                None => {
                    self.mount.kernel.drop_attributes(node.id);
                    self.stat_inode(file).await?
                }
            };
            if attributes.version != base.content().version {
                base = client.reader_for(file, None, attributes.content()); // replaced in between
            }
            let origin = self.mount.names.lock().open_pages(node.id, base.content());
            let file = slot.insert(FileState::of_stored(base, attributes, place));
            node.update_view_with(file, |pages| pages.on_load(origin));
        }
        Ok((require_loaded(slot)?, is_first))
    }

    /// A reader that finds the node open shares its content. The lookup has just chosen the node
    /// for having the current one.
    async fn open_to_read(&self, node: &FileNode) -> FsResult<FopenFlags> {
        // The kernel keeps the names and pages of a snapshot, also after a revocation.
        if self.mount.client.identity().is_some() && to_inode(node.id)?.is_frozen() {
            self.mount.client.stat(to_inode(node.id)?).await?;
        }
        if node.attributes().is_none() {
            drop(self.load_node(node).await?);
        }
        if self.mount.settings.gateway {
            return Ok(UNCACHED); // the NFS clients cache
        }
        self.files.drop_outdated_pages(node).await;
        Ok(if !node.pages.lock().survive_open() {
            FopenFlags::empty()
        } else if self.locks.has_locks(node) {
            FopenFlags::FOPEN_KEEP_CACHE // a `close` ends the record locks of its process
        } else {
            FopenFlags::FOPEN_KEEP_CACHE | FopenFlags::FOPEN_NOFLUSH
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
        if !file.core.has_writers() && self.mount.client.identity().is_some() {
            self.mount.client.take_turn(file.inode()).await?; // it needs the right to commit
        }
        if !is_first && !file.core.differs_from_cluster() {
            file.core.request_refresh();
            file = self.files.run_due_steps(node, file).await?;
        }
        if file.attributes().links == 0 && !file.core.has_writers() {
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
        let access = if truncates {
            WriteAccess::unrestricted(policy, mode)
        } else {
            self.access_by_policy(&mut file, policy, mode).await?
        };
        self.add_writer(&mut file, handle, access);
        if truncates {
            file = self.resize(who, node, file, NewSize::Replaced).await?;
        }
        drop(self.files.run_due_steps(node, file).await?);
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
        self.check_changeable(place.dir)?;
        if self.mount.settings.gateway {
            self.write_policy(place.dir).await?; // an NFS server may create a file only to read it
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
                let found = self.lookup(place).await;
                let seen = found.map_err(|errno| match errno {
                    Errno::NOENT => Errno::STALE,
                    other => other,
                })?;
                let is_file = seen.attributes.inode.kind() == InodeKind::File;
                match is_file && who.may_open(&(&seen.attributes).into()) {
                    true => (seen, self.open(who, seen.node, flags).await),
                    false => (seen, Err(Errno::STALE)),
                }
            }
            Err(errno) => return Err(errno),
        };
        let opened = opened.inspect_err(|_| self.mount.names.lock().forget(seen.node, 1));
        Ok((seen, opened?))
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
        self.files.raise_claim(dir, &mut claim, charge).await?;
        self.check_directory_right(dir).await?;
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

    /// The kernel has checked the groups of the user, but the identity of the mount may lack one.
    async fn check_directory_right(&self, dir: InodeId) -> FsResult<()> {
        let Some(identity) = self.mount.client.identity().filter(|it| it.obeys_modes()) else {
            return Ok(());
        };
        let dir = self.checked_directory(dir).await?;
        let acl = self.mount.client.fetch_acl(&dir, AclKind::Access).await?;
        let may_change =
            (Ownership::from(&dir).with_acl(&acl.0)).permits(identity, DirectoryUse::Change);
        may_change.then_some(()).ok_or(Errno::ACCES)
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
            self.mount.names.lock().renew_pages(node.id, Some(empty));
            let base = self.mount.client.reader_for(inode, None, empty);
            FileState::of_stored(base, made.attributes, place)
        });
        file.is_retention_locked = terms.is_retention_locked;
        self.add_writer(file, handle, terms.access);
        let stepped = self.files.run_due_steps(&node, require_loaded(slot)?).await;
        self.finish_open(handle, stepped.map(|_| UNCACHED)).await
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
        self.check_changeable(dir)?;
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
        let new = self
            .plan_inode(who, place.dir, InodeKind::File, mode)
            .await?;
        let mut writer = self
            .mount
            .client
            .create(place.dir, new.exact, &place.name.to_string());
        let may_defer = how != NewFile::Nameless
            && access.mode != WriteMode::Append
            && !self.files.expects_refusal(place.dir)
            && self.delegations.may_acquire(place.dir).await?;
        let acquiring = OptionFuture::from(may_defer.then(|| self.acquire_name(&place)));
        let (reserved, delegated) = tokio::join!(writer.reserve_inode(), acquiring);
        let (attributes, delegated) = (
            created_attributes(reserved?, 0, new.exact),
            delegated.flatten(),
        );
        self.files.check_identity(&attributes)?;
        let is_exclusive = flags & libc::O_EXCL != 0;
        let owes_reservation = is_exclusive
            && delegated
                .as_ref()
                .is_some_and(|it| !it.directory.has_reservations);
        let is_exclusive = is_exclusive && !owes_reservation;
        let stays_hidden = how != NewFile::Nameless && access.mode != WriteMode::Append;
        let mut reservation = None;
        if is_exclusive
            || (stays_hidden && delegated.is_none() && self.files.needs_guard(place.dir).await)
        {
            let guard = placeholder_name(place.dir, attributes.inode)?;
            writer
                .reserve_name(if is_exclusive {
                    &place.name
                } else {
                    &guard.name
                })
                .await?;
            reservation = Some(writer.cookie().await?);
        }
        let (node, handle) = self.add_handle(to_node(attributes.inode), flags)?;
        let mut own = OpenAttributes::new(attributes);
        own.on_write(now(), 0, SetIdRule::Keep);
        own.on_stat(); // the kernel keeps the attributes of this answer
        let mut state = FileState::new(OpenFile::new(how), own, place.clone());
        state.content.inode = Some(writer);
        (state.began_by, state.is_exclusive) = (who.pid, is_exclusive);
        (state.creators, state.is_retention_locked) = (vec![who], terms.is_retention_locked);
        state.reservation = reservation;
        state
            .xattrs
            .extend(new.acls.into_iter().map(|it| (it.name, it.value)));
        if let Some(delegation) = delegated.as_ref().map(|used| used.delegation.clone()) {
            state.core.defer_store();
            state.delegated = Some(DelegatedFile {
                delegation,
                owes_reservation,
            });
        }
        let mut slot = node.lock_slot().await;
        node.update_view(slot.insert(state));
        let created = async {
            let mut file = require_loaded(slot)?;
            if how != NewFile::Nameless && !self.files.nodes.enter_name(&place, &node) {
                file.core.on_unlink();
                return Err(Errno::STALE); // the kernel looks the other file up
            }
            self.add_writer(&mut file, handle, access);
            Ok(self.files.run_due_steps(&node, file).await?.attributes())
        };
        let created = created.await;
        drop(delegated);
        let opened = self.finish_open(handle, created.map(|_| UNCACHED)).await?;
        let seen = SeenAttributes::open(node.id, created?);
        if how == NewFile::Nameless {
            self.mount.names.lock().add_reference(node.id);
        } else {
            self.mount.names.lock().record_lookup(place, &seen);
            tokio::spawn(
                self.files
                    .clone()
                    .guard_directory_later(Arc::downgrade(&node)),
            );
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

        let new = self
            .plan_inode(who, place.dir, InodeKind::File, mode)
            .await?;
        let mut writer = self.mount.client.create(place.dir, new.requested, "");
        let published = writer.publish_as(&place.name, Replace::Never, AttributeChange::default());
        let attributes = created_attributes(published.await?.inode, 0, new.exact);
        Ok(self.record_created(&place, attributes))
    }
}
