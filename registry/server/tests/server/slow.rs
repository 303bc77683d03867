//! A slow disk receives no writes within seconds. Clients learn of it, and of its recovery.

use std::time::{Duration, Instant};

use eggs_proto::registry::{
    DiskLatencies, GetHealth, Heartbeat, Latency, ProcessReport, StateReason,
};
use eggs_proto::{DiskState, StorageClass};
use tokio_util::sync::CancellationToken;

use crate::support::cluster::{announce_all, disk, whole};
use crate::support::{CALL, Replicas, TIMEOUT, http};

const SLOW: u32 = 5;

fn latencies(domain: u32, write_p95_us: u32) -> DiskLatencies {
    let latency = |p95_us| Latency {
        count: 100,
        p50_us: p95_us,
        p95_us,
        p99_us: p95_us,
    };
    DiskLatencies {
        disk_id: disk(domain, StorageClass::Hdd),
        reads: latency(1_000),
        writes: latency(write_p95_us),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_disk_loses_its_writers_and_gets_them_back() {
    let replicas = Replicas::start(1).await;
    let stop = CancellationToken::new();
    // The disks of blocks12 are fenced. So 30 would also be active just before it registers.
    let members = whole(&["blocks12"]);
    let nodes: Vec<_> = members
        .iter()
        .filter(|(member, _)| !member.disks.is_empty())
        .map(|(member, condition)| ProcessReport {
            node: member.node,
            leads: vec![],
            disks: condition.disks.clone(),
        })
        .collect();
    announce_all(&replicas.client(), members, &stop);
    let registered = |status: &serde_json::Value| status["totals"]["disks"]["active"] == 30;
    replicas.status_when(0, "all is known", registered).await;
    let client = replicas.client();
    let slow = disk(SLOW, StorageClass::Hdd);
    let until = async |wanted: DiskState, slow_us: u32| {
        let start = Instant::now();
        loop {
            for report @ ProcessReport { node, .. } in &nodes {
                let us = if node.index() == SLOW { slow_us } else { 5_000 };
                let told = client
                    .call_registry(
                        Heartbeat {
                            latencies: vec![latencies(node.index(), us)],
                            ..report.clone().into()
                        },
                        CALL,
                    )
                    .await;
                told.unwrap();
            }
            let map = client.fetch_map(CALL).await.unwrap();
            if map.disk(slow).unwrap().state == wanted {
                return map.epoch;
            }
            assert!(start.elapsed() < TIMEOUT, "never {wanted:?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let before = until(DiskState::Active, 900_000).await;
    let after = until(DiskState::NoWrite, 900_000).await;
    assert!(after > before);
    let disks = client.fetch_disks(CALL).await.unwrap();
    let known = disks
        .iter()
        .find(|disk| disk.latencies.disk_id == slow)
        .unwrap();
    assert_eq!(known.reason, Some(StateReason::Slow));
    assert_eq!(known.latencies, latencies(SLOW, 900_000));
    let findings = client
        .call_registry(GetHealth, CALL)
        .await
        .unwrap()
        .findings;
    let finding = findings.iter().find(|f| f.code == "DISK_SLOW");
    assert!(finding.unwrap().what.contains("fd5"), "{finding:?}");
    let status = replicas
        .status_when(0, "the dashboard says so", |status| {
            status.to_string().contains(r#""slow":true"#)
        })
        .await;
    assert!(status.to_string().contains(r#""p95_us":900000"#));
    let metrics = http::get(replicas.http(0), "/metrics").await;
    assert!(metrics.body.contains("eggs_registry_slow_disks_count 1"));
    until(DiskState::Active, 5_000).await;
    stop.cancel();
}
