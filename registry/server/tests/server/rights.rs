//! Who may send each request. `restricted.rs` covers restricted clients.

use std::collections::BTreeMap;

use eggs_cluster::GroupError;
use eggs_proto::conversion::ConversionScope;
use eggs_proto::registry::{GetMap, GetRateAllowance, Heartbeat, ProcessReport, RegistryRequest};
use eggs_proto::settings::SettingChange;
use eggs_proto::{GroupId, InodeId, MapPart, NodeId, Time};
use eggs_rpc::test_cluster::named;

use crate::authority::start_registry;
use crate::restricted::requests_about;
use crate::support::CALL;

/// The senders besides the operator, and their requests. `own` marks a process that may send the
/// request only about itself.
const RIGHTS: &[(&str, &str)] = &[
    (
        "client, shard, cdc, blocks, gc",
        "GetMap GetMapPart GetLastKnown GetHealth GetDataStatus ListWork GetUpgradeStatus \
         ListLostProcesses GetClock ListDisks ListReviews ReportTroubles ListTrackedTrees",
    ),
    ("client, gc", "ReportScheduledJob ListScheduledJobs"),
    ("client", "IssueSignInCode"),
    ("shard, cdc, blocks, gc", "GetSettings ListIdentities"),
    (
        "own shard, own cdc, own blocks, own gc",
        "ReportProgram RegisterNode DescribeNode ReportMetricsAddress Heartbeat ClaimLocation \
         ReportClock",
    ),
    (
        "own shard, own cdc",
        "ClaimName ConfirmName NameSuccessor RetireNode ReportMembers ReportReplicas \
         GetStorePosition ReportSpace ReportSchemes ReplaceSchemes Heartbeat/leads",
    ),
    ("shard", "GetKeys"),
    ("shard, gc", "NoteData"),
    ("own blocks", "ReportDamage"),
    ("own gc", "ReportWork"),
    (
        "gc",
        "NoteReview ListDamageReporters ChangeSetting/converted SetUsePolicy/clear",
    ),
    (
        "",
        "SetDiskState ChangeSetting SetQuota RaiseLevel NoteRecovery IssueIdentity \
         RenewIdentity RevokeIdentity GetRateAllowance ListCertificates ChangeCertificates SignIn \
         SignOut VerifyToken IssueMetricsToken RevokeMetricsToken ListMetricsTokens \
         GetLoadSources Heartbeat/clock SetUsePolicy",
    ),
];

fn all_requests(about: &str) -> BTreeMap<&'static str, RegistryRequest> {
    let node: NodeId = about.parse().unwrap();
    let of_restricted_clients = [
        GetMap {
            known: None,
            known_fills: None,
            is_poll: false,
        }
        .into(),
        MapPart::Named {
            nodes: vec![node],
            disks: Vec::new(),
        }
        .into(),
        GetRateAllowance {
            client: 1,
            demand: Default::default(),
        }
        .into(),
        eggs_proto::trouble::ReportTroubles {
            troubles: Vec::new(),
            witness: None,
        }
        .into(),
    ];
    let all = requests_about(node)
        .into_iter()
        .chain(of_restricted_clients);
    let mut all: BTreeMap<_, _> = all.map(|request| (request.kind(), request)).collect();
    assert_eq!(all.len(), RegistryRequest::KINDS.len());
    let mut of_leader = Heartbeat::from(ProcessReport {
        node,
        leads: vec![GroupId::CDC],
        disks: Vec::new(),
    });
    all.insert("Heartbeat/leads", of_leader.clone().into());
    of_leader.clock_and_trust = Some((Time(1), eggs_proto::Checksum(1)));
    all.insert("Heartbeat/clock", of_leader.into());
    let converted = SettingChange::Converted {
        scope: ConversionScope {
            dir: InodeId::ROOT,
            file: None,
        },
        requested: Time(1),
        parts: Default::default(),
    };
    all.insert("ChangeSetting/converted", converted.into());
    let (dir, policy) = (InodeId::ROOT, None);
    all.insert(
        "SetUsePolicy/clear",
        eggs_proto::registry::SetUsePolicy { dir, policy }.into(),
    );
    all
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_request_is_forbidden_to_all_but_its_senders() {
    let replicas = start_registry().await;
    let mut found = BTreeMap::<&str, Vec<String>>::new();
    for (role, credential, own, other) in [
        ("client", "client", "shard1", "gc1"),
        ("shard", "shard1", "shard1", "shard2"),
        ("cdc", "cdc1", "cdc1", "cdc2"),
        ("blocks", "blocks1", "blocks1", "blocks2"),
        ("gc", "gc1", "gc1", "gc2"),
    ] {
        let client = replicas.client_as(named(credential));
        let permits =
            async |request: RegistryRequest| match client.call_registry(request, CALL).await {
                Ok(_) | Err(GroupError::Refused(_)) => true,
                Err(GroupError::Forbidden) => false,
                Err(error) => panic!("{role}: {error}"),
            };
        for ((kind, own), (_, other)) in all_requests(own).into_iter().zip(all_requests(other)) {
            let senders = found.entry(kind).or_default();
            match (permits(own).await, permits(other).await) {
                (true, true) => senders.push(role.into()),
                (true, false) => senders.push(format!("own {role}")),
                (false, about_other) => assert!(!about_other, "{role} {kind}"),
            }
        }
    }
    for (kind, senders) in found {
        let row = RIGHTS
            .iter()
            .find(|(_, kinds)| kinds.split(' ').any(|it| it == kind));
        assert_eq!(Some(&*senders.join(", ")), row.map(|row| row.0), "{kind}");
    }
    replicas.stop().await;
}
