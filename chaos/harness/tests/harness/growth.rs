//! Each command and each page costs the shards the same beside ten times the data. Work that is
//! about everything may cost eleven times as much.

use std::fmt::Write as _;
use std::fs;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use eggs_harness::{TestCluster, get, get_json};

use crate::mirror_fixture::{run_bash, start_cluster};

/// A client repeats requests while leaders move, and shards pass totals on. So the cheapest run
/// counts. The small cluster gets so many runs.
const FIRST_RUNS: u32 = 2;
/// The large cluster gets further runs while a script costs too much, up to this number.
const RUNS_MAX: u32 = 7;
/// So many rows or requests may still be background work.
const NOISE: u64 = 16;

/// Each line is a script, in which `$n` is new in each run. It finds what the lines above have
/// made with the same `$n`. `/tree`, `/wide`, `/removed` and `/blocks` grow, and `/small` does not.
const SMALL_WORK: &str = "
    eggscli status || true
    eggscli disk list
    eggscli gc status
    eggscli gc damaged
    operator gc convert /small
    operator meta status
    eggscli meta clock status
    eggscli meta upgrade status
    eggscli transient-files
    eggscli ls -l /small
    eggscli find /small
    eggscli stat /wide
    eggscli stat /wide/0-0
    eggscli du /wide
    eggscli du /tree
    eggscli du /tree/0
    eggscli cat /blocks/0-0 >/dev/null
    eggscli write /wide/written$n text
    eggscli put small/large /blocks/put$n
    eggscli get /blocks/put$n got$n
    eggscli copy_into /blocks/copied$n small/tiny
    eggscli put -r small /wide/tree$n
    eggscli cp -r /small /wide/copy$n
    eggscli cp /blocks/put$n /wide/clone$n
    eggscli mv /wide/clone$n /removed/moved$n
    eggscli mkdir /wide/dir$n
    eggscli mv /wide/dir$n /removed/dir$n
    eggscli rm /removed/moved$n
    eggscli rm -r /wide/copy$n
    eggscli history /removed/moved$n
    eggscli undelete /removed/moved$n
    eggscli undelete -r /wide/copy$n
    eggscli xattr set /wide user.a$n 1
    eggscli xattr get /wide user.a$n
    eggscli xattr list /wide
    eggscli xattr remove /wide user.a$n
    eggscli policy get /wide
    eggscli policy set /wide inline 1K
    eggscli policy clear /wide inline
    operator quota set /wide --bytes 1T
    eggscli quota show /wide
    eggscli quota list
    operator quota clear /wide
    operator retention list
    operator access identity list
    operator access audit list
    eggscli write /tree/$n/0 $n; eggscli snapshot create /tree s$n
    eggscli snapshot list /tree
    eggscli snapshot digest /tree s$n
    eggscli write /tree/$n/0 x$n; eggscli snapshot create /tree t$n; eggscli snapshot diff /tree s$n t$n
    eggscli ls /tree/.snapshots/s$n/$n
    eggscli snapshot restore /tree s$n $n/0
    eggscli snapshot clone /tree/.snapshots/s$n/$n /wide/cloned$n
    eggscli snapshot delete /tree s$n
    eggscli write /tree/$n/1 $n; eggscli snapshot create /tree m$n; mirror
    eggscli mirror status
    page overview
    page dashboard/files?path=/small
    page dashboard/file?path=/wide
    page dashboard/deleted?path=/small
    page dashboard/damaged
    page dashboard/copies
";

/// Like [`SMALL_WORK`], for work whose subject grows.
const WORK_ON_EVERYTHING: &str = "
    eggscli ls -l /wide
    eggscli find /tree
    eggscli undelete -r --dry-run /removed
    operator fsck
    operator meta backup backup$n
    operator meta verify backup$n
    eggscli policy list
    eggscli get -r /tree fetched$n
    page dashboard/files?path=/wide
    page dashboard/deleted?path=/removed
";

