//! Operations of the reference file system.

use std::collections::BTreeMap;

use eggs_proto::shard::Replace;
use eggs_proto::snapshot::SnapshotId;
use eggs_proto::{
    ExpectedFile, ExtentProblem, INLINE_BYTES_MAX, InodeId, InvalidArgument, MODE_MASK, Name,
    Policy, PolicyKind, Refusal, SYMLINK_BYTES_MAX, XATTR_VALUE_BYTES_MAX, XattrMode, XattrName,
    xattrs_fit,
};

use crate::{Directory, File, Mode, ModelSnapshot, ModelVersion, Piece};

/// A name in a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub dir: InodeId,
    pub name: Name,
}

/// The target of a transient file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    Name(Entry, Replace),
    /// The next version of an inode, if the name still belongs to it.
    Version(Entry, InodeId),
}

/// A whole file system in memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Model {
    /// All directories. Removed ones stay until they are collected.
    pub directories: BTreeMap<InodeId, Directory>,
    pub files: BTreeMap<InodeId, File>,
    pub xattrs: BTreeMap<InodeId, BTreeMap<XattrName, Vec<u8>>>,
    /// Permissions and owners after `chmod` or `chown`. Other inodes have their first ones.
    pub modes: BTreeMap<InodeId, Mode>,
    pub policies: BTreeMap<InodeId, BTreeMap<PolicyKind, Policy>>,
    pub snapshots: BTreeMap<SnapshotId, ModelSnapshot>,
}

impl Default for Model {
    fn default() -> Self {
        Self {
            directories: BTreeMap::from([(InodeId::ROOT, Directory::default())]),
            files: BTreeMap::new(),
            xattrs: BTreeMap::new(),
            modes: BTreeMap::new(),
            policies: BTreeMap::new(),
            snapshots: BTreeMap::new(),
        }
    }
}

impl Model {
    /// Returns a directory that was not removed.
    pub fn attached(&mut self, dir: InodeId) -> Result<&mut Directory, Refusal> {
        match self.directories.get_mut(&dir) {
            Some(directory) if !directory.removed => Ok(directory),
            Some(_) | None => Err(Refusal::NotFound),
        }
    }

    /// Returns the inode that a name refers to.
    pub fn named(&mut self, entry: &Entry) -> Result<InodeId, Refusal> {
        let dir = self.attached(entry.dir)?;
        dir.entries
            .get(&entry.name)
            .copied()
            .ok_or(Refusal::NotFound)
    }

    /// Checks whether a client may write a file for a directory. If so, call [`Self::started`] with
    /// its inode.
    pub fn may_start(&mut self, dir: InodeId) -> Result<(), Refusal> {
        self.attached(dir).map(|_| ())
    }

    pub fn started(&mut self, file: InodeId) {
        let empty = File::Transient {
            content: Vec::new(),
            unproved: None,
        };
        self.files.insert(file, empty);
    }

    pub(crate) fn transient(
        &mut self,
        file: InodeId,
    ) -> Result<(&mut Vec<Piece>, &mut Option<u64>), Refusal> {
        match self.files.get_mut(&file) {
            Some(File::Transient { content, unproved }) => Ok((content, unproved)),
            Some(File::Published(_) | File::Symlink(_)) => Err(Refusal::NotTransient),
            None => Err(Refusal::NotFound),
        }
    }

    /// Appends to a transient file. Its blocks need [`Self::prove`] later.
    pub fn append(&mut self, file: InodeId, piece: Piece) -> Result<(), Refusal> {
        let (content, unproved) = self.transient(file)?;
        if piece.size() == 0 {
            return Err(Refusal::BadExtent(ExtentProblem::Sizes));
        }
        match &piece {
            Piece::Blocks { .. } => {
                let end = content.iter().map(Piece::size).sum();
                unproved.get_or_insert(end);
            }
            Piece::Bytes(_) | Piece::Zeros(_) => {}
        }
        content.push(piece);
        Ok(())
    }

