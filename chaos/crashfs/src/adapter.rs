//! Translates requests of FUSE into operations on the tree, while there is power.

use std::ffi::OsStr;
use std::io;
use std::time::{Duration, SystemTime};

use fuser::{
    FallocateFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo,
    KernelConfig, LockOwner, Mode, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate,
    ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite, Request,
    SecurityContext, SetAttr, WriteFlags,
};
use rustix::io::Errno;

use crate::mounted::{CrashState, SharedState, lock};
use crate::tree::{CrashTree, EntryName, NodeFacts, NodeKind};

/// Only the kernel changes files, so it may cache all attributes and names.
const TTL: Duration = Duration::from_secs(3600);
const GENERATION: Generation = Generation(0);
const PAGE_BYTES: u32 = 4096;
/// Small writes, so that a block or log record needs several. Power can be cut between them.
const WRITE_BYTES_MAX: u32 = 2 * PAGE_BYTES;
/// Size in `statfs`: a terabyte, all free.
const PAGES: u64 = 1 << 28;

pub(crate) struct FuseAdapter {
    state: SharedState,
}

const fn file_type(kind: NodeKind) -> FileType {
    match kind {
        NodeKind::File => FileType::RegularFile,
        NodeKind::Directory => FileType::Directory,
    }
}

const fn attr(facts: &NodeFacts) -> FileAttr {
    let time = SystemTime::UNIX_EPOCH;
    let perm = match facts.kind {
        NodeKind::File => 0o600,
        NodeKind::Directory => 0o700,
    };
    FileAttr {
        ino: INodeNo(facts.number),
        size: facts.bytes,
        blocks: facts.bytes.div_ceil(512),
        atime: time,
        mtime: time,
        ctime: time,
        crtime: time,
        kind: file_type(facts.kind),
        perm,
        nlink: facts.links,
        uid: 0,
        gid: 0,
        rdev: 0,
        blksize: PAGE_BYTES,
        flags: 0,
    }
}

fn errno(error: Errno) -> fuser::Errno {
    fuser::Errno::from_i32(error.raw_os_error())
}

fn answer_empty(reply: ReplyEmpty, outcome: Result<(), Errno>) {
    match outcome {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(errno(error)),
    }
}

fn answer_entry(reply: ReplyEntry, outcome: Result<NodeFacts, Errno>) {
    match outcome {
        Ok(facts) => reply.entry(&TTL, &attr(&facts), GENERATION),
        Err(error) => reply.error(errno(error)),
    }
}

const fn place(dir: INodeNo, name: &OsStr) -> EntryName<'_> {
    EntryName { dir: dir.0, name }
}

impl FuseAdapter {
    pub fn new(state: SharedState) -> Self {
        Self { state }
    }

    /// Reads the tree, if there is power.
    fn look<T>(&self, at: impl FnOnce(&CrashTree) -> Result<T, Errno>) -> Result<T, Errno> {
        let state = lock(&self.state);
        state.power.check()?;
        at(&state.tree)
    }

    /// Changes the tree, if there is power for one more change.
    fn change<T>(&self, make: impl FnOnce(&mut CrashTree) -> Result<T, Errno>) -> Result<T, Errno> {
        let mut state = lock(&self.state);
        let CrashState { tree, power } = &mut *state;
        power.spend()?;
        make(tree)
    }
}

impl Filesystem for FuseAdapter {
    fn init(&mut self, _req: &Request, config: &mut KernelConfig) -> io::Result<()> {
        match config.set_max_write(WRITE_BYTES_MAX) {
            Ok(_) => Ok(()),
            Err(nearest) => Err(io::Error::other(format!(
                "writes cannot be {WRITE_BYTES_MAX} bytes at most, but {nearest}"
            ))),
        }
    }

    fn lookup(&self, _req: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        answer_entry(reply, self.look(|tree| tree.lookup(place(parent, name))));
    }

    fn getattr(&self, _req: &Request, ino: INodeNo, _fh: Option<FileHandle>, reply: ReplyAttr) {
        match self.look(|tree| tree.facts(ino.0)) {
            Ok(facts) => reply.attr(&TTL, &attr(&facts)),
            Err(error) => reply.error(errno(error)),
        }
    }

    fn setattr(
        &self,
        _req: &Request,
        ino: INodeNo,
        changes: SetAttr,
        _fh: Option<FileHandle>,
        _kill_suid_gid: bool,
        reply: ReplyAttr,
    ) {
        let outcome = match changes.size {
            Some(len) => self.change(|tree| {
                tree.content_mut(ino.0)?.set_len(len)?;
                tree.facts(ino.0)
            }),
            None => self.look(|tree| tree.facts(ino.0)),
        };
        match outcome {
            Ok(facts) => reply.attr(&TTL, &attr(&facts)),
            Err(error) => reply.error(errno(error)),
        }
    }