/// Like [`SMALL_WORK`], for a file whose extents grow in number. One of 10 TB has 150,000.
const WORK_ON_A_LONG_FILE: &str = "
    stat $MOUNT/long/file
    read_page 0
    read_page $(($(stat -c %s $MOUNT/long/file) / 4096 - 1))
    head -c 16384 /dev/zero | tr '\\0' x >>$MOUNT/long/file
    eggscli mv /long/file /small/away; eggscli mv /small/away /long/file
    eggscli snapshot create --no-digest /long s$n
    eggscli snapshot delete /long s$n
    eggscli rm /long/file; eggscli undelete /long/file
    eggscli du /long
";
/// Extents of a tenth of that file. A reader fetches a whole page of them.
const TENTH_EXTENTS: u32 = 300;

const FUNCTIONS: &str = r#"
    page() { curl -fsS -b cookies "http://$HTTP/api/v1/$1" >/dev/null; }
    read_page() { dd if="$MOUNT/long/file" of=/dev/null bs=4096 skip="$1" count=1 status=none; }
    mirror() { eggscli mirror /tree "eggsfs://$REGISTRY/mirrored" --target-secret-file "$CLUSTER/secret/client"; }
"#;

const PREPARATION: &str = r#"
    mkdir small; seq 99999 >small/large; echo text >small/tiny; eggscli put -r small /small
    curl -fsS -c cookies -H 'Content-Type: application/json' "http://$HTTP/api/v1/dashboard/session" \
        -d "{\"code\": \"$(operator access sign-in)\"}"
"#;

struct GrowingSite {
    cluster: TestCluster,
    /// Where the process with all shards serves its metrics.
    shards: SocketAddr,
}

impl GrowingSite {
    fn start() -> Result<Self> {
        let cluster = start_cluster()?;
        // `growth_tests.rs` of the collector counts its work.
        cluster.eggsrun(&["kill", "gc0"])?.ok()?;
        let (_, targets) = get_json(cluster.http(), "/api/v1/targets")?;
        let mut all = targets.as_array().context("a list of processes")?.iter();
        let shards = all.find(|it| it["labels"].to_string().contains("shard0"));
        let shards = shards.and_then(|it| it["targets"][0].as_str());
        let shards = shards
            .with_context(|| format!("no shards in {targets}"))?
            .parse()?;
        let site = Self { cluster, shards };
        site.run_script(PREPARATION)?;
        Ok(site)
    }

    fn run_script(&self, script: &str) -> Result<()> {
        let (http, registry) = (self.cluster.http(), self.cluster.registry());
        let mount = self.cluster.mount().display().to_string();
        let whole = format!("HTTP={http} REGISTRY={registry} MOUNT={mount}{FUNCTIONS}{script}");
        run_bash(&self.cluster, &whole)
            .map(drop)
            .context(script.to_owned())
    }

    /// Adds some tenths of the data. Each run has a directory of its own in `/tree`.
    fn add_data(&self, tenths: std::ops::Range<u32>) -> Result<()> {
        let local = self
            .cluster
            .scratch()?
            .join(format!("data{}", tenths.start));
        let write = |path: String, bytes: usize| {
            let path = local.join(path);
            fs::create_dir_all(path.parent().context("a parent")?)?;
            anyhow::Ok(fs::write(path, vec![b'x'; bytes])?)
        };
        for tenth in tenths.clone() {
            for number in 0..300 {
                write(format!("wide/{tenth}-{number}"), 1)?;
                write(format!("removed/{tenth}-{number}"), 1)?;
                let (dir, file) = (number / 15, number % 15);
                write(format!("tree/rest/{tenth}-{dir}/{file}"), 1)?;
            }
            (0..10).try_for_each(|number| write(format!("blocks/{tenth}-{number}"), 100_000))?;
        }
        (0..2 * RUNS_MAX).try_for_each(|it| write(format!("tree/{}/{}", it / 2, it % 2), 1))?;
        let first = tenths.start;
        self.run_script(&format!(
            "for dir in tree wide removed blocks; do eggscli put -r data{first}/$dir /$dir; done
             eggscli rm $(ls data{first}/removed | sed s,^,/removed/,)
             eggscli snapshot create /tree filled{first}; mirror"
        ))
    }

