//! `clock status|repair`: shows wrong clocks, and repairs the dates that they have left.

use std::collections::BTreeSet;
use std::ops::AddAssign;

use eggs_client::{Client, ClientError};
use eggs_cluster::{ClockSurvey, agreed_date};
use eggs_proto::audit::ShardRepair;
use eggs_proto::clock::{ClockSkew, FutureDates};
use eggs_proto::damage::DataNews;
use eggs_proto::shard::{JobProgress, ShardQuery, ShardReply, Usage};
use eggs_proto::{InodeId, LIST_ENTRIES_MAX, Name, NodeId, Refusal, ShardId, Time};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde_json::{Value, json};

use super::args::ClockVerb;
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::time::show_log_ms;
use crate::output::{OutputFormat, VerbOutput};
use crate::progress::count_bar;

/// Shards that are searched at the same time.
const SHARDS_IN_FLIGHT: usize = 16;
/// Inodes of one shard that are examined at the same time.
const INODES_IN_FLIGHT: usize = 16;

pub(crate) async fn run(context: &VerbContext, verb: ClockVerb) -> Result<ExitStatus, VerbFailure> {
    let survey = context.client.cluster().survey_clocks().await;
    let Some(date) = agreed_date(&survey.samples) else {
        let sentence = "cannot tell the date of the cluster: no majority of the registry answers; \
                        see `eggscli status`";
        return Err(VerbFailure::new(ExitStatus::Failed, sentence.to_owned()));
    };
    match verb {
        ClockVerb::Status => status(context, &survey, date),
        ClockVerb::Repair { apply, .. } => {
            let mode = if apply {
                RepairMode::Apply
            } else {
                RepairMode::Preview
            };
            repair(context, date, mode).await
        }
    }
}

fn print(context: &VerbContext, value: &Value, text: &[String]) -> Result<(), VerbFailure> {
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => output.json(value)?,
        OutputFormat::Text => output.lines(text)?,
    }
    output.finish()
}

fn status(
    context: &VerbContext,
    survey: &ClockSurvey,
    date: Time,
) -> Result<ExitStatus, VerbFailure> {
    let (map, own) = (context.client.map(), own_skew(date));
    let address = |node: &NodeId| {
        let address = map.node(*node).map(|info| info.address.clone());
        address.filter(|address| !address.is_empty())
    };
    let mut text = vec![format!("date of the cluster: {}", show_log_ms(date))];
    for (node, skew) in &survey.skewed {
        let place = address(node).map_or_else(String::new, |address| format!(" at {address}"));
        text.push(format!("{node}{place} is {skew}"));
    }
    text.push(if survey.skewed.is_empty() {
        "the clocks of all servers agree".to_owned()
    } else {
        "on the hosts of these processes, type: timedatectl set-ntp true".to_owned()
    });
    text.extend(own.map(|skew| {
        format!("the clock of this host is {skew}; if it is right, correct the registry's hosts")
    }));
    let wrong = survey.skewed.iter().map(|(node, skew)| {
        json!({"node": node.to_string(), "address": address(node), "ahead_ms": skew.ahead_ms})
    });
    let value = json!({
        "date_ms": date.0,
        "wrong": wrong.collect::<Value>(),
        "this_host_ahead_ms": own.map(|skew| skew.ahead_ms),
    });
    print(context, &value, &text)?;
    Ok(if survey.skewed.is_empty() {
        ExitStatus::Fine
    } else {
        ExitStatus::Degraded
    })
}

fn own_skew(date: Time) -> Option<ClockSkew> {
    ClockSkew::of(eggs_rpc::clock::wall(), date)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RepairMode {
    Preview,
    Apply,
}

/// How many things have dates in the future.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct FutureCounts {
    inodes: u64,
    names: u64,
}

impl AddAssign for FutureCounts {
    fn add_assign(&mut self, other: Self) {
        self.inodes += other.inodes;
        self.names += other.names;
    }
}

