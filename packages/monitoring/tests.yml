# Made-up series for each alert: `promtool test rules tests.yml`. Each test counts the minutes for which alerts fired, so it sees that
# the alert fires late enough, that it clears, and that no other alert fires.
rule_files: [rules.yml]
evaluation_interval: 1m
tests:
  # Three hours are longer than any `for`. Most values are close to the limits of the rules, on the good side.
  - name: A healthy cluster raises no alert
    interval: 1m
    input_series:
      - {series: 'up{cluster="a", instance="g", node="gc0", program="eggsgc"}', values: '1x180'}
      - {series: 'process_start_time_seconds{cluster="a", instance="g", node="gc0", program="eggsgc"}', values: '-2000000x180'}
      - {series: 'process_start_time_seconds{cluster="a", instance="b3", node="blocks3", program="eggsblocks"}', values: '1x4 300x4 600x170'}
      - {series: 'eggs_process_clock_seconds{cluster="a", instance="g"}', values: '9+60x180'}
      - {series: 'eggs_registry_map_epoch{cluster="a", instance="r1", node="shuckle0"}', values: '1x180'}
      - {series: 'eggs_registry_is_leader{cluster="a", instance="r1", node="shuckle0"}', values: '1x180'}
      - {series: 'eggs_registry_is_leader{cluster="a", instance="r2", node="shuckle1"}', values: '0x180'}
      - {series: 'eggs_registry_state_age_seconds{cluster="a", instance="r1", node="shuckle0"}', values: '29x180'}
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="NODE_DOWN"}', values: '0x180'}
      - {series: 'eggs_registry_available_bytes{cluster="a", class="hdd"}', values: '11x180'}
      - {series: 'eggs_registry_writable_capacity_bytes{cluster="a", class="hdd"}', values: '100x180'}
      - {series: 'eggs_blocks_left_out_disks{cluster="a", node="blocks3"}', values: '0x180'}
      - {series: 'eggs_gc_unrepaired_blocks{cluster="a", instance="g"}', values: '0x180'}
      - {series: 'eggs_gc_repaired_blocks_total{cluster="a", instance="g"}', values: '7x180'}
      - {series: 'eggs_gc_last_pass_timestamp_seconds{cluster="a", instance="g"}', values: '60+60x59 3600x59 7200x60'}
      - {series: 'eggs_gc_last_scrub_timestamp_seconds{cluster="a", instance="g"}', values: '1x180'}
      - {series: 'eggs_shard_queries_total{cluster="a", outcome="ok"}', values: '0+6000x180'}
      - {series: 'eggs_shard_changes_total{cluster="a", outcome="deadline"}', values: '0+50x180'}
      - {series: 'eggs_mount_failures_total{cluster="a", instance="m"}', values: '3x180'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS[1d]))
        eval_time: 180m
        exp_samples: []
  - name: EggsfsDataUnreadable
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="DATA_UNREADABLE"}', values: '0x4 2x9 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsDataUnreadable"}', value: 9}]
  - name: EggsfsDataUnreadable
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="FILES_UNREADABLE"}', values: '0x4 2x9 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsDataUnreadable"}', value: 9}]
  - name: EggsfsFilesEndangered
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="FILES_ENDANGERED"}', values: '0x4 1x69 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 90m
        exp_samples: [{labels: '{alertname="EggsfsFilesEndangered"}', value: 10}]
  - name: EggsfsDisksSilent
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="DISK_STALE"}', values: '0x4 1x19 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsDisksSilent"}', value: 10}]
  - name: EggsfsDiskMixUp
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="DISK_MISSING"}', values: '0x4 1x19 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsDiskMixUp"}', value: 19}]
  - name: EggsfsDiskStalls
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="METADATA_DISK_STALLS"}', values: '0x4 1x19 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsDiskStalls"}', value: 15}]
  - name: EggsfsPathFails
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="PATH_CUT"}', values: '0x4 1x19 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsPathFails"}', value: 10}]
  - name: EggsfsRepairStalled
    interval: 1m
    input_series:
      - {series: 'eggs_gc_unrepaired_blocks{cluster="a"}', values: '0x4 7x299 0x9'}
      - {series: 'eggs_gc_repaired_blocks_total{cluster="a"}', values: '0+1x99 100x209'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 330m
        exp_samples: [{labels: '{alertname="EggsfsRepairStalled"}', value: 85}]
  - name: EggsfsCollectorDown
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="GC_DOWN"}', values: '0x4 1x19 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsCollectorDown"}', value: 10}]
  - name: EggsfsCollectorStalled
    interval: 1m
    input_series:
      - {series: 'eggs_gc_last_pass_timestamp_seconds{cluster="a", instance="g"}', values: '0x29 1800x89 7200x9'}
      - {series: 'process_start_time_seconds{cluster="a", instance="g", program="eggsgc"}', values: '0x130'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 150m
        exp_samples: [{labels: '{alertname="EggsfsCollectorStalled"}', value: 24}]
  - name: EggsfsScrubOverdue
    interval: 1m
    input_series:
      - {series: 'eggs_gc_last_scrub_timestamp_seconds{cluster="a", instance="g"}', values: '0x139 8400x30'}
      - {series: 'process_start_time_seconds{cluster="a", instance="g", program="eggsgc"}', values: '-1206000x170'}
      - {series: 'eggs_gc_last_pass_timestamp_seconds{cluster="a", instance="g"}', values: '0+60x170'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 170m
        exp_samples: [{labels: '{alertname="EggsfsScrubOverdue"}', value: 19}]
  - name: EggsfsScrubOverdue
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="SCRUB_BEHIND"}', values: '0x4 1x69 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 90m
        exp_samples: [{labels: '{alertname="EggsfsScrubOverdue"}', value: 10}]
  - name: EggsfsNoLeader
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="GROUP_WITHOUT_LEADER"}', values: '0x4 2x9 0x9'}
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="GROUP_WITHOUT_QUORUM"}', values: '0x4 0x9 0x9'}
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="GROUP_NOT_REGISTERED"}', values: '0x4 0x9 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsNoLeader"}', value: 9}]
  - name: EggsfsMirrorBehind
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="MIRROR_BEHIND"}', values: '0x4 1x19 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsMirrorBehind"}', value: 15}]
  - name: EggsfsSnapshotOverdue
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="SNAPSHOT_OVERDUE"}', values: '0x4 1x19 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsSnapshotOverdue"}', value: 15}]
  - name: EggsfsBackupOld
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="BACKUP_OLD"}', values: '0x4 1x19 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsBackupOld"}', value: 15}]
  - name: EggsfsTooFewReplicas
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="GROUP_QUORUM_AT_RISK"}', values: '0x4 1x9 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsTooFewReplicas"}', value: 5}]
  - name: EggsfsReplicaBehind
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="REPLICA_LAGGING"}', values: '0x4 1x19 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsReplicaBehind"}', value: 5}]
  - name: EggsfsReplicasDisagree
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="GROUP_FORKED"}', values: '0x4 1x19 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsReplicasDisagree"}', value: 19}]
  - name: EggsfsReplicaRebuildSlow
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="REPLICA_REBUILDING"}', values: '0x4 1x129 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 145m
        exp_samples: [{labels: '{alertname="EggsfsReplicaRebuildSlow"}', value: 10}]
  - name: EggsfsMetadataDiskFull
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="METADATA_DISK_FULL"}', values: '0x4 2x9 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsMetadataDiskFull"}', value: 9}]
  - name: EggsfsRegistryWithoutLeader
    interval: 1m
    input_series:
      - {series: 'eggs_registry_is_leader{cluster="a", node="shuckle0"}', values: '1x24'}
      - {series: 'eggs_registry_state_age_seconds{cluster="a", node="shuckle0"}', values: '0x4 60+60x9 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsRegistryWithoutLeader"}', value: 9}]
  - name: EggsfsRegistryWithoutLeader
    interval: 1m
    input_series:
      - {series: 'eggs_registry_is_leader{cluster="a", node="shuckle0"}', values: '1x4 0x19'}
      - {series: 'eggs_registry_is_leader{cluster="a", node="shuckle1"}', values: '0x14 1x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsRegistryWithoutLeader"}', value: 9}]
  - name: EggsfsRegistryOutOfTouch
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="REGISTRY_WITHOUT_LEADER"}', values: '0x4 2x19 0x9'}
      - {series: 'eggs_registry_is_leader{cluster="a", node="shuckle1"}', values: '1x39'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsRegistryOutOfTouch"}', value: 10}]
  - name: EggsfsRegistryOutOfTouch
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="REGISTRY_OUT_OF_TOUCH"}', values: '0x4 1x19 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsRegistryOutOfTouch"}', value: 10}]
  - name: EggsfsUnwatched
    interval: 1m
    input_series:
      - {series: 'eggs_registry_map_epoch{cluster="a"}', values: '1x9 _x19 1x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsUnwatched"}', value: 9}]
  - name: EggsfsDiskFailed
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="DISK_FENCED"}', values: '0x4 1x9 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsDiskFailed"}', value: 9}]
  - name: EggsfsManyDisksFail
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="FAILING_DISKS_IN_USE"}', values: '0x4 2x9 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsManyDisksFail"}', value: 9}]
  - name: EggsfsDiskMissing
    interval: 1m
    input_series:
      - {series: 'eggs_blocks_left_out_disks{cluster="a", node="blocks3"}', values: '0x4 1x9 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsDiskMissing"}', value: 5}]
  - name: EggsfsDiskSlow
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="DISK_SLOW"}', values: '0x4 1x69 0x9'}
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="SLOW_DISK_IN_USE"}', values: '0x4 0x69 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 90m
        exp_samples: [{labels: '{alertname="EggsfsDiskSlow"}', value: 10}]
  - name: EggsfsDiskNearlyFull
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="DISK_NEARLY_FULL"}', values: '0x4 1x69 0x9'}
      - {series: 'eggs_registry_available_bytes{cluster="a", class="hdd"}', values: '50x99'}
      - {series: 'eggs_registry_writable_capacity_bytes{cluster="a", class="hdd"}', values: '100x99'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 90m
        exp_samples: [{labels: '{alertname="EggsfsDiskNearlyFull"}', value: 10}]
  - name: EggsfsClusterNearlyFull
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="DISK_NEARLY_FULL"}', values: '0x4 1x69 0x9'}
      - {series: 'eggs_registry_available_bytes{cluster="a", class="hdd"}', values: '50x4 9x69 50x9'}
      - {series: 'eggs_registry_writable_capacity_bytes{cluster="a", class="hdd"}', values: '100x99'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 90m
        exp_samples: [{labels: '{alertname="EggsfsClusterNearlyFull"}', value: 60}]
  - name: EggsfsClusterFull
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="CLUSTER_FULL"}', values: '0x4 2x9 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsClusterFull"}', value: 9}]
  - name: EggsfsTooFewFailureDomains
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="FAILURE_DOMAINS_BELOW_SCHEME"}', values: '0x4 2x19 0x9'}
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="STORAGE_CLASS_MISSING"}', values: '0x4 0x19 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsTooFewFailureDomains"}', value: 10}]
  - name: EggsfsProcessDown
    interval: 1m
    input_series:
      - {series: 'up{cluster="a", instance="b3", node="blocks3", program="eggsblocks"}', values: '1x4 0x9 1x9'}
      - {series: 'up{cluster="a", instance="s0", node="shard0", program="eggsshard"}', values: '1x24'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsProcessDown"}', value: 5}]
  - name: EggsfsProcessDown
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="NODE_DOWN"}', values: '0x4 1x9 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsProcessDown"}', value: 5}]
  - name: EggsfsProcessRestarts
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{cluster="a", node="blocks3", program="eggsblocks"}', values: '1x4 300x4 600x4 900x59'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 60m
        exp_samples: [{labels: '{alertname="EggsfsProcessRestarts"}', value: 19}]
  - name: EggsfsClockSkew
    interval: 1m
    input_series:
      - {series: 'eggs_registry_finding_severity{cluster="a", instance="r1", node="shuckle0", code="CLOCK_SKEW"}', values: '0x4 1x14 0x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsClockSkew"}', value: 10}]
  - name: EggsfsClockWrong
    interval: 1m
    input_series:
      - {series: 'eggs_process_clock_seconds{cluster="a", instance="b3"}', values: '0+60x4 312+60x9 900+60x9'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsClockWrong"}', value: 5}]
  - name: EggsfsMetadataSlow
    interval: 1m
    input_series:
      - {series: 'eggs_shard_queries_total{cluster="a", outcome="ok"}', values: '0+6000x40'}
      - {series: 'eggs_shard_changes_total{cluster="a", outcome="ok"}', values: '0+6000x40'}
      - {series: 'eggs_shard_changes_total{cluster="a", outcome="deadline"}', values: '0x9 0+600x9 6000x20'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsMetadataSlow"}', value: 7}]
  - name: EggsfsMountFails
    interval: 1m
    input_series:
      - {series: 'eggs_mount_failures_total{cluster="a", instance="m"}', values: '0x9 0+1x9 10x20'}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing", alertname!="EggsfsUnwatched"}[1d]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="EggsfsMountFails"}', value: 9}]
