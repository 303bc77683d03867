//! The operations of the metadata benchmark, and the dataset that they need.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use anyhow::{Context, Result};
use eggs_admin::bench::operations::{
    create, lookup, make_directories, make_directory, name, rename, stat,
};
use eggs_client::Client;
use eggs_proto::{InodeId, LIST_ENTRIES_MAX};
use futures::future::try_join_all;

use crate::dataset::SpreadFiles;
use crate::outcome::{CountedUnit, RoundOutcome, UsageMeter};
use crate::round::{BenchRound, RoundClient};

/// Files in the directory for listings.
const LISTED: u64 = 40_000;

/// An operation that clients repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BenchOperation {
    /// Create files in many directories.
    CreateSpread,
    /// Create files in one directory.
    CreateInOne,
    /// Read attributes of directories.
    Stat,
    /// Look up file names.
    Lookup,
    /// Look up randomly chosen names of very many files. Few names repeat, so caches do not help.
    LookupDrawn,
    MakeDirectory,
    /// Rename files between two directories.
    Rename,
    /// List a directory with attributes.
    List,
}

/// Directories and files that the operations use.
pub struct BenchDataset {
    dirs: Vec<InodeId>,
    /// A name that exists in all `dirs`.
    known: eggs_proto::Name,
    parent: InodeId,
    listed: InodeId,
    /// Present in a cluster with very many files.
    pub spread_files: Option<SpreadFiles>,
    /// Number of rounds so far. Names of new files contain it.
    rounds: AtomicU64,
}

impl BenchOperation {
    pub fn name(self, directories: usize) -> String {
        match self {
            Self::CreateSpread => format!("create with 100 bytes in {directories} directories"),
            Self::CreateInOne => "create with 100 bytes in one directory".into(),
            Self::Stat => "stat".into(),
            Self::Lookup => "lookup".into(),
            Self::LookupDrawn => "lookup of any file".into(),
            Self::MakeDirectory => "mkdir in one directory".into(),
            Self::Rename => "rename across directories".into(),
            Self::List => format!("listing of {LISTED} entries with attributes"),
        }
    }

    pub const fn unit(self) -> CountedUnit {
        match self {
            Self::CreateSpread
            | Self::CreateInOne
            | Self::Stat
            | Self::Lookup
            | Self::LookupDrawn
            | Self::MakeDirectory
            | Self::Rename => CountedUnit::Operations,
            Self::List => CountedUnit::Entries,
        }
    }
}

impl BenchDataset {
    /// Makes the directories and files that `operations` need. All names begin with the prefix.
    pub async fn make(
        client: &Client,
        prefix: &str,
        directories: usize,
        operations: &[BenchOperation],
    ) -> Result<Self> {
        let known = name("known")?;
        let dirs = make_directories(
            client,
            InodeId::ROOT,
            &format!("{prefix}spread"),
            directories,
        )
        .await?;
        if operations.contains(&BenchOperation::Lookup) {
            try_join_all(dirs.iter().map(|dir| create(client, *dir, &known))).await?;
        }
        let (parent, listed) = (
            make_directories(client, InodeId::ROOT, &format!("{prefix}parent"), 1).await?[0],
            make_directories(client, InodeId::ROOT, &format!("{prefix}listed"), 1).await?[0],
        );
        if operations.contains(&BenchOperation::List) {
            make_listed(client, listed).await?;
        }
        Ok(Self {
            dirs,
            known,
            parent,
            listed,
            spread_files: None,
            rounds: AtomicU64::new(0),
        })
    }

    pub fn directories(&self) -> usize {
        self.dirs.len()
    }

    pub async fn run(&self, work: BenchOperation, round: BenchRound<'_>) -> Result<RoundOutcome> {
        let number = self.rounds.fetch_add(1, Ordering::Relaxed);
        let done = match work {
            BenchOperation::CreateSpread => self.create_spread(number, round).await,
            BenchOperation::CreateInOne => self.create_in_one(number, round).await,
            BenchOperation::Stat => self.stat(round).await,
            BenchOperation::Lookup => self.lookup(round).await,
            BenchOperation::LookupDrawn => self.lookup_drawn(number, round).await,
            BenchOperation::MakeDirectory => self.make_directory(number, round).await,
            BenchOperation::Rename => self.rename(number, round).await,
            BenchOperation::List => list(round, self.listed).await,
        };
        done.with_context(|| work.name(self.dirs.len()))
    }

