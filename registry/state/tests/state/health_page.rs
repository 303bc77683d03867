//! Generates the page of health codes: `UPDATE_EXPECT=1` writes `docs/operate/health.md`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use eggs_registry_state::HEALTH_CODES;
use expect_test::expect_file;

const HEAD: &str = "# Health codes

`eggscli status` and the dashboard report each problem as a *finding*: what is wrong, what it affects, and the next command. Each finding has
a code. Codes are stable, so your alerts may name them. The severity *degraded* means that every operation still works. *Down* means that
some operation fails or waits. A disk or a process is *silent* if it sends no heartbeats.

The commands in a finding fit your cluster, so you can paste them. The commands on this page are examples. Those with `--dir DIR` or `DIR/log`
are for a cluster that `eggsrun` has started in `DIR`. With systemd, go to the host of the process. There, start it with
`systemctl start eggsblocks@3`, and read its log with `journalctl -u eggsblocks@3`.
`disk set`, `disk drain` and `meta` need `--cluster-secret-file FILE`.

Generated from `registry/state/tests/state/health_page.rs`. `make reference` regenerates it.
";

/// What an operator needs to know about a code.
struct Described {
    code: &'static str,
    severity: &'static str,
    meaning: &'static str,
    effect: &'static str,
    action: &'static str,
}

