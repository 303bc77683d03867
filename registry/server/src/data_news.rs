//! Takes news about the data from collectors and shards.

use std::time::Instant;

use eggs_host::not_read;
use eggs_proto::RequestId;
use eggs_proto::damage::DataNews;
use eggs_proto::registry::RegistryReply;
use eggs_registry_state::{RegistryCommand, RegistryOutcome, is_news};

use crate::queries::unreadable;
use crate::replica::Replica;

/// Proposes the news, unless the state has it. So a healthy cluster adds nothing to the log.
pub(crate) async fn note(
    replica: &Replica,
    id: RequestId,
    news: DataNews,
    deadline: Instant,
) -> RegistryOutcome {
    let differs = replica.group.read(|store| is_news(store, &news), deadline);
    let differs = differs.await.map_err(not_read)?;
    if !differs.map_err(|fault| unreadable(&fault))? {
        return Ok(RegistryReply::Done);
    }
    let command = RegistryCommand::NoteData(news);
    replica.propose(&command, Some(id), deadline).await
}
