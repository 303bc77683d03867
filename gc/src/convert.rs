//! Stores old files as the policies of their directories say, when an operator asks (ADR 75).
//!
//! The registry keeps the requests. For each one, a collector counts the outdated bytes in its
//! parts, converts them, and counts again. A part is finished when a count finds nothing in it. So
//! a file that was changed, repaired or moved during the walk gets another turn.
//!
//! **Invariant:** a round may stop anywhere. The extents themselves say what is left, and the saved
//! position only shortens the search.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::time::{Duration, Instant};

use eggs_client::maintenance::{ConversionWalk, OutdatedExtent, OutdatedFile};
use eggs_client::{Client, ClientError};
use eggs_cluster::ClusterClient;
use eggs_proto::conversion::{ConversionPart, ConversionRequest, ConversionScope};
use eggs_proto::registry::GetSettings;
use eggs_proto::settings::{ClusterSettings, SettingChange};
use eggs_proto::{BlockId, InodeId, Refusal, Time};
use eggs_rpc::next_tick;
use futures::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, watch};

use crate::Args;
use crate::control::WorkControl;
use crate::planning::{blocks_of, conversion_backoff, conversion_obstacle, conversion_parts};
use crate::position_file::PositionFile;
use crate::repairer::RemoteRepairCluster;
use crate::shard_reader::is_outdated;
use crate::worker::run_worker;

/// Time between two questions for the requests.
const ASK_EVERY: Duration = Duration::from_secs(2);
/// A client may use old policies for so long. An operator often changes them just before a request.
const POLICY_DELAY: Duration = Duration::from_secs(2);
/// Time between two saves of the position.
const SAVE_EVERY: Duration = Duration::from_secs(10);
/// Extents of one file that are converted at the same time.
const EXTENTS_PARALLEL: usize = 4;
/// Most content in conversion at the same time, in MiB. Each extent counts as at least
/// [`EXTENT_MIB_MIN`], and a larger one runs alone.
const CONTENT_MIB_MAX: u32 = 80;
const EXTENT_MIB_MIN: u32 = 5;

type ConversionRequests = BTreeMap<ConversionScope, ConversionRequest>;
type ConversionParts = BTreeSet<ConversionPart>;

/// How far the conversion of a request has come.
#[derive(Serialize, Deserialize)]
struct ConversionPosition {
    request: (ConversionScope, Time),
    /// Outdated bytes in the rest of the walk.
    left: u64,
    walk: ConversionWalk,
}

/// Works on all requests, one after the other. A cancelled request stops at once.
pub(crate) async fn convert_loop(
    client: &Client,
    registry: &ClusterClient,
    args: &Args,
    work: &WorkControl,
) {
    let (sender, mut requests) = watch::channel(ConversionRequests::new());
    let serve = async {
        let (file, mut stuck_rounds) = (PositionFile::new(&args.dir, "convert"), 0u32);
        loop {
            let mut all = Vec::from_iter(requests.borrow_and_update().clone());
            let saved: Option<ConversionPosition> = file.load();
            let begun = saved.map(|saved| saved.request.0);
            all.sort_by_key(|(scope, request)| (Some(*scope) != begun, request.requested));
            let (mut stuck, mut watcher) = (0, requests.clone());
            for (scope, request) in &all {
                work.stuck.set(stuck);
                let round = ConversionRound::new(client, args, work, *scope, request);
                let has_ended = |all: &ConversionRequests| {
                    all.get(scope).map(|now| now.requested) != Some(request.requested)
                };
                tokio::select! {
                    biased;
                    _ = watcher.wait_for(has_ended) => {}
                    left = Box::pin(round.run(&file)) => stuck += left,
                }
                work.left.set(0);
            }
            work.stuck.set(stuck);
            let rest = conversion_backoff(stuck_rounds);
            stuck_rounds = if stuck > 0 {
                stuck_rounds.saturating_add(1)
            } else {
                0
            };
            let _rested_or_asked = tokio::time::timeout(rest, requests.changed()).await;
        }
    };
    tokio::join!(poll_requests(client, registry, &sender), serve);
}