const CODES: &[Described] = &[
    Described {
        code: "BACKUP_OLD",
        severity: "degraded",
        meaning: "The last backup of the metadata is more than 50 hours old, or the cluster has run that long without one.",
        effect: "Everything works. If all replicas of the metadata were lost, all files since the last backup would be lost.",
        action: "[Take a backup](backup.md). If the timer should have done so, `journalctl -u eggsfs-backup` shows why it failed.",
    },
    Described {
        code: "CLOCK_SKEW",
        severity: "degraded",
        meaning: "The clock of a server or collector differs from the date of the cluster by more than ten seconds.",
        effect: "The process ignores its clock and uses the date of the cluster. But mounts on its host give files wrong dates.",
        action: "`eggscli meta clock status` names the hosts. [Correct their clocks](clocks.md).",
    },
    Described {
        code: "CLUSTER_FULL",
        severity: "down",
        meaning: "No space is left for files with their full redundancy. If other hosts have space, the finding names the host that lacks it.",
        effect: "Writes fail with `ENOSPC`. Reading, deleting and repair work.",
        action: "`eggscli du /` shows how much space old versions take. Delete files, or [keep old versions for a shorter time](../use/policies.md), or [add disks](disks.md#see-how-much-can-still-be-written).",
    },
    Described {
        code: "CLUSTER_NEARLY_FULL",
        severity: "degraded",
        meaning: "Less than 5 % of the space for files with their full redundancy is left, or less than 5 % of the space of one storage class.",
        effect: "Writes will fail with `ENOSPC` when that space is used up.",
        action: "Free space or add disks, as for [`CLUSTER_FULL`](#cluster_full).",
    },
    Described {
        code: "COPY_REFUSED",
        severity: "degraded",
        meaning: "The clone of a process or a disk has tried to register while its original runs, and the registry has refused it.",
        effect: "The clone takes over if it starts while its original is down.",
        action: "[Stop the clone and erase it](copies.md#add-a-host-that-was-cloned).",
    },
    Described {
        code: "DATA_UNREADABLE",
        severity: "down",
        meaning: "The disks of so many failure domains are silent that the parity of an erasure scheme in use cannot replace their blocks.",
        effect: "Reads of some files fail, until enough of these disks are back.",
        action: "Start the `eggsblocks` processes that are down. If a disk will never return, and the collector has already rebuilt its blocks, tell the cluster: `eggscli disk set DISK decommissioned`.",
    },
    Described {
        code: "DATES_IN_FUTURE",
        severity: "degraded",
        meaning: "The date of the cluster has stepped back. Either the clocks were ahead and have been corrected, or they are behind now.",
        effect: "Files that were written before the step may have dates in the future.",
        action: "[Check the clocks, and repair the dates](clocks.md#all-hosts-were-wrong).",
    },
    Described {
        code: "DISK_FENCED",
        severity: "degraded",
        meaning: "A write or `fsync` failed on a disk. The disk accepts no new blocks.",
        effect: "Files stay readable. The collector rebuilds blocks that the disk cannot read.",
        action: "`grep -i error DIR/log/blocks3.log` shows the cause. Repair or [replace the disk](disks.md), then restart its `eggsblocks`.",
    },
    Described {
        code: "DISK_MISSING",
        severity: "degraded",
        meaning: "A block server runs, but one of its disks was unmounted, emptied or replaced, or hangs.",
        effect: "Clients reconstruct the disk's blocks from parity. After ten minutes the collector rebuilds them on other disks.",
        action: "`grep -i error DIR/log/blocks3.log` shows the path. [Bring the disk back](copies.md#bring-back-a-missing-disk), or [replace it](disks.md#replace-a-failed-disk) if it is lost.",
    },
    Described {
        code: "DISK_MOVED",
        severity: "degraded",
        meaning: "A disk has moved to another failure domain, so some extents may have too many blocks there.",
        effect: "Files may survive fewer losses until the collector has spread their blocks.",
        action: "Wait for the collector. `eggscli gc damaged` lists the affected files. See [Move disks](copies.md#move-disks-to-another-host).",
    },
    Described {
        code: "DISK_NEARLY_FULL",
        severity: "degraded",
        meaning: "Less than 5 % of a disk is free.",
        effect: "The disk gets few new blocks, and none when it is full. If no other disk may take these blocks, the whole cluster is nearly full.",
        action: "Check with `df -h` whether files of other programs fill the disk. Delete these, or add disks.",
    },
    Described {
        code: "DISK_ROLLED_BACK",
        severity: "degraded",
        meaning: "A disk has lost a block, or has returned in an older state or as a copy.",
        effect: "Files may lack blocks until the collector has rebuilt them.",
        action: "Wait for the collector, and do not reset another disk meanwhile. `eggscli gc status` shows whether repair runs.",
    },
    Described {
        code: "DISK_SLOW",
        severity: "degraded",
        meaning: "A disk is many times slower than the other disks of its storage class. It gets no new blocks until it recovers.",
        effect: "If a read from this disk takes too long, the client reconstructs the block from parity.",
        action: "`eggscli disk list` shows latencies. Check the disk with `smartctl`. If it is failing, empty it with `eggscli disk drain DISK`, and replace it.",
    },
    Described {
        code: "DISK_STALE",
        severity: "degraded",
        meaning: "A disk has sent no heartbeat for 8 seconds.",
        effect: "Clients reconstruct its blocks from parity. After ten minutes the collector rebuilds them on other disks.",
        action: "Start its block server: `eggsrun --dir DIR start blocks3`.",
    },
    Described {
        code: "DISK_STALLS",
        severity: "degraded",
        meaning: "A block server tests each disk with synced writes. For 20 seconds, each of these writes to one disk has taken more than 250 ms, or one has not ended. If the disk is busy with other work, the limit is one second.",
        effect: "Clients write their blocks to other disks. If the disk hangs, health also reports `DISK_MISSING`.",
        action: "The log of the block server names the path of the disk. Read the kernel log of that host. If the disk is only slow, [drain it](disks.md#take-a-disk-out). If it hangs for good, or if the other disks have no room for a drain, [replace it](disks.md#replace-a-failed-disk).",
    },
    Described {
        code: "FAILING_DISKS_IN_USE",
        severity: "down",
        meaning: "Disks in so many failure domains report I/O errors that the registry cannot take them all out of use. It keeps some of them in use.",
        effect: "Writes to these disks fail, and clients repeat them elsewhere.",
        action: "Look for one common cause, such as a controller or a driver: `grep -i error DIR/log/blocks3.log`.",
    },
    Described {
        code: "FAILURE_DOMAINS_BELOW_SCHEME",
        severity: "degraded or down",
        meaning: "Fewer failure domains or disks accept blocks than an erasure scheme needs. Health checks each scheme with which a client has written in the last 48 hours.",
        effect: "If the severity is degraded, new files survive fewer losses at first, and may take more space. If it is down, clients cannot write new files with this scheme.",
        action: "Start the `eggsblocks` processes that are down, and [replace the disks that have failed](disks.md#replace-a-failed-disk). If you have set a scheme that is too wide for the cluster, [let EggsFS choose one](../use/policies.md#choose-redundancy); `eggscli policy list` shows where one is set.",
    },
    Described {
        code: "FILES_ENDANGERED",
        severity: "degraded",
        meaning: "Files have missing or damaged blocks, blocks on silent disks, or too many blocks of one extent in one failure domain.",
        effect: "These files survive fewer losses than their erasure scheme promises, until the collector has repaired them.",
        action: "`eggscli gc damaged` lists them. See [Damaged files](damaged-files.md).",
    },
    Described {
        code: "FILES_UNREADABLE",
        severity: "down",
        meaning: "Files have lost more blocks than their parity can replace.",
        effect: "Reads of these files fail with `EIO`.",
        action: "`eggscli gc damaged` lists them. Bring back their disks, or [replace the files](damaged-files.md).",
    },
    Described {
        code: "GC_DOWN",
        severity: "degraded",
        meaning: "No garbage collector has sent a heartbeat for 8 seconds, or the cluster never had one.",
        effect: "Deleted files keep their space. Damage is neither reported nor repaired.",
        action: "Start a collector: `eggsrun --dir DIR start gc0`.",
    },
    Described {
        code: "GROUP_FORKED",
        severity: "down",
        meaning: "A metadata host was reset to a snapshot, and its groups have continued without some changes that they had already acknowledged. One replica still has these changes.",
        effect: "Clients do not see these changes. The replica that has them keeps its data, but no longer takes part in its group.",
        action: "[Choose a history](reset-host.md#choose-a-history).",
    },
    Described {
        code: "GROUP_NOT_REGISTERED",
        severity: "down",
        meaning: "No replica of a metadata group has ever registered.",
        effect: "Files and directories of these groups cannot be reached.",
        action: "If you have just started the cluster for the first time, wait some seconds. If the finding stays, look for the cause in the log of a metadata server: `tail DIR/log/shard0.log`.",
    },
    Described {
        code: "GROUP_QUORUM_AT_RISK",
        severity: "degraded",
        meaning: "So many replicas of a metadata group are down that one more failure would cost it the majority.",
        effect: "Everything works until one more of its processes fails.",
        action: "Start the process that is down: `eggsrun --dir DIR start shard1`. If its host is gone for good, [replace the process](by-hand.md#later).",
    },
    Described {
        code: "GROUP_REPLICAS_LOST",
        severity: "degraded",
        meaning: "After a lost quorum, you have recovered groups from their surviving replicas. The lost processes are not replaced yet.",
        effect: "Everything works, but the metadata has fewer copies, perhaps only one.",
        action: "[Start new processes](lost-quorum.md#start-new-hosts), and replace each lost one with `eggscli meta replace`.",
    },
    Described {
        code: "GROUP_STALLED",
        severity: "down",
        meaning: "The leader of a metadata group runs, but has made no progress for ten seconds.",
        effect: "Operations on its files wait.",
        action: "Check the disks of its replicas, and the network between them.",
    },
    Described {
        code: "GROUP_WITHOUT_LEADER",
        severity: "down",
        meaning: "A metadata group has no leader, and is electing one. Health does not report it if a leader hands over to another replica within five seconds.",
        effect: "Operations on its files wait, usually for less than a second.",
        action: "If it lasts for more than a minute, `eggscli meta status GROUP` shows which replica lags.",
    },
    Described {
        code: "GROUP_WITHOUT_QUORUM",
        severity: "down",
        meaning: "A metadata group has lost the majority of its replicas.",
        effect: "Operations on its files wait until they time out.",
        action: "Start the processes that the finding names. If they are lost for good, [recover from the survivors](lost-quorum.md).",
    },
    Described {
        code: "LINK_SLOW",
        severity: "degraded",
        meaning: "Clients have found a block server slow, and the registry has measured that its network link is at least eight times slower than that of another block server.",
        effect: "Clients avoid its disks if they can. Otherwise they wait, or their new files get less redundancy.",
        action: "Check the speed and the errors of its network interface. See [failing paths](network.md#when-a-path-fails).",
    },
    Described {
        code: "METADATA_DISK_FULL",
        severity: "degraded or down",
        meaning: "The disk on which a process stores its metadata is nearly full.",
        effect: "While a majority of the replicas has space, everything works, and the severity is degraded. Otherwise it is down: creating, writing and renaming fail with `ENOSPC`. If the disk fills up completely, the process exits, and does so after each restart until there is space.",
        action: "Delete other files from this disk, or move replicas away: `eggscli meta balance`.",
    },
    Described {
        code: "METADATA_DISK_STALLS",
        severity: "degraded",
        meaning: "A process with metadata tests its disk with synced writes. For 20 seconds, each of these writes has taken more than 250 ms, or one has not ended. Other work on the disk does not raise that limit.",
        effect: "If a group needs this replica for a majority, its changes wait.",
        action: "Read the kernel log of its host, and look for other programs that keep this disk busy.",
    },
    Described {
        code: "MIRROR_BEHIND",
        severity: "degraded",
        meaning: "A continuous mirror is further behind its source than its `--max-lag` allows. Its process may have stopped.",
        effect: "Everything works. The copy at the target lacks the changes since the last snapshot that has arrived there.",
        action: "`eggscli mirror status` shows each mirror and its last report. If the mirror has stopped, start it again. If it runs, read its errors. If you no longer need it, type `eggscli mirror forget DIR TARGET`.",
    },
    Described {
        code: "NEW_DISK_UNUSED",
        severity: "degraded",
        meaning: "A block server was started with a new disk, but cannot write to it. Often the disk still belongs to root.",
        effect: "The server serves its other disks. The cluster does not use the new one, and `eggscli disk list` does not show it.",
        action: "`grep -i error DIR/log/blocks3.log` shows the path and the cause. Fix the disk, or remove its `--disk` option. Then restart its `eggsblocks`.",
    },
    Described {
        code: "NODE_DOWN",
        severity: "degraded",
        meaning: "A metadata or registry process has sent no heartbeat for 8 seconds.",
        effect: "Everything works while the other replicas run.",
        action: "Start the process that is down: `eggsrun --dir DIR start shard1`. If its host is gone for good, [replace the process](by-hand.md#later).",
    },
    Described {
        code: "NO_DISKS",
        severity: "down",
        meaning: "No disk has registered.",
        effect: "Only files of up to 4 KiB can be written.",
        action: "Start a block server: `eggsrun --dir DIR start blocks0`.",
    },
    Described {
        code: "PATH_CUT",
        severity: "degraded",
        meaning: "A client or a process cannot connect to a server, and the host of that server does not even refuse the connection. Either the network path is cut, or that host is off.",
        effect: "Requests for metadata go through other servers. New files may get less redundancy.",
        action: "The finding names both ends of the path. If several hosts cannot reach the server, check the host of the server. If only one cannot, check the [path between the two](network.md#when-a-path-fails).",
    },
    Described {
        code: "PATH_LOSES_LARGE_PACKETS",
        severity: "degraded",
        meaning: "Small packets reach a server, but large ones get lost. A link on the way has a smaller MTU than its ends.",
        effect: "Connections on that path use small packets. Each new client needs a second to find out that it has to use them.",
        action: "Give all interfaces, switches and tunnels on the [path](network.md#when-a-path-fails) the same MTU.",
    },
    Described {
        code: "REGISTRY_OUT_OF_TOUCH",
        severity: "degraded",
        meaning: "The registry process that you have asked receives no updates from the leader of the registry.",
        effect: "Its dashboard shows an old state.",
        action: "Open the dashboard of another registry process. `tail DIR/log/shuckle1.log` shows the cause.",
    },
    Described {
        code: "REGISTRY_WITHOUT_LEADER",
        severity: "down",
        meaning: "The registry has no leader. For the first five seconds, the severity is only degraded.",
        effect: "Files stay usable. Changes of the cluster map wait.",
        action: "Find the registry processes that are down with `eggsrun --dir DIR status`, and start them. If a majority is lost for good, [recover from the survivors](lost-quorum.md).",
    },
    Described {
        code: "REPAIR_WAITS",
        severity: "degraded",
        meaning: "A collector cannot repair lost blocks. The finding gives one of four reasons: too many failure domains are silent, no disk may take another block of the extent, the disks are full, or too few of the other blocks are readable.",
        effect: "Files with lost blocks keep their reduced redundancy.",
        action: "Run the command that the finding names. `eggscli gc status` shows the same advice. In a small cluster, repair often has to wait until you [replace the failed disk](disks.md#replace-a-failed-disk). See [repair](background-work.md#repair).",
    },
    Described {
        code: "REPLICA_DIFFERS",
        severity: "degraded",
        meaning: "A comparison has found that the replicas of a group hold different metadata.",
        effect: "The replica that differs may give wrong answers.",
        action: "`eggscli meta verify` names the replica. If a majority of the replicas agrees, the cluster rebuilds the other one within minutes. Otherwise, [replace its process](by-hand.md#later).",
    },
    Described {
        code: "REPLICA_LAGGING",
        severity: "degraded",
        meaning: "A replica is ten seconds behind its leader, or does not answer it.",
        effect: "Its group tolerates one failure less.",
        action: "[Watch it catch up](catch-up.md).",
    },
    Described {
        code: "REPLICA_REBUILDING",
        severity: "degraded",
        meaning: "A metadata process has lost its data, and is copying it from the other replicas.",
        effect: "Everything works. Until the rebuild has finished, its groups tolerate one failure less.",
        action: "`eggscli meta status` shows the progress. No action is needed.",
    },
    Described {
        code: "REPLICA_UNVERIFIED",
        severity: "degraded",
        meaning: "The leader of a group regularly compares the hashes of all replicas. A running replica has not returned its hash in three of these comparisons.",
        effect: "If the metadata of this replica were wrong, the cluster would not notice.",
        action: "Check its log, and the speed of its disk.",
    },
    Described {
        code: "SCRUB_BEHIND",
        severity: "degraded",
        meaning: "The scrub has not verified the files of some shard for twice the time of `--scrub-every`, by default for two weeks.",
        effect: "Damage is found later, perhaps after a second failure.",
        action: "`eggscli gc status` shows whether the scrub is paused or throttled. If it is neither, add collectors.",
    },
    Described {
        code: "SERVER_UNREACHABLE",
        severity: "degraded",
        meaning: "A block server sends heartbeats, but does not answer the collector. `eggscli status` also reports this code if it cannot reach a shard itself.",
        effect: "Clients may not reach these servers either.",
        action: "Check that the server announces an address that other hosts can reach (`--advertise`), and that no firewall blocks it.",
    },
    Described {
        code: "SLOW_DISK_IN_USE",
        severity: "degraded",
        meaning: "A disk is slow, but the registry keeps it in use, because too few failure domains would be left without it.",
        effect: "Writes to this disk are slow.",
        action: "If `eggscli disk list` shows disks that are down, start their block servers first. Then check the slow disk with `smartctl`.",
    },
    Described {
        code: "SNAPSHOT_OVERDUE",
        severity: "degraded",
        meaning: "A directory with a schedule has had no scheduled snapshot for two periods and a minute.",
        effect: "Everything works, but no scheduled snapshot protects the changes since the last one.",
        action: "If no collector runs, start one. If `collect` is paused, resume it. Otherwise the log of the collector says why [scheduled snapshots](background-work.md#snapshots) fail.",
    },
    Described {
        code: "STORAGE_CLASS_MISSING",
        severity: "degraded",
        meaning: "A policy stores files on a class of disks, HDD or flash, but there is no such disk.",
        effect: "These files go to the other class, or their writes fail.",
        action: "Start `eggsblocks` with `--disk hdd:PATH` or `--disk flash:PATH`, or [change the policy](../use/policies.md).",
    },
    Described {
        code: "WRITES_REFUSED",
        severity: "degraded or down",
        meaning: "Writes have failed, and the finding names one of three causes. If too few disks have room for a block plus 64 MiB, the severity is down. It is degraded if, in the last 20 seconds, disks that have room refused the blocks of a client or did not answer it. It is also degraded if, in the last minute, a mount could not store changes that it had already accepted from a program.",
        effect: "Writes fail with `ENOSPC`.",
        action: "`eggscli disk list` shows the free space. If there is enough, read the logs of the writer and of `eggsblocks`. If a mount could not store changes, its log says where it has kept their bytes, and you can [put them back](../use/mount.md#recover-bytes-that-the-cluster-has-refused).",
    },
];