    async fn create_spread(&self, number: u64, round: BenchRound<'_>) -> Result<RoundOutcome> {
        let make = |worker: RoundClient<'_>, n: u64| {
            let (client, index) = (worker.client.clone(), worker.index);
            let dir = self.dirs[(index + n as usize * 7) % self.dirs.len()];
            async move { create(&client, dir, &name(format!("s{number}-{index}-{n}"))?).await }
        };
        round.run(make).await
    }

    async fn create_in_one(&self, number: u64, round: BenchRound<'_>) -> Result<RoundOutcome> {
        let make = |worker: RoundClient<'_>, n: u64| {
            let (client, index, dir) = (worker.client.clone(), worker.index, self.dirs[0]);
            async move { create(&client, dir, &name(format!("o{number}-{index}-{n}"))?).await }
        };
        round.run(make).await
    }

    fn at(&self, worker: RoundClient<'_>, n: u64) -> InodeId {
        self.dirs[(worker.index + n as usize) % self.dirs.len()]
    }

    async fn stat(&self, round: BenchRound<'_>) -> Result<RoundOutcome> {
        let one = |worker: RoundClient<'_>, n| {
            let (client, dir) = (worker.client.clone(), self.at(worker, n));
            async move { stat(&client, dir).await }
        };
        round.run(one).await
    }

    async fn lookup(&self, round: BenchRound<'_>) -> Result<RoundOutcome> {
        let one = |worker: RoundClient<'_>, n| {
            let (client, dir) = (worker.client.clone(), self.at(worker, n));
            async move { lookup(&client, dir, &self.known).await }
        };
        round.run(one).await
    }

    async fn lookup_drawn(&self, number: u64, round: BenchRound<'_>) -> Result<RoundOutcome> {
        let spread_files = self
            .spread_files
            .as_ref()
            .context("the dataset has no spread files")?;
        let one = |worker: RoundClient<'_>, n: u64| {
            let (client, index) = (worker.client.clone(), worker.index as u64);
            async move {
                let (dir, name) = spread_files.draw(number << 48 | index << 32 | n)?;
                anyhow::Ok(lookup(&client, dir, &name).await?)
            }
        };
        round.run(one).await
    }

    async fn make_directory(&self, number: u64, round: BenchRound<'_>) -> Result<RoundOutcome> {
        let make = |worker: RoundClient<'_>, n: u64| {
            let (client, index) = (worker.client.clone(), worker.index);
            async move {
                let name = name(format!("{number}-{index}-{n}"))?;
                make_directory(&client, self.parent, &name).await.map(drop)
            }
        };
        round.run(make).await
    }

    /// Each client renames its own file back and forth.
    async fn rename(&self, number: u64, round: BenchRound<'_>) -> Result<RoundOutcome> {
        let moving = |index: usize| name(format!("moving{number}-{index}"));
        let dir = |index: usize| self.dirs[index % self.dirs.len()];
        for index in 0..round.clients {
            create(&round.machines[0], dir(index), &moving(index)?).await?;
        }
        let there = |worker: RoundClient<'_>, n: u64| {
            let (client, index) = (worker.client.clone(), worker.index);
            async move {
                let (from, to) = match n % 2 {
                    0 => (index, index + 1),
                    _ => (index + 1, index),
                };
                rename(&client, dir(from), dir(to), &moving(index)?).await
            }
        };
        round.run(there).await
    }
}

async fn make_listed(client: &Client, dir: InodeId) -> Result<()> {
    const AT_ONCE: u64 = 256;
    for first in (0..LISTED).step_by(AT_ONCE as usize) {
        let some = first..LISTED.min(first + AT_ONCE);
        let make =
            some.map(|n| async move { create(client, dir, &name(format!("listed-{n}"))?).await });
        try_join_all(make).await?;
    }
    Ok(())
}

pub async fn list(round: BenchRound<'_>, dir: InodeId) -> Result<RoundOutcome> {
    let meter = UsageMeter::begin(round.cluster)?;
    let (begin, requests, mut entries) = (Instant::now(), round.count_requests(), 0);
    while begin.elapsed() < round.bound {
        entries += count(&round.machines[0], dir).await?;
    }
    round.check_requests(requests, entries / u64::from(LIST_ENTRIES_MAX))?;
    meter.end(entries, Vec::new(), round.late_tables).await
}

/// Counts the entries of a directory, page by page.
async fn count(client: &Client, dir: InodeId) -> Result<u64> {
    let (mut after, mut entries) = (None, 0);
    loop {
        let page = client
            .list_with_attributes(dir, after, LIST_ENTRIES_MAX)
            .await;
        let page = page.context("list")?;
        entries += page.entries.len() as u64;
        if !page.more {
            return Ok(entries);
        }
        after = page.cursor();
    }
}
