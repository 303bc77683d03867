//! A model of Linux: it turns system calls into the requests of FUSE, and caches pages.
//!
//! Each `close` sends FLUSH and waits. The last one also queues RELEASE, and returns before the
//! mount has read that. A page that a mapping has changed is written back before Linux drops it,
//! and by each `close`, `fsync` and direct read or write. The model caches no names.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use eggs_client::{Client, ClientConfig, RenameEntry, SeekTarget};
use eggs_fuse::{
    Caller, Errno, FileSystem, FsResult, HostKernel, Ledger, MountSettings, OpenedFile,
    ProcessFacts, ReadPath, SeenAttributes, SetattrRequest, WRITE_BYTES_MAX, WriteRequest,
    file_attr, to_inode,
};
use eggs_open_file::{LockRequest, TableOwner};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::Replace;
use eggs_proto::{InodeId, PAGE_BYTES};
use fuser::{FopenFlags, INodeNo};
use futures::future::{BoxFuture, FutureExt as _};
use libc::{O_CREAT, O_EXCL, O_RDONLY, O_TRUNC};
use parking_lot::Mutex;

use crate::cluster::SimCluster;
use crate::dice::{self, dawdle, sleep_ms};
use crate::network::HostLink;
use crate::shard::{DIR, place};
use crate::verdict::demand;

const PAGE: u64 = PAGE_BYTES as u64;
/// No simulated file is larger, in bytes.
const FILE_BYTES_MAX: u32 = 16 << 20;