    /// Appends the content of a published file to a transient one.
    pub fn share(&mut self, file: InodeId, from: InodeId) -> Result<(), Refusal> {
        self.transient(file)?;
        let shared = match self.files.get(&from) {
            Some(File::Published(content)) => content.clone(),
            Some(File::Transient { .. }) => return Err(Refusal::Changed),
            Some(File::Symlink(_)) | None => return Err(Refusal::NotFound),
        };
        self.transient(file)?.0.extend(shared);
        Ok(())
    }

    /// Marks all blocks of a transient file as written.
    pub fn prove(&mut self, file: InodeId) -> Result<(), Refusal> {
        *self.transient(file)?.1 = None;
        Ok(())
    }

    pub fn abort(&mut self, file: InodeId) -> Result<(), Refusal> {
        self.transient(file)?;
        self.free_reserved(file);
        self.forget(file);
        Ok(())
    }

    /// Publishes a transient file, or changes nothing. If `prove` is set, it first marks all blocks
    /// as written.
    pub fn publish(
        &mut self,
        file: InodeId,
        prove: bool,
        target: &Target,
    ) -> Result<InodeId, Refusal> {
        let before = self.clone();
        let published = self.try_publish(file, prove, target);
        if published.is_err() {
            *self = before;
        }
        published
    }

    fn try_publish(
        &mut self,
        file: InodeId,
        prove: bool,
        target: &Target,
    ) -> Result<InodeId, Refusal> {
        let (content, unproved) = self.transient(file)?;
        if unproved.is_some() && !prove {
            return Err(Refusal::NotCertified);
        }
        let content = File::Published(std::mem::take(content));
        self.free_reserved(file);
        let (inode, at, replace) = match target {
            Target::Name(at, replace) => (file, at, *replace),
            Target::Version(at, of) => {
                self.check_current(at, *of)?;
                (file, at, Replace::Files)
            }
        };
        self.modes.remove(&inode);
        self.files.insert(inode, content);
        self.enter(at, inode, replace)?;
        Ok(inode)
    }

    fn check_current(&mut self, at: &Entry, of: InodeId) -> Result<(), Refusal> {
        match self.named(at)? {
            current if current == of => Ok(()),
            _other => Err(Refusal::Changed),
        }
    }

    /// Checks the inode that a request expects under a name, if it expects one.
    pub fn check_expected(
        &mut self,
        at: &Entry,
        expected: Option<ExpectedFile>,
    ) -> Result<(), Refusal> {
        let current = self.attached(at.dir)?.entries.get(&at.name);
        match expected.is_none_or(|expected| current == Some(&expected.inode)) {
            true => Ok(()),
            false => Err(Refusal::Changed),
        }
    }

    /// Reserves a free name for a transient file. This releases its earlier name.
    pub fn reserve_name(&mut self, file: InodeId, at: &Entry) -> Result<(), Refusal> {
        self.transient(file)?;
        let before = self.clone();
        self.free_reserved(file);
        let dir = match self.attached(at.dir) {
            Ok(dir) => dir,
            Err(refusal) => {
                *self = before;
                return Err(refusal);
            }
        };
        if dir.entries.contains_key(&at.name) || dir.reserved.contains_key(&at.name) {
            *self = before;
            return Err(Refusal::Exists);
        }
        dir.reserved.insert(at.name.clone(), file);
        Ok(())
    }

    pub(crate) fn free_reserved(&mut self, file: InodeId) {
        for directory in self.directories.values_mut() {
            directory.reserved.retain(|_, holder| *holder != file);
        }
    }