async fn repair(
    context: &VerbContext,
    date: Time,
    mode: RepairMode,
) -> Result<ExitStatus, VerbFailure> {
    // A cluster whose date is behind would take all recent dates for the future.
    if let Some(skew) = own_skew(date) {
        let sentence = format!(
            "cannot repair dates: the clock of this host is {skew}, compared with the cluster. \
             Correct all clocks first; see `eggscli clock status`"
        );
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    let (client, began) = (&context.client, std::time::Instant::now());
    let bar = count_bar("shards", ShardId::all().count() as u64);
    let mut shards = stream::iter(ShardId::all())
        .map(|shard| async move {
            let usage: Usage = client.shard_query(shard, ShardQuery::Usage).await?;
            let now = date.plus_ms(u64::try_from(began.elapsed().as_millis()).unwrap_or(0));
            let future = FutureDates {
                now,
                log_time: usage.log_time(),
            };
            DateRepair {
                client,
                future,
                mode,
            }
            .repair_shard(shard)
            .await
        })
        .buffer_unordered(SHARDS_IN_FLIGHT);
    let mut found = FutureCounts::default();
    while let Some(result) = shards.next().await {
        found += result.map_err(|error| VerbFailure::remote("repair", "dates", &error))?;
        bar.inc(1);
    }
    drop(bar);
    if mode == RepairMode::Apply || found == FutureCounts::default() {
        let reported = client.report_data(DataNews::DatesRepaired).await;
        reported.map_err(|error| VerbFailure::remote("report", "the repair", &error))?;
    }
    let FutureCounts { inodes, names } = found;
    let what = format!("{inodes} inodes and {names} names");
    let text = match mode {
        _ if found == FutureCounts::default() => "no dates are in the future".to_owned(),
        RepairMode::Preview => {
            format!("{what} have dates in the future; add --apply to move them to the present")
        }
        RepairMode::Apply => format!("moved the dates of {what} to the present"),
    };
    let value = json!({"inodes": inodes, "names": names, "applied": mode == RepairMode::Apply});
    print(context, &value, &[text])?;
    Ok(ExitStatus::Fine)
}

/// The search for the future dates of one shard.
#[derive(Clone, Copy)]
struct DateRepair<'a> {
    client: &'a Client,
    future: FutureDates,
    mode: RepairMode,
}

impl DateRepair<'_> {
    async fn repair_shard(self, shard: ShardId) -> Result<FutureCounts, ClientError> {
        let mut found = FutureCounts::default();
        if self.future.is_empty() {
            return Ok(found);
        }
        let visits: [fn(Option<InodeId>, u32) -> ShardQuery; 2] = [
            |after, limit| ShardQuery::VisitDirectories { after, limit },
            |after, limit| ShardQuery::VisitFiles { after, limit },
        ];
        for visit in visits {
            let mut after = None;
            loop {
                let page = self
                    .client
                    .shard_query(shard, visit(after, LIST_ENTRIES_MAX));
                let ShardReply::Inodes { inodes, more } = page.await? else {
                    let what = format!("shard {shard}");
                    return Err(ClientError::Protocol { what });
                };
                after = inodes.last().copied().filter(|_| more);
                let repairs = stream::iter(inodes).map(|inode| self.repair_inode(inode));
                let mut repairs = repairs.buffer_unordered(INODES_IN_FLIGHT);
                while let Some(counts) = repairs.try_next().await? {
                    found += counts;
                }
                if after.is_none() {
                    break;
                }
            }
        }
        Ok(found)
    }

    /// Repairs an inode and, if it is a directory, its names. Users may remove it meanwhile.
    async fn repair_inode(self, inode: InodeId) -> Result<FutureCounts, ClientError> {
        let mut found = FutureCounts::default();
        if let Some(all) = unless_gone(self.client.stat(inode).await)? {
            let times = [all.mtime, all.ctime, all.atime, all.created];
            if times.into_iter().any(|time| self.future.contains(time)) {
                found.inodes += 1;
                self.apply(ShardRepair::InodeDates { inode }).await?;
            }
        }
        if inode.is_directory() {
            let names = unless_gone(self.future_names(inode).await)?;
            for name in names.unwrap_or_default() {
                found.names += 1;
                let dir = inode;
                unless_gone(self.apply(ShardRepair::NameDates { dir, name }).await)?;
            }
        }
        Ok(found)
    }

    /// The current and old names in a directory that have a future date.
    async fn future_names(self, dir: InodeId) -> Result<BTreeSet<Name>, ClientError> {
        let mut names = BTreeSet::new();
        let mut after = None;
        loop {
            let page = self.client.snapshots(dir, after, LIST_ENTRIES_MAX).await?;
            after = page
                .snapshots
                .last()
                .map(|old| old.key.clone())
                .filter(|_| page.more);
            let future = page
                .snapshots
                .into_iter()
                .filter(|old| self.future.contains(old.removed));
            names.extend(future.map(|old| old.key.name));
            if after.is_none() {
                break;
            }
        }
        let mut after = None;
        // A removed directory has old versions only.
        while let Some(page) = unless_gone(self.client.list(dir, after, LIST_ENTRIES_MAX).await)? {
            after = page.cursor().filter(|_| page.more);
            let future = page
                .entries
                .into_iter()
                .filter(|entry| self.future.contains(entry.dentry.created));
            names.extend(future.map(|entry| entry.name));
            if after.is_none() {
                break;
            }
        }
        Ok(names)
    }

    async fn apply(self, repair: ShardRepair) -> Result<(), ClientError> {
        const UNFINISHED: ShardReply = ShardReply::Progress(JobProgress { finished: false });
        if self.mode == RepairMode::Apply {
            while self
                .client
                .shard_change(repair.shard(), repair.clone())
                .await?
                == UNFINISHED
            {}
        }
        Ok(())
    }
}

fn unless_gone<T>(result: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match result {
        Err(ClientError::Refused(Refusal::NotFound)) => Ok(None),
        result => result.map(Some),
    }
}
