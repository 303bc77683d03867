//! A restricted client that asks the registry for everything.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use eggs_cluster::GroupError;
use eggs_proto::authority::CertificateChange;
use eggs_proto::location::{LocationClaim, LocationId, ReviewProgress};
use eggs_proto::registry::{
    ClaimName, ConfirmName, DescribeNode, GetClock, GetDataStatus, GetHealth, GetKeys,
    GetLastKnown, GetSettings, GetStorePosition, GetUpgradeStatus, Heartbeat, IssueIdentity,
    IssueMetricsToken, IssueSignInCode, ListCertificates, ListDamageReporters, ListDisks,
    ListIdentities, ListLostProcesses, ListMetricsTokens, ListReviews, ListWork, NameSuccessor,
    ProcessReport, RaiseLevel, RegisterNode, RegistryRequest, RenewIdentity, ReplaceSchemes,
    ReportClock, ReportDamage, ReportMembers, ReportMetricsAddress, ReportProgram, ReportReplicas,
    ReportSchemes, ReportSpace, ReportWork, RetireNode, RevokeIdentity, RevokeMetricsToken,
    SetDiskState, SetQuota, SignOut, SpaceLevel, SpaceReport, VerifyToken,
};
use eggs_proto::settings::SettingChange;
use eggs_proto::sign_in::{CodeExchange, TokenHash};
use eggs_proto::upgrade::ProgramVersion;
use eggs_proto::{
    AccessRight, ClientIdentity, DiskState, FeatureLevel, IdentityRoot, InodeId, InodeKind,
    LevelRange, NodeId, QuotaLimits, Refusal, RenewalRule, ShardId, StorageClass, Time,
};
use eggs_rpc::{Credentials, test_cluster};

use crate::support::cluster::{blocks, disk};
use crate::support::{CALL, Replicas, TIMEOUT, http};

const ROOT: InodeId = InodeId::new(InodeKind::Directory, ShardId(3), 7);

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

async fn issue(replicas: &Replicas, renewal: RenewalRule) -> ClientIdentity {
    let request = IssueIdentity {
        identity: identity(renewal),
    };
    let server = replicas.client();
    server.call_registry(request, CALL).await.unwrap()
}

/// One request of each kind that restricted clients may not send.
pub fn forbidden() -> Vec<RegistryRequest> {
    requests_about(blocks(1).0.node)
}

