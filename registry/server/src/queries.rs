//! Read-only requests.

use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_host::not_read;
use eggs_machine::{Fault, StoreRead};
use eggs_proto::registry::RegistryReply;
use eggs_proto::settings::{ClusterSettings, RateLimits};
use eggs_proto::{
    BlockServiceId, CallError, InvalidArgument, NAMED_ENTRIES_MAX, PAGE_DISKS_MAX, Refusal, Time,
};
use eggs_registry_state::{
    RegistryOutcome, client_identities, fill_epoch, health, map_version, observed_time,
    service_keys, upgrade_status,
};

use crate::remedies::ProcessManager;
use crate::replica::Replica;
use crate::view_cache::SharedView;

/// A heartbeat waits at most this long for a quorum to confirm the leader.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(100);

/// The answer to a heartbeat. It confirms nothing while the leader is not sure that it leads.
pub(crate) async fn confirm(replica: &Replica, deadline: Instant) -> RegistryReply {
    let deadline = deadline.min(Instant::now() + CONFIRM_TIMEOUT);
    let heard = linearizable(replica, deadline, |store| {
        let (epoch, _) = map_version(store)?;
        let fill_epoch = fill_epoch(store)?;
        let date = eggs_rpc::clock::agreed_date();
        Ok(
            date.map_or(RegistryReply::Done, |date| RegistryReply::Heard {
                epoch,
                fill_epoch,
                date,
            }),
        )
    });
    heard.await.unwrap_or(RegistryReply::Done)
}

/// The keys of some block services.
pub(crate) async fn keys(
    replica: &Replica,
    services: Vec<BlockServiceId>,
    deadline: Instant,
) -> RegistryOutcome {
    if services.len() > NAMED_ENTRIES_MAX {
        return Err(Refusal::Invalid(InvalidArgument::List).into());
    }
    linearizable(replica, deadline, |store| {
        Ok(RegistryReply::Keys(service_keys(store, services)?))
    })
    .await
}

/// All client identities.
pub(crate) async fn identities(replica: &Replica, deadline: Instant) -> RegistryOutcome {
    linearizable(replica, deadline, |store| {
        Ok(RegistryReply::Identities(client_identities(store)?))
    })
    .await
}

/// The certificates in use, and the revocations.
pub(crate) async fn certificates(replica: &Replica, deadline: Instant) -> RegistryOutcome {
    linearizable(replica, deadline, |store| {
        eggs_registry_state::certificates(store).map(RegistryReply::Certificates)
    })
    .await
}

/// The health findings.
pub(crate) async fn cluster_health(replica: &Arc<Replica>, deadline: Instant) -> RegistryOutcome {
    let ready = replica.group.ready_to_read(deadline).await;
    ready.map_err(not_read)?;
    let report = replica.answer_from_view(|SharedView { view, .. }| {
        let mut health = health(view);
        ProcessManager::of_environment().adapt(&mut health.findings, &view.map);
        RegistryReply::Health(health)
    });
    report.await
}

/// The numbers of damaged files, and the time of the last scrub.
pub(crate) async fn data(replica: &Replica, deadline: Instant) -> RegistryOutcome {
    linearizable(replica, deadline, |store| {
        eggs_registry_state::data_status(store).map(RegistryReply::Data)
    })
    .await
}

/// Latencies, errors and reasons of a page of disks.
pub(crate) async fn disks(
    replica: &Arc<Replica>,
    after: Option<BlockServiceId>,
    deadline: Instant,
) -> RegistryOutcome {
    let ready = replica.group.ready_to_read(deadline).await;
    ready.map_err(not_read)?;
    let page = replica.answer_from_view(move |SharedView { view, .. }| {
        RegistryReply::Disks(view.disks_after(after).take(PAGE_DISKS_MAX).collect())
    });
    page.await
}

/// The level of the cluster, and the versions of its processes.
pub(crate) async fn upgrade(replica: &Replica, deadline: Instant) -> RegistryOutcome {
    linearizable(replica, deadline, |store| {
        Ok(RegistryReply::Upgrade(upgrade_status(store)?))
    })
    .await
}

/// The processes that a recovery has left out and that are not replaced yet.
pub(crate) async fn lost_processes(replica: &Replica, deadline: Instant) -> RegistryOutcome {
    linearizable(replica, deadline, |store| {
        eggs_registry_state::lost_processes(store).map(RegistryReply::LostProcesses)
    })
    .await
}

/// All settings.
pub(crate) async fn settings(replica: &Replica, deadline: Instant) -> RegistryOutcome {
    with_settings(replica, deadline, |settings, _| {
        RegistryReply::Settings(settings.clone())
    })
    .await
}

/// The state of all background work.
pub(crate) async fn work(replica: &Replica, deadline: Instant) -> RegistryOutcome {
    with_settings(replica, deadline, |settings, time| {
        RegistryReply::Work(replica.work.status(settings, time, Instant::now()))
    })
    .await
}

/// The share of a client in the limits of its identity.
pub(crate) async fn rate_share(
    replica: &Replica,
    identity: &str,
    demand: (u64, RateLimits),
    deadline: Instant,
) -> RegistryOutcome {
    with_settings(replica, deadline, |settings, _| {
        let limits = (identity, settings.limits_of(identity));
        RegistryReply::RateShare(replica.shares.share(limits, demand, Instant::now()))
    })
    .await
}

/// Answers from the settings and the observed time, on the leader.
async fn with_settings(
    replica: &Replica,
    deadline: Instant,
    answer: impl FnOnce(&ClusterSettings, Time) -> RegistryReply,
) -> RegistryOutcome {
    linearizable(replica, deadline, |store| {
        let (epoch, _) = map_version(store)?;
        let mut cached = replica.settings.lock().clone();
        if cached.0 != epoch {
            cached = (epoch, eggs_registry_state::settings(store)?.into());
            *replica.settings.lock() = cached.clone();
        }
        Ok(answer(&cached.1, observed_time(store)?))
    })
    .await
}

pub(crate) async fn linearizable(
    replica: &Replica,
    deadline: Instant,
    read: impl FnOnce(&dyn StoreRead) -> Result<RegistryReply, Fault>,
) -> RegistryOutcome {
    match replica.group.read(read, deadline).await {
        Ok(Ok(reply)) => Ok(reply),
        Ok(Err(fault)) => Err(unreadable(&fault)),
        Err(error) => Err(not_read(error)),
    }
}

/// This replica cannot read its state.
pub(crate) fn unreadable(fault: &Fault) -> CallError {
    tracing::error!(%fault, "the registry's state cannot be read");
    CallError::Unavailable("the state of this replica cannot be read".into())
}
