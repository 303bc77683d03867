//! Requests to the registry.

use eggs_proto::Time;
use eggs_proto::registry::RegistryRequest;
use eggs_registry_state::{
    Beat, ClusterActivity, ClusterView, LatencyReport, Observation, Registration, RegistryCommand,
    RegistryMachine, STALE_MS, SlowRules, health,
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
            0 => match read::<RegistryRequest>(message.body).and_then(command_of) {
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
        health(&view);
    }
}

/// What the leader proposes for a request.
fn command_of(
    request: RegistryRequest,
) -> Option<(Option<eggs_proto::RequestId>, RegistryCommand)> {
    match request {
        RegistryRequest::Map { .. }
        | RegistryRequest::MapPart(_)
        | RegistryRequest::Damage { .. }
        | RegistryRequest::Keys { .. }
        | RegistryRequest::Health
        | RegistryRequest::Disks { .. }
        | RegistryRequest::Reviews
        | RegistryRequest::Upgrade
        | RegistryRequest::Settings
        | RegistryRequest::LastKnown
        | RegistryRequest::LostProcesses
        | RegistryRequest::Dashboard { .. }
        | RegistryRequest::Work
        | RegistryRequest::Data
        | RegistryRequest::Position { .. }
        | RegistryRequest::ReportWork { .. }
        | RegistryRequest::Clock { .. }
        | RegistryRequest::RateShare { .. }
        | RegistryRequest::Identities
        | RegistryRequest::Certificates
        | RegistryRequest::RenewIdentity { .. } => None,
        RegistryRequest::NoteRecovery { id, plan } => {
            Some((Some(id), RegistryCommand::NoteRecovery(plan)))
        }
        RegistryRequest::RegisterNode {
            id,
            node,
            address,
            groups,
            services,
        } => {
            let registration = Registration {
                node,
                address,
                groups,
                services,
            };
            Some((Some(id), RegistryCommand::RegisterNode(registration)))
        }
        RegistryRequest::Heartbeat {
            node,
            leads,
            services,
        } => {
            let beats = vec![Beat {
                node,
                leads,
                services,
            }];
            let observation = Observation {
                term: 1,
                elapsed_ms: 1000,
                stale_ms: STALE_MS,
                beats,
            };
            Some((None, RegistryCommand::Observe(observation)))
        }
        RegistryRequest::Describe {
            id,
            node,
            description,
        } => Some((Some(id), RegistryCommand::Describe { node, description })),
        RegistryRequest::Activity { node, report } => {
            let sum = ClusterActivity::sum([(node, &report)]);
            Some((None, RegistryCommand::NoteActivity(sum)))
        }
        RegistryRequest::Pace { node, disks } => {
            let (rules, timed) = (SlowRules::default(), vec![LatencyReport { node, disks }]);
            Some((None, RegistryCommand::NoteLatencies { rules, timed }))
        }
        RegistryRequest::SetServiceState { id, service, state } => Some((
            Some(id),
            RegistryCommand::SetServiceState { service, state },
        )),
        RegistryRequest::Claim {
            id,
            node,
            incarnation,
        }
        | RegistryRequest::Confirm {
            id,
            node,
            incarnation,
        } => Some((Some(id), RegistryCommand::Claim { node, incarnation })),
        RegistryRequest::Members { id, groups, .. } => {
            Some((Some(id), RegistryCommand::NoteMembers(groups)))
        }
        RegistryRequest::Retire { id, node } => Some((Some(id), RegistryCommand::Retire { node })),
        RegistryRequest::Succeed {
            id,
            node,
            was,
            incarnation,
        } => {
            let command = RegistryCommand::NameSuccessor {
                node,
                was,
                incarnation,
            };
            Some((Some(id), command))
        }
        RegistryRequest::Schemes { id, node, in_use } => {
            Some((Some(id), RegistryCommand::NoteSchemes { node, in_use }))
        }
        RegistryRequest::RootSchemes { id, node, in_use } => {
            Some((Some(id), RegistryCommand::ReplaceSchemes { node, in_use }))
        }
        RegistryRequest::NoteData { id, news } => Some((Some(id), RegistryCommand::NoteData(news))),
        RegistryRequest::SetQuota { id, dir, limits } => {
            Some((Some(id), RegistryCommand::SetQuota { dir, limits }))
        }
        RegistryRequest::ClaimLocation { id, claim } => {
            Some((Some(id), RegistryCommand::ClaimLocation(claim)))
        }
        RegistryRequest::Reviewed { progress } => {
            Some((None, RegistryCommand::NoteReview(progress)))
        }
        RegistryRequest::IssueIdentity { id, identity } => {
            Some((Some(id), RegistryCommand::IssueIdentity(identity)))
        }
        RegistryRequest::ChangeSetting { id, change } => {
            Some((Some(id), RegistryCommand::ChangeSetting(change)))
        }
        RegistryRequest::ChangeCertificates { id, change } => {
            Some((Some(id), RegistryCommand::ChangeCertificates(change)))
        }
        RegistryRequest::RevokeIdentity { id, name } => {
            Some((Some(id), RegistryCommand::RevokeIdentity { name }))
        }
        RegistryRequest::MetricsAddress { id, node, address } => Some((
            Some(id),
            RegistryCommand::NoteMetricsAddress { node, address },
        )),
        RegistryRequest::Program { id, node, program } => {
            Some((Some(id), RegistryCommand::NoteProgram { node, program }))
        }
        RegistryRequest::RaiseLevel { id, level } => {
            let version = "1".to_owned();
            Some((Some(id), RegistryCommand::RaiseLevel { level, version }))
        }
        RegistryRequest::ReportReplicas { node, report } => {
            Some((None, RegistryCommand::NoteReplicas { node, report }))
        }
        RegistryRequest::Space { id, node, report } => {
            Some((Some(id), RegistryCommand::NoteSpace { node, report }))
        }
    }
}
