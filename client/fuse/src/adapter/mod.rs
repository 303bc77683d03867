//! The layer that FUSE calls: translates, spawns, answers. No decisions here.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use answers::{
    STATFS_BYTES, add_entry, answer_attributes, answer_created, answer_empty, answer_lookup,
    answer_made, answer_xattr, hidden_file_ttl,
};
use bytes::Bytes;
use eggs_client::{CacheRequest, RenameEntry, SeekTarget};
use eggs_open_file::TableOwner;
use eggs_proto::shard::{LockSpace, Replace};
use eggs_proto::{AclKind, AttributeChange, PosixAcl, Xattr};
use fuser::{
    CopyFileRangeFlags, FallocateFlags, FileHandle, FileType, Filesystem, FopenFlags, INodeNo,
    IoctlFlags, KernelConfig, LockOwner, LockType, Mode, OpenFlags, Owner, RenameFlags, ReplyAttr,
    ReplyCopyFileRange, ReplyCreate, ReplyData, ReplyDirectory, ReplyDirectoryPlus, ReplyEmpty,
    ReplyEntry, ReplyIoctl, ReplyLock, ReplyLseek, ReplyOpen, ReplyStatfs, ReplyWrite, ReplyXattr,
    Request, RequestId, SecurityContext, SetAttr, Whence, WriteFlags, XattrFlags,
};
use tokio::runtime::Handle;
use tokio_util::task::TaskTracker;

use crate::file_system::FileSystem;
use crate::kernel::attr::{file_type, new_time, special_bits, to_inode};
use crate::kernel::errno::Errno;
use crate::kernel::interrupts::RequestInterrupts;
use crate::kernel::link::QUEUE_MARKER;
use crate::kernel::xattrs;
use crate::metrics::MountOperation as Op;
use crate::ops::listing::ListedEntry;
use crate::ops::{CopyRequest, ReadPath, SetattrRequest, WriteRequest};
use locks::lock_of;
use tasks::RequestSubject::{File, Nodes};
use tasks::RequestTimer;

pub(crate) use kernel_options::KernelHandshake;

/// Writes up to this size go into memory in the thread that reads requests, in bytes.
const AT_ONCE_BYTES_MAX: usize = 64 << 10;

/// Takes the value or answers the error.
macro_rules! take {
    ($value:expr, $reply:expr) => {
        match $value {
            Ok(value) => value,
            Err(error) => return $reply.error(Errno::from(error).into()),
        }
    };
}

mod answers;
mod kernel_options;
mod locks;
mod tasks;

pub struct FuseAdapter {
    fs: Arc<FileSystem>,
    interrupts: RequestInterrupts,
    runtime: Handle,
    tasks: TaskTracker,
}

impl FuseAdapter {
    /// `tasks` counts the requests being worked on.
    pub fn new(fs: Arc<FileSystem>, runtime: Handle, tasks: TaskTracker) -> Self {
        Self {
            fs,
            interrupts: RequestInterrupts::default(),
            runtime,
            tasks,
        }
    }
}

impl Filesystem for FuseAdapter {
    fn init(&mut self, _req: &Request, config: &mut KernelConfig) -> io::Result<()> {
        kernel_options::negotiate_capabilities(config, &self.fs);
        Ok(())
    }

    fn interrupt(&self, _req: &Request, request: RequestId) -> Result<(), fuser::Errno> {
        self.interrupts.interrupt(request)
    }

    fn lookup(&self, req: &Request, dir: INodeNo, name: &OsStr, reply: ReplyEntry) {
        if name == "." || name == ".." {
            // The kernel asks for these to resolve a file handle, as NFS servers keep them.
            let (ino, wants_parent) = (self.fs.own_node(dir), name == "..");
            return self.serve(Op::Lookup, req, Nodes(&[ino]), |fs, _| async move {
                match wants_parent {
                    true => answer_made(&fs, reply, fs.lookup_parent(ino).await),
                    false => answer_made(&fs, reply, fs.lookup_node(ino).await),
                }
            });
        }
        let place = take!(self.fs.entry_name(dir, name), reply);
        self.serve(Op::Lookup, req, Nodes(&[]), |fs, _| async move {
            answer_lookup(&fs, reply, &place, fs.lookup(place.clone()).await);
        });
    }

    fn forget(&self, req: &Request, ino: INodeNo, nlookup: u64) {
        let _timer = RequestTimer::start(Op::Forget, req);
        self.fs.mount.names.lock().forget(ino, nlookup);
    }

