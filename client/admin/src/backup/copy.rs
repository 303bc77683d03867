//! Copies the pieces of all groups that the backup lacks (ADR 130).
//!
//! A pin ends with its server. The copy then takes a new cut, and keeps each piece that has not
//! changed since the last one. So it ends at any size, if it is faster than the writers.
//!
//! **Invariant:** all pieces of the result have the rows of one cut.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use eggs_client::{Client, ConsistentCut};
use eggs_proto::image::{PieceId, StateKey, for_each_row};
use eggs_proto::meta::{MetaReply, MetaRequest, PinnedGroup};
use eggs_proto::{GroupId, NodeId, ProcessRole, TRACKED_CHANGES};
use futures::future::join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::cut::{GROUPS_AT_ONCE, fetch_piece};
use super::image::{GroupImage, StoredPiece, show_key};
use super::known::{KnownGroups, KnownPiece};
use super::store::BackupStore;
use crate::error::{AdminResult, reject};
use crate::session::AdminSession;

/// The copy saves what it knows this often, so that it can continue after its own restart.
const SAVE_EVERY: Duration = Duration::from_secs(30);
/// A server that does not set its mark within this time has all its rows compared the next time.
const MARK_TIMEOUT: Duration = Duration::from_secs(3);
/// Each run reads this many bytes of the old pieces, in turn, and stores damaged ones again.
const CHECKED_BYTES: u64 = 256 << 20;
/// It reads more if that is needed to check all pieces in so many runs: a week of hourly ones.
const CHECK_RUNS_MAX: u64 = 168;

/// The state of a backup across its cuts.
pub(super) struct BackupCopy<'a> {
    client: &'a Client,
    store: &'a BackupStore,
    known: RefCell<KnownGroups>,
    /// The mark for the next cut, and the servers that have set it.
    mark: RefCell<(u64, BTreeSet<NodeId>)>,
    /// This run checks the pieces whose names leave this remainder by that divisor.
    checked: (u64, u64),
    saved: Cell<Instant>,
    /// When the last piece has arrived, or else the first cut was taken.
    pub(super) advanced: Cell<Option<Instant>>,
    pub(super) fetched_pieces: Cell<usize>,
    pub(super) stored_pieces: Cell<usize>,
    pub(super) stored_bytes: Cell<u64>,
}

impl<'a> BackupCopy<'a> {
    /// Prepares the image with this number.
    pub(super) fn new(client: &'a Client, store: &'a BackupStore, number: u64) -> Self {
        let known = store.read_known();
        let pieces = known.values().flat_map(|group| group.pieces.values());
        let bytes: u64 = pieces.map(|piece| piece.bytes).sum();
        let runs = bytes.div_ceil(CHECKED_BYTES).clamp(1, CHECK_RUNS_MAX);
        Self {
            client,
            store,
            known: RefCell::new(known),
            mark: RefCell::new((draw_mark(client), BTreeSet::new())),
            checked: (number % runs, runs),
            saved: Cell::new(Instant::now()),
            advanced: Cell::new(None),
            fetched_pieces: Cell::new(0),
            stored_pieces: Cell::new(0),
            stored_bytes: Cell::new(0),
        }
    }

    /// Asks all servers to note their changes. Call it before each cut.
    pub(super) async fn set_marks(&self) {
        let (map, client) = (self.client.map(), self.client.with_timeout(MARK_TIMEOUT));
        if !map.level.permits(&TRACKED_CHANGES) {
            return;
        }
        let request = MetaRequest::TrackChanges {
            mark: self.mark.borrow().0,
        };
        let roles = [ProcessRole::Registry, ProcessRole::Shard, ProcessRole::Cdc];
        let servers = map
            .nodes
            .iter()
            .map(|info| info.node)
            .filter(|it| roles.contains(&it.role()));
        // Without an answer, the request may yet arrive after the pin.
        let marked = join_all(servers.map(async |node| {
            let answer = client.call_meta(node, &request).await;
            matches!(answer, Ok(Ok(MetaReply::Done))).then_some(node)
        }));
        let marked = marked.await.into_iter().flatten().collect();
        self.mark.borrow_mut().1 = marked;
    }

    /// Returns the images of all groups, without the digests of their tables.
    pub(super) async fn copy_groups(
        &self,
        session: &AdminSession,
        cut: &ConsistentCut,
    ) -> AdminResult<Vec<GroupImage>> {
        let (mark, marked) = self.mark.replace((draw_mark(self.client), BTreeSet::new()));
        self.advanced.update(|last| last.or(Some(Instant::now())));
        let follow = async |(node, pinned): &(NodeId, PinnedGroup)| {
            let mark = marked.contains(node).then_some(mark);
            self.outdate_pieces(pinned.group, *node, mark).await;
        };
        stream::iter(cut.groups.values())
            .for_each_concurrent(GROUPS_AT_ONCE, follow)
            .await;
        let progress = session.count_items("groups copied", cut.groups.len());
        let copies = stream::iter(cut.groups.values()).map(|(_, it)| self.copy_group(cut, *it));
        let copies = copies
            .buffer_unordered(GROUPS_AT_ONCE)
            .inspect_ok(|_| progress.advance(1));
        let mut images: Vec<GroupImage> = copies.try_collect().await?;
        images.sort_by_key(|image| image.group);
        Ok(images)
    }

