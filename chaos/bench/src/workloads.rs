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

use crate::outcome::{CountedUnit, RoundOutcome, UsageMeter};
use crate::round::BenchRound;

/// Directories that the work is spread over.
const DIRECTORIES: usize = 64;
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
    /// Number of rounds so far. Names of new files contain it.
    rounds: AtomicU64,
}

impl BenchOperation {
    pub fn name(self) -> String {
        match self {
            Self::CreateSpread => format!("create with 100 bytes in {DIRECTORIES} directories"),
            Self::CreateInOne => "create with 100 bytes in one directory".into(),
            Self::Stat => "stat".into(),
            Self::Lookup => "lookup".into(),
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
            | Self::MakeDirectory
            | Self::Rename => CountedUnit::Operations,
            Self::List => CountedUnit::Entries,
        }
    }
}

impl BenchDataset {
    pub async fn make(client: &Client) -> Result<Self> {
        let known = name("known")?;
        let dirs = make_directories(client, InodeId::ROOT, "spread", DIRECTORIES).await?;
        try_join_all(dirs.iter().map(|dir| create(client, *dir, &known))).await?;
        let parent = make_directories(client, InodeId::ROOT, "parent", 1).await?[0];
        let listed = make_directories(client, InodeId::ROOT, "listed", 1).await?[0];
        make_listed(client, listed).await?;
        Ok(Self {
            dirs,
            known,
            parent,
            listed,
            rounds: AtomicU64::new(0),
        })
    }

    pub async fn run(&self, work: BenchOperation, round: BenchRound<'_>) -> Result<RoundOutcome> {
        let number = self.rounds.fetch_add(1, Ordering::Relaxed);
        let done = match work {
            BenchOperation::CreateSpread => self.create_spread(number, round).await,
            BenchOperation::CreateInOne => self.create_in_one(number, round).await,
            BenchOperation::Stat => self.stat(round).await,
            BenchOperation::Lookup => self.lookup(round).await,
            BenchOperation::MakeDirectory => self.make_directory(number, round).await,
            BenchOperation::Rename => self.rename(number, round).await,
            BenchOperation::List => list(round, self.listed).await,
        };
        done.with_context(|| work.name())
    }

    async fn create_spread(&self, number: u64, round: BenchRound<'_>) -> Result<RoundOutcome> {
        let make = |index: usize, n: u64| async move {
            let dir = self.dir(index + n as usize * 7);
            create(round.client, dir, &name(format!("s{number}-{index}-{n}"))?).await
        };
        round.run(make).await
    }

    async fn create_in_one(&self, number: u64, round: BenchRound<'_>) -> Result<RoundOutcome> {
        let make = |index: usize, n: u64| async move {
            let name = name(format!("o{number}-{index}-{n}"))?;
            create(round.client, self.dirs[0], &name).await
        };
        round.run(make).await
    }

    fn dir(&self, index: usize) -> InodeId {
        self.dirs[index % self.dirs.len()]
    }

    async fn stat(&self, round: BenchRound<'_>) -> Result<RoundOutcome> {
        let one = |index: usize, n: u64| stat(round.client, self.dir(index + n as usize));
        round.run(one).await
    }

    async fn lookup(&self, round: BenchRound<'_>) -> Result<RoundOutcome> {
        let one =
            |index: usize, n: u64| lookup(round.client, self.dir(index + n as usize), &self.known);
        round.run(one).await
    }

    async fn make_directory(&self, number: u64, round: BenchRound<'_>) -> Result<RoundOutcome> {
        let make = |index: usize, n: u64| async move {
            let name = name(format!("{number}-{index}-{n}"))?;
            make_directory(round.client, self.parent, &name)
                .await
                .map(drop)
        };
        round.run(make).await
    }

    /// Each client renames its own file back and forth.
    async fn rename(&self, number: u64, round: BenchRound<'_>) -> Result<RoundOutcome> {
        let moving = |index: usize| name(format!("moving{number}-{index}"));
        for index in 0..round.clients {
            create(round.client, self.dir(index), &moving(index)?).await?;
        }
        let there = |index: usize, n: u64| async move {
            let (from, to) = match n % 2 {
                0 => (index, index + 1),
                _ => (index + 1, index),
            };
            rename(round.client, self.dir(from), self.dir(to), &moving(index)?).await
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

async fn list(round: BenchRound<'_>, dir: InodeId) -> Result<RoundOutcome> {
    let meter = UsageMeter::begin(round.cluster)?;
    let (begin, requests, mut entries) = (Instant::now(), round.client.request_count(), 0);
    while begin.elapsed() < round.bound {
        entries += count(round.client, dir).await?;
    }
    round.check_requests(requests, entries / u64::from(LIST_ENTRIES_MAX))?;
    meter.end(entries, Vec::new())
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
