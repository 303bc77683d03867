//! Changes in audited directories (ADR 60).
//!
//! **Invariant:** the leader logs a change before it proposes it. So a crash of the leader hides no
//! change. A second line follows if the group refuses it.

use eggs_authorize::AuditLog;
use eggs_authorize::access::AccessWatch;
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::settings::AuditScope;
use eggs_proto::shard::{
    CommitContent, DraftEnding, DraftTerms, InodeOwner, PublishTarget, ShardChange as C,
    SnapshotUpdate,
};
use eggs_proto::{CallError, CallResult, InodeId, Name, RequestId, server_change, transient_write};
use eggs_rpc::Peer;
use serde_json::json;

/// A change that users can see.
pub(crate) struct AuditedChange {
    id: RequestId,
    verb: &'static str,
    /// The names that it changes, the old one first.
    names: Vec<EntryName>,
    /// The inode whose attributes or content it changes.
    pub(crate) inode: Option<InodeId>,
}

impl AuditedChange {
    /// Returns `None` for changes of transient files, and for the steps of servers.
    pub(crate) fn of_shard(id: RequestId, change: &C) -> Option<Self> {
        let new = |verb, names, inode| {
            Some(Self {
                id,
                verb,
                names,
                inode,
            })
        };
        let named = |verb, dir, names: &[&Name]| {
            let names = names.iter().copied().cloned();
            let entries = names.map(|name| EntryName { dir, name });
            new(verb, entries.collect(), None)
        };
        let of_inode = |verb, inode| new(verb, Vec::new(), Some(inode));
        // A draft may be published without any further request, at its deadline.
        let of_draft = |verb, it: &DraftTerms| new(verb, vec![it.place.clone()], it.replaces);
        match change {
            C::Commit(commit @ CommitContent { draft: None, .. }) => match commit.change.place() {
                None => of_inode("append", commit.file),
                Some(place) => new("write", vec![place.clone()], Some(commit.file)),
            },
            C::SaveDraft(draft) => of_draft("write", &draft.terms),
            C::RenewDraft(draft) => of_draft("renew", &draft.terms),
            C::EndDraft(draft) => match draft.ending {
                DraftEnding::Show => None,
                DraftEnding::SetAside => of_inode("setaside", draft.file),
            },
            C::Publish(publish) => match &publish.target {
                PublishTarget::Name { dir, name, .. }
                | PublishTarget::Version { dir, name, .. } => named("write", *dir, &[name]),
            },
            C::CreateFile(file) => named("write", file.dir, &[&file.name]),
            C::Delegation(batch) => {
                let changes = batch.changes.iter();
                let names =
                    changes.flat_map(|it| it.names().map(|(name, _)| (it.dir, name.clone())));
                let names = names.map(|(dir, name)| EntryName { dir, name });
                new("batch", names.collect(), None).filter(|it| !it.names.is_empty())
            }
            eggs_proto::local_transaction!() => Some(Self::of_cdc(id, change.to_transaction()?)),
            C::Symlink(link) => named("symlink", link.dir, &[&link.name]),
            C::Unlink(file) => named("unlink", file.dir, &[&file.name]),
            C::ExpireFile(expire) => named("expire", expire.0.dir, &[&expire.0.name]),
            C::HardLink(link) => named("link", link.dir, &[&link.source, &link.name]),
            C::Rename(file) => named("rename", file.dir, &[&file.source, &file.target]),
            C::Undelete(file) => named("undelete", file.dir, &[&file.name]),
            C::MarkDeleted(marker) => named("markdeleted", marker.dir, &[&marker.name]),
            C::DiscardVersion(version) => named("discard", version.dir, &[&version.name]),
            C::BeginCollect(version) => named("purge", version.dir, &[&version.key.name]),
            C::SetAttributes(change) => of_inode("setattr", change.inode),
            C::SetXattr(change) => of_inode("setxattr", change.inode),
            C::RemoveXattr(change) => of_inode("removexattr", change.inode),
            C::SetPolicy(change) => of_inode("setpolicy", change.dir),
            C::ClearPolicy(change) => of_inode("clearpolicy", change.dir),
            C::BeginSnapshot(snapshot) => named("snapshot", snapshot.tree, &[&snapshot.name]),
            C::ScheduleSnapshots(change) => of_inode("schedule", change.tree),
            C::ScheduleThinned(change) => of_inode("schedule", change.tree),
            C::UpdateSnapshot(change) => {
                of_inode("deletesnapshot", change.snapshot.tree).filter(|_| {
                    matches!(
                        change.update,
                        SnapshotUpdate::Delete | SnapshotUpdate::DeleteHeld
                    )
                })
            }
            transient_write!()
            | C::FreezeInodes(_)
            | C::FreezeAndClean(_)
            | C::RecordEntries(_)
            | C::StoreDigests(_)
            | server_change!()
            | C::ReserveName(_)
            | C::Delegate(_)
            | C::SetLocks(_)
            | C::CollectVersion(_)
            | C::Commit(CommitContent { draft: Some(_), .. }) => None,
        }
    }

