//! A cluster in memory: names, immutable files, transient files.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use eggs_client::Sought;
use eggs_fuse::attr::now;
use eggs_fuse::backend::{
    ContentReader, ContentWriter, FreeSpace, ListFrom, Listing, NameHold, PublishError,
    PublishRequest, PublishTarget, RenameRequest, StorageBackend, VersionFate,
};
use eggs_fuse::{Errno, FsResult};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{Dentry, ListEntry, Replace};
use eggs_proto::{
    AttributeChange, Attributes, InodeId, InodeKind, Name, NameHash, NewAttributes, NewTime,
    SPECIAL_MASK, Time, Xattr, XattrMode, XattrName,
};
use parking_lot::{Mutex, MutexGuard};

/// What is going to go wrong.
#[derive(Clone, Copy, Debug, Default)]
pub struct Fault {
    /// Every link fails.
    pub link: Option<Errno>,
    /// Every write to a transient file fails.
    pub write: Option<Errno>,
    /// Every read of a published file fails.
    pub read: Option<Errno>,
    /// Every link waits while this is set.
    pub link_paused: bool,
    /// Every link takes this long.
    pub link_delay: Duration,
    /// Every question for attributes takes this long.
    pub stat_delay: Duration,
}

/// The cluster as one client sees it.
#[derive(Clone, Default)]
pub struct Fake {
    inner: Arc<Mutex<Inner>>,
    client: u64,
}

#[derive(Default)]
struct Inner {
    counter: u64,
    inodes: HashMap<InodeId, Inode>,
    directories: HashMap<InodeId, BTreeMap<(NameHash, Name), InodeId>>,
    fault: Fault,
    links: u64,
    transients: i64,
    holes: u64,
    shared: u64,
    /// Names that transient files have reserved.
    claims: HashMap<EntryName, InodeId>,
    /// Names that clients hold, with the client and the number of its last hold.
    holds: HashMap<EntryName, (u64, u64)>,
    clients: u64,
    /// Files that once got another name: only their names are counted.
    linked: HashSet<InodeId>,
    xattrs: HashMap<InodeId, BTreeMap<XattrName, Vec<u8>>>,
    xattr_requests: u64,
    first_reads: u64,
}

struct Inode {
    attributes: Attributes,
    /// Of a file: its bytes; of a symlink: its target.
    content: Arc<Vec<u8>>,
}

impl Fake {
    pub fn new() -> Self {
        let fake = Self::default();
        let mut inner = fake.lock();
        inner.insert(InodeId::ROOT, attributes(0o777), Vec::new());
        inner.directories.insert(InodeId::ROOT, BTreeMap::new());
        drop(inner);
        fake
    }