/// A number for a host, a process or an open file. It is never 0.
pub fn next_number() -> u64 {
    static LAST: AtomicU32 = AtomicU32::new(1);
    LAST.fetch_add(1, Ordering::Relaxed).into()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostKind {
    Ordinary,
    /// The mount runs in a container, where it cannot see processes.
    Contained,
    /// An NFS server exports the mount.
    Gateway,
}

pub struct SimHost {
    pub id: u64,
    pub kind: HostKind,
    pub link: Arc<HostLink>,
    /// The kernel's lock of the directory. Programs that race have to take it.
    pub directory: tokio::sync::Mutex<()>,
    fs: Arc<FileSystem>,
    /// The handles whose RELEASE the mount has not read yet.
    releases: Mutex<Vec<u64>>,
    inodes: Mutex<BTreeMap<u64, Arc<KernelInode>>>,
    closers: Mutex<BTreeMap<u32, ProcessFacts>>,
}

#[derive(Default)]
pub struct KernelInode {
    /// The kernel holds this during a write or a truncation.
    pub changing: tokio::sync::Mutex<()>,
    /// A read keeps its pages locked until the mount has answered.
    cache: tokio::sync::Mutex<PageCache>,
}

#[derive(Default)]
struct PageCache {
    size: u64,
    pages: BTreeMap<u64, Vec<u8>>,
    /// The pages that a mapping has changed, each with the handle of that mapping.
    dirty: BTreeMap<u64, u64>,
}

impl PageCache {
    /// No program waits for this, so the mount must not refuse it.
    async fn write_back(&mut self, host: &SimHost) {
        while let Some((page, handle)) = self.dirty.pop_first() {
            let len = self.size.saturating_sub(page * PAGE).min(PAGE) as usize;
            let request = WriteRequest {
                handle,
                owner: None,
                offset: page * PAGE,
                flags: 0,
                data: self.pages[&page][..len].to_vec().into(),
            };
            host.send_request(&[]).await;
            demand(
                "writeback",
                Box::pin(host.fs.write(host.caller(0), request)).await,
            );
        }
    }

    /// An empty range means all pages.
    async fn drop_range(&mut self, host: &SimHost, range: &Range<u64>) {
        self.write_back(host).await;
        let is_outside = |page: u64| (page + 1) * PAGE <= range.start || range.end <= page * PAGE;
        self.pages
            .retain(|page, _| !range.is_empty() && is_outside(*page));
    }
}

/// What `open` makes, and what `dup` and `fork` share.
pub struct FileDescription {
    host: Arc<SimHost>,
    pub node: INodeNo,
    pub inode: Arc<KernelInode>,
    pub opened: OpenedFile,
    pub flags: i32,
}

impl SimHost {
    pub async fn start(cluster: &Arc<SimCluster>, kind: HostKind) -> Arc<Self> {
        let id = next_number();
        tracing::info!("host {id} is {kind:?}");
        let link = Arc::new(HostLink::new(id, cluster.clone()));
        let (registry, secret) = (
            std::net::SocketAddr::from(([127, 0, 0, 1], 1)),
            eggs_rpc::test_cluster::named("client"),
        );
        let mut config = ClientConfig::new(vec![registry], secret, "eggsfuse");
        config.accepts_long_leases = true;
        config.network = Some(link.clone());
        let client = demand("mount", Client::connect(config).await);
        let settings = MountSettings {
            inode32: false,
            read_only: false,
            gateway: kind == HostKind::Gateway,
            spool_dir: Path::new(".").into(), // see `scratch.rs`
            subdirectory: String::new(),
        };
        let host = Arc::new(Self {
            id,
            kind,
            link,
            directory: tokio::sync::Mutex::default(),
            fs: FileSystem::new(client, DIR, settings, Ledger::default()),
            releases: Mutex::default(),
            inodes: Mutex::default(),
            closers: Mutex::default(),
        });
        host.fs.set_kernel(host.clone());
        host
    }

    /// The cluster never hears of this host again.
    pub fn lose_power(&self) {
        self.link.cut_off(u32::MAX.into());
    }

    fn caller(&self, process: u64) -> Caller {
        let pid = if self.kind == HostKind::Contained {
            0
        } else {
            process as u32
        };
        Caller {
            umask: 0,
            pid,
            uid: 0,
            gid: 0,
        }
    }

    pub fn inode(&self, node: INodeNo) -> Arc<KernelInode> {
        self.inodes.lock().entry(node.0).or_default().clone()
    }

    /// The mount reads the queue in order. `touched` is as in the adapter of `eggsfuse`.
    async fn send_request(&self, touched: &[InodeId]) {
        dawdle().await;
        self.deliver_releases();
        self.fs.wait_for_closes(touched).await;
    }

    fn deliver_releases(&self) {
        for handle in std::mem::take(&mut *self.releases.lock()) {
            let fs = self.fs.clone();
            let mut release = Box::pin(async move { fs.release(handle).await });
            if tokio::task::unconstrained(&mut release)
                .now_or_never()
                .is_none()
            {
                tokio::spawn(release);
            }
        }
    }

    /// Linux drops all pages of a file when it learns of another size.
    async fn take_attributes(&self, seen: SeenAttributes) -> SeenAttributes {
        let inode = self.inode(seen.node);
        let mut cache = inode.cache.lock().await;
        if std::mem::replace(&mut cache.size, seen.attributes.size) != seen.attributes.size {
            cache.drop_range(self, &(0..0)).await;
        }
        seen
    }

    pub async fn lookup(&self, place: EntryName) -> FsResult<Option<SeenAttributes>> {
        self.send_request(&[]).await;
        match self.fs.lookup(place).await {
            Err(Errno::NOENT) => Ok(None),
            found => Ok(Some(self.take_attributes(found?).await)),
        }
    }

    async fn getattr(&self, node: INodeNo) -> FsResult<SeenAttributes> {
        self.send_request(&[to_inode(node)?]).await;
        Ok(self.take_attributes(self.fs.stat(node).await?).await)
    }

    /// A whole `open`. After `ESTALE`, Linux looks the name up once more.
    pub async fn open(
        self: &Arc<Self>,
        process: u64,
        place: EntryName,
        flags: i32,
    ) -> FsResult<FileDescription> {
        let attempt = || async {
            let found = self.lookup(place.clone()).await?.map(|seen| seen.node);
            Box::pin(self.open_found(process, place.clone(), found, flags)).await
        };
        match attempt().await {
            Err(Errno::STALE) => attempt().await,
            opened => opened,
        }
    }

    /// The part of an `open` after its lookup.
    pub async fn open_found(
        self: &Arc<Self>,
        process: u64,
        place: EntryName,
        found: Option<INodeNo>,
        flags: i32,
    ) -> FsResult<FileDescription> {
        let who = self.caller(process);
        let (node, opened) = match found {
            None if flags & O_CREAT == 0 => return Err(Errno::NOENT),
            Some(_) if flags & O_EXCL != 0 => return Err(Errno::EXIST),
            None => {
                self.send_request(&[]).await;
                let (made, opened) = Box::pin(self.fs.create(who, place, 0o644, flags)).await?;
                (self.take_attributes(made).await.node, opened)
            }
            Some(node) => {
                self.getattr(node).await?; // for the check of permissions
                self.send_request(&[to_inode(node)?]).await;
                (node, Box::pin(self.fs.open(who, node, flags)).await?)
            }
        };
        let (host, inode) = (self.clone(), self.inode(node));
        if flags & O_TRUNC != 0 {
            *inode.cache.lock().await = PageCache::default();
        } else if !opened.flags.contains(FopenFlags::FOPEN_KEEP_CACHE) {
            inode.cache.lock().await.drop_range(self, &(0..0)).await;
        }
        Ok(FileDescription {
            host,
            node,
            inode,
            opened,
            flags,
        })
    }

    /// Opens, reads and closes a file. `None` if the name is free.
    pub async fn read_file(self: &Arc<Self>, place: EntryName) -> FsResult<Option<Vec<u8>>> {
        let file = match self.open(next_number(), place, O_RDONLY).await {
            Err(Errno::NOENT) => return Ok(None),
            file => file?,
        };
        let bytes = file.read_all().await;
        file.release();
        bytes.map(Some)
    }

    /// Walks to the last name of a path.
    pub async fn resolve(&self, path: &str) -> FsResult<EntryName> {
        self.resolve_below(DIR, path).await
    }

    pub async fn resolve_below(&self, dir: InodeId, path: &str) -> FsResult<EntryName> {
        let mut names = path.split('/').map(place);
        let mut at = EntryName {
            dir,
            ..names.next().ok_or(Errno::NOENT)?
        };
        for EntryName { name, .. } in names {
            let dir = self.lookup(at).await?.ok_or(Errno::NOENT)?.attributes.inode;
            at = EntryName { dir, name };
        }
        Ok(at)
    }

    /// Removes a file or a directory.
    pub async fn unlink(&self, path: &str) -> FsResult<()> {
        let place = self.resolve(path).await?;
        let found = self.lookup(place.clone()).await?.ok_or(Errno::NOENT)?;
        self.send_request(&[]).await;
        match found.attributes.inode.is_directory() {
            true => Box::pin(self.fs.remove_directory(place)).await,
            false => Box::pin(self.fs.unlink(place)).await,
        }
    }

    /// Makes a directory with this mode, or gives it the mode. Returns its inode.
    pub async fn ensure_directory(&self, path: &str, mode: u32) -> FsResult<InodeId> {
        let (place, who) = (self.resolve(path).await?, self.caller(0));
        let mut change = SetattrRequest::default();
        change.attributes.mode = Some(mode);
        let seen = match self.lookup(place.clone()).await? {
            Some(found) => Box::pin(self.fs.setattr(who, found.node, change)).await,
            None => Box::pin(self.fs.make_directory(who, place, mode)).await,
        };
        Ok(seen?.attributes.inode)
    }

    pub async fn rename(&self, names: [&str; 2]) -> FsResult<()> {
        let (source, target) = (self.resolve(names[0]).await?, self.resolve(names[1]).await?);
        let replace = Replace::Files;
        self.lookup(source.clone()).await?.ok_or(Errno::NOENT)?;
        self.lookup(target.clone()).await?;
        self.send_request(&[]).await;
        Box::pin(self.fs.rename(RenameEntry { source, target }, replace)).await
    }

    /// Gives the file at the first path the second name, too.
    pub async fn link(&self, names: [&str; 2]) -> FsResult<()> {
        let (source, target) = (self.resolve(names[0]).await?, self.resolve(names[1]).await?);
        let found = self.lookup(source).await?.ok_or(Errno::NOENT)?;
        self.send_request(&[to_inode(found.node)?]).await;
        self.take_attributes(Box::pin(self.fs.link(found.node, target)).await?)
            .await;
        Ok(())
    }

    pub async fn sync_directory(&self, dir: InodeId) -> FsResult<()> {
        self.send_request(&[dir]).await;
        self.fs.sync_directory(dir).await
    }
}

impl FileDescription {
    fn is_direct(&self) -> bool {
        self.opened.flags.contains(FopenFlags::FOPEN_DIRECT_IO)
    }

    async fn send_request(&self) -> &Arc<FileSystem> {
        self.host.send_request(&[]).await;
        &self.host.fs
    }

    /// With `O_APPEND`, the offset does not count. Linux splits a large write into requests.
    pub async fn write(&self, process: u64, offset: u64, data: Vec<u8>) -> FsResult<()> {
        let offsets = (offset..).step_by(WRITE_BYTES_MAX as usize);
        for (offset, part) in offsets.zip(data.chunks(WRITE_BYTES_MAX as usize)) {
            self.write_part(process, offset, part.to_vec()).await?;
        }
        Ok(())
    }

    async fn write_part(&self, process: u64, offset: u64, data: Vec<u8>) -> FsResult<()> {
        let start = match self.flags & libc::O_APPEND {
            0 => offset,
            _ => self.inode.cache.lock().await.size,
        };
        let range = start..start + data.len() as u64;
        self.inode
            .cache
            .lock()
            .await
            .drop_range(&self.host, &range)
            .await;
        if self.flags & libc::O_APPEND != 0 && dice::percent(5) {
            let _is_not_judged = Box::pin(self.let_reader_pass()).await;
        }
        let request = WriteRequest {
            handle: self.opened.handle,
            owner: Some(TableOwner(process)),
            offset: start,
            flags: self.flags,
            data: data.into(),
        };
        let fs = self.send_request().await;
        Box::pin(fs.write(self.host.caller(process), request)).await?;
        let mut cache = self.inode.cache.lock().await;
        cache.size = cache.size.max(range.end);
        Ok(())
    }

    /// Another process opens, reads and closes the file while a write is on its way to the mount.
    async fn let_reader_pass(&self) -> FsResult<()> {
        let opened = self
            .host
            .open_found(next_number(), place("any"), Some(self.node), O_RDONLY);
        let reader = opened.await?;
        let read = reader.read_known().await;
        reader.release();
        read.map(drop)
    }

    pub async fn truncate(&self, process: u64, size: u64) -> FsResult<()> {
        let request = SetattrRequest {
            size: Some(size),
            handle: Some(self.opened.handle),
            ..SetattrRequest::default()
        };
        self.host.send_request(&[to_inode(self.node)?]).await;
        let seen = Box::pin(
            self.host
                .fs
                .setattr(self.host.caller(process), self.node, request),
        )
        .await?;
        self.host.take_attributes(seen).await;
        Ok(())
    }

    /// Reads to the end of the file. Linux asks for its size first, and so does an NFS client.
    pub async fn read_all(&self) -> FsResult<Vec<u8>> {
        if !self.is_direct() || self.host.kind == HostKind::Gateway {
            self.host.getattr(self.node).await?;
        }
        self.read_known().await
    }

    /// Reads just when Linux has taken a new size and not yet dropped its pages.
    pub async fn read_racing(&self) -> FsResult<Vec<u8>> {
        self.host.send_request(&[to_inode(self.node)?]).await;
        let seen = self.host.fs.stat(self.node).await?;
        self.inode.cache.lock().await.size = seen.attributes.size;
        self.read_known().await
    }

    /// Reads as far as the kernel knows the file. Cached pages cause no request.
    pub async fn read_known(&self) -> FsResult<Vec<u8>> {
        if self.is_direct() {
            self.write_back().await;
            return self.fetch(0, FILE_BYTES_MAX, ReadPath::Direct).await;
        }
        let mut cache = self.inode.cache.lock().await;
        self.fill_pages(&mut cache).await?;
        let mut all = Vec::from_iter(cache.pages.values().map(Vec::as_slice)).concat();
        all.truncate(cache.size as usize);
        Ok(all)
    }

    async fn fetch(&self, offset: u64, len: u32, path: ReadPath) -> FsResult<Vec<u8>> {
        let fs = self.send_request().await;
        Ok(Box::pin(fs.read(self.opened.handle, offset, len, path))
            .await?
            .to_vec())
    }

    async fn fill_pages(&self, cache: &mut PageCache) -> FsResult<()> {
        let count = cache.size.div_ceil(PAGE);
        if let Some(first) = (0..count).find(|page| !cache.pages.contains_key(page)) {
            let len = (count - first) * PAGE;
            let mut bytes = self
                .fetch(first * PAGE, len as u32, ReadPath::PageCache)
                .await?;
            // Linux takes a short read for the end of the file.
            cache.size = cache.size.min(first * PAGE + bytes.len() as u64);
            bytes.resize(bytes.len().next_multiple_of(PAGE_BYTES), 0);
            for (page, bytes) in (first..).zip(bytes.chunks(PAGE_BYTES)) {
                cache.pages.entry(page).or_insert_with(|| bytes.to_vec());
            }
        }
        Ok(())
    }

    /// Asks for the size, maps the whole file, and changes bytes within it. The mount hears
    /// nothing of the change.
    pub async fn store_mapped(&self, range: Range<u64>, value: u8) -> FsResult<()> {
        self.host.getattr(self.node).await?;
        let mut cache = self.inode.cache.lock().await;
        self.fill_pages(&mut cache).await?;
        for at in range {
            let page = cache.pages.get_mut(&(at / PAGE)).ok_or(Errno::NXIO)?;
            page[(at % PAGE) as usize] = value;
            cache.dirty.insert(at / PAGE, self.opened.handle);
        }
        Ok(())
    }

    /// Sends the pages that mappings have changed, as Linux may at any time.
    pub async fn write_back(&self) {
        self.inode.cache.lock().await.write_back(&self.host).await;
    }

    /// `st_blocks`, in bytes.
    pub async fn allocated_bytes(&self) -> FsResult<u64> {
        Ok(file_attr(self.node, &self.host.getattr(self.node).await?.attributes).blocks * 512)
    }

    /// `SEEK_DATA`.
    pub async fn find_data(&self, offset: u64) -> FsResult<u64> {
        let fs = self.send_request().await;
        fs.seek(self.opened.handle, offset, SeekTarget::Data).await
    }

    pub async fn sync(&self) -> FsResult<()> {
        self.write_back().await;
        self.send_request().await.sync(self.opened.handle).await
    }

    /// Fails with `EWOULDBLOCK` if another lock is in the way.
    pub async fn set_lock(&self, request: LockRequest) -> FsResult<()> {
        let fs = self.send_request().await;
        Box::pin(fs.set_lock(self.opened.handle, request, None)).await
    }

    pub async fn flush(&self, process: u64, facts: ProcessFacts) -> FsResult<()> {
        if self.opened.flags.contains(FopenFlags::FOPEN_NOFLUSH) {
            return Ok(());
        }
        self.write_back().await;
        let who = self.host.caller(process);
        self.host.closers.lock().insert(who.pid, facts);
        let fs = self.send_request().await;
        Box::pin(fs.flush(who, self.opened.handle, TableOwner(process))).await
    }

    /// The last descriptor is closed.
    pub fn release(&self) {
        self.host.releases.lock().push(self.opened.handle);
        let host = self.host.clone();
        tokio::spawn(async move {
            sleep_ms(dice::pick(&[0, 0, 10, 100])).await;
            host.deliver_releases();
        });
    }
}

impl HostKernel for SimHost {
    fn read_queue(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move { self.send_request(&[]).await })
    }

    fn drop_pages(self: Arc<Self>, node: INodeNo, range: Range<u64>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            dawdle().await;
            self.inode(node)
                .cache
                .lock()
                .await
                .drop_range(&self, &range)
                .await;
        })
    }

    /// The model asks for attributes whenever Linux may.
    fn drop_attributes(&self, _node: INodeNo) {}

    fn inspect_closer(&self, thread: u32, creator: u32, _numbers: &[u64]) -> ProcessFacts {
        ProcessFacts {
            is_heir: creator != 0 && thread != creator,
            ..self.closers.lock()[&thread]
        }
    }
}