/// `registry` sends the heartbeats of this process, whose answers announce new settings.
async fn poll_requests(
    client: &Client,
    registry: &ClusterClient,
    requests: &watch::Sender<ConversionRequests>,
) {
    run_worker("fetch conversions", async || {
        let asked = tokio::time::Instant::now();
        let settings = client.call_registry(GetSettings).await;
        if let Ok(ClusterSettings { conversions, .. }) = &settings {
            let is_new = |(scope, request): (&ConversionScope, &ConversionRequest)| {
                requests.borrow().get(scope).map(|old| old.requested) != Some(request.requested)
            };
            if conversions.iter().any(is_new) {
                tokio::time::sleep(POLICY_DELAY).await;
            }
            if *requests.borrow() != *conversions {
                requests.send_replace(conversions.clone());
            }
        }
        let is_idle = settings.is_ok() && requests.borrow().is_empty();
        (settings.err(), async move {
            next_tick(ASK_EVERY).await;
            if is_idle {
                registry.wait_for_repeat(asked).await;
            }
        })
    })
    .await;
}

/// One attempt to finish this collector's parts of a request.
struct ConversionRound<'a> {
    client: &'a Client,
    repairer: RemoteRepairCluster<'a>,
    work: &'a WorkControl,
    scope: ConversionScope,
    request: &'a ConversionRequest,
    parts: ConversionParts,
    /// Parts with a file that could not be examined or converted.
    failed: RefCell<ConversionParts>,
    first_failure: RefCell<Option<String>>,
    converted_bytes: Cell<u64>,
    /// One permit for each MiB of content.
    memory: Semaphore,
    /// The first blocks of the extents in conversion. Copies that share one would repeat the work.
    busy: RefCell<BTreeSet<Option<BlockId>>>,
}

impl<'a> ConversionRound<'a> {
    fn new(
        client: &'a Client,
        args: &Args,
        work: &'a WorkControl,
        scope: ConversionScope,
        request: &'a ConversionRequest,
    ) -> Self {
        Self {
            client,
            repairer: RemoteRepairCluster::new(client, args.node(), work),
            work,
            scope,
            request,
            parts: conversion_parts(&client.map(), args.node(), request),
            failed: RefCell::default(),
            first_failure: RefCell::default(),
            converted_bytes: Cell::new(0),
            memory: Semaphore::new(CONTENT_MIB_MAX as usize),
            busy: RefCell::default(),
        }
    }

    /// Returns how many bytes remain outdated; at least 1 if any part is not finished.
    async fn run(&self, file: &PositionFile) -> u64 {
        if self.parts.is_empty() {
            return 0;
        }
        let request = (self.scope, self.request.requested);
        let saved: Option<ConversionPosition> = file.load();
        let saved = saved.filter(|saved| saved.request == request);
        let is_resumed = saved.is_some();
        let position = match saved {
            Some(saved) => Some(saved),
            None => (!self.count_outdated(|_| true).await.is_empty()).then(|| ConversionPosition {
                request,
                left: self.work.left.get(),
                walk: ConversionWalk::new(self.scope),
            }),
        };
        let mut open = ConversionParts::new();
        if let Some(position) = position {
            self.convert_files(position, file).await;
            // Two directories may want different schemes for one file, and would take turns for
            // ever. After a whole walk without a failure, such a file has had its turn.
            open = self
                .count_outdated(|file| is_resumed || file.attributes.links == 1)
                .await;
        }
        open.extend(self.failed.take());
        let is_reported = self.report_finished(&open).await;
        self.work
            .left
            .get()
            .max((!open.is_empty() || !is_reported).into())
    }

    /// Counts the outdated bytes as work that is left. Returns the parts in which a file counts.
    async fn count_outdated(&self, counts: impl Fn(&OutdatedFile) -> bool) -> ConversionParts {
        let (left, open) = (&self.work.left, RefCell::new(ConversionParts::new()));
        let mut walk = ConversionWalk::new(self.scope);
        left.set(0);
        let count = async |file: OutdatedFile| {
            if counts(&file) {
                let bytes = file.extents.iter().map(|outdated| outdated.extent.size);
                left.set(bytes.fold(left.get(), u64::saturating_add));
                open.borrow_mut()
                    .insert(ConversionPart::of_file(file.attributes.inode));
            }
        };
        while self.visit_batch(&mut walk, &count).await {}
        open.take()
    }

    async fn convert_files(&self, mut position: ConversionPosition, file: &PositionFile) {
        self.work.left.set(position.left);
        let convert = async |file: OutdatedFile| {
            stream::iter(&file.extents)
                .for_each_concurrent(EXTENTS_PARALLEL, |extent| {
                    self.convert_extent(&file, extent)
                })
                .await;
        };
        let mut saved = Instant::now();
        file.save(Some(&position));
        while self.visit_batch(&mut position.walk, &convert).await {
            if saved.elapsed() > SAVE_EVERY {
                (position.left, saved) = (self.work.left.get(), Instant::now());
                file.save(Some(&position));
            }
        }
        file.save(None::<ConversionPosition>);
    }