    /// Adds a name for a file, in the same directory. The name must be free, or belong to `over`.
    pub fn hard_link(
        &mut self,
        source: &Entry,
        name: &Name,
        file: InodeId,
        over: Option<InodeId>,
    ) -> Result<(), Refusal> {
        self.check_current(source, file)?;
        if file.is_directory() {
            return Err(Refusal::IsDirectory);
        }
        let at = Entry {
            dir: source.dir,
            name: name.clone(),
        };
        if over.is_none() {
            return self.enter(&at, file, Replace::Never);
        }
        let dir = self.attached(at.dir)?;
        let known = dir.entries.get(name).or(dir.reserved.get(name)).copied();
        if known != over || at == *source {
            return Err(Refusal::Changed);
        }
        self.enter(&at, file, Replace::Files)
    }

    pub fn links(&self, file: InodeId) -> usize {
        let entries = self
            .directories
            .values()
            .flat_map(|dir| dir.entries.values());
        entries.filter(|inode| **inode == file).count()
    }

    /// Adds a name. A replaced file becomes an old version.
    fn enter(&mut self, at: &Entry, inode: InodeId, replace: Replace) -> Result<(), Refusal> {
        let dir = self.attached(at.dir)?;
        let known = dir.entries.get(&at.name).copied();
        if known.is_some() || dir.reserved.contains_key(&at.name) {
            match replace {
                Replace::Never => return Err(Refusal::Exists),
                Replace::Exchange => return Err(Refusal::Unsupported),
                Replace::Files if known.is_some_and(InodeId::is_directory) => {
                    return Err(Refusal::IsDirectory);
                }
                Replace::Files => self.bury(at, true),
            }
        }
        let dir = self.attached(at.dir)?;
        dir.reserved.remove(&at.name);
        dir.entries.insert(at.name.clone(), inode);
        Ok(())
    }

    /// Removes a name, and adds an old version. The old version owns the file, unless the file has
    /// other names or moves.
    fn bury(&mut self, at: &Entry, owned: bool) {
        let Some(directory) = self.directories.get_mut(&at.dir) else {
            return;
        };
        if let Some(inode) = directory.entries.remove(&at.name) {
            let owned = owned && (inode.is_directory() || self.links(inode) == 0);
            let old = ModelVersion::new(&at.name, inode);
            if let Some(directory) = self.directories.get_mut(&at.dir) {
                directory.old.push(ModelVersion { owned, ..old });
            }
        }
    }

    /// Removes an inode with all its data.
    fn forget(&mut self, inode: InodeId) {
        self.directories.remove(&inode);
        self.files.remove(&inode);
        self.xattrs.remove(&inode);
        self.modes.remove(&inode);
        self.policies.remove(&inode);
    }

    /// Checks that an inode exists, in any state.
    fn exists(&self, inode: InodeId) -> Result<(), Refusal> {
        let exists = self.directories.contains_key(&inode) || self.files.contains_key(&inode);
        exists.then_some(()).ok_or(Refusal::NotFound)
    }

    fn xattrs_of(&mut self, inode: InodeId) -> Result<&mut BTreeMap<XattrName, Vec<u8>>, Refusal> {
        self.exists(inode)?;
        Ok(self.xattrs.entry(inode).or_default())
    }

    /// `chmod` and `chown`.
    pub fn set_mode(&mut self, inode: InodeId, mode: Mode) -> Result<(), Refusal> {
        self.exists(inode)?;
        if mode.mode & !MODE_MASK != 0 {
            return Err(Refusal::Invalid(InvalidArgument::Mode));
        }
        self.modes.insert(inode, mode);
        Ok(())
    }

    /// The policies of a directory, also of a removed one.
    fn policies_of(&mut self, dir: InodeId) -> Result<&mut BTreeMap<PolicyKind, Policy>, Refusal> {
        if !self.directories.contains_key(&dir) {
            return Err(Refusal::NotFound);
        }
        Ok(self.policies.entry(dir).or_default())
    }

    pub fn set_policy(&mut self, dir: InodeId, policy: Policy) -> Result<(), Refusal> {
        policy.validate().map_err(Refusal::BadPolicy)?;
        self.policies_of(dir)?.insert(policy.kind(), policy);
        Ok(())
    }

