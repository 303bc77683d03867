//! The paths of the worst damaged files.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use eggs_client::{FileName, NameKind};
use eggs_proto::InodeId;
use eggs_proto::damage::ExtentRisk;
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
    /// Of the worst extent.
    scheme: String,
    /// The failure domains that this extent can still lose; `null` if it is unreadable.
    survives_losses: Option<u8>,
}

/// `GET damaged`: the files that the registry has as examples, unreadable ones first.
pub(crate) async fn list(
    _session: DashboardSession,
    State(console): State<Arc<Console>>,
) -> Result<Json<Vec<DamagedName>>, ApiError> {
    let (client, _permit) = console.client().await?;
    let files: Vec<InodeId> = client.data_status().await?.examples;
    let names = client.file_names(&files).await?;
    let (facts, mut shown) = (client.disk_facts().await?, Vec::new());
    for (file, names) in names {
        if let Some(found) = client.examine_file(file, &facts).await? {
            let names = names.iter().take(NAMES_MAX);
            shown.extend(names.map(|name| describe(name, &found.risk)));
        }
    }
    shown.sort_by_key(|name| name.survives_losses);
    Ok(Json(shown))
}

fn describe(name: &FileName, risk: &ExtentRisk) -> DamagedName {
    let is_absolute = name.path.starts_with(b"/");
    DamagedName {
        path: is_absolute.then(|| paths::encode_path(&name.path)),
        shown: paths::show(&name.path),
        scheme: risk.scheme.to_string(),
        survives_losses: risk.spare,
        name_kind: match name.kind {
            NameKind::Current => "current",
            NameKind::Draft => "draft",
            NameKind::Old(_) => "old",
        },
    }
}
