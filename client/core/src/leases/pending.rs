//! Tells the cache what each change of this client affects, and what its reply means.

use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{
    Alteration, ChangeRequest, CommittedFile, NewDentry, Replace, ShardChange as C, ShardReply,
};
use eggs_proto::{InodeId, Name};

use super::directory_cache::{
    CoveredFile, DirectoryEffect, NameState, QueryStamp, RemovedDirectory,
};
use super::{DirectoryLeases, boot_time};
use crate::error::ClientError;

/// What a change may alter.
struct ChangeScope {
    /// Directories with their affected names.
    parts: Vec<(InodeId, Vec<Name>)>,
    /// The file whose attributes it may alter.
    file: Option<InodeId>,
    /// The name that a rename frees.
    source: Option<EntryName>,
    gone: RemovedDirectory,
}

/// A change in progress that may affect directories. Dropped without an outcome, it may still
/// happen.
pub(crate) struct PendingChange<'a> {
    leases: &'a DirectoryLeases,
    pub(crate) client: u64,
    scope: ChangeScope,
    begun: QueryStamp,

    /// The file, if a lease covered it.
    covered: Option<CoveredFile>,
    is_over: bool,
}

impl PendingChange<'_> {
    /// Updates the cache after a known outcome. All names get `stands`, but the source of a rename.
    fn update_cache(
        mut self,
        stands: NameState,
        effect: DirectoryEffect,
        result: Option<CoveredFile>,
    ) {
        if self.scope.gone == RemovedDirectory::Any {
            return; // the drop clears the whole cache
        }
        self.is_over = true;
        let mut state = self.leases.lock();
        if state.client != self.client {
            return; // the cache was dropped since then
        }
        let freed = self
            .scope
            .source
            .as_ref()
            .filter(|_| matches!(effect, DirectoryEffect::Times { .. }));
        let mut is_certain = true;
        for (dir, names) in &self.scope.parts {
            let tell =
                |name: &Name| match freed.is_some_and(|it| (it.dir, &it.name) == (*dir, name)) {
                    true => (name.clone(), NameState::Free),
                    false => (name.clone(), stands),
                };
            state.cache.end_change(
                *dir,
                self.begun,
                &Vec::from_iter(names.iter().map(tell)),
                effect,
            );
            is_certain &= names
                .iter()
                .any(|name| state.cache.last_inode(*dir, name) == self.scope.file);
        }
        if let Some(file) = self.scope.file {
            state.cache.end_file(file, result.filter(|_| is_certain));
        }
        if let RemovedDirectory::One(dir) = self.scope.gone {
            state.cache.forget_dir(dir);
        }
    }

    pub(crate) fn record_answer(self, change: &C, answer: &Result<ShardReply, ClientError>) {
        let Ok(reply) = answer else {
            return self.record_outcome(answer);
        };
        let (mut stands, mut effect, mut result) =
            (NameState::Unknown, DirectoryEffect::Unknown, None);
        match (change, reply) {
            // The reply names the marker, which is not what the name refers to.
            (C::MarkDeleted(_), _) => {}
            (C::Rename(rename), _) if rename.replace == Replace::Exchange => {}
            (_, &ShardReply::Published(NewDentry { inode, created })) => {
                (stands, effect) = (NameState::Inode(inode, created), Some(created).into())
            }
            (_, &ShardReply::Removed(time)) => {
                (stands, effect) = (NameState::Free, Some(time).into())
            }
            (_, &ShardReply::Renamed(Some(NewDentry { inode, created }))) => {
                (stands, effect) = (NameState::Inode(inode, created), Some(created).into());
                let hash = self
                    .scope
                    .parts
                    .last()
                    .and_then(|(dir, names)| Some(names.last()?.hash_in(*dir)));
                result = (self.covered.zip(hash)).map(|(old, hash)| CoveredFile { hash, ..old });
            }
            (C::SaveDraft(_), ShardReply::Attributes(draft)) => {
                effect = DirectoryEffect::at(draft.created)
            }
            (C::SetAttributes(_), &ShardReply::Attributes(attributes)) => {
                effect = DirectoryEffect::Attributes(attributes);
                result = self.covered.map(|old| CoveredFile { attributes, ..old });
            }
            (
                C::EndDraft(end),
                &ShardReply::Committed(CommittedFile {
                    attributes,
                    shown: Some(shown),
                    ..
                }),
            ) => {
                let (ctime, mtime, since) = (shown.ctime, shown.mtime, self.begun);
                stands = NameState::Inode(attributes.inode, shown.created);
                effect = DirectoryEffect::Times { ctime, mtime };
                result = end
                    .new_name
                    .as_ref()
                    .map(|EntryName { dir, name }| CoveredFile {
                        dir: *dir,
                        hash: name.hash_in(*dir),
                        since,
                        attributes,
                    });
            }
            (_, _) => {}
        }
        self.update_cache(stands, effect, result);
    }

    pub(crate) fn record_outcome<T>(self, answer: &Result<T, ClientError>) {
        if matches!(answer, Ok(_) | Err(ClientError::Refused(_))) {
            self.update_cache(NameState::Unknown, DirectoryEffect::Unknown, None);
        }
    }
}

