//! Finds wrong clocks, and resets the future timestamps that they have left.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt::{self, Display};

use eggs_client::{Client, ClientError, OptionalResult as _, RunMode};
use eggs_cluster::agreed_date;
use eggs_proto::clock::{ClockSkew, FutureDates};
use eggs_proto::damage::DataEvent;
use eggs_proto::fsck::ShardFix;
use eggs_proto::shard::{GetUsage, JobProgress, ShardReply, Usage, VisitDirectories, VisitFiles};
use eggs_proto::{InodeId, Name, ShardId, Time};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde::Serialize;

use crate::error::{AdminResult, ErrorContext as _, reject};
use crate::format::time::show_log_ms;
use crate::outcome::{ChangeReceipt, ReportVerdict};
use crate::requests::{SHARDS_IN_FLIGHT, list_inodes};
use crate::session::AdminSession;

/// Inodes of one shard that are examined at the same time.
const INODES_IN_FLIGHT: usize = 16;

/// The date of the cluster, and the clocks that differ from it.
#[derive(Debug, Serialize)]
pub struct ClockReport {
    date_ms: Time,
    wrong: Vec<WrongClock>,
    this_host_ahead_ms: Option<i64>,
}

#[derive(Debug, Serialize)]
struct WrongClock {
    node: String,
    address: Option<String>,
    #[serde(flatten)]
    skew: ClockSkew,
}

/// Compares the clocks of all servers, and of this host, with the date of the cluster.
///
/// # Errors
/// `Rejected` if no majority of the registry answers.
pub async fn check_clocks(client: &Client) -> AdminResult<ClockReport> {
    let (survey, map) = (client.cluster().survey_clocks().await, client.map());
    let Some(date) = agreed_date(&survey.samples) else {
        reject!("the date is unknown: no majority of the registry answers; see `eggscli status`");
    };
    let address_of = |node| map.node(node).map(|info| info.address.clone());
    let wrong = survey.skewed.into_iter().map(|(node, skew)| WrongClock {
        node: node.to_string(),
        address: address_of(node).filter(|address| !address.is_empty()),
        skew,
    });
    Ok(ClockReport {
        date_ms: date,
        wrong: wrong.collect(),
        this_host_ahead_ms: ClockSkew::between(eggs_rpc::clock::wall(), date)
            .map(|skew| skew.ahead_ms),
    })
}

impl ClockReport {
    /// Returns `Degraded` if a server has a wrong clock.
    pub const fn verdict(&self) -> ReportVerdict {
        ReportVerdict::Degraded.when(!self.wrong.is_empty())
    }
}

impl Display for ClockReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "date of the cluster: {}", show_log_ms(self.date_ms))?;
        for clock in &self.wrong {
            let location = String::from_iter(clock.address.iter().map(|it| format!(" at {it}")));
            writeln!(f, "{}{location} is {}", clock.node, clock.skew)?;
        }
        f.write_str(match self.wrong.len() {
            0 => "the clocks of all servers agree\n",
            _ => "on the hosts of these processes, type: timedatectl set-ntp true\n",
        })?;
        if let Some(ahead_ms) = self.this_host_ahead_ms {
            write!(f, "the clock of this host is {}; ", ClockSkew { ahead_ms })?;
            writeln!(f, "if it is right, correct the registry's hosts")?;
        }
        Ok(())
    }
}

