//! The layer that FUSE calls: translates, spawns, answers. No decisions here.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use eggs_client::SeekTarget;
use eggs_open_file::TableOwner;
use eggs_proto::shard::{LockSpace, Replace};
use eggs_proto::{AttributeChange, SpecialKind, Xattr};
use fuser::{
    BsdFileFlags, CopyFileRangeFlags, FileHandle, Filesystem, FopenFlags, INodeNo, IoctlFlags,
    KernelConfig, LockOwner, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData,
    ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyIoctl, ReplyLock, ReplyLseek, ReplyOpen,
    ReplyStatfs, ReplyWrite, ReplyXattr, Request, RequestId, TimeOrNow, WriteFlags,
};
use tokio::runtime::Handle;
use tokio_util::task::TaskTracker;

use crate::acl;
use crate::answers::{
    STATFS_BYTES, answer_attributes, answer_created, answer_empty, answer_lookup, answer_made,
    answer_xattr, entry_name, open_flags,
};
use crate::attr::{file_type, new_time, to_inode};
use crate::cluster::RenameRequest;
use crate::directory::DirectoryItem;
use crate::errno::Errno;
use crate::file_system::{Caller, FileSystem};
use crate::interrupts::RequestInterrupts;
use crate::kernel_link::QUEUE_MARKER;
use crate::mount_metrics::MountOperation;
use crate::mount_request::MountRequest;
use crate::ops::{CopyRequest, SetattrRequest, WriteRequest};
use crate::xattrs::{self, XattrNamespace};

mod kernel_options;
mod locks;
mod tasks;

pub(crate) use kernel_options::KernelHandshake;
use locks::lock_of;

/// Writes up to this size go into memory in the thread that reads requests, in bytes.
const AT_ONCE_BYTES_MAX: usize = 64 << 10;
/// Most bytes of one `copy_file_range`: whole pages that fit into the answer.
const COPY_BYTES_MAX: u32 = u32::MAX / STATFS_BYTES * STATFS_BYTES;

/// Takes the value or answers the error.
macro_rules! take {
    ($value:expr, $reply:expr) => {
        match $value {
            Ok(value) => value,
            Err(error) => return $reply.error(Errno::from(error).into()),
        }
    };
}