    pub(crate) fn of_cdc(id: RequestId, operation: CdcOperation) -> Self {
        let (verb, names) = match operation {
            CdcOperation::MakeDirectory { entry, .. } => ("mkdir", vec![entry]),
            CdcOperation::RemoveDirectory { entry, .. } => ("rmdir", vec![entry]),
            CdcOperation::UndeleteDirectory { entry, .. } => ("undelete", vec![entry]),
            CdcOperation::Rename { source, target, .. } => ("rename", vec![source, target]),
            CdcOperation::Link { source, target, .. } => ("link", vec![source, target]),
            CdcOperation::SetAside { place, .. } => ("setaside", vec![place]),
        };
        Self {
            id,
            verb,
            names,
            inode: None,
        }
    }

    /// Runs the change, and logs it if one of its directories is audited. `holder` is what holds
    /// its inode. If that inode has names in unknown directories, the change is always logged.
    pub(crate) async fn run_logged<T>(
        self,
        access: &AccessWatch,
        peer: &Peer,
        holder: Option<InodeOwner>,
        answer: impl Future<Output = CallResult<T>>,
    ) -> CallResult<T> {
        let (holder, may_be_anywhere) = match holder {
            Some(InodeOwner::Directory(dir)) => (Some(dir), false),
            Some(InodeOwner::Unknown) => (None, true),
            Some(InodeOwner::Writer | InodeOwner::Nameless) | None => (None, false),
        };
        // The client chooses the name of new content. It says enough if its directory has the file.
        let is_named = self.names.iter().any(|entry| Some(entry.dir) == holder);
        let (holder, inode) = match is_named {
            true => (None, None),
            false => (holder, self.inode),
        };
        let dirs: Vec<_> = self
            .names
            .iter()
            .map(|entry| entry.dir)
            .chain(holder)
            .collect();
        let mut is_audited = dirs.is_empty() || may_be_anywhere;
        for dir in &dirs {
            is_audited = is_audited || access.is_audited(*dir, AuditScope::Changes).await;
        }
        if !is_audited {
            return answer.await;
        }
        let names = self.names.iter().map(|entry| escape_name(&entry.name));
        let mut line = json!({
            "event": "change",
            "id": format!("{:x}-{}", self.id.client, self.id.sequence),
            "change": self.verb,
            "directories": dirs,
            "names": names.collect::<Vec<_>>(),
            "inode": inode,
        });
        AuditLog::log_access(peer, line.clone());
        let answer = answer.await;
        if let Err(CallError::Refused(refusal)) = &answer {
            line["refusal"] = json!(refusal.to_string());
            AuditLog::log_access(peer, line);
        }
        answer
    }
}

/// A name as text. Different names stay different, and none can disturb a terminal.
pub(crate) fn escape_name(name: &Name) -> String {
    let chunks = name.as_bytes().utf8_chunks();
    chunks.fold(String::new(), |text, chunk| {
        let (valid, invalid) = (chunk.valid().escape_debug(), chunk.invalid().escape_ascii());
        format!("{text}{valid}{invalid}")
    })
}
