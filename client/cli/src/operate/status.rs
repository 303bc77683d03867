//! `status`.

use eggs_admin::reports::status::{fetch_last_known_status, fetch_status};

use crate::access::connect_without_leader;
use crate::context::CommandSession;
use crate::output::VerbResult;

pub(super) async fn run(session: &CommandSession) -> VerbResult {
    let report = match session.connect().await {
        Ok(context) => fetch_status(&context.client).await?,
        // A single process of the registry may know why the connection has failed.
        Err(failure) => match connect_without_leader(&session.options) {
            Ok(cluster) => fetch_last_known_status(&cluster).await.ok_or(failure)?,
            Err(_) => return Err(failure),
        },
    };
    let format = session.options.format();
    format.print_with_status(&report, report.verdict().into())
}
