//! The verb `eggscli transient-files`.

use eggs_admin::format::show_printable;
use eggs_admin::format::size::show_size;
use eggs_admin::format::table::TextTable;
use eggs_admin::format::time::show_span;
use eggs_admin::reports::rows::{ReportRow, TableReport};
use eggs_admin::{ErrorContext as _, list_transient_files};
use eggs_client::{Client, ClientError};
use eggs_proto::ShardId;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::Serialize;

use crate::context::VerbContext;
use crate::output::VerbResult;

/// Most shards that are queried concurrently.
const SHARDS_IN_FLIGHT: usize = 32;

#[derive(Serialize)]
struct TransientRow {
    inode: String,
    shard: ShardId,
    size: u64,
    ms_left: u64,
    /// A draft is durable. At its deadline it is published or becomes an old version.
    state: &'static str,
    /// The name under which the file is to be published.
    note: String,
    directory: Option<String>,
}

pub(super) async fn run(context: &VerbContext) -> VerbResult {
    let shards = stream::iter(ShardId::all()).map(|shard| scan_shard(&context.client, shard));
    let rows = shards.buffered(SHARDS_IN_FLIGHT).try_concat().await;
    let report = TableReport(rows.context("list transient files")?);
    context.format.print(&report)
}

async fn scan_shard(client: &Client, shard: ShardId) -> Result<Vec<TransientRow>, ClientError> {
    let files = list_transient_files(client, shard).await?.into_iter();
    let rows = files.map(|(info, ms_left)| TransientRow {
        inode: info.file.to_string(),
        shard,
        size: info.size,
        ms_left,
        state: info.draft.as_ref().map_or("transient", |_| "draft"),
        directory: info.draft.as_ref().map(|place| place.dir.to_string()),
        note: info.draft.map_or(info.note, |place| place.name.to_string()),
    });
    Ok(rows.collect())
}

impl ReportRow for TransientRow {
    const TITLES: &str = "INODE|SHARD|>SIZE|>TIME LEFT|STATE|NAME";
    const IF_EMPTY: &str = "no transient files";

    fn add_to(&self, table: &mut TextTable) {
        let (size, name) = (show_size(self.size), show_printable(&self.note));
        let left = match self.ms_left {
            0 => "expired".to_owned(),
            ms => show_span(ms),
        };
        table.add_row(&[&self.inode, &self.shard, &size, &left, &self.state, &name]);
    }
}