    /// The same cluster for another client.
    pub fn another(&self) -> Self {
        let mut inner = self.lock();
        inner.clients += 1;
        Self {
            inner: self.inner.clone(),
            client: inner.clients,
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    pub fn set_fault(&self, fault: Fault) {
        self.lock().fault = fault;
    }

    /// Number of files that became visible.
    pub fn links(&self) -> u64 {
        self.lock().links
    }

    /// Transient files that are neither linked nor given up.
    pub fn transients(&self) -> i64 {
        self.lock().transients
    }

    /// Number of names that are reserved.
    pub fn claims(&self) -> usize {
        self.lock().claims.len()
    }

    /// Number of names that are held.
    pub fn holds(&self) -> usize {
        self.lock().holds.len()
    }

    /// Bytes of holes written.
    pub fn holes(&self) -> u64 {
        self.lock().holes
    }

    /// Bytes that were taken over from published files.
    pub fn shared(&self) -> u64 {
        self.lock().shared
    }

    /// Reads that began at the first byte of a published file.
    pub fn first_reads(&self) -> u64 {
        self.lock().first_reads
    }

    /// Requests for extended attributes.
    pub fn xattr_requests(&self) -> u64 {
        self.lock().xattr_requests
    }

    /// Extended attributes as another client sees them.
    pub fn xattrs(&self, path: &str) -> Vec<(String, Vec<u8>)> {
        let inner = self.lock();
        let inode = inner.walk(path).unwrap();
        let all = inner.xattrs.get(&inode).into_iter().flatten();
        all.map(|(name, value)| (name.to_string(), value.clone()))
            .collect()
    }

    /// Content of a file as another client sees it.
    pub fn content(&self, path: &str) -> Option<Vec<u8>> {
        let inner = self.lock();
        let inode = inner.walk(path)?;
        Some(inner.inodes[&inode].content.to_vec())
    }

    /// Attributes as another client sees them.
    pub fn attributes(&self, path: &str) -> Option<Attributes> {
        let inner = self.lock();
        let inode = inner.walk(path)?;
        Some(inner.shown(inode))
    }

    /// Another client writes a file.
    pub fn put(&self, path: &str, content: &[u8]) {
        let mut inner = self.lock();
        let (dir, name) = path.rsplit_once('/').unwrap_or(("", path));
        let dir = inner.walk(dir).unwrap();
        let inode = inner.fresh(InodeKind::File);
        inner.insert(inode, attributes(0o644), content.to_vec());
        let name = Name::new(name).unwrap();
        inner
            .entries(dir)
            .unwrap()
            .insert((name.hash_in(dir), name), inode);
    }

    /// Another client removes a name.
    pub fn remove(&self, path: &str) {
        let mut inner = self.lock();
        let (dir, name) = path.rsplit_once('/').unwrap_or(("", path));
        let dir = inner.walk(dir).unwrap();
        let name = Name::new(name).unwrap();
        inner
            .entries(dir)
            .unwrap()
            .remove(&(name.hash_in(dir), name));
    }
}

/// Bytes in pages that are not all zero.
fn stored(content: &[u8]) -> u64 {
    let pages = content.chunks(4096);
    let pages = pages.filter(|page| page.iter().any(|byte| *byte != 0));
    pages.map(|page| page.len() as u64).sum()
}

fn attributes(mode: u32) -> NewAttributes {
    NewAttributes {
        mode,
        uid: 0,
        gid: 0,
        mtime: None,
        atime: None,
    }
}

impl Inner {
    fn fresh(&mut self, kind: InodeKind) -> InodeId {
        self.counter += 1;
        InodeId::new(kind, InodeId::ROOT.shard(), self.counter + 1000)
    }

    fn insert(&mut self, inode: InodeId, new: NewAttributes, content: Vec<u8>) {
        let time = now();
        let attributes = Attributes {
            inode,
            size: content.len() as u64,
            physical_bytes: stored(&content),
            links: 1,
            mode: new.mode,
            uid: new.uid,
            gid: new.gid,
            mtime: new.mtime.unwrap_or(time),
            ctime: time,
            atime: new.atime.unwrap_or(time),
            created: time,
        };
        let content = Arc::new(content);
        self.inodes.insert(
            inode,
            Inode {
                attributes,
                content,
            },
        );
    }

    /// Attributes with the number of names.
    fn shown(&self, inode: InodeId) -> Attributes {
        if !self.linked.contains(&inode) {
            return self.inodes[&inode].attributes;
        }
        let entries = self.directories.values().flat_map(BTreeMap::values);
        let names = entries.filter(|entry| **entry == inode).count();
        Attributes {
            links: (names as u32).max(1),
            ..self.inodes[&inode].attributes
        }
    }

    fn entries(&mut self, dir: InodeId) -> FsResult<&mut BTreeMap<(NameHash, Name), InodeId>> {
        self.directories.get_mut(&dir).ok_or(Errno::NOENT)
    }

    fn at(&self, place: &EntryName) -> FsResult<InodeId> {
        let entries = self.directories.get(&place.dir).ok_or(Errno::NOENT)?;
        entries.get(&key(place)).copied().ok_or(Errno::NOENT)
    }

    /// Returns true if another client holds a name.
    fn is_held(&self, place: &EntryName, client: u64) -> bool {
        let holder = self.holds.get(place);
        holder.is_some_and(|(holder, _)| *holder != client)
    }

    fn has_name(&self, inode: InodeId) -> bool {
        let mut all = self.directories.values().flat_map(BTreeMap::values);
        all.any(|known| *known == inode)
    }

    fn walk(&self, path: &str) -> Option<InodeId> {
        let mut inode = InodeId::ROOT;
        for part in path.split('/').filter(|part| !part.is_empty()) {
            let name = Name::new(part).unwrap();
            inode = self.at(&EntryName { dir: inode, name }).ok()?;
        }
        Some(inode)
    }

    fn make(
        &mut self,
        place: &EntryName,
        inode: InodeId,
        new: NewAttributes,
    ) -> FsResult<Attributes> {
        if self.at(place).is_ok() || self.claims.contains_key(place) {
            return Err(Errno::EXIST);
        }
        self.entries(place.dir)?.insert(key(place), inode);
        self.insert(inode, new, Vec::new());
        Ok(self.inodes[&inode].attributes)
    }

    fn check_replace(&self, place: &EntryName, replace: Replace) -> FsResult<()> {
        match (self.at(place), replace) {
            (Ok(_), Replace::Never) => Err(Errno::EXIST),
            (Ok(old), _) if old.is_directory() => Err(Errno::ISDIR),
            _ => Ok(()),
        }
    }

    fn change(&mut self, inode: InodeId, change: AttributeChange) -> FsResult<Attributes> {
        let attributes = &mut self.inodes.get_mut(&inode).ok_or(Errno::NOENT)?.attributes;
        let fixed = |time| match time {
            NewTime::Now => now(),
            NewTime::At(time) => time,
        };
        attributes.mode = change.mode.map_or(attributes.mode, |mode| {
            mode | attributes.mode & SPECIAL_MASK
        });
        attributes.uid = change.uid.unwrap_or(attributes.uid);
        attributes.gid = change.gid.unwrap_or(attributes.gid);
        attributes.mtime = change.mtime.map_or(attributes.mtime, fixed);
        attributes.atime = change.atime.map_or(attributes.atime, fixed);
        attributes.ctime = now();
        Ok(*attributes)
    }
}

fn key(place: &EntryName) -> (NameHash, Name) {
    (place.name.hash_in(place.dir), place.name.clone())
}

#[async_trait]
impl StorageBackend for Fake {
    async fn lookup(&self, place: &EntryName) -> FsResult<Attributes> {
        let inner = self.lock();
        let inode = inner.at(place)?;
        Ok(inner.shown(inode))
    }

    async fn stat(&self, inode: InodeId) -> FsResult<Attributes> {
        let (delay, found) = {
            let inner = self.lock();
            let found = inner.inodes.get(&inode).map(|_| inner.shown(inode));
            (inner.fault.stat_delay, found)
        };
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        found.ok_or(Errno::NOENT)
    }

    async fn list(&self, from: ListFrom) -> FsResult<Listing> {
        let inner = self.lock();
        let entries = inner.directories.get(&from.dir).ok_or(Errno::NOENT)?;
        let wanted = entries
            .iter()
            .filter(|((hash, name), _)| match &from.after {
                None => true,
                Some(after) => match &after.name {
                    None => *hash >= after.hash,
                    Some(last) => (*hash, name) > (after.hash, last),
                },
            });
        let mut listing = Listing::default();
        for ((hash, name), inode) in wanted {
            if listing.entries.len() == from.limit as usize {
                listing.more = true;
                break;
            }
            listing.entries.push(ListEntry {
                hash: *hash,
                name: name.clone(),
                dentry: Dentry {
                    inode: *inode,
                    created: Time(0),
                    attributes: inner.inodes.get(inode).map(|found| found.attributes),
                },
            });
        }
        Ok(listing)
    }

    async fn read_link(&self, inode: InodeId) -> FsResult<Vec<u8>> {
        let inner = self.lock();
        let found = inner.inodes.get(&inode).ok_or(Errno::NOENT)?;
        Ok(found.content.to_vec())
    }

    async fn make_directory(&self, place: &EntryName, new: NewAttributes) -> FsResult<Attributes> {
        let mut inner = self.lock();
        let inode = inner.fresh(InodeKind::Directory);
        let made = inner.make(place, inode, new)?;
        inner.directories.insert(inode, BTreeMap::new());
        Ok(made)
    }

    async fn remove_directory(&self, place: &EntryName) -> FsResult<()> {
        let mut inner = self.lock();
        let dir = inner.at(place)?;
        if !inner.entries(dir).map_err(|_| Errno(20))?.is_empty() {
            return Err(Errno::NOTEMPTY);
        }
        if inner.claims.keys().any(|place| place.dir == dir) {
            return Err(Errno::NOTEMPTY);
        }
        inner.directories.remove(&dir);
        inner.entries(place.dir)?.remove(&key(place));
        Ok(())
    }

    async fn unlink(&self, place: &EntryName) -> FsResult<()> {
        let mut inner = self.lock();
        if inner.at(place)?.is_directory() {
            return Err(Errno::ISDIR);
        }
        inner.entries(place.dir)?.remove(&key(place));
        Ok(())
    }

    async fn rename(&self, rename: &RenameRequest) -> FsResult<()> {
        let mut inner = self.lock();
        let inode = inner.at(&rename.source)?;
        let (source, target) = (key(&rename.source), key(&rename.target));
        if rename.replace == Replace::Exchange {
            let other = inner.at(&rename.target)?;
            inner.entries(rename.source.dir)?.insert(source, other);
            inner.entries(rename.target.dir)?.insert(target, inode);
            return Ok(());
        }
        if !inode.is_directory() || rename.replace == Replace::Never {
            inner.check_replace(&rename.target, rename.replace)?;
        } else if let Ok(old) = inner.at(&rename.target)
            && !inner.entries(old).map_err(|_| Errno(20))?.is_empty()
        {
            return Err(Errno::NOTEMPTY);
        }
        inner.entries(rename.source.dir)?.remove(&source);
        inner.entries(rename.target.dir)?.insert(target, inode);
        Ok(())
    }

    async fn symlink(
        &self,
        place: &EntryName,
        target: &[u8],
        new: NewAttributes,
    ) -> FsResult<Attributes> {
        let mut inner = self.lock();
        let inode = inner.fresh(InodeKind::Symlink);
        inner.make(place, inode, new)?;
        inner.insert(inode, new, target.to_vec());
        Ok(inner.shown(inode))
    }

    async fn set_attributes(
        &self,
        inode: InodeId,
        change: AttributeChange,
    ) -> FsResult<Attributes> {
        self.lock().change(inode, change)
    }

    async fn xattr(&self, inode: InodeId, name: &XattrName) -> FsResult<Vec<u8>> {
        let mut inner = self.lock();
        inner.xattr_requests += 1;
        let all = inner.xattrs.entry(inode).or_default();
        all.get(name).cloned().ok_or(Errno::NODATA)
    }

    async fn xattrs(&self, inode: InodeId) -> FsResult<Vec<Xattr>> {
        let mut inner = self.lock();
        inner.xattr_requests += 1;
        let all = inner.xattrs.entry(inode).or_default().clone();
        let pair = |(name, value)| Xattr { name, value };
        Ok(all.into_iter().map(pair).collect())
    }

    async fn set_xattr(&self, inode: InodeId, xattr: Xattr, mode: XattrMode) -> FsResult<()> {
        let mut inner = self.lock();
        inner.xattr_requests += 1;
        eggs_fuse::xattrs::set(inner.xattrs.entry(inode).or_default(), xattr, mode)
    }

    async fn remove_xattr(&self, inode: InodeId, name: &XattrName) -> FsResult<()> {
        let mut inner = self.lock();
        inner.xattr_requests += 1;
        let all = inner.xattrs.entry(inode).or_default();
        all.remove(name).map(drop).ok_or(Errno::NODATA)
    }

    async fn open(&self, inode: InodeId) -> FsResult<Arc<dyn ContentReader>> {
        let inner = self.lock();
        let found = inner.inodes.get(&inode).ok_or(Errno::NOENT)?;
        Ok(Arc::new(FakeReader {
            fake: self.clone(),
            inode,
            content: found.content.clone(),
        }))
    }

    async fn create(
        &self,
        dir: InodeId,
        _new: NewAttributes,
        _note: &Name,
    ) -> FsResult<Box<dyn ContentWriter>> {
        Ok(Box::new(FakeWriter {
            fake: self.clone(),
            dir,
            inode: None,
            content: Vec::new(),
            ended: false,
        }))
    }

    async fn create_exclusive(
        &self,
        place: &EntryName,
        new: NewAttributes,
    ) -> FsResult<Box<dyn ContentWriter>> {
        let mut writer = self.create(place.dir, new, &place.name).await?;
        writer.claim(&place.name).await?;
        Ok(writer)
    }

    async fn add_name(
        &self,
        source: EntryName,
        inode: InodeId,
        target: &EntryName,
        over: Option<InodeId>,
    ) -> FsResult<Attributes> {
        let mut inner = self.lock();
        if inner.at(&source)? != inode {
            return Err(Errno::STALE);
        }
        let holder = inner.claims.get(target).copied();
        let known = inner.at(target).ok().or(holder);
        match over {
            None if known.is_some() => return Err(Errno::EXIST),
            Some(_) if known != over => return Err(Errno::STALE),
            Some(_) | None => inner.claims.remove(target),
        };
        inner.entries(target.dir)?.insert(key(target), inode);
        inner.linked.insert(inode);
        Ok(inner.shown(inode))
    }

    async fn parent(&self, dir: InodeId) -> FsResult<InodeId> {
        let inner = self.lock();
        let holds = |entries: &BTreeMap<_, InodeId>| entries.values().any(|inode| *inode == dir);
        let mut all = inner.directories.iter();
        Ok(all
            .find(|(_, entries)| holds(entries))
            .map_or(dir, |(parent, _)| *parent))
    }

    async fn hold_name(&self, place: &EntryName, hold: NameHold) {
        let mut inner = self.lock();
        if hold.time.is_zero() && inner.holds.get(place) == Some(&(self.client, hold.id)) {
            inner.holds.remove(place);
        }
    }

    async fn hold_free_name(&self, place: &EntryName, hold: NameHold) -> bool {
        let mut inner = self.lock();
        let free = inner.at(place).is_err() && !inner.claims.contains_key(place);
        let free = free && !inner.is_held(place, self.client);
        if free {
            inner.holds.insert(place.clone(), (self.client, hold.id));
        }
        free
    }

    async fn fate(&self, _: &EntryName, inode: InodeId) -> FsResult<VersionFate> {
        Ok([VersionFate::Removed, VersionFate::Moved][usize::from(self.lock().has_name(inode))])
    }

    async fn space(&self, _dir: InodeId) -> FsResult<FreeSpace> {
        Ok(FreeSpace {
            total_bytes: 1 << 40,
            free_bytes: 1 << 39,
            files: self.lock().inodes.len() as u64,
            free_files: None,
        })
    }
}

struct FakeReader {
    fake: Fake,
    inode: InodeId,
    content: Arc<Vec<u8>>,
}

#[async_trait]
impl ContentReader for FakeReader {
    fn inode(&self) -> InodeId {
        self.inode
    }

    fn size(&self) -> u64 {
        self.content.len() as u64
    }

    async fn read_at(&self, offset: u64, len: usize) -> FsResult<Bytes> {
        let mut inner = self.fake.lock();
        inner.first_reads += u64::from(offset == 0);
        match inner.fault.read {
            Some(errno) => Err(errno),
            None => Ok(part(&self.content, offset, len)),
        }
    }

    /// Whole pages of zeros are holes.
    async fn seek(&self, offset: u64, sought: Sought) -> FsResult<Option<u64>> {
        let size = self.content.len() as u64;
        let mut at = offset;
        while at < size {
            let page = part(&self.content, at, 4096 - at as usize % 4096);
            let hole = page.len() > 1 && page.iter().all(|byte| *byte == 0);
            if hole == (sought == Sought::Hole) {
                return Ok(Some(at));
            }
            at += page.len() as u64;
        }
        Ok((sought == Sought::Hole && offset < size).then_some(size))
    }
}

fn part(content: &[u8], offset: u64, len: usize) -> Bytes {
    let start = (offset as usize).min(content.len());
    let end = start.saturating_add(len).min(content.len());
    Bytes::copy_from_slice(&content[start..end])
}

struct FakeWriter {
    fake: Fake,
    dir: InodeId,
    inode: Option<InodeId>,
    content: Vec<u8>,
    ended: bool,
}

impl FakeWriter {
    fn end(&mut self) {
        if let Some(inode) = self.inode
            && !std::mem::replace(&mut self.ended, true)
        {
            let mut inner = self.fake.lock();
            inner.transients -= 1;
            inner.claims.retain(|_, holder| *holder != inode);
        }
    }
}

impl Drop for FakeWriter {
    fn drop(&mut self) {
        self.end();
    }
}

#[async_trait]
impl ContentWriter for FakeWriter {
    async fn reserve(&mut self) -> FsResult<InodeId> {
        let mut inner = self.fake.lock();
        let inode = match self.inode {
            Some(inode) => inode,
            None => {
                inner.transients += 1;
                inner.fresh(InodeKind::File)
            }
        };
        self.inode = Some(inode);
        Ok(inode)
    }

    async fn claim(&mut self, name: &Name) -> FsResult<()> {
        let inode = self.reserve().await?;
        let place = EntryName {
            dir: self.dir,
            name: name.clone(),
        };
        let mut inner = self.fake.lock();
        let is_held = inner.is_held(&place, self.fake.client);
        if is_held || inner.at(&place).is_ok() || inner.claims.contains_key(&place) {
            return Err(Errno::EXIST);
        }
        inner.claims.retain(|_, holder| *holder != inode);
        inner.claims.insert(place, inode);
        Ok(())
    }

    async fn write(&mut self, data: Bytes) -> FsResult<()> {
        assert!(
            !self.ended,
            "a file that is linked or given up takes no more"
        );
        if let Some(errno) = self.fake.lock().fault.write {
            return Err(errno);
        }
        self.content.extend_from_slice(&data);
        Ok(())
    }

    async fn append_from(&mut self, file: InodeId, range: Range<u64>) -> FsResult<()> {
        let reader = self.fake.open(file).await?;
        let len = (range.end - range.start) as usize;
        let bytes = reader.read_at(range.start, len).await?;
        assert_eq!(bytes.len(), len, "the range is within the file");
        self.fake.lock().shared += len as u64;
        self.write(bytes).await
    }

    async fn hole(&mut self, bytes: u64) -> FsResult<()> {
        assert!(
            !self.ended,
            "a file that is linked or given up takes no more"
        );
        self.fake.lock().holes += bytes;
        self.content.resize(self.content.len() + bytes as usize, 0);
        Ok(())
    }

    async fn read_at(&mut self, offset: u64, len: usize) -> FsResult<Bytes> {
        Ok(part(&self.content, offset, len))
    }

    async fn sync(&mut self) -> FsResult<()> {
        Ok(())
    }

    async fn publish(&mut self, publish: PublishRequest) -> Result<InodeId, PublishError> {
        assert!(!self.ended, "a file is published once");
        while self.fake.lock().fault.link_paused {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let fault = self.fake.lock().fault;
        tokio::time::sleep(fault.link_delay).await;
        if let Some(errno) = fault.link {
            return Err(PublishError::Failed(errno));
        }
        let own = self.reserve().await?;
        let place = EntryName {
            dir: self.dir,
            name: publish.name,
        };
        let inode = {
            let mut inner = self.fake.lock();
            inner.holds.remove(&place);
            let known = inner.at(&place);
            let inode = match publish.target {
                PublishTarget::Name(replace) => {
                    let refused = |errno| PublishError::Failed(errno);
                    inner.check_replace(&place, replace).map_err(refused)?;
                    own
                }
                PublishTarget::Version { of } => match known {
                    Err(_) => return Err(PublishError::Gone),
                    Ok(known) if known != of => return Err(PublishError::Conflict),
                    Ok(_) => own,
                },
                PublishTarget::Content { of } => match inner.inodes.get(&of) {
                    None => return Err(PublishError::Gone),
                    Some(_) if !inner.has_name(of) => return Err(PublishError::Gone),
                    Some(known) if known.attributes.size > 0 => return Err(PublishError::Conflict),
                    Some(_) => of,
                },
            };
            let content = std::mem::take(&mut self.content);
            let created = inner.inodes.get(&inode).map(|old| old.attributes.created);
            let attributes = Attributes {
                inode,
                size: content.len() as u64,
                physical_bytes: stored(&content),
                created: created.unwrap_or_else(now),
                ..publish.attributes
            };
            let content = Arc::new(content);
            let file = Inode {
                attributes,
                content,
            };
            inner.inodes.insert(inode, file);
            if inode == own {
                inner.claims.remove(&place);
                let entries = inner.entries(place.dir)?;
                entries.insert(key(&place), inode);
                inner.xattrs.insert(inode, publish.xattrs);
            }
            inner.links += 1;
            inode
        };
        self.end();
        Ok(inode)
    }

    async fn scrap(&mut self) {
        self.end();
    }
}
