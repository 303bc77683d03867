//! Requests to the registry.

use eggs_proto::Time;
use eggs_proto::registry::{
    ConfirmName, Heartbeat, ProcessLatencies, RaiseLevel, RegistryCall, RegistryRequest,
};
use eggs_registry_state::{
    ClusterActivity, ClusterView, Observation, RegistryChange, RegistryCommand, RegistryMachine,
    STALE_MS, SlowRules, check_health,
};

use crate::messages::{read, split};
use crate::replica::FuzzedReplica;

/// Tag 0: a request. Otherwise: any command, which only a leader of another build could propose.
pub fn registry(bytes: &[u8]) {
    let mut replica = FuzzedReplica {
        now: Time(1_000_000),
        ..FuzzedReplica::default()
    };
    let mut epoch = Default::default();
    for message in split(bytes) {
        replica.now = replica.now.plus_ms(1000);
        let (id, command) = match message.tag {
            0 => match read::<RegistryCall>(message.body).and_then(command_of) {
                Some(found) => found,
                None => continue,
            },
            _ => match read::<RegistryCommand>(message.body) {
                Some(command) => (None, command),
                None => continue,
            },
        };
        replica.apply(&RegistryMachine, id, eggs_proto::encode(&command));
        let view = ClusterView::read(&replica.store).expect("the state can be read");
        assert!(view.map.epoch >= epoch, "the epoch went back");
        epoch = view.map.epoch;
        check_health(&view);
    }
}

/// What the leader proposes for a request.
fn command_of(call: RegistryCall) -> Option<(Option<eggs_proto::RequestId>, RegistryCommand)> {
    let command = match call.request {
        RegistryRequest::Heartbeat(Heartbeat {
            report,
            activity: Some(it),
            ..
        }) => RegistryCommand::NoteActivity(ClusterActivity::sum_reports([(report.node, &*it)])),
        RegistryRequest::Heartbeat(it) if !it.latencies.is_empty() => {
            RegistryCommand::NoteLatencies {
                rules: SlowRules::default(),
                timed: vec![ProcessLatencies {
                    node: it.report.node,
                    disks: it.latencies,
                }],
            }
        }
        RegistryRequest::Heartbeat(it) => RegistryCommand::Observe(Observation {
            term: 1,
            elapsed_ms: 1000,
            stale_ms: STALE_MS,
            unchanged: vec![it.report.node],
            heartbeats: Vec::from_iter(it.since.is_none().then_some(it.report)),
        }),
        RegistryRequest::ReportMembers(report) => RegistryCommand::NoteMembers(report.groups),
        RegistryRequest::ConfirmName(ConfirmName(claim)) => claim.into(),
        RegistryRequest::RaiseLevel(RaiseLevel { level }) => RegistryCommand::RaiseLevel {
            level,
            version: "1".into(),
        },
        request => RegistryCommand::Change(RegistryChange::from_request(request)?),
    };
    Some((call.id, command))
}