    fn mkdir(
        &self,
        _req: &Request,
        parent: INodeNo,
        name: &OsStr,
        _mode: Mode,
        _umask: Mode,
        _owner: Owner,
        _labels: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let made = self.change(|tree| tree.create(place(parent, name), NodeKind::Directory));
        answer_entry(reply, made);
    }

    fn unlink(&self, _req: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let removed = self.change(|tree| tree.remove(place(parent, name), NodeKind::File));
        answer_empty(reply, removed);
    }

    fn rmdir(&self, _req: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let removed = self.change(|tree| tree.remove(place(parent, name), NodeKind::Directory));
        answer_empty(reply, removed);
    }

    fn rename(
        &self,
        _req: &Request,
        parent: INodeNo,
        name: &OsStr,
        newparent: INodeNo,
        newname: &OsStr,
        flags: RenameFlags,
        _owner: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        if !flags.is_empty() {
            return reply.error(fuser::Errno::EINVAL);
        }
        let (source, target) = (place(parent, name), place(newparent, newname));
        answer_empty(reply, self.change(|tree| tree.rename(source, target)));
    }

    fn create(
        &self,
        _req: &Request,
        parent: INodeNo,
        name: &OsStr,
        _mode: Mode,
        _umask: Mode,
        _flags: OpenFlags,
        _kill_suid_gid: bool,
        _owner: Owner,
        _labels: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        match self.change(|tree| tree.create(place(parent, name), NodeKind::File)) {
            Ok(facts) => reply.created(
                &TTL,
                &attr(&facts),
                GENERATION,
                FileHandle(0),
                FopenFlags::empty(),
            ),
            Err(error) => reply.error(errno(error)),
        }
    }

    fn read(
        &self,
        _req: &Request,
        ino: INodeNo,
        _fh: FileHandle,
        offset: u64,
        size: u32,
        _flags: OpenFlags,
        _lock_owner: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let read = |tree: &CrashTree| Ok(tree.content(ino.0)?.read(offset, size as usize).to_vec());
        match self.look(read) {
            Ok(bytes) => reply.data(&bytes),
            Err(error) => reply.error(errno(error)),
        }
    }

    fn write(
        &self,
        _req: &Request,
        ino: INodeNo,
        _fh: FileHandle,
        offset: u64,
        data: &[u8],
        _write_flags: WriteFlags,
        _flags: OpenFlags,
        _lock_owner: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        match self.change(|tree| tree.content_mut(ino.0)?.write(offset, data)) {
            Ok(()) => reply.written(data.len() as u32),
            Err(error) => reply.error(errno(error)),
        }
    }

    fn fallocate(
        &self,
        _req: &Request,
        ino: INodeNo,
        _fh: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let outcome = match mode {
            FallocateFlags::FALLOC_FL_KEEP_SIZE => Ok(()), // space is not counted
            flags
                if flags
                    == FallocateFlags::FALLOC_FL_PUNCH_HOLE
                        | FallocateFlags::FALLOC_FL_KEEP_SIZE =>
            {
                self.change(|tree| tree.content_mut(ino.0)?.punch_hole(offset, length))
            }
            flags if flags.is_empty() => {
                self.change(|tree| tree.content_mut(ino.0)?.allocate(offset, length))
            }
            _ => Err(Errno::OPNOTSUPP),
        };
        answer_empty(reply, outcome);
    }

    fn fsync(
        &self,
        _req: &Request,
        ino: INodeNo,
        _fh: FileHandle,
        _datasync: bool,
        reply: ReplyEmpty,
    ) {
        answer_empty(reply, self.change(|tree| tree.sync(ino.0)));
    }

    fn fsyncdir(
        &self,
        _req: &Request,
        ino: INodeNo,
        _fh: FileHandle,
        _datasync: bool,
        reply: ReplyEmpty,
    ) {
        answer_empty(reply, self.change(|tree| tree.sync(ino.0)));
    }

    /// Without `opendir`, the kernel also caches listings.
    fn opendir(&self, _req: &Request, _ino: INodeNo, _flags: OpenFlags, reply: ReplyOpen) {
        reply.error(fuser::Errno::ENOSYS);
    }

    fn readdir(
        &self,
        _req: &Request,
        ino: INodeNo,
        _fh: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let list = |tree: &CrashTree| {
            for entry in tree.list(ino.0, offset)? {
                let NodeFacts { number, kind, .. } = entry.facts;
                if reply.add(INodeNo(number), entry.mark, file_type(kind), entry.name) {
                    break;
                }
            }
            Ok(())
        };
        match self.look(list) {
            Ok(()) => reply.ok(),
            Err(error) => reply.error(errno(error)),
        }
    }

    fn statfs(&self, _req: &Request, _ino: INodeNo, reply: ReplyStatfs) {
        let name_bytes_max = 255;
        reply.statfs(
            PAGES,
            PAGES,
            PAGES,
            PAGES,
            PAGES,
            PAGE_BYTES,
            name_bytes_max,
            PAGE_BYTES,
        );
    }
}