    /// Clears a policy, so that the directory inherits it again.
    pub fn clear_policy(&mut self, dir: InodeId, kind: PolicyKind) -> Result<(), Refusal> {
        self.policies_of(dir)?.remove(&kind);
        Ok(())
    }

    /// Sets an extended attribute.
    pub fn set_xattr(
        &mut self,
        inode: InodeId,
        name: &XattrName,
        value: &[u8],
        mode: XattrMode,
    ) -> Result<(), Refusal> {
        if value.len() > XATTR_VALUE_BYTES_MAX {
            return Err(Refusal::Invalid(InvalidArgument::Range));
        }
        let all = self.xattrs_of(inode)?;
        match (mode, all.contains_key(name)) {
            (XattrMode::Create, true) => return Err(Refusal::Exists),
            (XattrMode::Replace, false) => return Err(Refusal::NoAttribute),
            (XattrMode::Set | XattrMode::Create | XattrMode::Replace, _) => {}
        }
        let others = all.iter().filter(|(other, _)| *other != name);
        let others = others.map(|(name, value)| (name, value.as_slice()));
        if !xattrs_fit(others.chain([(name, value)])) {
            return Err(Refusal::AttributesFull);
        }
        all.insert(name.clone(), value.to_vec());
        Ok(())
    }

    pub fn remove_xattr(&mut self, inode: InodeId, name: &XattrName) -> Result<(), Refusal> {
        let removed = self.xattrs_of(inode)?.remove(name);
        removed.map(drop).ok_or(Refusal::NoAttribute)
    }

    /// Checks whether a new file, symlink or directory may have a name.
    pub fn may_enter(&self, at: &Entry, replace: Replace) -> Result<(), Refusal> {
        self.clone().enter(at, InodeId::ROOT, replace)
    }

    /// Creates a file or symlink in one step.
    pub fn create(
        &mut self,
        at: &Entry,
        inode: InodeId,
        file: File,
        replace: Replace,
    ) -> Result<(), Refusal> {
        if let File::Symlink(target) = &file
            && !(1..=SYMLINK_BYTES_MAX).contains(&target.len())
        {
            return Err(Refusal::Invalid(InvalidArgument::Target));
        }
        self.attached(at.dir)?;
        if file.size() > INLINE_BYTES_MAX as u64 {
            return Err(Refusal::BadExtent(ExtentProblem::InlineTooLarge));
        }
        self.enter(at, inode, replace)?;
        self.files.insert(inode, file);
        Ok(())
    }

    pub fn made_directory(&mut self, at: &Entry, dir: InodeId) {
        self.enter(at, dir, Replace::Never)
            .expect("`may_enter` was asked");
        self.directories.insert(dir, Directory::default());
    }

    /// Removes an empty directory. It becomes an old version.
    pub fn remove_directory(&mut self, at: &Entry) -> Result<(), Refusal> {
        let inode = self.named(at)?;
        if !inode.is_directory() {
            return Err(Refusal::NotDirectory);
        }
        if self.catalog(inode).next().is_some() {
            return Err(Refusal::HasSnapshots);
        }
        let removed = self.attached(inode)?;
        if !removed.entries.is_empty() || !removed.reserved.is_empty() {
            return Err(Refusal::NotEmpty);
        }
        removed.removed = true;
        self.bury(at, true);
        Ok(())
    }

    /// Deletes a file or symlink. It becomes an old version.
    pub fn unlink(&mut self, at: &Entry) -> Result<(), Refusal> {
        if self.named(at)?.is_directory() {
            return Err(Refusal::IsDirectory);
        }
        self.bury(at, true);
        Ok(())
    }

