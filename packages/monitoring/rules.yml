# Alerts for EggsFS. docs/operate/alerts.md is made from the annotations: `make reference` regenerates it.
# The registry judges the health of the cluster, and most alerts repeat its findings: docs/operate/health.md.
groups:
  - name: eggsfs-recorded
    rules:
      # All registry processes know the same findings. One that hears nothing new does not count.
      - record: cluster_code:eggs_finding_severity:max
        expr: max by (cluster, code) (eggs_registry_finding_severity unless on (cluster, instance) eggs_registry_state_age_seconds > 30)
      - record: cluster_class:eggs_available:ratio
        expr: max by (cluster, class) (eggs_registry_available_bytes) / (max by (cluster, class) (eggs_registry_writable_capacity_bytes) > 0)
      - record: cluster_outcome:eggs_shard_requests:rate5m
        expr: sum by (cluster, outcome) (rate(eggs_shard_queries_total[5m])) + sum by (cluster, outcome) (rate(eggs_shard_changes_total[5m])) or sum by (cluster, outcome) (rate(eggs_shard_queries_total[5m])) or sum by (cluster, outcome) (rate(eggs_shard_changes_total[5m]))

  - name: eggsfs-data
    rules:
      - alert: EggsfsDataUnreadable
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code=~"DATA_UNREADABLE|FILES_UNREADABLE"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Parts of some files cannot be read.
          cause: More blocks are damaged or on silent disks than the files have parity.
          effect: Programs get I/O errors from these files. Nothing is lost if the disks return.
          command: eggscli status
          advice: Start every process that it names. `eggscli gc damaged` lists the files; see [Damaged files](damaged-files.md).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsdataunreadable
      - alert: EggsfsFilesEndangered
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code="FILES_ENDANGERED"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: For an hour, files have had less redundancy than their erasure scheme promises.
          cause: Repair is slow or paused, or too few failure domains have room.
          effect: These files survive fewer further failures.
          command: eggscli gc damaged
          advice: Its last lines say what to do; see [Damaged files](damaged-files.md).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsfilesendangered
      - alert: EggsfsDisksSilent
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code=~"DISK_STALE|SERVER_UNREACHABLE"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The registry has heard nothing of some disks for ten minutes.
          cause: A host, its network or its `eggsblocks` is down or cannot be reached, or a disk was taken away.
          effect: Files have less redundancy, and the collector begins to rebuild their blocks elsewhere.
          command: eggscli status
          advice: Start the process that it names. If a disk will not return, follow [Disks](disks.md).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsdiskssilent
      - alert: EggsfsDiskMixUp
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code=~"COPY_REFUSED|DISK_MISSING|DISK_MOVED|DISK_ROLLED_BACK"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A disk or host was cloned, unmounted, moved or reset.
          cause: A person or a hypervisor has changed it.
          effect: Files may have less redundancy.
          command: eggscli status
          advice: Follow [Cloned, moved, reset and missing disks](copies.md).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsdiskmixup
      - alert: EggsfsDiskStalls
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code=~"DISK_STALLS|METADATA_DISK_STALLS"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Writes to a disk are slow, or do not end.
          cause: The disk or its controller is failing, or other programs keep it busy.
          effect: Writers lose time before they avoid it. Changes of metadata may wait for it.
          command: eggscli status
          advice: It names the disk and its host; see [Disks that hang](disks.md#disks-that-hang-or-turn-read-only).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsdiskstalls
      - alert: EggsfsPathFails
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code=~"PATH_CUT|PATH_LOSES_LARGE_PACKETS|LINK_SLOW"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A path in the network is cut, is slow, or loses large packets.
          cause: A firewall rule, a bad link or a wrong MTU is in the way, or a host is off.
          effect: Requests take longer, and new files may get less redundancy.
          command: eggscli status
          advice: It names both ends; see [When a path fails](network.md#when-a-path-fails).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfspathfails
      - alert: EggsfsRepairStalled
        expr: sum by (cluster) (eggs_gc_unrepaired_blocks) > 0 and sum by (cluster) (increase(eggs_gc_repaired_blocks_total[1h])) == 0 or max by (cluster) (cluster_code:eggs_finding_severity:max{code="REPAIR_WAITS"}) > 0
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: Lost blocks wait, and the collector has rebuilt none for an hour.
          cause: Too few failure domains have room, too many are silent, or too few blocks of an extent are left.
          effect: The next failure may make files unreadable.
          command: eggscli gc status
          advice: It says why repair waits. Bring disks back or add some, in as many failure domains as the erasure scheme has blocks.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsrepairstalled
      - alert: EggsfsCollectorDown
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code="GC_DOWN"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The garbage collector is down.
          cause: Its host or its process has stopped.
          effect: Lost blocks are not rebuilt, and deleted files keep their space.
          command: eggscli status
          advice: Start the process that it names.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfscollectordown
      - alert: EggsfsCollectorStalled
        expr: time() - max by (cluster) (eggs_gc_last_pass_timestamp_seconds > 0 or process_start_time_seconds{program="eggsgc"}) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The garbage collector has finished no pass for an hour.
          cause: A shard does not answer it, or collection is paused.
          effect: Deleted files keep their space.
          command: journalctl -u 'eggsgc@*' -n 50
          advice: Its warnings name what does not answer.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfscollectorstalled
      - alert: EggsfsScrubOverdue
        expr: time() - max by (cluster) (eggs_gc_last_scrub_timestamp_seconds > 0 or process_start_time_seconds{program="eggsgc"}) > 14 * 86400 or max by (cluster) (cluster_code:eggs_finding_severity:max{code="SCRUB_BEHIND"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Not all blocks were verified within two weeks, or within two periods of the scrub.
          cause: The scrub is paused or throttled, or the collectors or disks are too busy.
          effect: Damage on disks is found later, perhaps after a second failure.
          command: eggscli gc status
          advice: Lift the pause or the limit. If there is none, add collectors.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsscruboverdue
      - alert: EggsfsMirrorBehind
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code="MIRROR_BEHIND"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A continuous mirror is further behind than it allows.
          cause: Its process has stopped, its target is full or unreachable, or it is too slow for the changes.
          effect: If this cluster were lost, the copy at the target would lack the recent changes.
          command: eggscli mirror status
          advice: Start the mirror again, or read its errors. `eggscli mirror forget DIR TARGET` retires one that you no longer need.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsmirrorbehind
      - alert: EggsfsSnapshotOverdue
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code="SNAPSHOT_OVERDUE"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A schedule has missed two snapshots.
          cause: The collector is down, collection is paused, or the snapshots of the directory fail.
          effect: No snapshot has the recent changes of that directory.
          command: eggscli status
          advice: It names the directory and the next command; see [Background work](background-work.md#snapshots).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfssnapshotoverdue

  - name: eggsfs-metadata
    rules:
      - alert: EggsfsNoLeader
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code=~"GROUP_WITHOUT_LEADER|GROUP_WITHOUT_QUORUM|GROUP_NOT_REGISTERED|GROUP_STALLED"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Some metadata groups have no working leader.
          cause: The majority of their replicas is down or hangs, or these cannot reach each other.
          effect: Programs wait when they use files and directories of these groups.
          command: eggscli status
          advice: Start the processes that it names. If they are lost for good, [recover from the survivors](lost-quorum.md).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsnoleader
      - alert: EggsfsBackupOld
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code="BACKUP_OLD"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The metadata has had no backup for two days.
          cause: The timer is off, or its backups fail.
          effect: If all replicas were lost, all files since the last backup would be lost.
          command: journalctl -u eggsfs-backup
          advice: Remove the cause, and type `systemctl start eggsfs-backup`; see [Back up and restore](backup.md).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsbackupold
      - alert: EggsfsTooFewReplicas
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code=~"GROUP_QUORUM_AT_RISK|GROUP_REPLICAS_LOST"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Metadata groups have only just a majority of their replicas.
          cause: A metadata process is down, or is not replaced after [a recovery](lost-quorum.md).
          effect: Everything works until one more of these processes fails.
          command: eggscli status
          advice: Start the process that it names. If its host is gone for good, [replace it](deploy.md#when-a-host-is-gone-for-good).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfstoofewreplicas
      - alert: EggsfsReplicaBehind
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code=~"REPLICA_LAGGING|REPLICA_UNVERIFIED"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A running metadata replica does not keep up.
          cause: It gets a large state, or its disk or network is slow.
          effect: Its groups tolerate one failure less.
          command: eggscli status
          advice: See [how a replica catches up](catch-up.md).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsreplicabehind
      - alert: EggsfsReplicasDisagree
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code=~"GROUP_FORKED|REPLICA_DIFFERS"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The replicas of a metadata group disagree.
          cause: A host was reset to a snapshot, or a replica has wrong rows.
          effect: Acknowledged changes may be missing.
          command: eggscli status
          advice: After a reset, [choose a history](reset-host.md#choose-a-history).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsreplicasdisagree
      - alert: EggsfsReplicaRebuildSlow
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code="REPLICA_REBUILDING"}) > 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: A metadata process that lost its data is not rebuilt after two hours.
          cause: Another replica of its groups is down, or their disks are slow.
          effect: Its groups tolerate one failure less.
          command: eggscli meta status --cluster-secret-file /etc/eggsfs/cluster
          advice: It shows which groups wait, and for which process.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsreplicarebuildslow
      - alert: EggsfsMetadataDiskFull
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code="METADATA_DISK_FULL"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk under the metadata of a process is nearly full.
          cause: The metadata has grown, or other files fill the disk.
          effect: When this happens to most replicas of a group, creating and renaming files fails.
          command: df -h /var/lib/eggsfs
          advice: Type it on the host that `eggscli status` names. Delete other files, or add a metadata server.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsmetadatadiskfull
      - alert: EggsfsRegistryWithoutLeader
        # A leader without a majority still reports that it leads, but its state stands still.
        expr: group by (cluster) (eggs_registry_is_leader) unless on (cluster) (eggs_registry_is_leader == 1 unless eggs_registry_state_age_seconds > 30)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The registry has no leader.
          cause: Two of its three processes are down, or they cannot reach each other.
          effect: Files stay usable. The cluster notices no failed disk, and no process can join.
          command: systemctl start --all 'eggsshuckle@*'
          advice: Type it on each registry host.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsregistrywithoutleader
      - alert: EggsfsRegistryOutOfTouch
        # A process that starts while it is cut off knows no leader.
        expr: max by (cluster, node) (eggs_registry_finding_severity{code=~"REGISTRY_OUT_OF_TOUCH|REGISTRY_WITHOUT_LEADER"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A registry process hears nothing new from the others.
          cause: Its network connection to the other registry hosts is broken.
          effect: Its dashboard shows an old state, and the registry tolerates one failure less.
          command: journalctl -u 'eggsshuckle@*' -n 50
          advice: Type it on the host of the process that the label `node` names.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsregistryoutoftouch
      - alert: EggsfsUnwatched
        expr: group by (cluster) (last_over_time(eggs_registry_map_epoch[1d])) unless group by (cluster) (eggs_registry_map_epoch) or absent(last_over_time(eggs_registry_map_epoch[1d]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Prometheus reaches no registry process.
          cause: All of them are down, or the scrape configuration has wrong addresses.
          effect: Most other alerts cannot fire.
          command: systemctl status --all 'eggsshuckle@*'
          advice: Type it on a registry host. If the registry runs, check the addresses in the configuration of Prometheus.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsunwatched

  - name: eggsfs-disks
    rules:
      - alert: EggsfsDiskFailed
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code="DISK_FENCED"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A write to a disk failed.
          cause: The disk, its cable or its controller is broken.
          effect: The disk accepts no new blocks. Its files stay readable.
          command: eggscli disk list
          advice: It names the disk. Check it with `smartctl`, then [replace it](disks.md).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsdiskfailed
      - alert: EggsfsManyDisksFail
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code="FAILING_DISKS_IN_USE"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Disks in many failure domains report I/O errors at once.
          cause: They have something in common, such as a controller, a driver or a kernel.
          effect: The registry keeps some of them in use, so writes fail and clients repeat them.
          command: dmesg --level=err,warn
          advice: Type it on the hosts that `eggscli disk list` shows with errors.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsmanydisksfail
      - alert: EggsfsDiskMissing
        expr: max by (cluster, node) (eggs_blocks_left_out_disks) > 0 or on (cluster) max by (cluster) (cluster_code:eggs_finding_severity:max{code="NEW_DISK_UNUSED"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: An `eggsblocks` process runs without one of its disks.
          cause: The disk was not mounted, was empty, or could not be read or written when the process started.
          effect: The cluster lacks the blocks and the space of this disk.
          command: journalctl -u 'eggsblocks@*' -g ERROR
          advice: Type it on the host of the process. Mount the disk and restart the process, or [replace the disk](disks.md).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsdiskmissing
      - alert: EggsfsDiskSlow
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code=~"DISK_SLOW|SLOW_DISK_IN_USE"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: A disk has been many times slower than the others for an hour.
          cause: The disk is about to fail, or another program uses it.
          effect: Reads that meet this disk use parity instead.
          command: eggscli disk list
          advice: It shows latencies. Check the disk with `smartctl`, then [replace it](disks.md).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsdiskslow
      - alert: EggsfsDiskNearlyFull
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code="DISK_NEARLY_FULL"}) > 0 unless on (cluster) min by (cluster) (cluster_class:eggs_available:ratio) < 0.1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Less than 5 % of a disk is left, while others have room.
          cause: The disk is smaller than the others, or other files fill it.
          effect: New blocks go to other disks.
          command: eggscli disk list
          advice: Type `df -h` on its host. Delete files that are not of EggsFS.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsdisknearlyfull
      - alert: EggsfsClusterNearlyFull
        expr: min by (cluster, class) (cluster_class:eggs_available:ratio) < 0.1 or max by (cluster) (cluster_code:eggs_finding_severity:max{code="CLUSTER_NEARLY_FULL"}) > 0 unless on (cluster) min by (cluster) (cluster_class:eggs_available:ratio) < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Less than 10 % of the space of a class of disks is left.
          cause: Files and their old versions have grown.
          effect: Writes fail with `ENOSPC` when the rest is used up.
          command: eggscli du /
          advice: Add disks, delete files, or [keep old versions for a shorter time](../use/policies.md).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsclusternearlyfull
      - alert: EggsfsClusterFull
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code=~"CLUSTER_FULL|WRITES_REFUSED"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Writes are refused for lack of space.
          cause: Files and their old versions have grown, or disks with space refuse blocks.
          effect: Writes fail with `ENOSPC`. Reading and deleting work.
          command: eggscli du /
          advice: Add disks, delete files, or [keep old versions for a shorter time](../use/policies.md).
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsclusterfull
      - alert: EggsfsTooFewFailureDomains
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code=~"FAILURE_DOMAINS_BELOW_SCHEME|NO_DISKS|STORAGE_CLASS_MISSING"}) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Fewer failure domains accept blocks than files need.
          cause: Hosts with disks are down, or the erasure scheme is too wide for the cluster.
          effect: New files have less redundancy, or cannot be written.
          command: eggscli status
          advice: It names the process to start, or the policy that fits.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfstoofewfailuredomains

  - name: eggsfs-processes
    rules:
      - alert: EggsfsProcessDown
        expr: up{program=~"eggs.+"} == 0 or on (cluster) max by (cluster) (cluster_code:eggs_finding_severity:max{code="NODE_DOWN"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A process is down.
          cause: It failed, its host is down, or it cannot start, for example because it cannot read its secret.
          effect: The cluster tolerates one failure less.
          command: systemctl status 'eggs*@*'
          advice: Type it on the host that the label `instance` or `eggscli status` names. The last lines of its log give the reason.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsprocessdown
      - alert: EggsfsProcessRestarts
        expr: changes(max by (cluster, node) (process_start_time_seconds{program=~"eggs.+"})[30m:15s]) >= 3
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A process has restarted three times within half an hour.
          cause: Its disk fails or is full, or the host has too little memory.
          effect: Requests wait during each restart.
          command: journalctl -u 'eggs*@*' --since today -g 'WARN|ERROR|Failed'
          advice: Type it on the host of the process that the label `node` names.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsprocessrestarts
      - alert: EggsfsClockSkew
        expr: max by (cluster) (cluster_code:eggs_finding_severity:max{code=~"CLOCK_SKEW|DATES_IN_FUTURE"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clock of a server differs by more than ten seconds from the date of the cluster, or that date has stepped back.
          cause: NTP does not run on its host, or on most hosts of the registry.
          effect: The server uses the date of the cluster. Mounts on its host give files wrong dates.
          command: eggscli meta clock status
          advice: It names the processes. [Correct their clocks](clocks.md). If all agree, type `eggscli meta clock fix`.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsclockskew
      - alert: EggsfsClockWrong
        expr: abs(eggs_process_clock_seconds - timestamp(eggs_process_clock_seconds)) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clock of a host differs by more than ten seconds from that of Prometheus.
          cause: NTP does not run, or cannot reach its server.
          effect: If most hosts of the registry are wrong, files get [wrong dates](clocks.md).
          command: timedatectl
          advice: Type it on the host that the label `instance` names. `systemctl restart systemd-timesyncd` often helps.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsclockwrong
      - alert: EggsfsMetadataSlow
        expr: sum by (cluster) (cluster_outcome:eggs_shard_requests:rate5m{outcome=~"deadline|overloaded|unavailable"}) / sum by (cluster) (cluster_outcome:eggs_shard_requests:rate5m) > 0.01
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Shards answer more than 1 % of requests too late or not at all.
          cause: Clients send more than the metadata servers can do, or the disks under the metadata are slow.
          effect: Clients repeat these requests, so programs become slow.
          command: eggscli meta status --cluster-secret-file /etc/eggsfs/cluster
          advice: If all replicas are up to date, look at the processor and disk of each metadata host.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsmetadataslow
      - alert: EggsfsMountFails
        expr: sum by (cluster, instance) (increase(eggs_mount_failures_total[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Requests of a mount fail.
          cause: The client cannot reach the cluster, or the data that it needs.
          effect: Programs get I/O errors.
          command: tail /var/log/eggsfs/*.log
          advice: Type it on the client that the label `instance` names. Each failure has a line.
          runbook_url: file:///usr/share/doc/eggsfs-doc/docs/operate/alerts.md#eggsfsmountfails