    /// Visits the next files of a walk. Returns false at its end.
    async fn visit_batch(
        &self,
        walk: &mut ConversionWalk,
        visit: &impl AsyncFn(OutdatedFile),
    ) -> bool {
        match walk.next_batch(self.client).await {
            None => return false,
            Some(Ok(mut batch)) => {
                batch.retain(|file| self.parts.contains(&ConversionPart::of_file(file)));
                for (file, error) in batch.visit_outdated(self.client, visit).await {
                    self.record_failure(file, error);
                }
            }
            Some(Err(error)) => {
                self.failed.borrow_mut().extend(&self.parts);
                self.record_failure(self.scope.dir, error);
            }
        }
        true
    }

    async fn convert_extent(&self, owner: &OutdatedFile, outdated: &OutdatedExtent) {
        let (file, extent) = (owner.attributes.inode, &outdated.extent);
        let mib = u32::try_from(extent.size >> 20).unwrap_or(u32::MAX);
        let _memory = self
            .memory
            .acquire_many(mib.clamp(EXTENT_MIB_MIN, CONTENT_MIB_MAX))
            .await;
        self.work.yield_to_urgent().await;
        if let Some(obstacle) = conversion_obstacle(&self.client.map(), outdated) {
            return self.record_failure(file, obstacle);
        }
        let first = blocks_of(extent).first().map(|block| block.block);
        if !self.busy.borrow_mut().insert(first) {
            return self.postpone_extent(file, extent.size);
        }
        match self.convert_within_limit(owner, outdated).await {
            Ok(()) => self.work.record_progress(extent.size),
            Err(ClientError::Refused(Refusal::Changed | Refusal::NotFound)) => {
                self.postpone_extent(file, extent.size);
            }
            Err(_) if is_outdated(&self.repairer, file, extent).await => {
                self.postpone_extent(file, extent.size);
            }
            Err(error) => self.record_failure(file, error),
        }
        self.busy.borrow_mut().remove(&first);
    }

    async fn convert_within_limit(
        &self,
        owner: &OutdatedFile,
        outdated: &OutdatedExtent,
    ) -> Result<(), ClientError> {
        let (dir, file) = (owner.dir, owner.attributes.inode);
        // The extent may have followed a file that shares it.
        if is_outdated(&self.repairer, file, &outdated.extent).await {
            return Err(Refusal::Changed.into());
        }
        let size = outdated.extent.size;
        let traffic = 2 * size + outdated.layout().physical_bytes(); // read, written, read back
        self.work.limit.take(traffic).await;
        self.client
            .maintenance()
            .convert_extent(eggs_client::FileInDirectory { dir, file }, outdated)
            .await?;
        self.work.count_bytes(traffic);
        self.converted_bytes.update(|bytes| bytes + size);
        Ok(())
    }

    /// Leaves an extent to the next round, which finds out whether it is still outdated.
    fn postpone_extent(&self, file: InodeId, size: u64) {
        self.failed
            .borrow_mut()
            .insert(ConversionPart::of_file(file));
        self.work.record_progress(size);
    }

    fn record_failure(&self, file: InodeId, failure: impl Display) {
        self.failed
            .borrow_mut()
            .insert(ConversionPart::of_file(file));
        let mut first = self.first_failure.borrow_mut();
        first.get_or_insert_with(|| format!("{file}: {failure}"));
    }

    /// Tells the registry which parts are finished. Returns false if it has not heard that.
    async fn report_finished(&self, open: &ConversionParts) -> bool {
        let (path, bytes) = (&self.request.path, self.converted_bytes.get());
        if bytes > 0 {
            tracing::info!(path, bytes, "converted files");
        }
        if let Some(failure) = self.first_failure.take() {
            tracing::warn!(path, failure, "cannot convert some files; retrying");
        }
        let parts = &self.parts - open;
        if parts.is_empty() {
            return true;
        }
        let change = SettingChange::Converted {
            scope: self.scope,
            requested: self.request.requested,
            parts,
        };
        let reported = self.client.change_setting(change).await;
        reported
            .inspect_err(|error| tracing::debug!(%error, "finished parts were not reported"))
            .is_ok()
    }
}
