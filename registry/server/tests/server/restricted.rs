//! A restricted client that asks the registry for everything.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use eggs_cluster::GroupError;
use eggs_proto::authority::CertificateChange;
use eggs_proto::location::{LocationClaim, LocationId, ReviewProgress};
use eggs_proto::registry::{RegistryReply, RegistryRequest, SpaceLevel, SpaceReport};
use eggs_proto::settings::SettingChange;
use eggs_proto::sign_in::{DashboardRequest, TokenHash};
use eggs_proto::upgrade::ProgramVersion;
use eggs_proto::{
    AccessRight, ClientIdentity, FeatureLevel, IdentityRoot, InodeId, InodeKind, LevelRange,
    QuotaLimits, Refusal, RenewalRule, RequestId, ServiceState, ShardId, StorageClass, Time,
};
use eggs_rpc::{Credentials, test_cluster};

use crate::support::cluster::{blocks, disk};
use crate::support::{CALL, PATIENCE, Replicas, http};

const ROOT: InodeId = InodeId::new(InodeKind::Directory, ShardId(3), 7);

fn id(sequence: u64) -> RequestId {
    RequestId {
        client: 77,
        sequence,
    }
}

fn identity(renewal: RenewalRule) -> ClientIdentity {
    ClientIdentity {
        name: "team-a".into(),
        serial: 0,
        roots: vec![IdentityRoot {
            dir: ROOT,
            right: AccessRight::Write,
        }],
        uids: Vec::new(),
        gids: Vec::new(),
        renewal,
        expires: Time(u64::MAX / 2),
    }
}

fn credentials(identity: &ClientIdentity) -> Credentials {
    test_cluster::restricted(identity.clone())
}

async fn issue(replicas: &Replicas, sequence: u64, renewal: RenewalRule) -> ClientIdentity {
    let request = RegistryRequest::IssueIdentity {
        id: id(sequence),
        identity: identity(renewal),
    };
    let server = replicas.client();
    server.registry(&request, CALL).await.unwrap()
}

