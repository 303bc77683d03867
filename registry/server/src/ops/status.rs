//! Queries about the whole cluster.

use std::time::Instant;

use eggs_host::read_error;
use eggs_proto::CallResult;
use eggs_proto::recovery::LastKnown;
use eggs_proto::registry::{
    GetDataStatus, GetHealth, GetLastKnown, GetUpgradeStatus, ListLostProcesses, ListWork,
};
use eggs_registry_state::{
    ClusterView, check_health, correct_remedies, data_status, lost_processes, observed_time,
    registry_without_quorum, upgrade_status,
};

use crate::operation::{Caller, Operation, RequestContext};
use crate::remedies::spell_findings;
use crate::view_cache::SharedView;

/// The first page of the applied map, and whether this process reaches a quorum of the registry.
impl Operation for GetLastKnown {
    const CALLER: Caller<Self> = Caller::Unrestricted;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let node = cx.node.id();
        let map = cx.replica.read_local(ClusterView::read)?.map.first_page();
        let mut heard = cx.node.heard_peers();
        heard.push(node);
        let survey = cx.replica.group.survey_log().await;
        let mut findings = Vec::new();
        if let Some(survey) = survey.filter(|survey| !survey.has_quorum(|v| heard.contains(v))) {
            let mut silent = survey.voters.concat();
            silent.retain(|voter| !heard.contains(voter));
            silent.sort_unstable();
            silent.dedup();
            findings.push(registry_without_quorum(&silent));
            correct_remedies(
                &mut findings,
                &cx.replica.troubles.current(Instant::now()),
                &map,
            );
        }
        let health = spell_findings(findings, &map);
        Ok(LastKnown { node, map, health })
    }
}

impl Operation for GetHealth {
    const CALLER: Caller<Self> = Caller::Unrestricted;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let ready = cx.replica.group.wait_readable(cx.deadline).await;
        ready.map_err(read_error)?;
        let report = cx.replica.answer_from_view(|SharedView { view, .. }| {
            spell_findings(check_health(view).findings, &view.map)
        });
        report.await
    }
}

impl Operation for GetDataStatus {
    const CALLER: Caller<Self> = Caller::Unrestricted;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        cx.read_state(data_status).await
    }
}

impl Operation for ListWork {
    const CALLER: Caller<Self> = Caller::Unrestricted;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let read =
            cx.read_state(|store| Ok((cx.replica.read_settings(store)?, observed_time(store)?)));
        let (settings, time) = read.await?;
        Ok(cx.replica.work.status(&settings, time, Instant::now()))
    }
}

impl Operation for GetUpgradeStatus {
    const CALLER: Caller<Self> = Caller::Unrestricted;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        cx.read_state(upgrade_status).await
    }
}

impl Operation for ListLostProcesses {
    const CALLER: Caller<Self> = Caller::Unrestricted;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        cx.read_state(lost_processes).await
    }
}