    fn getattr(&self, req: &Request, ino: INodeNo, _fh: Option<FileHandle>, reply: ReplyAttr) {
        let ino = self.fs.own_node(ino);
        // Each path leads through directories, so those do not wait for the closes in them.
        let is_directory = take!(to_inode(ino), reply).is_directory();
        let touched: &[_] = if is_directory { &[] } else { &[ino] };
        self.serve(Op::Getattr, req, Nodes(touched), |fs, _| async move {
            answer_attributes(&fs, reply, fs.stat(ino).await);
        });
    }

    fn setattr(
        &self,
        req: &Request,
        ino: INodeNo,
        changes: SetAttr,
        fh: Option<FileHandle>,
        _kill_suid_gid: bool,
        reply: ReplyAttr,
    ) {
        let ino = self.fs.own_node(ino);
        let attributes = AttributeChange {
            mode: changes.mode.map(|mode| mode.bits().into()),
            uid: changes.uid,
            gid: changes.gid,
            mtime: changes.mtime.map(new_time),
            atime: changes.atime.map(new_time),
        };
        let handle = fh.map(|fh| fh.0);
        let change = SetattrRequest {
            size: changes.size,
            handle,
            attributes,
        };
        self.serve(Op::Setattr, req, Nodes(&[ino]), |fs, who| async move {
            answer_attributes(&fs, reply, fs.setattr(who, ino, change).await);
        });
    }

    fn readlink(&self, req: &Request, ino: INodeNo, reply: ReplyData) {
        let inode = take!(to_inode(ino), reply);
        self.serve(Op::Readlink, req, Nodes(&[ino]), |fs, _| async move {
            fs.mount.client.note_read(inode);
            let target = take!(fs.mount.client.read_link(inode).await, reply);
            reply.data(&target);
        });
    }

    fn mknod(
        &self,
        req: &Request,
        dir: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        umask: Mode,
        rdev: u32,
        _owner: Owner,
        _labels: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let place = take!(self.fs.entry_name(dir, name), reply);
        self.serve(Op::Mknod, req, Nodes(&[dir]), |fs, who| async move {
            let number = rdev.to_string();
            let device = (number.as_bytes(), rdev.into());
            let (who, mode) = (who.with_umask(umask), u32::from(mode.bits()));
            let made = match special_bits(kind) {
                Some(bits) => fs.make_symlink(who, place, bits | mode, device).await,
                None => fs.make_file(who, place, mode).await,
            };
            answer_made(&fs, reply, made);
        });
    }

    fn mkdir(
        &self,
        req: &Request,
        dir: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        _owner: Owner,
        _labels: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let place = take!(self.fs.entry_name(dir, name), reply);
        self.serve(Op::Mkdir, req, Nodes(&[dir]), |fs, who| async move {
            let made = fs.make_directory(who.with_umask(umask), place.clone(), mode.bits().into());
            let made = take!(made.await, reply);
            answer_lookup(&fs, reply, &place, Ok(made));
        });
    }

    fn unlink(&self, req: &Request, dir: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let place = take!(self.fs.entry_name(dir, name), reply);
        self.serve(Op::Unlink, req, Nodes(&[]), |fs, _| async move {
            answer_empty(reply, fs.unlink(place).await);
        });
    }

    fn rmdir(&self, req: &Request, dir: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let place = take!(self.fs.entry_name(dir, name), reply);
        self.serve(Op::Rmdir, req, Nodes(&[dir]), |fs, _| async move {
            answer_empty(reply, fs.remove_directory(place).await);
        });
    }

    fn symlink(
        &self,
        req: &Request,
        dir: INodeNo,
        link_name: &OsStr,
        target: &Path,
        _owner: Owner,
        _labels: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let place = take!(self.fs.entry_name(dir, link_name), reply);
        let target = target.as_os_str().as_bytes().to_vec();
        self.serve(Op::Symlink, req, Nodes(&[dir]), |fs, who| async move {
            let made = fs.make_symlink(who, place, 0o777, (&target, target.len() as u64));
            answer_made(&fs, reply, made.await);
        });
    }

    fn rename(
        &self,
        req: &Request,
        dir: INodeNo,
        name: &OsStr,
        to_dir: INodeNo,
        to_name: &OsStr,
        flags: RenameFlags,
        _owner: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let source = take!(self.fs.entry_name(dir, name), reply);
        let target = take!(self.fs.entry_name(to_dir, to_name), reply);
        let replace = match flags.bits() {
            0 => Replace::Files,
            libc::RENAME_NOREPLACE => Replace::Never,
            libc::RENAME_EXCHANGE => Replace::Exchange,
            _ => return reply.error(Errno::INVAL.into()),
        };
        let names = RenameEntry { source, target };
        self.serve(Op::Rename, req, Nodes(&[]), |fs, _| async move {
            answer_empty(reply, fs.rename(names, replace).await);
        });
    }