/// One request of each kind that restricted clients may not send.
pub fn forbidden() -> Vec<RegistryRequest> {
    let (member, condition) = blocks(1);
    let node = member.node;
    let limits = QuotaLimits {
        bytes_max: None,
        files_max: None,
        counts_old: false,
    };
    let program = ProgramVersion {
        version: "0".into(),
        levels: LevelRange::SUPPORTED,
    };
    vec![
        RegistryRequest::Keys {
            services: Vec::new(),
        },
        RegistryRequest::Damage {
            reporter: Some(node),
        },
        RegistryRequest::Health,
        RegistryRequest::Clock { report: None },
        RegistryRequest::Disks { after: None },
        RegistryRequest::Upgrade,
        RegistryRequest::Identities,
        RegistryRequest::RegisterNode {
            id: id(1),
            node,
            address: member.address,
            groups: Vec::new(),
            services: member.services,
        },
        RegistryRequest::Heartbeat {
            node,
            leads: Vec::new(),
            services: condition.services,
        },
        RegistryRequest::SetServiceState {
            id: id(2),
            service: disk(1, StorageClass::Hdd),
            state: ServiceState::Decommissioned,
        },
        RegistryRequest::Claim {
            id: id(3),
            node,
            incarnation: 9,
        },
        RegistryRequest::Confirm {
            id: id(4),
            node,
            incarnation: 9,
        },
        RegistryRequest::Succeed {
            id: id(5),
            node,
            was: None,
            incarnation: 9,
        },
        RegistryRequest::Members {
            id: id(6),
            node,
            groups: Vec::new(),
        },
        RegistryRequest::Retire { id: id(7), node },
        RegistryRequest::Position { node },
        RegistryRequest::ReportReplicas {
            node,
            report: Default::default(),
        },
        RegistryRequest::Space {
            id: id(17),
            node,
            report: SpaceReport {
                level: SpaceLevel::Critical,
                available_bytes: 0,
                capacity_bytes: 0,
            },
        },
        RegistryRequest::Describe {
            id: id(40),
            node,
            description: Default::default(),
        },
        RegistryRequest::Activity {
            node,
            report: Default::default(),
        },
        RegistryRequest::Pace {
            node,
            disks: Vec::new(),
        },
        RegistryRequest::Schemes {
            id: id(8),
            node,
            in_use: Vec::new(),
        },
        RegistryRequest::RootSchemes {
            id: id(9),
            node,
            in_use: Vec::new(),
        },
        RegistryRequest::MetricsAddress {
            id: id(10),
            node,
            address: None,
        },
        // Not even for its own directory.
        RegistryRequest::SetQuota {
            id: id(11),
            dir: ROOT,
            limits: Some(limits),
        },
        RegistryRequest::Program {
            id: id(12),
            node,
            program,
        },
        RegistryRequest::RaiseLevel {
            id: id(13),
            level: FeatureLevel(2),
        },
        RegistryRequest::IssueIdentity {
            id: id(14),
            identity: identity(RenewalRule::ByClient),
        },
        RegistryRequest::LastKnown,
        RegistryRequest::LostProcesses,
        RegistryRequest::Dashboard {
            id: id(83),
            request: DashboardRequest::IssueCode(TokenHash::of("code")),
        },
        RegistryRequest::NoteRecovery {
            id: id(60),
            plan: eggs_proto::recovery::RecoveryPlan {
                founding: Default::default(),
                time: eggs_proto::Time(0),
                groups: Vec::new(),
                lost: Vec::new(),
            },
        },
        RegistryRequest::Settings,
        RegistryRequest::Work,
        RegistryRequest::Data,
        RegistryRequest::NoteData {
            id: id(74),
            news: eggs_proto::damage::DataNews::OtherPolicy,
        },
        RegistryRequest::ReportWork {
            node,
            progress: Vec::new(),
        },
        RegistryRequest::ChangeSetting {
            id: id(30),
            change: SettingChange::Limit {
                identity: "team-a".into(),
                limits: Default::default(),
            },
        },
        RegistryRequest::RevokeIdentity {
            id: id(15),
            name: "team-a".into(),
        },
        RegistryRequest::RenewIdentity {
            id: id(16),
            identity: identity(RenewalRule::ByClient),
        },
        RegistryRequest::Certificates,
        RegistryRequest::ChangeCertificates {
            id: id(61),
            change: CertificateChange::UseToken {
                token: 1,
                attempt: 1,
            },
        },
        RegistryRequest::ClaimLocation {
            id: id(50),
            claim: LocationClaim {
                node,
                location: LocationId(1),
                address: String::new(),
                has_bound_address: false,
                disks: Vec::new(),
            },
        },
        RegistryRequest::Reviews,
        RegistryRequest::Reviewed {
            progress: ReviewProgress {
                service: disk(1, StorageClass::Hdd),
                began: eggs_proto::Epoch(1),
                shards: Vec::new(),
            },
        },
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restricted_client_gets_the_map_and_changes_nothing() {
    let replicas = Replicas::start(1).await;
    let server = replicas.client();
    let elsewhere = InodeId::new(InodeKind::Directory, ShardId(3), 8);
    for (sequence, dir) in [(1, ROOT), (2, elsewhere)] {
        let limits = Some(QuotaLimits {
            bytes_max: Some(1 << 30),
            files_max: None,
            counts_old: false,
        });
        let id = id(100 + sequence);
        let set = RegistryRequest::SetQuota { id, dir, limits };
        server.registry::<()>(&set, CALL).await.unwrap();
    }
    let issued = issue(&replicas, 200, RenewalRule::ByOperator).await;
    let thief = replicas.client_as(credentials(&issued));
    let map = thief.fetch_map(CALL).await.unwrap();
    let quotas: Vec<InodeId> = map.quotas.iter().map(|quota| quota.dir).collect();
    assert_eq!(quotas, [ROOT], "quotas of others are hidden");
    let kinds: BTreeSet<&str> = forbidden().iter().map(RegistryRequest::kind).collect();
    let all = RegistryRequest::KINDS.iter().copied();
    let missing: Vec<&str> = all.filter(|kind| !kinds.contains(kind)).collect();
    assert_eq!(missing, ["Map", "RateShare", "MapPart"]);
    for request in forbidden() {
        let answer = thief.registry::<RegistryReply>(&request, CALL).await;
        let denied = matches!(&answer, Err(GroupError::Refused(Refusal::Denied(_))));
        assert!(denied, "{request:?}: {answer:?}");
    }
    let after = server.fetch_map(CALL).await.unwrap();
    assert_eq!(after.quotas.len(), 2);
    replicas.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_renews_its_credential_until_it_is_revoked() {
    let replicas = crate::authority::start_registry().await;
    // It was issued long ago, and has an hour left.
    let old = ClientIdentity {
        serial: 1,
        expires: eggs_rpc::clock::date().plus_ms(3_600_000),
        ..issue(&replicas, 1, RenewalRule::ByClient).await
    };
    let renew = async |identity: &ClientIdentity| {
        let client = replicas.client_as(credentials(identity));
        client.check_in().await.unwrap();
        let key = client.rpc().credentials().current();
        key.claims().holder.identity().unwrap().identity.clone()
    };
    let new = renew(&old).await;
    assert!(new.serial > old.serial && new.expires > old.expires && new.roots == old.roots);
    let fixed = ClientIdentity {
        renewal: RenewalRule::ByOperator,
        ..old.clone()
    };
    assert_eq!(renew(&fixed).await, fixed);

    let revoke = RegistryRequest::RevokeIdentity {
        id: id(3),
        name: "team-a".into(),
    };
    replicas
        .client()
        .registry::<()>(&revoke, CALL)
        .await
        .unwrap();
    for known in [&old, &new] {
        let client = replicas.client_as(credentials(known));
        let began = Instant::now();
        let refused = client.fetch_map(PATIENCE).await;
        let is_revoked = matches!(&refused, Err(GroupError::Unauthorized { cause }) if cause.contains("revoked"));
        assert!(is_revoked, "{refused:?}");
        assert!(began.elapsed() < PATIENCE);
    }
    replicas.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_tell_a_restricted_client_no_more_than_others() {
    let replicas = Replicas::start(1).await;
    let server = replicas.client();
    let set = RegistryRequest::SetQuota {
        id: id(1),
        dir: ROOT,
        limits: Some(QuotaLimits {
            bytes_max: Some(1 << 30),
            files_max: None,
            counts_old: false,
        }),
    };
    server.registry::<()>(&set, CALL).await.unwrap();
    let issued = issue(&replicas, 2, RenewalRule::ByOperator).await;
    let epoch = server.fetch_map(CALL).await.unwrap().epoch;

    let address = replicas.http(0);
    let began = Instant::now();
    loop {
        let map = http::get(address, "/api/v1/map").await.body;
        let map: serde_json::Value = serde_json::from_str(&map).unwrap();
        if map["epoch"].as_u64() >= Some(epoch.0) {
            break;
        }
        assert!(began.elapsed() < PATIENCE, "{map}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let hidden = [
        issued.name.clone(),
        ROOT.to_string(),
        ROOT.get().to_string(),
    ];
    for path in [
        "/api/v1/status",
        "/api/v1/map",
        "/api/v1/samples",
        "/api/v1/overview",
        "/api/v1/events",
        "/api/v1/targets",
        "/metrics",
        "/health/cluster",
    ] {
        let page = http::get(address, path).await.body;
        assert!(!page.is_empty());
        let told = hidden.iter().find(|hidden| page.contains(*hidden));
        assert_eq!(told, None, "{path}: {page}");
    }
    replicas.stop().await;
}
