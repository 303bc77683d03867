//! Names that clients wait for, on the leader.
//!
//! The mount of a client in a container learns of the last close of a file when the program has
//! already gone on. So it holds the name at each close. Queries of the name wait until the file is
//! published, or the hold ends.
//!
//! The mount of a client that stores files later holds a free name when it creates a file with
//! `O_EXCL`. That takes no commit.
//!
//! **Invariant:** a query waits only for holds that are older than itself, so it waits for
//! `NAME_HOLD_MS_MAX` at most.
//!
//! **Invariant:** while a client holds a name that was free, no other client wins it with a request
//! that needs a free name.
//!
//! Holds live in the memory of the leader. After a change of leaders, other clients may see the
//! file a moment after the program has ended, or take its name.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_host::not_read;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    AddName, CreateFile, CreateSymlink, HoldRequest, LockDentry, LockPurpose, Publish,
    PublishTarget, RenameDentry, Replace, ReserveName, ShardChange, ShardQuery, ShardReply,
    Touched,
};
use eggs_proto::{CallError, CallResult, InodeId, NAME_HOLD_MS_MAX, Name, Refusal, ShardId};
use eggs_raft::Group;
use eggs_shard::leases::Fate;
use parking_lot::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::service::{RequestContext, ShardService};

/// The largest number of holds. Beyond it, other clients do not wait.
const HOLDS_MAX: usize = 4096;

/// The held names of all shards of this server.
#[derive(Clone, Default)]
pub(super) struct HeldNames(Arc<Mutex<HoldTable>>);

#[derive(Default)]
struct HoldTable {
    held: BTreeMap<InodeId, Vec<HeldName>>,
    /// The clients with changes under way that need a free name.
    taking: BTreeMap<(InodeId, Name), Vec<u64>>,
}

struct HeldName {
    client: u64,
    name: Name,
    id: u64,
    /// Tells the waiting queries when it is dropped.
    ended: (CancellationToken, DropGuard),
}

/// A change that needs a free name is under way until this is dropped.
pub(super) struct TakenName {
    holds: HeldNames,
    client: u64,
    place: (InodeId, Name),
}

impl Drop for TakenName {
    fn drop(&mut self) {
        let mut table = self.holds.0.lock();
        if let Some(clients) = table.taking.get_mut(&self.place) {
            if let Some(at) = clients.iter().position(|client| *client == self.client) {
                clients.swap_remove(at);
            }
            if clients.is_empty() {
                table.taking.remove(&self.place);
            }
        }
    }
}

/// The name that has to be free for a change by which a client may win it.
fn needed_name(change: &ShardChange) -> Option<(InodeId, Name)> {
    let (dir, name) = match change {
        ShardChange::ReserveName(ReserveName { dir, name, .. })
        | ShardChange::Symlink(CreateSymlink { dir, name, .. })
        | ShardChange::CreateFile(CreateFile {
            dir,
            name,
            replace: Replace::Never,
            ..
        })
        | ShardChange::Publish(Publish {
            target:
                PublishTarget::Name {
                    dir,
                    name,
                    replace: Replace::Never,
                },
            ..
        })
        | ShardChange::AddName(AddName {
            dir,
            name,
            over: None,
            ..
        })
        | ShardChange::Rename(RenameDentry {
            dir,
            target: name,
            replace: Replace::Never,
            ..
        })
        | ShardChange::LockDentry(LockDentry {
            dir,
            name,
            purpose:
                LockPurpose::Target {
                    replace: Replace::Never,
                    ..
                },
            ..
        }) => (dir, name),
        _ => return None,
    };
    Some((*dir, name.clone()))
}

/// The file that a change is going to publish.
pub(super) fn publication(change: &ShardChange) -> Option<(InodeId, Name)> {
    let ShardChange::Publish(Publish { target, .. }) = change else {
        return None;
    };
    match target {
        PublishTarget::Name { dir, name, .. }
        | PublishTarget::Version { dir, name, .. }
        | PublishTarget::Content { dir, name, .. } => Some((*dir, name.clone())),
    }
}

impl HeldNames {
    /// Adds a hold. `None` if there are too many, or if another client was faster.
    fn add(&self, wanted: &HoldRequest) -> Option<CancellationToken> {
        let mut table = self.0.lock();
        let place = (wanted.dir, wanted.name.clone());
        let taking = table.taking.get(&place).into_iter().flatten();
        let held = table.held.get(&wanted.dir).into_iter().flatten();
        let held = held.filter(|held| held.name == wanted.name);
        let mut clients = held.map(|held| &held.client).chain(taking);
        let is_wanted = clients.any(|client| *client != wanted.client);
        if is_wanted || table.held.values().map(Vec::len).sum::<usize>() >= HOLDS_MAX {
            return None;
        }
        let ended = CancellationToken::new();
        table.held.entry(wanted.dir).or_default().push(HeldName {
            client: wanted.client,
            name: wanted.name.clone(),
            id: wanted.id,
            ended: (ended.clone(), ended.clone().drop_guard()),
        });
        Some(ended)
    }