    fn link(
        &self,
        req: &Request,
        ino: INodeNo,
        to_dir: INodeNo,
        to_name: &OsStr,
        reply: ReplyEntry,
    ) {
        let target = take!(self.fs.entry_name(to_dir, to_name), reply);
        self.serve(Op::Link, req, Nodes(&[ino, to_dir]), |fs, _| async move {
            answer_made(&fs, reply, fs.link(ino, target).await);
        });
    }

    fn open(
        &self,
        req: &Request,
        ino: INodeNo,
        flags: OpenFlags,
        _kill_suid_gid: bool,
        reply: ReplyOpen,
    ) {
        self.serve(Op::Open, req, Nodes(&[ino]), |fs, who| async move {
            let opened = take!(fs.open(who, ino, flags.0).await, reply);
            reply.opened(FileHandle(opened.handle), opened.flags);
        });
    }

    fn create(
        &self,
        req: &Request,
        dir: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        flags: OpenFlags,
        _kill_suid_gid: bool,
        _owner: Owner,
        _labels: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let place = take!(self.fs.entry_name(dir, name), reply);
        self.serve(Op::Create, req, Nodes(&[]), |fs, who| async move {
            let created = fs
                .create(
                    who.with_umask(umask),
                    place.clone(),
                    mode.bits().into(),
                    flags.0,
                )
                .await;
            answer_created(reply, created, hidden_file_ttl(&fs, &place));
        });
    }

    fn tmpfile(
        &self,
        req: &Request,
        dir: INodeNo,
        mode: Mode,
        umask: Mode,
        flags: OpenFlags,
        _kill_suid_gid: bool,
        _owner: Owner,
        _labels: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let dir = take!(to_inode(self.fs.own_node(dir)), reply);
        self.serve(Op::Create, req, Nodes(&[]), |fs, who| async move {
            answer_created(
                reply,
                fs.create_unnamed(who.with_umask(umask), dir, mode.bits().into(), flags.0)
                    .await,
                Duration::ZERO,
            );
        });
    }

    fn read(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        size: u32,
        _flags: OpenFlags,
        lock_owner: Option<LockOwner>,
        reply: ReplyData,
    ) {
        // Pages that the kernel fills belong to no process.
        let path = lock_owner.map_or(ReadPath::PageCache, |_| ReadPath::Direct);
        let interrupts = &self.interrupts;
        self.serve(Op::Read, req, File(fh), |fs, _| {
            interrupts.until_killed(req, async move {
                let data = take!(fs.read(fh.0, offset, size, path).await, reply);
                reply.data(&data);
            })
        });
    }

    fn write(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        data: &[u8],
        write_flags: WriteFlags,
        flags: OpenFlags,
        lock_owner: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let write = WriteRequest {
            handle: fh.0,
            // Pages that the kernel writes back belong to no process.
            owner: (!write_flags.contains(WriteFlags::FUSE_WRITE_CACHE))
                .then(|| lock_owner.map_or(TableOwner::UNKNOWN, |owner| TableOwner(owner.0))),
            offset,
            flags: flags.0,
            data: Bytes::copy_from_slice(data),
        };
        self.serve(Op::Write, req, File(fh), |fs, who| async move {
            if write.data.len() > AT_ONCE_BYTES_MAX {
                tokio::task::yield_now().await; // a task continues
            }
            let written = take!(fs.write(who, write).await, reply);
            reply.written(written);
        });
    }

    fn flush(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        lock_owner: LockOwner,
        reply: ReplyEmpty,
    ) {
        let owner = TableOwner(lock_owner.0);
        self.serve(Op::Flush, req, File(fh), |fs, who| async move {
            answer_empty(reply, fs.flush(who, fh.0, owner).await);
        });
    }

    fn release(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        _flags: OpenFlags,
        _lock_owner: Option<LockOwner>,
        _flush: bool,
        reply: ReplyEmpty,
    ) {
        self.serve(Op::Release, req, File(fh), |fs, _| async move {
            fs.release(fh.0).await;
            reply.ok();
        });
    }

    fn flock(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        owner: LockOwner,
        kind: LockType,
        pid: u32,
        sleep: bool,
        reply: ReplyEmpty,
    ) {
        let lock = lock_of(LockSpace::Flock, fh, owner, pid, 0..=u64::MAX);
        self.set_lock(req, lock, kind, sleep, reply);
    }