/// The same requests. Those that name a process name this one.
pub fn requests_about(node: NodeId) -> Vec<RegistryRequest> {
    let (member, condition) = blocks(1);
    let token = TokenHash::of_token("code");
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
        GetKeys { disks: Vec::new() }.into(),
        ReportDamage(node).into(),
        ListDamageReporters.into(),
        GetHealth.into(),
        GetClock.into(),
        ReportClock { node, skew: None }.into(),
        ListDisks { after: None }.into(),
        GetUpgradeStatus.into(),
        ListIdentities.into(),
        RegisterNode {
            node,
            address: member.address,
            groups: Vec::new(),
            disks: member.disks,
        }
        .into(),
        Heartbeat::from(ProcessReport {
            node,
            leads: Vec::new(),
            disks: condition.disks,
        })
        .into(),
        SetDiskState {
            disk_id: disk(1, StorageClass::Hdd),
            state: DiskState::Decommissioned,
        }
        .into(),
        ClaimName {
            node,
            incarnation: 9,
        }
        .into(),
        ConfirmName(ClaimName {
            node,
            incarnation: 9,
        })
        .into(),
        NameSuccessor {
            node,
            was: None,
            incarnation: 9,
        }
        .into(),
        ReportMembers {
            node,
            groups: Vec::new(),
        }
        .into(),
        RetireNode { node }.into(),
        GetStorePosition { node }.into(),
        ReportReplicas {
            node,
            report: Default::default(),
        }
        .into(),
        ReportSpace {
            node,
            report: SpaceReport {
                level: SpaceLevel::Critical,
                available_bytes: 0,
                capacity_bytes: 0,
            },
        }
        .into(),
        DescribeNode {
            node,
            description: Default::default(),
        }
        .into(),
        ReportSchemes {
            node,
            in_use: Vec::new(),
        }
        .into(),
        ReplaceSchemes(ReportSchemes {
            node,
            in_use: Vec::new(),
        })
        .into(),
        ReportMetricsAddress {
            node,
            address: None,
        }
        .into(),
        // Not even for its own directory.
        SetQuota {
            dir: ROOT,
            limits: Some(limits),
        }
        .into(),
        ReportProgram { node, program }.into(),
        RaiseLevel {
            level: FeatureLevel(2),
        }
        .into(),
        IssueIdentity {
            identity: identity(RenewalRule::ByClient),
        }
        .into(),
        GetLastKnown.into(),
        ListLostProcesses.into(),
        IssueSignInCode(token).into(),
        CodeExchange {
            code: token,
            session: token,
        }
        .into(),
        SignOut(token).into(),
        VerifyToken(token).into(),
        IssueMetricsToken {
            name: "x".into(),
            token,
        }
        .into(),
        RevokeMetricsToken("x".into()).into(),
        ListMetricsTokens.into(),
        eggs_proto::registry::ReportScheduledJob {
            job: eggs_proto::registry::ScheduledJob {
                tree: eggs_proto::InodeId::ROOT,
                kind: eggs_proto::registry::ScheduledJobKind::Schedule,
            },
            progress: None,
        }
        .into(),
        eggs_proto::registry::ListScheduledJobs.into(),
        eggs_proto::registry::GetLoadSources.into(),
        eggs_proto::recovery::RecoveryPlan {
            generation: Default::default(),
            time: eggs_proto::Time(0),
            groups: Vec::new(),
            lost: Vec::new(),
        }
        .into(),
        GetSettings.into(),
        eggs_proto::registry::ListTrackedTrees.into(),
        eggs_proto::registry::SetUsePolicy {
            dir: ROOT,
            policy: Some(Default::default()),
        }
        .into(),
        ListWork.into(),
        GetDataStatus.into(),
        eggs_proto::damage::DataEvent::OtherPolicy.into(),
        ReportWork {
            node,
            progress: Vec::new(),
        }
        .into(),
        SettingChange::Limit {
            identity: "team-a".into(),
            limits: Default::default(),
        }
        .into(),
        RevokeIdentity {
            name: "team-a".into(),
        }
        .into(),
        RenewIdentity {
            identity: identity(RenewalRule::ByClient),
        }
        .into(),
        ListCertificates.into(),
        CertificateChange::UseToken {
            token: 1,
            attempt: 1,
        }
        .into(),
        LocationClaim {
            node,
            location: LocationId(1),
            address: String::new(),
            has_bound_address: false,
            disks: Vec::new(),
        }
        .into(),
        ListReviews.into(),
        ReviewProgress {
            disk_id: disk(1, StorageClass::Hdd),
            began: eggs_proto::Epoch(1),
            shards: Vec::new(),
        }
        .into(),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restricted_client_reads_the_map_and_cannot_make_changes() {
    let replicas = Replicas::start(1).await;
    let server = replicas.client();
    let elsewhere = InodeId::new(InodeKind::Directory, ShardId(3), 8);
    for dir in [ROOT, elsewhere] {
        let limits = Some(QuotaLimits {
            bytes_max: Some(1 << 30),
            files_max: None,
            counts_old: false,
        });
        let set = SetQuota { dir, limits };
        server.call_registry(set, CALL).await.unwrap();
    }
    let issued = issue(&replicas, RenewalRule::ByOperator).await;
    let thief = replicas.client_as(credentials(&issued));
    let map = thief.fetch_map(CALL).await.unwrap();
    let quotas: Vec<InodeId> = map.quotas.iter().map(|quota| quota.dir).collect();
    assert_eq!(quotas, [ROOT], "quotas of others are hidden");
    let kinds: BTreeSet<&str> = forbidden().iter().map(RegistryRequest::kind).collect();
    let all = RegistryRequest::KINDS.iter().copied();
    let missing: Vec<&str> = all.filter(|kind| !kinds.contains(kind)).collect();
    assert_eq!(
        missing,
        ["GetMap", "GetMapPart", "GetRateAllowance", "ReportTroubles"]
    );
    for request in forbidden() {
        let answer = thief.call_registry(request.clone(), CALL).await;
        let denied = matches!(&answer, Err(GroupError::Refused(Refusal::Denied(_))));
        assert!(denied, "{request:?}: {answer:?}");
    }
    let after = server.fetch_map(CALL).await.unwrap();
    assert_eq!(after.quotas.len(), 2);
    replicas.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_renews_its_credential_until_revoked() {
    let replicas = crate::authority::start_registry().await;
    // It was issued long ago, and has an hour left.
    let old = ClientIdentity {
        serial: 1,
        expires: eggs_rpc::clock::date().plus_ms(3_600_000),
        ..issue(&replicas, RenewalRule::ByClient).await
    };
    let renew = async |identity: &ClientIdentity| {
        let client = replicas.client_as(credentials(identity));
        client.check_in().await.unwrap();
        let key = client.rpc().credentials().current();
        key.claims().subject.identity().unwrap().identity.clone()
    };
    let new = renew(&old).await;
    assert!(new.serial > old.serial && new.expires > old.expires && new.roots == old.roots);
    let fixed = ClientIdentity {
        renewal: RenewalRule::ByOperator,
        ..old.clone()
    };
    assert_eq!(renew(&fixed).await, fixed);

    let revoke = RevokeIdentity {
        name: "team-a".into(),
    };
    replicas.client().call_registry(revoke, CALL).await.unwrap();
    for known in [&old, &new] {
        let client = replicas.client_as(credentials(known));
        let began = Instant::now();
        let refused = client.fetch_map(TIMEOUT).await;
        let is_revoked = matches!(&refused, Err(GroupError::Unauthorized { cause }) if cause.contains("revoked"));
        assert!(is_revoked, "{refused:?}");
        assert!(began.elapsed() < TIMEOUT);
    }
    replicas.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_tell_a_restricted_client_no_more_than_others() {
    let replicas = Replicas::start(1).await;
    let server = replicas.client();
    let set = SetQuota {
        dir: ROOT,
        limits: Some(QuotaLimits {
            bytes_max: Some(1 << 30),
            files_max: None,
            counts_old: false,
        }),
    };
    server.call_registry(set, CALL).await.unwrap();
    let issued = issue(&replicas, RenewalRule::ByOperator).await;
    let epoch = server.fetch_map(CALL).await.unwrap().epoch;

    let address = replicas.http(0);
    let began = Instant::now();
    loop {
        let map = http::get(address, "/api/v1/map").await.body;
        let map: serde_json::Value = serde_json::from_str(&map).unwrap();
        if map["epoch"].as_u64() >= Some(epoch.0) {
            break;
        }
        assert!(began.elapsed() < TIMEOUT, "{map}");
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