    fn add_extents(&self, tenths: std::ops::Range<u32>) -> Result<()> {
        let bytes = tenths.len() as u32 * TENTH_EXTENTS * 16384;
        self.run_script(&format!("head -c {bytes} /dev/urandom >>$MOUNT/long/file"))
    }

    /// The rows that the shards have scanned, and their requests from clients.
    fn read_counters(&self) -> Result<[u64; 2]> {
        let (_, text) = get(self.shards, "/metrics")?;
        let sum = |names: &[&str]| {
            let lines = text
                .lines()
                .filter(|line| names.iter().any(|it| line.starts_with(it)));
            let values = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
            values.sum()
        };
        let requests = ["eggs_shard_client_requests", "eggs_shard_server_requests"];
        Ok([sum(&["eggs_raft_scanned_rows"]), sum(&requests)])
    }

    /// Runs all scripts once, and lowers the costs in `least` to what they have taken.
    fn measure_run(&self, run: u32, scripts: &[&str], least: &mut [[u64; 2]]) -> Result<()> {
        // While totals still travel, fsck needs a second pass. They have arrived after this one.
        self.run_script("operator fsck")?;
        for (script, least) in scripts.iter().zip(least) {
            // The report of totals follows a change after a fixed time. This moves it to another
            // script in each run.
            std::thread::sleep(Duration::from_millis(9) * run);
            let before = self.read_counters()?;
            self.run_script(&format!("n={run}; {script}"))?;
            let after = self.read_counters()?;
            let cost = [0, 1].map(|at| after[at] - before[at]);
            println!("run {run}: {cost:?} for {script}");
            *least = [0, 1].map(|at| least[at].min(cost[at]));
        }
        Ok(())
    }
}

fn split_scripts(list: &str) -> impl Iterator<Item = &str> {
    list.lines().map(str::trim).filter(|line| !line.is_empty())
}

#[test]
fn commands_and_pages_cost_what_they_are_about() -> Result<()> {
    let site = GrowingSite::start()?;
    let small = split_scripts(SMALL_WORK).map(|script| (script, 12));
    let large = split_scripts(WORK_ON_EVERYTHING).map(|script| (script, 110));
    check_growth(&site, large.chain(small), GrowingSite::add_data)
}

#[test]
fn work_on_a_part_of_a_file_costs_the_same_at_any_length() -> Result<()> {
    let site = GrowingSite::start()?;
    site.run_script("eggscli mkdir /long; eggscli policy set /long extent 16K=2+1")?;
    let scripts = split_scripts(WORK_ON_A_LONG_FILE).map(|script| (script, 12));
    let whole = [("eggscli cat /long/file >/dev/null", 110)];
    check_growth(&site, scripts.chain(whole), GrowingSite::add_extents)
}

/// Each script comes with the tenths of its first cost that it may take beside ten times the data.
fn check_growth(
    site: &GrowingSite,
    scripts: impl Iterator<Item = (&'static str, u64)>,
    add_tenths: fn(&GrowingSite, std::ops::Range<u32>) -> Result<()>,
) -> Result<()> {
    let (scripts, tenths_max): (Vec<_>, Vec<_>) = scripts.unzip();
    let [mut before, mut after] = [(); 2].map(|()| vec![[u64::MAX; 2]; scripts.len()]);
    add_tenths(site, 0..1)?;
    (0..FIRST_RUNS).try_for_each(|run| site.measure_run(run, &scripts, &mut before))?;
    add_tenths(site, 1..10)?;
    let mut excesses = String::new();
    for run in FIRST_RUNS..RUNS_MAX {
        site.measure_run(run, &scripts, &mut after)?;
        ensure!(
            after.iter().any(|[rows, _]| *rows > 3000),
            "the shards count no rows"
        );
        excesses.clear();
        for (at, script) in scripts.iter().enumerate() {
            let (before, after) = (before[at], after[at]);
            if (0..2).any(|kind| after[kind] > before[kind] * tenths_max[at] / 10 + NOISE) {
                writeln!(excesses, "{before:?} and {after:?}: {script}")?;
            }
        }
        if excesses.is_empty() {
            return Ok(());
        }
    }
    bail!("the rows or requests of these scripts have grown too much:\n{excesses}")
}