/// Adds quoted words such as `"NODE_DOWN"` of a source file.
fn codes_in(path: &Path, found: &mut BTreeSet<String>) {
    let text = fs::read_to_string(path).unwrap();
    let is_code = |word: &&str| {
        let capitals = word.chars().all(|c| c.is_ascii_uppercase() || c == '_');
        capitals && word.contains('_') && !word.starts_with("CARGO_")
    };
    found.extend(text.split('"').filter(is_code).map(String::from));
}

#[test]
fn the_page_of_health_codes_is_current() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut found = BTreeSet::new();
    for entry in fs::read_dir(package.join("src/health")).unwrap() {
        codes_in(&entry.unwrap().path(), &mut found);
    }
    codes_in(&package.join("../server/src/status/mod.rs"), &mut found);
    let described: Vec<&str> = CODES.iter().map(|described| described.code).collect();
    assert_eq!(described, Vec::from_iter(&found), "in this order");
    assert_eq!(described, HEALTH_CODES);

    let mut page = HEAD.to_owned();
    for Described {
        code,
        severity,
        meaning,
        effect,
        action,
    } in CODES
    {
        page += &format!(
            "\n## {code}\n\n{meaning}\n\n- Severity: {severity}\n- Effect: {effect}\n- What to do: {action}\n"
        );
    }
    expect_file!["../../../../docs/operate/health.md"].assert_eq(&page);
}
