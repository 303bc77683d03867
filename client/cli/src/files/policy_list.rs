//! `policy list`: shows every policy that is set on a directory. It reads all directories.

use std::collections::BTreeMap;

use eggs_client::{Client, ClientError};
use eggs_proto::shard::{ShardQuery, ShardReply};
use eggs_proto::{InodeId, LIST_ENTRIES_MAX, Policy, SHARD_COUNT, ShardId};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde_json::json;

use crate::context::VerbContext;
use crate::failure::VerbFailure;
use crate::format::policy;
use crate::format::table::{ColumnAlign, lines};
use crate::output::{OutputFormat, VerbOutput};
use crate::progress::count_bar;

/// Shards that are read at the same time.
const SHARDS_PARALLEL: usize = 32;

type OwnPolicies = BTreeMap<InodeId, Vec<Policy>>;

pub(super) async fn run(context: &VerbContext) -> Result<(), VerbFailure> {
    let client = &context.client;
    let failed = |error| VerbFailure::remote("list", "the policies", &error);
    let bar = count_bar("shards", SHARD_COUNT as u64);
    let shards = stream::iter(ShardId::all()).map(|shard| of_shard(client, shard));
    let shards = shards.buffer_unordered(SHARDS_PARALLEL);
    let shards = shards.inspect(|_| bar.inc(1));
    let all: OwnPolicies = shards.try_concat().await.map_err(failed)?;
    drop(bar);
    let dirs: Vec<InodeId> = all.keys().copied().collect();
    let paths = client.directory_paths(&dirs).await.map_err(failed)?;
    let mut rows = Vec::new();
    for (dir, path) in &paths {
        for one in all.get(dir).into_iter().flatten() {
            let (kind, value) = policy::show(one);
            let path = String::from_utf8_lossy(path).replace(char::is_control, "?");
            rows.push(vec![path, kind.to_owned(), value]);
        }
    }
    rows.sort();
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => {
            let one = |row: &Vec<String>| json!({ "path": row[0], "kind": row[1], "text": row[2] });
            output.json(&rows.iter().map(one).collect())?;
        }
        OutputFormat::Text => output.lines(&lines(&[ColumnAlign::Left; 3], &rows))?,
    }
    output.finish()
}

async fn of_shard(client: &Client, shard: ShardId) -> Result<OwnPolicies, ClientError> {
    let (mut found, mut after) = (OwnPolicies::new(), None);
    loop {
        let limit = LIST_ENTRIES_MAX;
        let query = ShardQuery::VisitDirectories { after, limit };
        let ShardReply::Inodes { inodes, more } = client.shard_query(shard, query).await? else {
            let what = format!("shard {shard}");
            return Err(ClientError::Protocol { what });
        };
        after = inodes.last().copied();
        for dir in inodes {
            match client.directory(dir).await {
                Ok(info) if !info.policies.is_empty() => drop(found.insert(dir, info.policies)),
                Ok(_) => {}
                Err(error) if error.is_not_found() => {}
                Err(error) => return Err(error),
            }
        }
        if !more || after.is_none() {
            return Ok(found);
        }
    }
}