    fn getlk(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        owner: LockOwner,
        start: u64,
        end: u64,
        kind: LockType,
        reply: ReplyLock,
    ) {
        let lock = lock_of(LockSpace::Record, fh, owner, 0, start..=end);
        self.test_lock(req, lock, kind, reply);
    }

    fn setlk(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        owner: LockOwner,
        start: u64,
        end: u64,
        kind: LockType,
        pid: u32,
        sleep: bool,
        reply: ReplyEmpty,
    ) {
        let lock = lock_of(LockSpace::Record, fh, owner, pid, start..=end);
        self.set_lock(req, lock, kind, sleep, reply);
    }

    fn fsync(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        _datasync: bool,
        reply: ReplyEmpty,
    ) {
        self.serve(Op::Fsync, req, File(fh), |fs, _| async move {
            answer_empty(reply, fs.sync(fh.0).await);
        });
    }

    fn opendir(&self, req: &Request, _ino: INodeNo, _flags: OpenFlags, reply: ReplyOpen) {
        let _timer = RequestTimer::start(Op::Opendir, req);
        let handle = self.fs.files.handles.next_number();
        reply.opened(FileHandle(handle), FopenFlags::empty());
    }

    fn readdirplus(
        &self,
        req: &Request,
        ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        mut reply: ReplyDirectoryPlus,
    ) {
        let dir = take!(to_inode(self.fs.own_node(ino)), reply);
        self.serve(Op::Readdir, req, Nodes(&[ino]), |fs, _| async move {
            let fits = |entry: ListedEntry<'_>| add_entry(&fs, &mut reply, dir, entry);
            take!(fs.read_directory(fh.0, dir, offset, fits).await, reply);
            reply.ok();
        });
    }