/// Counts the timestamps in the future, or moves them to the present. Needs the cluster secret.
///
/// # Errors
/// `Rejected` if the clock of this host differs from the cluster's. A retry is safe.
pub async fn reset_future_dates(
    session: &AdminSession,
    mode: RunMode,
) -> AdminResult<ChangeReceipt> {
    let client = &session.client;
    let (clocks, begin) = (check_clocks(client).await?, std::time::Instant::now());
    // A cluster whose date is behind would take all recent dates for the future.
    if let Some(ahead_ms) = clocks.this_host_ahead_ms {
        reject!(
            "cannot fix dates: the clock of this host is {}, compared with the cluster. \
             Correct all clocks first; see `eggscli meta clock status`",
            ClockSkew { ahead_ms }
        );
    }
    let progress = session.count_items("shards", ShardId::all().count());
    let found = &FutureCounts::default();
    let shards = stream::iter(ShardId::all()).map(Ok);
    let searched = shards.try_for_each_concurrent(SHARDS_IN_FLIGHT, async |shard| {
        let usage: Usage = client.shard_query(shard, GetUsage).await?;
        let future = FutureDates {
            now: clocks.date_ms.plus_ms(begin.elapsed().as_millis() as u64),
            log_time: usage.log_time(),
        };
        let search = DateFix {
            client,
            future,
            mode,
            found,
        };
        let result = search.fix_shard(shard).await;
        result.map(|()| progress.advance(1))
    });
    searched.await.context("fix dates")?;
    let (inodes, names, applied) = (found.inodes.get(), found.names.get(), mode == RunMode::Do);
    if applied || inodes + names == 0 {
        let reported = client
            .maintenance()
            .report_data(DataEvent::DatesFixed)
            .await;
        reported.context("report the fix")?;
    }
    let what = format!("{inodes} inodes and {names} names");
    let receipt = ChangeReceipt::new(match inodes + names {
        0 => "no dates are in the future".to_owned(),
        _ if applied => format!("moved the dates of {what} to the present"),
        _ => format!("{what} have dates in the future; add --yes to move them to the present"),
    });
    let receipt = receipt
        .with_value("inodes", inodes)
        .with_value("names", names);
    Ok(receipt.with_value("applied", applied))
}

#[derive(Default)]
struct FutureCounts {
    inodes: Cell<u64>,
    names: Cell<u64>,
}

/// The search for the future dates of one shard.
#[derive(Clone, Copy)]
struct DateFix<'a> {
    client: &'a Client,
    future: FutureDates,
    mode: RunMode,
    found: &'a FutureCounts,
}

impl DateFix<'_> {
    async fn fix_shard(self, shard: ShardId) -> Result<(), ClientError> {
        if self.future.is_empty() {
            return Ok(());
        }
        let dirs = list_inodes(self.client, shard, |after, limit| VisitDirectories {
            after,
            limit,
        });
        let files = list_inodes(self.client, shard, |after, limit| VisitFiles {
            after,
            limit,
        });
        let fix = |inode| self.fix_inode(inode);
        dirs.try_for_each_concurrent(INODES_IN_FLIGHT, fix).await?;
        files.try_for_each_concurrent(INODES_IN_FLIGHT, fix).await
    }

    /// Fixes an inode and, if it is a directory, its names. Users may remove it meanwhile.
    async fn fix_inode(self, inode: InodeId) -> Result<(), ClientError> {
        if let Some(all) = self.client.stat(inode).await.if_found()? {
            let times = [all.mtime, all.ctime, all.atime, all.created];
            if times.into_iter().any(|time| self.future.contains(time)) {
                self.found.inodes.update(|count| count + 1);
                self.apply_fix(ShardFix::InodeDates { inode }).await?;
            }
        }
        if inode.is_directory() {
            let names = self.future_names(inode).await.if_found()?;
            for name in names.unwrap_or_default() {
                self.found.names.update(|count| count + 1);
                let reset = ShardFix::NameDates { dir: inode, name };
                self.apply_fix(reset).await.if_found()?;
            }
        }
        Ok(())
    }

    /// The current and old names in a directory that have a future date.
    async fn future_names(self, dir: InodeId) -> Result<BTreeSet<Name>, ClientError> {
        let mut names = BTreeSet::new();
        let mut versions = self.client.stream_old_versions(dir);
        while let Some(old) = versions.try_next().await? {
            names.extend(self.future.contains(old.removed).then_some(old.key.name));
        }
        let mut entries = self.client.stream_entries(dir);
        // A removed directory has old versions only.
        while let Some(entry) = entries.try_next().await.if_found()?.flatten() {
            if self.future.contains(entry.dentry.created) {
                names.insert(entry.name);
            }
        }
        Ok(names)
    }

    async fn apply_fix(self, fix: ShardFix) -> Result<(), ClientError> {
        const UNFINISHED: ShardReply = ShardReply::Progress(JobProgress { finished: false });
        if self.mode == RunMode::Do {
            let shard = fix.shard();
            while self.client.shard_change(shard, fix.clone()).await? == UNFINISHED {}
        }
        Ok(())
    }
}
