//! Generates the page of health codes: `UPDATE_EXPECT=1` writes `docs/operate/health.md`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use eggs_registry_state::HEALTH_CODES;
use expect_test::expect_file;

const HEAD: &str = "# Health codes

`eggscli status` and the dashboard show what is wrong, what it affects, and the next command. Codes are stable, so alerts may name
them. *Degraded* means that every operation still works. *Down* means that some operation fails or waits.

`eggscli status` and the dashboard print commands that you can paste. On this page, commands with `--dir DIR` are for a cluster that
`eggsrun` started in `DIR`. With the Debian packages, type `systemctl start eggsblocks@3` instead, on the host of the process.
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
        effect: "The process uses the date of the cluster. Mounts on its host give files wrong dates.",
        action: "`eggscli meta clock status` names the hosts. [Correct their clocks](clocks.md).",
    },
    Described {
        code: "CLUSTER_FULL",
        severity: "down",
        meaning: "No space is left for files with their full redundancy. If other hosts have space, the finding names the host that lacks it.",
        effect: "Writes fail with `ENOSPC`. Reading, deleting and repair work.",
        action: "`eggscli du /` shows how much old versions hold. Delete files, or [keep old versions for a shorter time](../use/policies.md), or [add disks](disks.md#see-how-much-can-still-be-written).",
    },
    Described {
        code: "CLUSTER_NEARLY_FULL",
        severity: "degraded",
        meaning: "Less than 5 % is left of the space for files with their full redundancy, or of the space of a class.",
        effect: "Writes will fail with `ENOSPC` when it is used up.",
        action: "As for `CLUSTER_FULL`.",
    },
    Described {
        code: "COPY_REFUSED",
        severity: "degraded",
        meaning: "The registry refused the clone of a running process or disk.",
        effect: "The clone takes over if it starts while its original is down.",
        action: "[Stop the clone and erase it](copies.md#add-a-host-that-was-cloned).",
    },
    Described {
        code: "DATA_UNREADABLE",
        severity: "down",
        meaning: "More failure domains with blocks are silent than an erasure scheme in use has parity blocks.",
        effect: "Reads of some files fail, until enough of these disks are back.",
        action: "Start the `eggsblocks` processes that are down. If the collector had rebuilt the blocks of disks that will never return, tell the cluster: `eggscli disk set DISK decommissioned`.",
    },
    Described {
        code: "DATES_IN_FUTURE",
        severity: "degraded",
        meaning: "The date of the cluster has stepped back.",
        effect: "Files may have future dates.",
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
        meaning: "A running process finds its disk unmounted, emptied, replaced or hung.",
        effect: "As for `DISK_STALE`.",
        action: "`grep -i error DIR/log/blocks3.log` shows the path. [Bring the disk back](copies.md#bring-back-a-missing-disk).",
    },
    Described {
        code: "DISK_MOVED",
        severity: "degraded",
        meaning: "A disk has changed its failure domain.",
        effect: "Files may survive fewer losses until the collector has spread their blocks.",
        action: "Wait. `eggscli gc damaged` lists the files. See [Move disks](copies.md#move-disks-to-another-host).",
    },
    Described {
        code: "DISK_NEARLY_FULL",
        severity: "degraded",
        meaning: "Less than 5 % of a disk is left.",
        effect: "New blocks go to other disks if those may take them. Otherwise the cluster is nearly full.",
        action: "`df -h` shows whether other files fill the disk. Delete these, or add disks.",
    },
    Described {
        code: "DISK_ROLLED_BACK",
        severity: "degraded",
        meaning: "A disk has lost a block, or has returned in an older state or as a copy.",
        effect: "Files may lack blocks until the collector has rebuilt them.",
        action: "Wait, and reset no other disk. `eggscli gc status` shows whether repair runs.",
    },
    Described {
        code: "DISK_SLOW",
        severity: "degraded",
        meaning: "A disk is many times slower than its peers. It accepts no new blocks until it recovers.",
        effect: "Reads of its blocks use parity when they take too long.",
        action: "`eggscli disk list` shows latencies. Check the disk with `smartctl`. Replace it: `eggscli disk drain DISK`.",
    },
    Described {
        code: "DISK_STALE",
        severity: "degraded",
        meaning: "A disk has sent no heartbeat for 8 seconds.",
        effect: "Clients read its blocks from parity. After ten minutes the collector rebuilds them on other disks.",
        action: "`eggsrun --dir DIR start blocks3`",
    },
    Described {
        code: "DISK_STALLS",
        severity: "degraded",
        meaning: "For 20 seconds, each synced test write to a disk has taken more than 250 ms, or one has not ended. A disk with other work may take up to a second.",
        effect: "Clients move their blocks to other disks. A disk that hangs also becomes `DISK_MISSING`.",
        action: "The log of its server has the path. Read the kernel log of that host. If the disk is failing, [drain it](disks.md).",
    },
    Described {
        code: "FAILING_DISKS_IN_USE",
        severity: "down",
        meaning: "Too many failure domains report I/O errors at once. The registry keeps some of these disks in use.",
        effect: "Writes to these disks fail, and clients repeat them elsewhere.",
        action: "Look for one common cause, such as a controller or a driver: `grep -i error DIR/log/blocks3.log`.",
    },
    Described {
        code: "FAILURE_DOMAINS_BELOW_SCHEME",
        severity: "degraded or down",
        meaning: "Fewer failure domains or disks accept blocks than an erasure scheme needs. A scheme counts for 48 hours after its last use.",
        effect: "Degraded: new files survive fewer losses at first, and may take more space. Down: new files with this scheme cannot be written.",
        action: "Start the `eggsblocks` processes that are down. If a scheme is too wide for the cluster, [let EggsFS choose one](../use/policies.md#choose-redundancy); `eggscli policy list` shows where one is set.",
    },
    Described {
        code: "FILES_ENDANGERED",
        severity: "degraded",
        meaning: "Files have missing or damaged blocks, blocks on silent disks, or two blocks in one failure domain.",
        effect: "These files survive fewer losses than their erasure scheme promises, until the collector has repaired them.",
        action: "`eggscli gc damaged` lists them. See [Damaged files](damaged-files.md).",
    },
    Described {
        code: "FILES_UNREADABLE",
        severity: "down",
        meaning: "Files have lost more blocks than they have parity.",
        effect: "Reads of these files fail with `EIO`.",
        action: "`eggscli gc damaged` lists them. Bring back their disks, or [replace the files](damaged-files.md).",
    },
    Described {
        code: "GC_DOWN",
        severity: "degraded",
        meaning: "No garbage collector has sent a heartbeat for 8 seconds, or the cluster never had one.",
        effect: "Deleted files keep their space. Damage is neither reported nor repaired.",
        action: "`eggsrun --dir DIR start gc0`",
    },
    Described {
        code: "GROUP_FORKED",
        severity: "down",
        meaning: "A host was reset to a snapshot, and its groups went on without changes that they had acknowledged. One replica still has them.",
        effect: "Clients do not see these changes. That replica keeps its data and takes no part.",
        action: "[Choose a history](reset-host.md#choose-a-history).",
    },
    Described {
        code: "GROUP_NOT_REGISTERED",
        severity: "down",
        meaning: "No replica of a metadata group has ever registered.",
        effect: "Files and directories of these groups cannot be reached.",
        action: "Right after the first start, wait some seconds. Then look for the cause: `tail DIR/log/shard0.log`.",
    },
    Described {
        code: "GROUP_QUORUM_AT_RISK",
        severity: "degraded",
        meaning: "A metadata group has only just a majority of its replicas.",
        effect: "Everything works until one more of its processes fails.",
        action: "`eggsrun --dir DIR start shard1`. If its host is gone for good, [replace the process](by-hand.md#later).",
    },
    Described {
        code: "GROUP_REPLICAS_LOST",
        severity: "degraded",
        meaning: "A recovery has bootstrapped groups anew without some processes, which are not replaced yet.",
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
        meaning: "A metadata group is electing a leader. A handover of up to five seconds does not count.",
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
        meaning: "Clients have found a block server slow, and the registry has measured that its link is at least eight times slower than that of another.",
        effect: "Clients avoid its disks if they can. Otherwise they wait, or their new files get less redundancy.",
        action: "Check the speed and the errors of its network interface. See [failing paths](network.md#when-a-path-fails).",
    },
    Described {
        code: "METADATA_DISK_FULL",
        severity: "degraded or down",
        meaning: "The disk under the metadata of a process is nearly full.",
        effect: "Degraded: the other replicas have space. Down: creating, writing and renaming fail with `ENOSPC`. If the disk fills up completely, the process ends and restarts until there is space.",
        action: "Delete other files from this disk, or move replicas away: `eggscli meta balance`.",
    },
    Described {
        code: "METADATA_DISK_STALLS",
        severity: "degraded",
        meaning: "As `DISK_STALLS`, for the disk of a process with metadata. The limit is always 250 ms.",
        effect: "Changes wait in each group whose majority needs this replica.",
        action: "Read the kernel log of its host, and look for other programs that keep this disk busy.",
    },
    Described {
        code: "MIRROR_BEHIND",
        severity: "degraded",
        meaning: "The newest snapshot that a continuous mirror has sent is older than the mirror allows. Its process may have stopped.",
        effect: "Everything works. The copy at the target lacks the changes since that snapshot.",
        action: "`eggscli mirror status` shows each mirror and its last report. Start it again, or read its errors. If you no longer need it, type `eggscli mirror forget DIR TARGET`.",
    },
    Described {
        code: "NODE_DOWN",
        severity: "degraded",
        meaning: "A metadata or registry process has sent no heartbeat for 8 seconds.",
        effect: "Everything works while the other replicas run.",
        action: "`eggsrun --dir DIR start shard1`. If its host is gone for good, [replace the process](by-hand.md#later).",
    },
    Described {
        code: "NO_DISKS",
        severity: "down",
        meaning: "No disk has registered.",
        effect: "Only files of up to 4 KiB can be written.",
        action: "`eggsrun --dir DIR start blocks0`",
    },
    Described {
        code: "PATH_CUT",
        severity: "degraded",
        meaning: "A client or a process gets no connection to a server, and nothing says that the server has ended. Its host may also be off.",
        effect: "Requests for metadata go through other servers. New files may get less redundancy.",
        action: "The finding names both ends. If several hosts agree, look at the host of the server, and otherwise at the [path between the two](network.md#when-a-path-fails).",
    },
    Described {
        code: "PATH_LOSES_LARGE_PACKETS",
        severity: "degraded",
        meaning: "Small packets reach a server, but large ones get lost. A link on the way has a smaller MTU than its ends.",
        effect: "Connections on that path use small packets. Each new client loses a second before it finds that out.",
        action: "Give all interfaces, switches and tunnels on the [path](network.md#when-a-path-fails) the same MTU.",
    },
    Described {
        code: "REGISTRY_OUT_OF_TOUCH",
        severity: "degraded",
        meaning: "The registry process that serves this page hears no news from the other two.",
        effect: "Its dashboard shows an old state.",
        action: "Open the dashboard of another registry process. `tail DIR/log/shuckle1.log` shows the cause.",
    },
    Described {
        code: "REGISTRY_WITHOUT_LEADER",
        severity: "down",
        meaning: "The registry has no leader. For the first five seconds, that is only `degraded`.",
        effect: "Files stay usable. Changes of the cluster map wait.",
        action: "`eggsrun --dir DIR status`, then start the registry processes that are down. If a majority is lost for good, [recover from the survivors](lost-quorum.md).",
    },
    Described {
        code: "REPAIR_WAITS",
        severity: "degraded",
        meaning: "A collector does not repair lost blocks. The finding says why: too many silent failure domains, no free failure domain, no space, or too few readable blocks.",
        effect: "Files with lost blocks keep their reduced redundancy.",
        action: "Follow the finding. `eggscli gc status` shows it, too. See [repair](background-work.md#repair).",
    },
    Described {
        code: "REPLICA_DIFFERS",
        severity: "degraded",
        meaning: "The replicas of a group have different rows.",
        effect: "A wrong replica may give wrong answers.",
        action: "`eggscli meta verify` names it. If a majority agrees, it is rebuilt within minutes. Otherwise [replace it](by-hand.md#later).",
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
        meaning: "A metadata process lost its data. The other replicas are rebuilding it.",
        effect: "Everything works. Until the end, its groups tolerate one failure less.",
        action: "`eggscli meta status` shows the progress. No action is needed.",
    },
    Described {
        code: "REPLICA_UNVERIFIED",
        severity: "degraded",
        meaning: "A running replica gave no digest in three comparisons.",
        effect: "Wrong rows in it would go unnoticed.",
        action: "Check its log, and the speed of its disk.",
    },
    Described {
        code: "SCRUB_BEHIND",
        severity: "degraded",
        meaning: "The scrub has not verified some shard for two of its periods, by default two weeks.",
        effect: "Damage is found later, perhaps after a second failure.",
        action: "`eggscli gc status` shows whether the scrub is paused or throttled. If it is neither, add collectors.",
    },
    Described {
        code: "SERVER_UNREACHABLE",
        severity: "degraded",
        meaning: "A block server sends heartbeats, but does not answer the collector. `eggscli status` also reports shards that do not answer it.",
        effect: "Clients may not reach these servers either.",
        action: "Check `--advertise` and the firewall.",
    },
    Described {
        code: "SLOW_DISK_IN_USE",
        severity: "degraded",
        meaning: "A disk is slow, but too few failure domains would be left without it.",
        effect: "Writes to this disk are slow.",
        action: "First start what is down: `eggscli disk list`. Then check the slow disk with `smartctl`.",
    },
    Described {
        code: "SNAPSHOT_OVERDUE",
        severity: "degraded",
        meaning: "A directory with a schedule has had no scheduled snapshot for two periods and a minute.",
        effect: "Everything works. No snapshot has the changes of that time.",
        action: "Start the collector, or end the pause of `collect`. Otherwise its log says why [scheduled snapshots](background-work.md#snapshots) fail.",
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
        meaning: "Down: too few disks have room for a block plus 64 MiB. Degraded: in the last 20 seconds, disks with room refused a writer or did not answer it. Or, in the last minute, a mount could not store changes that it had accepted; its log says where their bytes are.",
        effect: "Writes fail with `ENOSPC`.",
        action: "`eggscli disk list` shows the free space. If there is enough, read the logs of the writer and of `eggsblocks`. If a mount has kept bytes, [put them back](../use/mount.md#recover-bytes-that-the-cluster-has-refused).",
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