    fn readdir(
        &self,
        req: &Request,
        ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let inode = take!(to_inode(self.fs.own_node(ino)), reply);
        self.serve(Op::Readdir, req, Nodes(&[ino]), |fs, _| async move {
            let fits = |ListedEntry {
                            name,
                            inode,
                            mode,
                            next,
                        }: ListedEntry<'_>| {
                let (number, kind) = (fs.shown_number(inode), file_type(inode.kind(), mode));
                !reply.add(number, next, kind, OsStr::from_bytes(name))
            };
            take!(fs.read_directory(fh.0, inode, offset, fits).await, reply);
            reply.ok();
        });
    }

    fn releasedir(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        _flags: OpenFlags,
        reply: ReplyEmpty,
    ) {
        let _timer = RequestTimer::start(Op::Releasedir, req);
        self.fs.listings.lock().remove(&fh.0);
        reply.ok();
    }

    fn fsyncdir(
        &self,
        req: &Request,
        ino: INodeNo,
        _fh: FileHandle,
        _datasync: bool,
        reply: ReplyEmpty,
    ) {
        let inode = take!(to_inode(self.fs.own_node(ino)), reply);
        self.serve(Op::Fsyncdir, req, Nodes(&[ino]), |fs, _| async move {
            answer_empty(reply, fs.sync_directory(inode).await);
        });
    }

    fn statfs(&self, req: &Request, ino: INodeNo, reply: ReplyStatfs) {
        self.serve(Op::Statfs, req, Nodes(&[]), |fs, _| async move {
            let [bytes, files] = take!(fs.free_space(fs.own_node(ino)).await, reply);
            let (unit, name) = (STATFS_BYTES, eggs_proto::NAME_BYTES_MAX as u32);
            let [total, free] = [bytes.total, bytes.free].map(|it| it / u64::from(unit));
            reply.statfs(total, free, free, files.total, files.free, unit, name, unit);
        });
    }

    fn setxattr(
        &self,
        req: &Request,
        ino: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: XattrFlags,
        _position: u32,
        _kill_sgid: bool,
        reply: ReplyEmpty,
    ) {
        let ino = self.fs.own_node(ino);
        if let Some(kind) = AclKind::of_name(name.as_bytes()) {
            let acl = take!(PosixAcl::decode(value).ok_or(Errno::INVAL), reply);
            return self.serve(Op::Setxattr, req, Nodes(&[ino]), |fs, who| async move {
                answer_empty(reply, fs.set_acl(who, ino, kind, Some(acl)).await);
            });
        }
        let name = take!(xattrs::writable_name(name.as_bytes()), reply);
        let mode = take!(xattrs::parse_mode(flags.bits()), reply);
        let value = value.to_vec();
        self.serve(Op::Setxattr, req, Nodes(&[ino]), |fs, _| async move {
            let xattr = Xattr { name, value };
            answer_empty(reply, fs.set_xattr(ino, xattr, mode).await);
        });
    }

    /// Unsupported namespaces cost no request, because the kernel asks for them before each write.
    fn getxattr(&self, req: &Request, ino: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        if name.as_bytes() == QUEUE_MARKER.to_bytes() {
            reply.error(Errno::NODATA.into());
            return self.fs.pause.pass_marker();
        }
        let count = |_: &Errno| drop(RequestTimer::start(Op::Getxattr, req));
        let ino = self.fs.own_node(ino);
        let name = match AclKind::of_name(name.as_bytes()) {
            Some(kind) if self.fs.lacks_acl(ino, kind) => Err(Errno::NODATA),
            Some(kind) => Ok(kind.to_name()),
            None => xattrs::readable_name(name.as_bytes()),
        };
        let name = take!(name.inspect_err(count), reply);
        self.serve(Op::Getxattr, req, Nodes(&[ino]), |fs, _| async move {
            answer_xattr(reply, size, fs.get_xattr(ino, &name).await);
        });
    }

    fn listxattr(&self, req: &Request, ino: INodeNo, size: u32, reply: ReplyXattr) {
        let ino = self.fs.own_node(ino);
        self.serve(Op::Listxattr, req, Nodes(&[ino]), |fs, who| async move {
            answer_xattr(reply, size, fs.list_xattrs(who, ino).await);
        });
    }

    fn removexattr(&self, req: &Request, ino: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let ino = self.fs.own_node(ino);
        if let Some(kind) = AclKind::of_name(name.as_bytes()) {
            return self.serve(Op::Removexattr, req, Nodes(&[ino]), |fs, who| async move {
                answer_empty(reply, fs.set_acl(who, ino, kind, None).await);
            });
        }
        let name = take!(xattrs::writable_name(name.as_bytes()), reply);
        self.serve(Op::Removexattr, req, Nodes(&[ino]), |fs, _| async move {
            answer_empty(reply, fs.remove_xattr(ino, &name).await);
        });
    }

    fn fallocate(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let end = offset.saturating_add(length);
        self.serve(Op::Fallocate, req, File(fh), |fs, who| async move {
            answer_empty(reply, fs.allocate(who, fh.0, end, mode.bits()).await);
        });
    }

    fn copy_file_range(
        &self,
        req: &Request,
        _ino_in: INodeNo,
        fh_in: FileHandle,
        offset_in: u64,
        _ino_out: INodeNo,
        fh_out: FileHandle,
        offset_out: u64,
        len: u64,
        _flags: CopyFileRangeFlags,
        reply: ReplyCopyFileRange,
    ) {
        let copy = CopyRequest {
            source: fh_in.0,
            source_offset: offset_in,
            target: fh_out.0,
            target_offset: offset_out,
            len,
        };
        self.serve(Op::CopyFileRange, req, File(fh_in), |fs, who| async move {
            let copied = take!(fs.copy_range(who, copy).await, reply);
            reply.copied(copied);
        });
    }

    fn lseek(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        whence: Whence,
        reply: ReplyLseek,
    ) {
        let sought = match whence {
            Whence::Data => SeekTarget::Data,
            Whence::Hole => SeekTarget::Hole,
        };
        self.serve(Op::Lseek, req, File(fh), |fs, _| async move {
            let found = take!(fs.seek(fh.0, offset, sought).await, reply);
            reply.offset(found);
        });
    }

    fn ioctl(
        &self,
        req: &Request,
        ino: INodeNo,
        fh: FileHandle,
        _flags: IoctlFlags,
        cmd: u32,
        in_data: &[u8],
        _out_size: u32,
        reply: ReplyIoctl,
    ) {
        let (CacheRequest::IOCTL, Ok(request)) = (cmd, postcard::from_bytes(in_data)) else {
            let _timer = RequestTimer::start(Op::Ioctl, req);
            return reply.error(fuser::Errno::ENOTTY);
        };
        let (interrupts, inode) = (
            &self.interrupts,
            take!(to_inode(self.fs.own_node(ino)), reply),
        );
        self.serve(Op::Ioctl, req, Nodes(&[ino]), |fs, who| {
            interrupts.until_killed(req, async move {
                let answer = fs
                    .control_cache(who, (!inode.is_directory()).then_some(fh.0), request)
                    .await;
                reply.ioctl(0, &eggs_proto::encode(&answer));
            })
        });
    }
}
