//! Periodic reports of servers. A report that repeats the stored state costs no log entry.

use std::collections::BTreeSet;
use std::time::Instant;

use eggs_machine::LogClock;
use eggs_proto::ProcessRole::{Gc, Registry, Shard};
use eggs_proto::activity::{LABEL_BYTES_MAX, LoadSources, to_label};
use eggs_proto::clock::ClockSample;
use eggs_proto::credential::CertificateSubject;
use eggs_proto::damage::{DataEvent, RefusedWrite};
use eggs_proto::registry::{
    ClockReading, GetClock, GetLoadSources, GetStorePosition, ListScheduledJobs, ListWork,
    ReplaceSchemes, ReportClock, ReportMembers, ReportReplicas, ReportScheduledJob, ReportSchemes,
    ReportSpace, ReportWork, SCHEMES_MAX, ScheduledJobKind, SpaceLevel,
};
use eggs_proto::replicas::TROUBLES_MAX;
use eggs_proto::snapshot::SNAPSHOT_HOLDS_MAX;
use eggs_proto::trouble::{REPORTED_TROUBLES_MAX, ReportTroubles, Trouble, Witness};
use eggs_proto::{CallError, CallResult, InvalidArgument, Refusal};
use eggs_registry_state::{
    ClusterActivity, GROUPS_MAX, RegistryCommand, is_news, read_jobs, read_members, replica_report,
    schemes_need_note, space_of,
};

use crate::operation::{
    Caller, METADATA_SERVERS, Operation, RequestContext, SERVERS, check_length,
};
use crate::replica::Replica;

impl Operation for ReportMembers {
    const CALLER: Caller<Self> = Caller::Itself(METADATA_SERVERS, |it| it.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        check_length(&self.groups, GROUPS_MAX)?;
        let compared = cx.read_state(|store| {
            let (mut event, mut newer) = (Vec::new(), Vec::new());
            for reported in self.groups {
                match read_members(store, reported.group)? {
                    Some(known) if known.version == reported.version => {}
                    Some(known) if known.version > reported.version => newer.push(known),
                    Some(_) | None => event.push(reported),
                }
            }
            Ok((event, newer))
        });
        let (event, newer) = compared.await?;
        if !event.is_empty() {
            tracing::info!(node = %self.node, groups = event.len(), "members of groups have changed");
            cx.propose::<()>(RegistryCommand::NoteMembers(event))
                .await?;
        }
        Ok(newer)
    }
}

impl Operation for ReportReplicas {
    const CALLER: Caller<Self> = Caller::Itself(METADATA_SERVERS, |it| it.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        let report = &self.report;
        check_length(&report.troubles, TROUBLES_MAX)?;
        check_length(&report.equal, TROUBLES_MAX)?;
        let known = cx
            .read_state(|store| replica_report(store, self.node))
            .await?;
        if known.troubles != report.troubles {
            return cx.propose_without_id(self.into()).await;
        }
        if known.equal == report.equal && known.position == report.position.or(known.position) {
            return Ok(());
        }
        // A busy process has a new position in each report.
        let (command, deferral) = (self.into(), cx.replica.observe_every);
        cx.replica
            .propose_within(&command, None, deferral, cx.deadline)
            .await
            .map(drop)
    }
}

impl Operation for GetStorePosition {
    const CALLER: Caller<Self> = Caller::Itself(METADATA_SERVERS, |it| it.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let known = cx
            .read_state(|store| replica_report(store, self.node))
            .await?;
        Ok(known.position)
    }
}

impl Operation for ReportSpace {
    const CALLER: Caller<Self> = Caller::Itself(METADATA_SERVERS, |it| it.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        let Self { node, report } = self;
        let known = cx.read_state(|store| space_of(store, node)).await?;
        if known.is_none() && report.level == SpaceLevel::Ample {
            return Ok(());
        }
        if known.is_none_or(|known| known.level != report.level) {
            let (level, available_bytes) = (report.level, report.available_bytes);
            tracing::info!(%node, ?level, available_bytes, "space for metadata has changed");
        }
        cx.propose(self).await
    }
}

impl Operation for ReportSchemes {
    const CALLER: Caller<Self> = Caller::Itself(METADATA_SERVERS, |it| it.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        check_length(&self.in_use, SCHEMES_MAX)?;
        let has_news = cx.read_state(|store| schemes_need_note(store, &self.in_use));
        if !has_news.await? {
            return Ok(());
        }
        cx.propose(self).await
    }
}

impl Operation for ReplaceSchemes {
    const CALLER: Caller<Self> = Caller::Itself(METADATA_SERVERS, |it| it.0.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        cx.propose(self).await
    }
}

impl Operation for ReportWork {
    const CALLER: Caller<Self> = Caller::Itself(&[Gc], |it| it.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        cx.replica.require_leader()?;
        let Self { node, progress } = self;
        cx.replica.work.store_report(node, progress, Instant::now());
        ListWork.serve(cx).await
    }
}

impl Operation for DataEvent {
    const CALLER: Caller<Self> = Caller::Role(&[Shard, Gc]);

