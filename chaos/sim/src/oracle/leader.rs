//! What the leader of a shard promises: recalls, leases, quotas and rights.

use eggs_authorize::QuotaVerdict;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    ChangeRequest, CommitContent, GetTreeTotals, HashRange, Lease, LeasedName, LeasedNames,
    ListDirectory, LookupName, ShardChange as C, ShardQuery, ShardReply, ShardRequest, StatInode,
};
use eggs_proto::{AccessRight, ClientIdentity, InodeId, Quota, RECALL_MS};

use crate::process::ArrivedRequest;
use crate::world::World;

impl World {
    /// A query is answered. It must not miss a file that was closed before it arrived, unless the
    /// owner had the time to be silent.
    pub(crate) fn watch_recalled(&mut self, arrived: &ArrivedRequest, query: &ShardQuery) {
        let missed = self.oracle.drafts.iter().find(|(_, draft)| {
            let place = &draft.terms.place;
            let is_met = match (query, draft.terms.replaces) {
                (ShardQuery::Lookup(LookupName { dir, name }), None) => {
                    (*dir, name) == (place.dir, &place.name)
                }
                (ShardQuery::List(ListDirectory { dir, .. }), None) => *dir == place.dir,
                (ShardQuery::Stat(StatInode { inode }), Some(file)) => *inode == file,
                (_, _) => false,
            };
            is_met
                && draft.closed_us.is_some_and(|closed| closed < arrived.at_us)
                && self.now_us < draft.saved_us + RECALL_MS * 1000
        });
        if let (Some((&draft, _)), PeerRole::Client) = (missed, arrived.origin) {
            self.violate(|| format!("{query:?} has missed the closed draft {draft}"));
        }
    }

    /// A client answers from the names, files and `.snapshots` of a lease that still lasts.
    pub(crate) fn watch_leased(
        &mut self,
        dir: InodeId,
        ranges: &[(HashRange, Vec<LeasedName>)],
        catalog: Option<ShardReply>,
    ) {
        self.coverage.hit("a lease was used");
        for (hashes, names) in ranges {
            let known = self.oracle.names.directories.get(&dir);
            let entries = known.into_iter().flat_map(|known| &known.entries);
            let entries = entries.filter(|((_, name), _)| hashes.contains(name.hash_in(dir)));
            let current = entries.map(|((_, name), inode)| (name, *inode));
            if !current.eq(names.iter().map(|leased| (&leased.name, leased.inode))) {
                self.violate(|| format!("{dir} differs in {hashes:?} from a lease of {names:?}"));
            }
        }
        if let Some(told) = catalog {
            let inode = dir.to_catalog();
            let current = self.peek(dir.shard(), &ShardQuery::Stat(StatInode { inode }));
            if current.as_ref() != Ok(&told) {
                self.violate(|| format!("{told:?} has become {current:?} during a lease"));
            }
        }
        let names = ranges.iter().flat_map(|(_, names)| names);
        for told in names.filter_map(|leased| leased.file.as_ref()) {
            let inode = told.attributes.inode;
            let current = self.peek(inode.shard(), &ShardQuery::Stat(StatInode { inode }));
            if current != Ok(ShardReply::Attributes(told.attributes)) {
                self.violate(|| format!("{told:?} has become {current:?} during a lease"));
            }
        }
    }

    /// A client answers from a path lease that still lasts.
    pub(crate) fn watch_path_lease(&mut self, lease: &Lease) {
        self.coverage.hit("a path lease was used");
        let dir = lease.attributes.inode;
        let current = self.peek(dir.shard(), &ShardQuery::Stat(StatInode { inode: dir }));
        if current != Ok(ShardReply::Attributes(lease.attributes)) {
            self.violate(|| format!("{lease:?} has become {current:?} during a path lease"));
        }
        let LeasedNames::Subdirectories(names) = &lease.names else {
            return;
        };
        for LeasedName { name, inode, .. } in names {
            let known = self.oracle.names.directories.get(&dir);
            let mut entries = known.into_iter().flat_map(|known| &known.entries);
            if !entries.any(|((_, other), at)| (other, at) == (name, inode)) {
                self.violate(|| format!("{name} has left {dir} during a path lease"));
            }
        }
    }

    /// A restricted client may send a request. A change must stay below a root for writing.
    pub(crate) fn watch_permitted(&mut self, identity: &ClientIdentity, request: &ShardRequest) {
        let ShardRequest::Change { change, .. } = request else {
            return;
        };
        let dirs = match (change, change.footprint().touched()) {
            (C::EndDraft(_), _) => return, // the cookie is enough
            // A root has its name above itself.
            (C::Commit(CommitContent { file, .. }), _) if file.is_directory() => vec![*file],
            (C::Commit(CommitContent { file, .. }), _) => {
                let places = self.oracle.names.places(*file).iter();
                places.map(|place| place.dir).collect()
            }
            (C::RemoveSubdirectory(remove), _) => vec![remove.entry.dir],
            (_, touched) => touched.named().to_vec(),
        };
        // The shard refuses changes of snapshots, and the model has no parents for them.
        if dirs.iter().all(|dir| dir.is_read_only()) || !self.oracle.is_quiet() {
            return;
        }
        self.coverage.hit("a restricted client made a change");
        let is_root = |at| identity.has_right(at, AccessRight::Write);
        if !dirs.iter().any(|dir| self.is_below(*dir, is_root)) {
            self.violate(|| format!("a restricted client may send {change:?}"));
        }
    }

    /// The quotas have judged a change of a directory. A full one refuses each new symlink below
    /// it, and no change elsewhere.
    pub(crate) fn watch_quotas(
        &mut self,
        quotas: &[Quota],
        change: &C,
        dir: InodeId,
        verdict: QuotaVerdict,
    ) {
        if !self.oracle.is_quiet() || self.oracle.names.attached(dir).is_none() {
            return;
        }
        let is_full = quotas.iter().any(|quota| {
            let used = self.peek(
                quota.dir.shard(),
                &ShardQuery::Tree(GetTreeTotals { dir: quota.dir }),
            );
            let Ok(ShardReply::Tree(used)) = used else {
                return false;
            };
            let files = used.current.files + used.current.directories;
            quota.limits.files_max.is_some_and(|limit| files >= limit)
                && self.is_below(dir, |at| at == quota.dir)
        });
        let is_right = match verdict {
            QuotaVerdict::Exceeds => is_full,
            QuotaVerdict::Fits => !is_full || !matches!(change, C::Symlink(_)),
        };
        if !is_right {
            self.violate(|| format!("the quotas say {verdict:?} to {change:?}"));
        }
    }

    fn is_below(&self, mut at: InodeId, is_root: impl Fn(InodeId) -> bool) -> bool {
        // Removed directories may form a loop.
        for _ in 0..self.oracle.names.directories.len() {
            match self.oracle.names.directories.get(&at) {
                _ if is_root(at) => return true,
                Some(known) if known.parent != at => at = known.parent,
                Some(_) | None => break,
            }
        }
        false
    }
}