    /// Finds out which pieces of a group still have the rows that `node` has pinned. Only the
    /// server that had the last pin can tell: another one may have had other rows at its mark.
    async fn outdate_pieces(&self, group: GroupId, node: NodeId, mark: Option<u64>) {
        let old = self.known.borrow().get(&group).and_then(|known| known.mark);
        let mut changed = None;
        if let Some((_, mark)) = old.filter(|(server, _)| *server == node)
            && let request = (MetaRequest::ChangesSince { mark, group })
            && let Ok(Ok(MetaReply::Changed(rows))) = self.client.call_meta(node, &request).await
        {
            changed = rows;
        }
        let mut known = self.known.borrow_mut();
        known
            .entry(group)
            .or_default()
            .move_to(mark.map(|mark| (node, mark)), changed.as_ref());
    }

    async fn copy_group(
        &self,
        cut: &ConsistentCut,
        pinned: PinnedGroup,
    ) -> AdminResult<GroupImage> {
        let (group, mut after) = (pinned.group, None);
        let (mut pieces, mut whole) = (Vec::new(), BTreeMap::new());
        while let Some(piece) = self.copy_piece(cut, group, &after).await? {
            pieces.push(StoredPiece {
                id: piece.id.to_string(),
                bytes: piece.bytes,
                until: Some(show_key(&piece.until)),
            });
            whole.insert(after.replace(piece.until.clone()), piece);
        }
        self.known.borrow_mut().entry(group).or_default().pieces = whole;
        Ok(GroupImage {
            group: group.0,
            term: pinned.term,
            index: pinned.index,
            tables: Vec::new(),
            pieces,
        })
    }

    /// Returns the piece that follows a row, once it is stored; `None` at the end of the group.
    async fn copy_piece(
        &self,
        cut: &ConsistentCut,
        group: GroupId,
        after: &Option<StateKey>,
    ) -> AdminResult<Option<KnownPiece>> {
        let old = self
            .known
            .borrow()
            .get(&group)
            .and_then(|it| it.pieces.get(after).cloned());
        let old = old.filter(|piece| self.is_stored(piece));
        if old.as_ref().is_some_and(|piece| piece.is_current) {
            tokio::task::consume_budget().await; // other tasks renew the pins
            return Ok(old);
        }
        let known = old.as_ref().map(|piece| piece.id);
        let sent = fetch_piece(self.client, cut, group, after.clone(), known).await?;
        let Some(until) = sent.next else {
            return Ok(None);
        };
        let bytes = match (sent.bytes, old) {
            (Some(bytes), _) if PieceId::of_bytes(&bytes) == sent.id => {
                self.store_piece(group, sent.id, &bytes)?;
                bytes.len() as u64
            }
            (None, Some(old)) if old.id == sent.id => old.bytes,
            (Some(_) | None, _) => reject!("a piece of {group} does not match its hash; try again"),
        };
        let piece = KnownPiece {
            id: sent.id,
            bytes,
            until,
            is_current: true,
        };
        self.known
            .borrow_mut()
            .entry(group)
            .or_default()
            .pieces
            .insert(after.clone(), piece.clone());
        self.fetched_pieces.update(|count| count + 1);
        self.advanced.set(Some(Instant::now()));
        if self.saved.get().elapsed() >= SAVE_EVERY {
            self.save_known()?;
        }
        Ok(Some(piece))
    }

    fn is_stored(&self, piece: &KnownPiece) -> bool {
        let (remainder, runs) = self.checked;
        let [a, b, ..] = piece.id.0;
        match u64::from(u16::from_le_bytes([a, b])) % runs == remainder {
            true => self.store.read_piece(piece.id).is_ok(),
            false => self.store.piece_bytes(piece.id) == Some(piece.bytes),
        }
    }

    fn store_piece(&self, group: GroupId, id: PieceId, bytes: &[u8]) -> AdminResult<()> {
        if !for_each_row(bytes, |_, _, _| {}) {
            reject!("cannot decode the rows in a piece of {group}");
        } else if self.store.read_piece(id).is_err() {
            self.store.write_piece(id, bytes)?;
            self.stored_pieces.update(|count| count + 1);
            self.stored_bytes.update(|sum| sum + bytes.len() as u64);
        }
        Ok(())
    }

    pub(super) fn save_known(&self) -> AdminResult<()> {
        self.store.write_known(&self.known.borrow())?;
        self.saved.set(Instant::now());
        Ok(())
    }
}

/// Returns a number that no other backup uses.
fn draw_mark(client: &Client) -> u64 {
    let id = client.next_request_id();
    id.client.wrapping_add(id.sequence)
}