/// What FUSE calls.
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
        kernel_options::negotiate_capabilities(
            config,
            kernel_options::CallerIds::of_mount(&self.fs),
        );
        Ok(())
    }

    fn interrupt(&self, _req: &Request, request: RequestId) -> Result<(), fuser::Errno> {
        if self.interrupts.interrupt(request) {
            Ok(())
        } else {
            Err(fuser::Errno::EAGAIN) // asks again while the request is not answered
        }
    }

    fn lookup(&self, req: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let request = MountRequest::new(MountOperation::Lookup, req);
        if name == "." || name == ".." {
            // The kernel asks for these to resolve a file handle, as NFS servers keep them.
            let (inode, wants_parent) = (take!(to_inode(parent), reply), name == "..");
            return self.answer_query(request, req, &[inode], |fs| async move {
                match wants_parent {
                    true => answer_made(reply, fs.lookup_parent(inode).await),
                    false => answer_made(reply, fs.lookup_node(parent).await),
                }
            });
        }
        let place = take!(entry_name(parent, name), reply);
        let caller = Caller::from_request(req);
        self.answer_query(request, req, &[], |fs| async move {
            answer_lookup(&fs, reply, &place, fs.lookup(caller, place.clone()).await);
        });
    }

    fn forget(&self, req: &Request, ino: INodeNo, nlookup: u64) {
        let _request = MountRequest::new(MountOperation::Forget, req);
        self.fs.forget(ino, nlookup);
    }

    fn getattr(&self, req: &Request, ino: INodeNo, _fh: Option<FileHandle>, reply: ReplyAttr) {
        let request = MountRequest::new(MountOperation::Getattr, req);
        let inode = take!(to_inode(ino), reply);
        let caller = Caller::from_request(req);
        // Each path leads through directories, so those do not wait for the closes in them.
        let file = Some(inode).filter(|inode| !inode.is_directory());
        self.answer_query(request, req, file.as_slice(), |fs| async move {
            answer_attributes(&fs, reply, fs.getattr_by(caller, ino).await);
        });
    }

    fn setattr(
        &self,
        req: &Request,
        ino: INodeNo,
        mode: Option<u32>,
        uid: Option<u32>,
        gid: Option<u32>,
        size: Option<u64>,
        atime: Option<TimeOrNow>,
        mtime: Option<TimeOrNow>,
        _ctime: Option<SystemTime>,
        fh: Option<FileHandle>,
        _crtime: Option<SystemTime>,
        _chgtime: Option<SystemTime>,
        _bkuptime: Option<SystemTime>,
        _flags: Option<BsdFileFlags>,
        _kill_suid_gid: bool,
        reply: ReplyAttr,
    ) {
        let request = MountRequest::new(MountOperation::Setattr, req);
        let inode = take!(to_inode(ino), reply);
        let caller = self.caller(req);
        let attributes = AttributeChange {
            mode: mode.map(|mode| mode & eggs_proto::MODE_MASK),
            uid,
            gid,
            mtime: mtime.map(new_time),
            atime: atime.map(new_time),
        };
        let handle = fh.map(|fh| fh.0);
        let change = SetattrRequest {
            size,
            handle,
            attributes,
        };
        self.answer_later(request, &[inode], |fs| async move {
            answer_attributes(&fs, reply, fs.setattr(caller, ino, change).await);
        });
    }

    fn readlink(&self, req: &Request, ino: INodeNo, reply: ReplyData) {
        let request = MountRequest::new(MountOperation::Readlink, req);
        let inode = take!(to_inode(ino), reply);
        self.caller(req);
        self.answer_query(request, req, &[inode], |fs| async move {
            let target = take!(fs.cluster.client.read_link(inode).await, reply);
            reply.data(&target);
        });
    }

    fn mknod(
        &self,
        req: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _umask: u32,
        rdev: u32,
        _owner: Owner,
        reply: ReplyEntry,
    ) {
        let request = MountRequest::new(MountOperation::Mknod, req);
        let place = take!(entry_name(parent, name), reply);
        let caller = self.caller(req);
        self.answer_later(request, &[place.dir], |fs| async move {
            let made = match SpecialKind::of_mode(mode) {
                Some(_) => fs.make_special(caller, place, mode, rdev).await,
                None => fs.make_file(caller, place, mode).await,
            };
            answer_made(reply, made);
        });
    }

    fn mkdir(
        &self,
        req: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _umask: u32,
        _owner: Owner,
        reply: ReplyEntry,
    ) {
        let request = MountRequest::new(MountOperation::Mkdir, req);
        let place = take!(entry_name(parent, name), reply);
        let caller = self.caller(req);
        self.answer_later(request, &[place.dir], |fs| async move {
            answer_made(reply, fs.make_directory(caller, place, mode).await);
        });
    }

    fn unlink(&self, req: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let request = MountRequest::new(MountOperation::Unlink, req);
        let place = take!(entry_name(parent, name), reply);
        self.caller(req);
        self.answer_inline(request, &[], |fs| async move {
            answer_empty(reply, fs.unlink(place).await);
        });
    }

    fn rmdir(&self, req: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let request = MountRequest::new(MountOperation::Rmdir, req);
        let place = take!(entry_name(parent, name), reply);
        self.caller(req);
        self.answer_later(request, &[place.dir], |fs| async move {
            answer_empty(reply, fs.remove_directory(place).await);
        });
    }

    fn symlink(
        &self,
        req: &Request,
        parent: INodeNo,
        link_name: &OsStr,
        target: &Path,
        _owner: Owner,
        reply: ReplyEntry,
    ) {
        let request = MountRequest::new(MountOperation::Symlink, req);
        let place = take!(entry_name(parent, link_name), reply);
        let target = target.as_os_str().as_bytes().to_vec();
        let caller = self.caller(req);
        self.answer_later(request, &[place.dir], |fs| async move {
            answer_made(reply, fs.symlink(caller, place, target).await);
        });
    }

    fn rename(
        &self,
        req: &Request,
        parent: INodeNo,
        name: &OsStr,
        newparent: INodeNo,
        newname: &OsStr,
        flags: RenameFlags,
        _owner: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let request = MountRequest::new(MountOperation::Rename, req);
        let source = take!(entry_name(parent, name), reply);
        self.caller(req);
        let target = take!(entry_name(newparent, newname), reply);
        let replace = if flags.is_empty() {
            Replace::Files
        } else if flags == RenameFlags::RENAME_NOREPLACE {
            Replace::Never
        } else if flags == RenameFlags::RENAME_EXCHANGE {
            Replace::Exchange
        } else {
            return reply.error(Errno::INVAL.into());
        };
        let rename = RenameRequest {
            source,
            target,
            replace,
        };
        self.answer_inline(request, &[], |fs| async move {
            answer_empty(reply, fs.rename(rename).await);
        });
    }

    fn link(
        &self,
        req: &Request,
        ino: INodeNo,
        newparent: INodeNo,
        newname: &OsStr,
        reply: ReplyEntry,
    ) {
        let request = MountRequest::new(MountOperation::Link, req);
        let inode = take!(to_inode(ino), reply);
        let target = take!(entry_name(newparent, newname), reply);
        self.caller(req);
        self.answer_later(request, &[inode, target.dir], |fs| async move {
            answer_made(reply, fs.link(ino, target).await);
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
        let request = MountRequest::new(MountOperation::Open, req);
        let inode = take!(to_inode(ino), reply);
        let caller = self.caller(req);
        self.answer_inline(request, &[inode], |fs| async move {
            let opened = take!(fs.open(caller, ino, flags.0).await, reply);
            reply.opened(FileHandle(opened.handle), open_flags(opened.kind));
        });
    }

    fn create(
        &self,
        req: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _umask: u32,
        flags: i32,
        _kill_suid_gid: bool,
        _owner: Owner,
        reply: ReplyCreate,
    ) {
        let request = MountRequest::new(MountOperation::Create, req);
        let place = take!(entry_name(parent, name), reply);
        let caller = self.caller(req);
        self.answer_inline(request, &[], |fs| async move {
            answer_created(reply, fs.create(caller, place, mode, flags).await);
        });
    }

    fn tmpfile(
        &self,
        req: &Request,
        parent: INodeNo,
        mode: u32,
        _umask: u32,
        flags: i32,
        _kill_suid_gid: bool,
        _owner: Owner,
        reply: ReplyCreate,
    ) {
        let request = MountRequest::new(MountOperation::Create, req);
        let dir = take!(to_inode(parent), reply);
        let caller = self.caller(req);
        self.answer_inline(request, &[], |fs| async move {
            answer_created(reply, fs.create_unnamed(caller, dir, mode, flags).await);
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
        _lock_owner: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let request = MountRequest::of_file(MountOperation::Read, req, &self.fs.handles, fh);
        let interrupts = &self.interrupts;
        // Not in the thread that reads requests: it decodes and copies.
        self.answer_later(request, &[], |fs| {
            interrupts.until_killed(req, async move {
                let data = take!(fs.read(fh.0, offset, size).await, reply);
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
        let request = MountRequest::of_file(MountOperation::Write, req, &self.fs.handles, fh);
        let caller = self.caller(req);
        let write = WriteRequest {
            handle: fh.0,
            // Pages that the kernel writes back belong to no process.
            owner: (!write_flags.contains(WriteFlags::FUSE_WRITE_CACHE))
                .then(|| lock_owner.map_or(TableOwner::UNKNOWN, |owner| TableOwner(owner.0))),
            offset,
            flags: flags.0,
            data: Bytes::copy_from_slice(data),
        };
        let work = |fs: Arc<FileSystem>| async move {
            let written = take!(fs.write(caller, write).await, reply);
            reply.written(written);
        };
        if data.len() <= AT_ONCE_BYTES_MAX {
            self.answer_inline(request, &[], work)
        } else {
            self.answer_later(request, &[], work)
        }
    }

    fn flush(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        lock_owner: LockOwner,
        reply: ReplyEmpty,
    ) {
        let request = MountRequest::of_file(MountOperation::Flush, req, &self.fs.handles, fh);
        let caller = self.caller(req);
        let owner = TableOwner(lock_owner.0);
        self.answer_later(request, &[], |fs| async move {
            answer_empty(reply, fs.flush(caller, fh.0, owner).await);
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
        let request = MountRequest::of_file(MountOperation::Release, req, &self.fs.handles, fh);
        self.answer_inline(request, &[], |fs| async move {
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
        typ: i32,
        pid: u32,
        sleep: bool,
        reply: ReplyEmpty,
    ) {
        let lock = lock_of(LockSpace::Flock, fh, owner, pid, 0..=u64::MAX);
        self.set_lock(req, lock, typ, sleep, reply);
    }

    fn getlk(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        owner: LockOwner,
        start: u64,
        end: u64,
        typ: i32,
        pid: u32,
        reply: ReplyLock,
    ) {
        let lock = lock_of(LockSpace::Record, fh, owner, pid, start..=end);
        self.test_lock(req, lock, typ, reply);
    }

    fn setlk(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        owner: LockOwner,
        start: u64,
        end: u64,
        typ: i32,
        pid: u32,
        sleep: bool,
        reply: ReplyEmpty,
    ) {
        let lock = lock_of(LockSpace::Record, fh, owner, pid, start..=end);
        self.set_lock(req, lock, typ, sleep, reply);
    }

    fn fsync(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        _datasync: bool,
        reply: ReplyEmpty,
    ) {
        let request = MountRequest::of_file(MountOperation::Fsync, req, &self.fs.handles, fh);
        self.answer_later(request, &[], |fs| async move {
            answer_empty(reply, fs.sync(fh.0).await);
        });
    }

    fn opendir(&self, req: &Request, _ino: INodeNo, _flags: OpenFlags, reply: ReplyOpen) {
        let _request = MountRequest::new(MountOperation::Opendir, req);
        let handle = self.fs.handles.number_directory();
        reply.opened(FileHandle(handle), FopenFlags::empty());
    }

    /// The mount does not use READDIRPLUS. `fuser` 0.21 sends attributes with each entry, and those
    /// of each subdirectory would cost a request to another shard.
    fn readdir(
        &self,
        req: &Request,
        ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let request = MountRequest::new(MountOperation::Readdir, req);
        let inode = take!(to_inode(ino), reply);
        let directory = take!(self.fs.open_directory(fh.0, inode), reply);
        self.answer_query(request, req, &[inode], |fs| async move {
            let fits = |item: DirectoryItem<'_>| {
                let (number, name) = (fs.shown_number(item.inode), OsStr::from_bytes(item.name));
                let kind = file_type(item.inode.kind(), item.mode);
                !reply.add(number, item.offset, kind, name)
            };
            take!(fs.read_directory(&directory, offset, fits).await, reply);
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
        let _request = MountRequest::new(MountOperation::Releasedir, req);
        self.fs.handles.remove(fh.0);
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
        let request = MountRequest::new(MountOperation::Fsyncdir, req);
        let inode = take!(to_inode(ino), reply);
        self.answer_inline(request, &[inode], |fs| async move {
            answer_empty(reply, fs.sync_directory(inode).await);
        });
    }

    fn statfs(&self, req: &Request, ino: INodeNo, reply: ReplyStatfs) {
        let request = MountRequest::new(MountOperation::Statfs, req);
        self.answer_query(request, req, &[], |fs| async move {
            let space = take!(fs.free_space(ino).await, reply);
            let unit = u64::from(STATFS_BYTES);
            let free = space.free_bytes / unit;
            let free_files = space.free_files.unwrap_or(u64::from(u32::MAX));
            reply.statfs(
                space.total_bytes / unit,
                free,
                free,
                space.files.saturating_add(free_files),
                free_files,
                STATFS_BYTES,
                eggs_proto::NAME_BYTES_MAX as u32,
                STATFS_BYTES,
            );
        });
    }

    fn setxattr(
        &self,
        req: &Request,
        ino: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: i32,
        _position: u32,
        reply: ReplyEmpty,
    ) {
        let request = MountRequest::new(MountOperation::Setxattr, req);
        let inode = take!(to_inode(ino), reply);
        let caller = self.caller(req);
        if name == "system.posix_acl_access"
            && let Some(permissions) = acl::permission_bits(value)
        {
            return self.answer_later(request, &[inode], |fs| async move {
                answer_empty(reply, fs.set_permissions(caller, ino, permissions).await);
            });
        }
        let name = take!(XattrNamespace::writable_name(name.as_bytes()), reply);
        let mode = take!(xattrs::parse_mode(flags), reply);
        let value = value.to_vec();
        self.answer_later(request, &[inode], |fs| async move {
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
        let request = MountRequest::new(MountOperation::Getxattr, req);
        let name = take!(XattrNamespace::readable_name(name.as_bytes()), reply);
        let inode = take!(to_inode(ino), reply);
        self.caller(req);
        self.answer_query(request, req, &[inode], |fs| async move {
            answer_xattr(reply, size, fs.get_xattr(ino, &name).await);
        });
    }

    fn listxattr(&self, req: &Request, ino: INodeNo, size: u32, reply: ReplyXattr) {
        let request = MountRequest::new(MountOperation::Listxattr, req);
        let inode = take!(to_inode(ino), reply);
        let caller = self.caller(req);
        self.answer_query(request, req, &[inode], |fs| async move {
            answer_xattr(reply, size, fs.list_xattrs(caller, ino).await);
        });
    }

    fn removexattr(&self, req: &Request, ino: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let request = MountRequest::new(MountOperation::Removexattr, req);
        if name.as_bytes().starts_with(b"system.posix_acl_") {
            return reply.ok(); // there is none
        }
        let name = take!(XattrNamespace::writable_name(name.as_bytes()), reply);
        let inode = take!(to_inode(ino), reply);
        self.caller(req);
        self.answer_later(request, &[inode], |fs| async move {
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
        mode: i32,
        reply: ReplyEmpty,
    ) {
        let request = MountRequest::of_file(MountOperation::Fallocate, req, &self.fs.handles, fh);
        let caller = self.caller(req);
        let end = offset.saturating_add(length);
        self.answer_later(request, &[], |fs| async move {
            answer_empty(reply, fs.allocate(caller, fh.0, end, mode).await);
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
        reply: ReplyWrite,
    ) {
        let request =
            MountRequest::of_file(MountOperation::CopyFileRange, req, &self.fs.handles, fh_in);
        let who = self.caller(req);
        let copy = CopyRequest {
            source: fh_in.0,
            source_offset: offset_in,
            target: fh_out.0,
            target_offset: offset_out,
            len: len.min(COPY_BYTES_MAX.into()),
        };
        self.answer_later(request, &[], |fs| async move {
            let copied = take!(fs.copy_range(who, copy).await, reply);
            reply.written(copied as u32); // as limited above
        });
    }

    fn lseek(
        &self,
        req: &Request,
        _ino: INodeNo,
        fh: FileHandle,
        offset: i64,
        whence: i32,
        reply: ReplyLseek,
    ) {
        let request = MountRequest::of_file(MountOperation::Lseek, req, &self.fs.handles, fh);
        let sought = match whence {
            libc::SEEK_DATA => SeekTarget::Data,
            libc::SEEK_HOLE => SeekTarget::Hole,
            _ => return reply.error(Errno::INVAL.into()),
        };
        let Ok(offset) = u64::try_from(offset) else {
            return reply.error(Errno::NXIO.into());
        };
        self.answer_later(request, &[], |fs| async move {
            let found = take!(fs.seek(fh.0, offset, sought).await, reply);
            // A file has at most `FILE_BYTES_MAX` bytes.
            reply.offset(found as i64);
        });
    }

    fn ioctl(
        &self,
        req: &Request,
        _ino: INodeNo,
        _fh: FileHandle,
        _flags: IoctlFlags,
        _cmd: u32,
        _in_data: &[u8],
        _out_size: u32,
        reply: ReplyIoctl,
    ) {
        let _request = MountRequest::new(MountOperation::Ioctl, req);
        reply.error(fuser::Errno::ENOTTY);
    }
}
