//! `transient-files`: lists files that are being written and drafts, on all shards.

use eggs_client::{Client, ClientError};
use eggs_proto::shard::{ShardQuery, ShardReply, TransientInfo};
use eggs_proto::{LIST_ENTRIES_MAX, ShardId, Time};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde_json::{Value, json};

use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::size::show_size;
use crate::format::table::{ColumnAlign, lines};
use crate::format::time::show_span;
use crate::output::{OutputFormat, VerbOutput};

/// Shards queried in parallel.
const SHARDS_IN_FLIGHT: usize = 32;

/// A transient file, with the time of its shard.
type FoundTransient = (TransientInfo, Time);

pub(crate) async fn run(context: &VerbContext) -> Result<ExitStatus, VerbFailure> {
    let shards = stream::iter(ShardId::all().map(|shard| of_shard(&context.client, shard)));
    let found: Result<Vec<Vec<FoundTransient>>, ClientError> =
        shards.buffered(SHARDS_IN_FLIGHT).try_collect().await;
    let found = found.map_err(|error| VerbFailure::remote("list", "transient files", &error))?;
    let all: Vec<FoundTransient> = found.into_iter().flatten().collect();
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => output.json(&all.iter().map(as_json).collect())?,
        OutputFormat::Text if all.is_empty() => output.line("no transient files")?,
        OutputFormat::Text => output.lines(&as_lines(&all))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

async fn of_shard(client: &Client, shard: ShardId) -> Result<Vec<FoundTransient>, ClientError> {
    let mut all: Vec<FoundTransient> = Vec::new();
    loop {
        let after = all.last().map(|(last, _)| (last.deadline, last.file));
        let limit = LIST_ENTRIES_MAX;
        let reply = client
            .shard_query(shard, ShardQuery::VisitTransients { after, limit })
            .await?;
        let ShardReply::Transients {
            transients,
            more,
            now,
        } = reply
        else {
            let what = format!("shard {shard}");
            return Err(ClientError::Protocol { what });
        };
        let nothing_new = transients.is_empty();
        all.extend(transients.into_iter().map(|info| (info, now)));
        if nothing_new || !more {
            return Ok(all);
        }
    }
}

fn left(info: &TransientInfo, now: Time) -> String {
    match info.deadline.ms_since(now) {
        0 => "expired".to_owned(),
        ms => show_span(ms),
    }
}

/// A draft is durable. At its deadline it gets its name or becomes an old version.
fn state(info: &TransientInfo) -> &'static str {
    match info.draft {
        Some(_) => "draft",
        None => "transient",
    }
}

/// The name that the file is meant to get.
fn name(info: &TransientInfo) -> String {
    match &info.draft {
        Some(place) => place.name.to_string(),
        None => info.note.clone(),
    }
}

fn as_lines(all: &[FoundTransient]) -> Vec<String> {
    let heading = ["INODE", "SHARD", "SIZE", "TIME LEFT", "STATE", "NAME"]
        .map(String::from)
        .to_vec();
    let row = |(info, now): &FoundTransient| {
        vec![
            info.file.to_string(),
            info.file.shard().to_string(),
            show_size(info.size),
            left(info, *now),
            state(info).to_owned(),
            name(info)
                .chars()
                .map(|c| if c.is_control() { '?' } else { c })
                .collect(),
        ]
    };
    let rows: Vec<Vec<String>> = std::iter::once(heading)
        .chain(all.iter().map(row))
        .collect();
    let right = ColumnAlign::Right;
    lines(
        &[
            ColumnAlign::Left,
            ColumnAlign::Left,
            right,
            right,
            ColumnAlign::Left,
            ColumnAlign::Left,
        ],
        &rows,
    )
}

fn as_json((info, now): &FoundTransient) -> Value {
    json!({
        "inode": info.file.to_string(),
        "shard": info.file.shard().0,
        "size": info.size,
        "ms_left": info.deadline.ms_since(*now),
        "state": state(info),
        "note": name(info),
        "directory": info.draft.as_ref().map(|place| place.dir.to_string()),
    })
}