    fn end(&self, dir: InodeId, is_over: impl Fn(&HeldName) -> bool) {
        let mut table = self.0.lock();
        if let Some(held) = table.held.get_mut(&dir) {
            held.retain(|held| !is_over(held));
            if held.is_empty() {
                table.held.remove(&dir);
            }
        }
    }

    /// Registers a change that needs a free name. Returns the holds of other clients that it has to
    /// wait for.
    fn take(&self, client: u64, place: (InodeId, Name)) -> (TakenName, Vec<CancellationToken>) {
        let mut table = self.0.lock();
        let held = table.held.get(&place.0).into_iter().flatten();
        let held = held.filter(|held| held.name == place.1 && held.client != client);
        let waits = held.map(|held| held.ended.0.clone()).collect();
        table.taking.entry(place.clone()).or_default().push(client);
        let taken = TakenName {
            holds: self.clone(),
            client,
            place,
        };
        (taken, waits)
    }

    /// Waits until no other client holds the name that a change needs. No client can hold it until
    /// the result is dropped.
    pub(super) async fn wait_to_take(
        &self,
        client: u64,
        change: &ShardChange,
        deadline: Instant,
    ) -> CallResult<Option<TakenName>> {
        let Some(place) = needed_name(change) else {
            return Ok(None);
        };
        let (taken, waits) = self.take(client, place);
        for hold in waits {
            let ended = tokio::time::timeout_at(deadline.into(), hold.cancelled()).await;
            ended.map_err(|_| CallError::Deadline)?;
        }
        Ok(Some(taken))
    }

    /// Ends the holds of a client that has published a file.
    pub(super) fn published(&self, client: u64, dir: InodeId, name: &Name) {
        self.end(dir, |held| held.client == client && held.name == *name);
    }

    /// The holds that the answer to a query depends on.
    fn before(&self, query: &ShardQuery) -> Vec<CancellationToken> {
        let table = self.0.lock();
        let table = &table.held;
        if table.is_empty() {
            return Vec::new();
        }
        let ended = |held: &HeldName| held.ended.0.clone();
        let in_directory = |dir| table.get(dir).into_iter().flatten();
        match query {
            ShardQuery::Lookup { dir, name } => {
                let held = in_directory(dir).filter(|held| held.name == *name);
                held.map(ended).collect()
            }
            ShardQuery::List { dir, .. } => in_directory(dir).map(ended).collect(),
            // The way may lead through any directory of the shard.
            ShardQuery::Walk { names, .. } => {
                let held = table.values().flatten();
                let held = held.filter(|held| names.contains(&held.name));
                held.map(ended).collect()
            }
            ShardQuery::Stat { .. }
            | ShardQuery::ReadLink { .. }
            | ShardQuery::Extents { .. }
            | ShardQuery::Directory { .. }
            | ShardQuery::DirectoryAtLevel { .. }
            | ShardQuery::Snapshots { .. }
            | ShardQuery::VisitTransients { .. }
            | ShardQuery::VisitDirectories { .. }
            | ShardQuery::VisitFiles { .. }
            | ShardQuery::VisitGarbage { .. }
            | ShardQuery::FilesOnService { .. }
            | ShardQuery::Usage
            | ShardQuery::GetXattr { .. }
            | ShardQuery::ListXattrs { .. }
            | ShardQuery::Audit { .. }
            | ShardQuery::Tree { .. }
            | ShardQuery::AuditTrees { .. } => Vec::new(),
        }
    }

    /// Waits until the files are published that a client asks for.
    pub(super) async fn wait(&self, caller: RequestContext, query: &ShardQuery) {
        if caller.origin == PeerRole::Server {
            return;
        }
        for hold in self.before(query) {
            let _ = tokio::time::timeout_at(caller.deadline.into(), hold.cancelled()).await;
        }
    }
}