impl Drop for PendingChange<'_> {
    fn drop(&mut self) {
        if !self.is_over {
            self.leases.reset_client_id();
        }
    }
}

fn part_of(entry: &EntryName) -> (InodeId, Vec<Name>) {
    (entry.dir, vec![entry.name.clone()])
}

impl ChangeScope {
    fn of_change(change: &C) -> Self {
        let footprint = change.footprint();
        let (mut file, mut source, mut gone) = (footprint.file, None, RemovedDirectory::None);
        let parts = match footprint.alteration {
            Alteration::Nothing | Alteration::Claim(_) => Vec::new(),
            Alteration::Attributes(dir) | Alteration::Catalog(dir) => vec![(dir, Vec::new())],
            Alteration::Entry(dir, name) => vec![(dir, vec![name.clone()])],
            Alteration::PublishedDraft(entry, draft) => {
                file = Some(draft);
                vec![part_of(entry)]
            }
            Alteration::Rename([(dir, old), (target, new)]) => {
                let (old, new) = (old.clone(), new.clone());
                source = Some(EntryName {
                    dir,
                    name: old.clone(),
                });
                match dir == target {
                    true => vec![(dir, vec![old, new])],
                    false => vec![(dir, vec![old]), (target, vec![new])],
                }
            }
            Alteration::RemovedDirectory(entry, dir) => {
                gone = RemovedDirectory::One(dir);
                vec![part_of(entry)]
            }
            // Only servers and collectors send these, so the cache need not follow them closely.
            Alteration::Directory(_) | Alteration::Anything => {
                gone = RemovedDirectory::Any;
                Vec::new()
            }
        };
        Self {
            parts,
            file,
            source,
            gone,
        }
    }
}

impl DirectoryLeases {
    /// Registers a change before it is sent. Returns `None` if no lease covers what it affects.
    pub(crate) fn begin_change(&self, change: &C) -> Option<PendingChange<'_>> {
        let scope = ChangeScope::of_change(change);
        let is_covered =
            !scope.parts.is_empty() || scope.file.is_some() || scope.gone != RemovedDirectory::None;
        is_covered.then(|| self.register_change(scope))
    }

    /// Registers a transaction before it is sent.
    pub(crate) fn begin_transaction(&self, operation: &CdcOperation) -> PendingChange<'_> {
        let (removed, file) = match operation {
            CdcOperation::RemoveDirectory { entry, .. }
            | CdcOperation::Rename { target: entry, .. } => (Some(entry), None),
            CdcOperation::Link { file, .. } => (None, Some(*file)),
            CdcOperation::MakeDirectory { .. }
            | CdcOperation::UndeleteDirectory { .. }
            | CdcOperation::SetAside { .. } => (None, None),
        };
        let gone = removed.map_or(RemovedDirectory::None, |entry| {
            let state = self.lock();
            state
                .cache
                .directory_at(boot_time(), entry.dir, &entry.name)
        });
        self.register_change(ChangeScope {
            parts: operation.entries().map(part_of).collect(),
            file,
            source: None,
            gone,
        })
    }

    fn register_change(&self, mut scope: ChangeScope) -> PendingChange<'_> {
        let state = &mut *self.lock();
        let cache = &mut state.cache;
        let source = scope.source.as_ref();

        let moved = source.and_then(|it| cache.last_inode(it.dir, &it.name));
        scope.file = scope.file.or(moved.filter(|inode| !inode.is_directory()));
        let covered = scope.file.and_then(|file| cache.covered_file(file));
        let begun = cache.query_stamp();
        for (dir, names) in &scope.parts {
            cache.begin_change(*dir, names);
        }
        if let Some(file) = scope.file {
            cache.begin_file(file);
        }
        PendingChange {
            leases: self,
            client: state.client,
            scope,
            begun,
            covered,
            is_over: false,
        }
    }
}
