//! The paths of the worst damaged files.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use eggs_client::{FileName, NameKind};
use eggs_proto::InodeId;
use serde::Serialize;

use crate::answer::ApiError;
use crate::session::DashboardSession;
use crate::{Console, paths};

/// Most names of one file that are shown.
const NAMES_MAX: usize = 4;

/// One name of a damaged file.
#[derive(Serialize)]
pub(crate) struct DamagedName {
    /// Percent-encoded; `null` if no path from the root leads to the file.
    path: Option<String>,
    /// For people.
    shown: String,
    name_kind: &'static str,
}

/// `GET damaged`: the files that the registry has as examples, unreadable ones first.
pub(crate) async fn list(
    _session: DashboardSession,
    State(console): State<Arc<Console>>,
) -> Result<Json<Vec<DamagedName>>, ApiError> {
    let (client, _permit) = console.client().await?;
    let files: Vec<InodeId> = client.data_status().await?.examples;
    let names = client.file_names(&files).await?;
    let names = files.iter().filter_map(|file| names.get(file));
    let shown = names.flat_map(|names| names.iter().take(NAMES_MAX));
    Ok(Json(shown.map(describe).collect()))
}

fn describe(name: &FileName) -> DamagedName {
    let is_absolute = name.path.starts_with(b"/");
    DamagedName {
        path: is_absolute.then(|| paths::encode_path(&name.path)),
        shown: paths::show(&name.path),
        name_kind: match name.kind {
            NameKind::Current => "current",
            NameKind::Draft => "draft",
            NameKind::Old(_) => "old",
        },
    }
}