impl ShardService {
    /// Makes clients wait for a name. Answers when no other client has a lease of the directory.
    ///
    /// Refuses with `Exists` if the name is not free. Other clients then wait for it as well,
    /// unless one of them was faster.
    pub(super) async fn hold_name(
        &self,
        group: &Group,
        shard: ShardId,
        caller: RequestContext,
        wanted: HoldRequest,
    ) -> CallResult<ShardReply> {
        if !group.is_leader() {
            let leader = group.leader();
            return Err(CallError::NotLeader { leader });
        }
        let HoldRequest {
            client, dir, id, ..
        } = wanted;
        let is_this = move |held: &HeldName| held.client == client && held.id == id;
        if wanted.ms == 0 {
            self.holds.end(dir, is_this);
            return Ok(ShardReply::Done);
        }
        let Some(ended) = self.holds.add(&wanted) else {
            return Err(CallError::Refused(Refusal::Exists));
        };
        let length = Duration::from_millis(wanted.ms.min(NAME_HOLD_MS_MAX).into());
        let leases = self.leases.clone();
        let begun = leases
            .of(shard)
            .begin(Instant::now(), client, Touched::One(dir));
        let (turn, leased) = begun;
        let holds = self.holds.clone();
        tokio::spawn(async move {
            let _ = tokio::time::timeout(length, ended.cancelled()).await;
            holds.end(dir, is_this);
            // The hold itself changes nothing.
            leases.of(shard).end(Instant::now(), turn, Fate::Dropped);
        });
        if let Some(leased) = leased {
            tokio::time::sleep_until(leased.min(caller.deadline).into()).await;
        }
        let ready = group.ready_to_read(caller.deadline).await;
        ready.map_err(not_read)?;
        let free = group.read_local(|store| eggs_shard::is_free(shard, store, dir, &wanted.name));
        if free.map_err(|fault| self.fault.report(&fault))? {
            Ok(ShardReply::Done)
        } else {
            Err(CallError::Refused(Refusal::Exists))
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, TransactionId};

    use super::*;

    fn hold(client: u64, name: &str, id: u64) -> HoldRequest {
        HoldRequest {
            client,
            dir: InodeId::ROOT,
            name: Name::new(name).unwrap(),
            id,
            ms: 1,
        }
    }

    #[test]
    fn queries_of_a_name_wait_for_all_clients_that_hold_it() {
        let holds = HeldNames::default();
        let lookup = |name: &str| ShardQuery::Lookup {
            dir: InodeId::ROOT,
            name: Name::new(name).unwrap(),
        };
        let list = ShardQuery::List {
            dir: InodeId::ROOT,
            after: None,
            limit: 1,
        };
        for (client, name, id) in [(1, "a", 1), (1, "a", 2), (2, "b", 1)] {
            holds.add(&hold(client, name, id)).unwrap();
        }
        let waits = holds.before(&list);
        assert_eq!((waits.len(), holds.before(&lookup("a")).len()), (3, 2));
        assert!(holds.before(&lookup("c")).is_empty());
        holds.published(1, InodeId::ROOT, &Name::new("a").unwrap());
        let left = waits.iter().filter(|wait| !wait.is_cancelled()).count();
        assert_eq!(left, 1, "the other client holds its name");
        holds.end(InodeId::ROOT, |held| held.client == 2 && held.id == 1);
        assert!(waits.iter().all(CancellationToken::is_cancelled));
        assert!(holds.0.lock().held.is_empty());
    }

    #[test]
    fn all_requests_that_can_win_a_name_wait_for_it() {
        let (dir, inode) = (InodeId::ROOT, InodeId::ROOT);
        let [old, new] = ["old", "new"].map(|text| Name::new(text).unwrap());
        let never = Replace::Never;
        let lock = |purpose| LockDentry {
            dir,
            name: new.clone(),
            purpose,
            transaction: TransactionId(1),
        };
        let rename = |replace| RenameDentry {
            dir,
            source: old.clone(),
            target: new.clone(),
            replace,
        };
        let link = |over| AddName {
            dir,
            source: old.clone(),
            name: new.clone(),
            file: inode,
            over,
        };
        let directory = LockPurpose::Target {
            replace: never,
            kind: InodeKind::Directory,
        };
        let source = LockPurpose::Source { expected: None };
        let wanted = Some((dir, new.clone()));
        for (change, needed) in [
            (lock(directory).into(), &wanted),
            (lock(source).into(), &None),
            (rename(never).into(), &wanted),
            (rename(Replace::Files).into(), &None),
            (link(None).into(), &wanted),
            (link(Some(inode)).into(), &None),
        ] {
            assert_eq!(needed_name(&change), *needed, "{change:?}");
        }
    }

    #[test]
    fn a_name_is_held_or_taken_by_one_client() {
        let holds = HeldNames::default();
        let place = || (InodeId::ROOT, Name::new("a").unwrap());
        assert!(holds.add(&hold(1, "a", 1)).is_some());
        assert!(holds.add(&hold(1, "a", 2)).is_some(), "it holds it longer");
        assert!(holds.add(&hold(2, "a", 1)).is_none());
        let (own, waits) = holds.take(1, place());
        assert!(waits.is_empty(), "a client takes what it holds");
        let (other, waits) = holds.take(2, place());
        assert_eq!(waits.len(), 2);
        holds.end(InodeId::ROOT, |_| true);
        assert!(waits.iter().all(CancellationToken::is_cancelled));
        assert!(holds.add(&hold(1, "a", 3)).is_none(), "the other takes it");
        drop(other);
        assert!(holds.add(&hold(1, "a", 4)).is_some());
        drop(own);
        assert!(holds.0.lock().taking.is_empty());
    }

    #[test]
    fn the_number_of_holds_is_limited() {
        let holds = HeldNames::default();
        let add = |id: usize| holds.add(&hold(1, "a", id as u64));
        assert!((0..HOLDS_MAX).all(|id| add(id).is_some()));
        assert!(add(HOLDS_MAX).is_none());
    }
}