    fn caller(&self) -> Caller<Self> {
        match self {
            Self::Refused(RefusedWrite::ChangesLost) => Caller::Anyone,
            _of_servers => Self::CALLER,
        }
    }

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        if !cx.read_state(|store| is_news(store, &self)).await? {
            return Ok(());
        }
        cx.propose(self).await
    }
}

impl Operation for ReportScheduledJob {
    const CALLER: Caller<Self> = Caller::ClientSecretOr(eggs_proto::ProcessRole::Gc);

    fn caller(&self) -> Caller<Self> {
        match self.job.kind {
            ScheduledJobKind::Schedule => Self::CALLER,
            ScheduledJobKind::Mirror { .. } => Caller::ReaderOf(self.job.tree),
        }
    }

    async fn serve(mut self, cx: &RequestContext<'_>) -> CallResult<()> {
        // The log gets no long texts.
        if let Some(progress) = &mut self.progress {
            progress.path = to_label(&progress.path);
        }
        if let ScheduledJobKind::Mirror { target } = &self.job.kind
            && target.len() > LABEL_BYTES_MAX
        {
            return Err(Refusal::Invalid(InvalidArgument::Range).into());
        }
        // The reader of one directory must not use up the room of all mirrors.
        let others = cx.read_state(read_jobs).await?.into_iter().map(|it| it.job);
        let peers = Vec::from_iter(others.filter(|it| it.tree == self.job.tree));
        let is_new_mirror = self.progress.is_some()
            && self.job.kind != ScheduledJobKind::Schedule
            && !peers.contains(&self.job);
        if is_new_mirror && peers.len() >= SNAPSHOT_HOLDS_MAX {
            return Err(Refusal::Invalid(InvalidArgument::List).into());
        }
        cx.propose_without_id(self.into()).await
    }
}

impl Operation for ListScheduledJobs {
    /// The reply has paths, which a block server does not get.
    const CALLER: Caller<Self> = Caller::ClientSecretOr(Gc);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        cx.read_state(read_jobs).await
    }
}

impl Operation for GetClock {
    const CALLER: Caller<Self> = Caller::Unrestricted;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let skewed = cx.replica.clocks.skewed_nodes(Instant::now());
        let sample = sample_clock(cx.replica)?;
        Ok(ClockReading { sample, skewed })
    }
}

impl Operation for ReportClock {
    const CALLER: Caller<Self> = Caller::Itself(SERVERS, |it| it.node);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        cx.replica
            .clocks
            .record_skew(self.node, self.skew, Instant::now());
        let (sample, skewed) = (sample_clock(cx.replica)?, Vec::new());
        Ok(ClockReading { sample, skewed })
    }
}

impl Operation for ReportTroubles {
    const CALLER: Caller<Self> = Caller::Anyone;
    const IS_FORWARDED: bool = false;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        check_length(&self.troubles, REPORTED_TROUBLES_MAX)?;
        let (subject, replica) = (cx.peer.subject(), cx.replica);
        let client = Witness::Client(cx.peer.address.ip().to_canonical());
        let sender = match subject {
            CertificateSubject::Process(node) => Witness::Process(*node),
            _client => client,
        };
        if let Some(witness) = self
            .witness
            .filter(|_| subject.process_role() == Some(Registry))
        {
            replica
                .troubles
                .store_report(witness, &self.troubles, Instant::now());
            return Ok(());
        }
        // A collector uses paths as a client, and the map does not know its host.
        let is_collector = subject.process_role() == Some(Gc);
        let as_client = |trouble: &Trouble| is_collector && matches!(trouble, Trouble::Path { .. });
        let (paths, others): (Vec<_>, Vec<_>) = self.troubles.iter().copied().partition(as_client);
        let unreached =
            BTreeSet::from_iter(self.troubles.iter().filter_map(|trouble| match trouble {
                Trouble::Path { to, .. } if to.role() == Registry && *to != replica.node => {
                    replica.address_of(*to)
                }
                _about_others => None,
            }));
        let mut passing = Vec::new();
        for (witness, troubles) in [(client, paths), (sender, others)] {
            if !troubles.is_empty() {
                replica
                    .troubles
                    .store_report(witness, &troubles, Instant::now());
                let report = Self {
                    troubles,
                    witness: Some(witness),
                };
                passing.extend(
                    unreached
                        .iter()
                        .map(|to| replica.cluster.pass_on_troubles(*to, report.clone())),
                );
            }
        }
        futures::future::join_all(passing).await;
        Ok(())
    }
}

fn sample_clock(replica: &Replica) -> CallResult<ClockSample> {
    let voters = replica.group.members().voters;
    // A replica that joins does not know yet how many make a majority.
    if !voters.contains(&replica.node) {
        return Err(CallError::Unavailable("not a voter".into()));
    }
    Ok(ClockSample {
        node: replica.node,
        recorded: replica.read_local(LogClock::read)?.now,
        wall: eggs_rpc::clock::wall(),
        voters: u32::try_from(voters.len()).unwrap_or(u32::MAX),
    })
}

impl Operation for GetLoadSources {
    const CALLER: Caller<Self> = Caller::Authority;
    const IS_FORWARDED: bool = false;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let sum = cx.read_state(ClusterActivity::read).await?;
        Ok(sum.map(|it| LoadSources {
            clients: it.clients,
            directories: it.directories,
        }))
    }
}