    /// Renames an entry. Directories can move only within their parent.
    pub fn rename(
        &mut self,
        source: &Entry,
        target: &Entry,
        replace: Replace,
    ) -> Result<(), Refusal> {
        let moved = self.named(source)?;
        if source == target {
            return Ok(());
        }
        let leaves = source.dir != target.dir;
        if leaves && self.links(moved) > 1 {
            return Err(Refusal::CrossDirectory);
        }
        let target_dir = self.attached(target.dir)?;
        let known = target_dir.entries.get(&target.name).copied();
        let reserved = target_dir.reserved.contains_key(&target.name);
        if known == Some(moved) && replace != Replace::Never {
            return Ok(()); // two names of one file
        }
        if let (Replace::Exchange, Some(other)) = (replace, known)
            && leaves
            && self.links(other) > 1
        {
            return Err(Refusal::CrossDirectory);
        }
        match (replace, known) {
            (Replace::Exchange, None) => return Err(Refusal::NotFound),
            (Replace::Exchange, Some(other)) => {
                self.bury(target, false);
                self.bury(source, false);
                let source_dir = self.attached(source.dir)?;
                source_dir.entries.insert(source.name.clone(), other);
            }
            (Replace::Never, Some(_)) => return Err(Refusal::Exists),
            (Replace::Never, None) if reserved => return Err(Refusal::Exists),
            (Replace::Files, None) if reserved && moved.is_directory() => {
                return Err(Refusal::NotDirectory);
            }
            (Replace::Files, Some(other)) => {
                match (moved.is_directory(), other.is_directory()) {
                    (false, false) => {}
                    (true, true) => return Err(Refusal::NeedsCoordinator),
                    (false, true) => return Err(Refusal::IsDirectory),
                    (true, false) => return Err(Refusal::NotDirectory),
                }
                self.bury(target, true);
                self.bury(source, false);
            }
            (Replace::Never | Replace::Files, None) => self.bury(source, false),
        }
        let target_dir = self.attached(target.dir)?;
        target_dir.reserved.remove(&target.name);
        target_dir.entries.insert(target.name.clone(), moved);
        Ok(())
    }

    /// Restores the old version at an index, under a name in the same directory.
    pub fn undelete(&mut self, at: &Entry, index: usize, replace: Replace) -> Result<(), Refusal> {
        let known = self.directories.get(&at.dir).ok_or(Refusal::NotFound)?;
        let old = known.old.get(index).ok_or(Refusal::NoVersion)?.clone();
        if old.inode.is_directory() {
            self.undelete_directory(at, &old)?;
        } else {
            self.attached(at.dir)?;
            if !old.owned {
                return Err(Refusal::NoVersion);
            }
            self.enter(at, old.inode, replace)?;
        }
        self.attached(at.dir)?.old.remove(index);
        Ok(())
    }

    /// Restores a directory. Its name must be free.
    fn undelete_directory(&mut self, at: &Entry, old: &ModelVersion) -> Result<(), Refusal> {
        match self.directories.get(&old.inode) {
            None => return Err(Refusal::NotFound),
            Some(directory) if !directory.removed => return Err(Refusal::NoVersion),
            Some(_) => {}
        }
        self.may_enter(at, Replace::Never)?;
        if !old.owned {
            return Err(Refusal::NoVersion);
        }
        self.enter(at, old.inode, Replace::Never)?;
        if let Some(directory) = self.directories.get_mut(&old.inode) {
            directory.removed = false;
        }
        Ok(())
    }

    /// Collects the old version at an index, with everything that it owns.
    pub fn collect(&mut self, dir: InodeId, index: usize) -> Result<(), Refusal> {
        let directory = self.directories.get(&dir).ok_or(Refusal::NotFound)?;
        let old = directory.old.get(index).ok_or(Refusal::NoVersion)?.clone();
        if old.owned && old.inode.is_directory() {
            let owned = self.directories.get(&old.inode);
            if owned.is_some_and(|owned| !owned.old.is_empty()) {
                return Err(Refusal::NotEmpty);
            }
            self.forget(old.inode);
        } else if old.owned {
            self.forget(old.inode);
        }
        if let Some(directory) = self.directories.get_mut(&dir) {
            directory.old.remove(index);
        }
        Ok(())
    }
}
