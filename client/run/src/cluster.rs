//! Runs a cluster, from the first check to the end of the last process.

use std::cell::RefCell;
use std::convert::Infallible;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use eggs_proto::{AttributeChange, InodeId};
use eggs_rpc::next_tick;
use rustix::process::{Signal, getegid, geteuid};

use crate::args::{ClusterArgs, StartArgs};
use crate::layout::ClusterLayout;
use crate::manifest::{self, ClusterShape, RegistryState};
use crate::plan::{
    ClusterAddresses, JoiningProcess, PlanInputs, ProcessSpec, RegistryBootstrap, plan_processes,
};
use crate::ports::FreePorts;
use crate::progress::StartProgress;
use crate::roster::{self, ProcessRoster};
use crate::running_cluster::RunningCluster;
use crate::signals::StopSignals;
use crate::start_watch::{StartStage, StartWatch};
use crate::supervisor::{ProcessSupervisor, RestartPolicy};
use crate::{control, exec, files, lock, mounts, orphans, preflight, ready, secrets};

const TICK: Duration = Duration::from_millis(100);
const TICK_WHILE_SERVING: Duration = Duration::from_millis(250);

/// For whom a cluster runs, and so for how long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterPurpose<'a> {
    /// For all programs of the user, until a signal arrives.
    User,
    /// For this command, until it ends.
    Command(&'a [OsString]),
}

/// Starts the cluster, supervises it, and stops it. Returns the exit code.
pub async fn run_cluster(
    layout: &ClusterLayout,
    args: &StartArgs,
    purpose: ClusterPurpose<'_>,
    mut signals: StopSignals,
) -> Result<u8> {
    preflight::create_directories(layout)?;
    let _lock = lock::try_acquire(layout)?;
    let (shape, registry) = manifest::open_or_create(&layout.manifest_file(), &args.cluster)?;
    let progress = if args.detached {
        StartProgress::Detached(layout.progress_file())
    } else {
        StartProgress::Shown(RefCell::default(), layout.progress_file())
    };
    progress.show_line("stopping processes left over from an earlier start");
    orphans::stop_all(layout).await?;
    control::clean_up(layout)?;
    let (mut supervisor, current) = prepare_cluster(layout, args, purpose, shape, registry)?;
    let has_run = matches!(registry, RegistryState::Bootstrapped) && !args.force_new_registry;
    let outcome = if has_run && args.no_wait {
        supervisor.release_mount();
        supervisor.tick().map(|()| StartOutcome::Serving)
    } else {
        tokio::select! {
            outcome = bring_up(layout, shape, &mut supervisor, &current, &progress) => outcome,
            signal = signals.next() => Ok(StartOutcome::Interrupted(signal)),
        }
    };
    let outcome = outcome.map_err(|error| match has_run && purpose == ClusterPurpose::User {
        true => anyhow!("{error:#}. With --no-wait the other processes keep running, for recovery"),
        false => error,
    });
    progress.finish();
    let result = match outcome {
        Ok(StartOutcome::Serving) => {
            if matches!(registry, RegistryState::New)
                && let Err(error) = give_root_to_user(layout, &current).await
            {
                eprintln!("eggsrun: {error:#}; make a directory with `eggscli mkdir /NAME`");
            }
            serve_purpose(layout, &mut supervisor, current, purpose, &mut signals).await
        }
        Ok(StartOutcome::Interrupted(signal)) => Ok(match purpose {
            ClusterPurpose::User => 0,
            ClusterPurpose::Command(_) => exec::code_of_signal(signal.as_raw()),
        }),
        Err(error) => Err(error),
    };
    supervisor.stop_all(|line| progress.show_line(line)).await;
    progress.finish();
    files::remove_if_exists(&layout.run_dir().join("ready"))?;
    control::clean_up(layout)?;
    result
}

enum StartOutcome {
    Serving,
    Interrupted(Signal),
}

/// Supervises a cluster that has started, until it is no longer needed. Returns the exit code.
async fn serve_purpose(
    layout: &ClusterLayout,
    supervisor: &mut ProcessSupervisor,
    current: RunningCluster,
    purpose: ClusterPurpose<'_>,
    signals: &mut StopSignals,
) -> Result<u8> {
    manifest::mark_bootstrapped(&layout.manifest_file())?;
    supervisor.amend_specs(ProcessSpec::note_bootstrapped);
    if purpose == ClusterPurpose::User {
        print_banner(layout, &current);
    }
    files::write_durably(&layout.run_dir().join("ready"), b"", 0o644)?;
    let end = async {
        match purpose {
            ClusterPurpose::User => {
                signals.next().await;
                Ok(0)
            }
            ClusterPurpose::Command(words) => {
                exec::run_command(layout, &current, words, signals).await
            }
        }
    };
    tokio::select! {
        code = end => code,
        Err(error) = supervise_cluster(layout, supervisor, current.clone()) => Err(error),
    }
}

fn prepare_cluster(
    layout: &ClusterLayout,
    args: &StartArgs,
    purpose: ClusterPurpose<'_>,
    shape: ClusterShape,
    registry: RegistryState,
) -> Result<(ProcessSupervisor, RunningCluster)> {
    let addresses = choose_addresses(&args.cluster, shape)?;
    let mount = mount(layout, &args.cluster)?;
    let disks = shape.failure_domains * (shape.hdd_per_domain + shape.flash_per_domain);
    let inputs = PlanInputs {
        layout,
        shape,
        generation: match (args.force_new_registry, registry) {
            (true, _) => RegistryBootstrap::Anew,
            (false, RegistryState::New) => RegistryBootstrap::First,
            (false, RegistryState::Bootstrapped) => RegistryBootstrap::Done,
        },
        addresses: &addresses,
        mount: mount.clone(),
        spool_dir: match purpose {
            ClusterPurpose::User => None,
            ClusterPurpose::Command(_) => Some(exec::spool_dir(layout)),
        },
        disk_capacity_bytes: preflight::disk_capacity(layout, disks)?,
    };
    let mut specs = plan_processes(&inputs);
    let roster = ProcessRoster::read(layout)?;
    specs.retain(|spec| !roster.left.contains(&spec.name));
    let mut ports = FreePorts::new()?;
    for node in roster
        .present_members()
        .filter_map(|name| roster::node_of(name))
    {
        let joiner = JoiningProcess {
            layout,
            registry: &addresses.registry,
            http: &addresses.http,
            roster: &roster,
            node,
        };
        specs.push(joiner.spec(ports.claim_any()?));
    }
    specs.sort_by_key(|spec| spec.program);
    files::remove_if_exists(&layout.roster_changed())?;
    let current = RunningCluster {
        names: specs.iter().map(|spec| spec.name.clone()).collect(),
        registry: addresses.registry.clone(),
        http: addresses.http.clone(),
        mount,
        published_secret: match purpose {
            ClusterPurpose::User => secrets::link_default(layout, addresses.registry[0])?,
            ClusterPurpose::Command(_) => None,
        },
    };
    secrets::ensure_credentials(layout, &current.names)?;
    current.write(layout)?;
    let supervision = if args.cluster.no_supervise {
        RestartPolicy::LeaveDead
    } else {
        RestartPolicy::Restart
    };
    Ok((
        ProcessSupervisor::new(layout.clone(), specs, supervision)?,
        current,
    ))
}

fn choose_addresses(args: &ClusterArgs, shape: ClusterShape) -> Result<ClusterAddresses> {
    let mut ports = FreePorts::new()?;
    let mut registry = vec![ports.claim_exact(args.registry_port, "--registry-port")?];
    let mut http = vec![ports.claim_exact(args.http_port, "--http-port")?];
    for n in 1..shape.meta_replicas as u16 {
        registry.push(ports.claim_after(args.registry_port, n)?);
        http.push(ports.claim_after(args.http_port, n)?);
    }
    let mut some = |count| {
        (0..count)
            .map(|_| ports.claim_any())
            .collect::<Result<Vec<_>>>()
    };
    Ok(ClusterAddresses {
        registry,
        http,
        shards: some(shape.meta_replicas)?,
        cdc: some(shape.meta_replicas)?,
        blocks: some(shape.failure_domains)?,
    })
}

fn mount(layout: &ClusterLayout, args: &ClusterArgs) -> Result<Option<PathBuf>> {
    if args.no_mount {
        return Ok(None);
    }
    let path = args.mount.clone().unwrap_or_else(|| layout.default_mount());
    preflight::prepare_mount_point(&path).map(Some)
}

async fn bring_up(
    layout: &ClusterLayout,
    shape: ClusterShape,
    supervisor: &mut ProcessSupervisor,
    current: &RunningCluster,
    progress: &StartProgress,
) -> Result<StartOutcome> {
    let watch = RefCell::new(StartWatch::new(Instant::now()));
    let mut tick = tokio::time::interval(TICK);
    let serving = ready::wait_for_cluster(layout, current.registry.clone(), shape, |stage| {
        watch.borrow_mut().record_stage(stage, Instant::now());
    });
    tokio::pin!(serving);
    let mut cluster_serves = false;
    loop {
        tokio::select! {
            missing_disks = &mut serving, if !cluster_serves => {
                if missing_disks > 0 {
                    eprintln!("eggsrun: {missing_disks} disks are missing; `eggscli status` says which");
                }
                cluster_serves = true;
                supervisor.release_mount();
                watch.borrow_mut().record_stage(StartStage::Mount, Instant::now());
            }
            _ = tick.tick() => {
                supervisor.tick()?;
                if let Some(why) = supervisor.crash_looping() {
                    bail!("the cluster does not start: {why}");
                }
                let (watch, now) = (watch.borrow(), Instant::now());
                progress.show_line(&watch.describe(now));
                if let Some(stall) = watch.describe_stall(now) {
                    bail!("{stall}: see the logs in {}", layout.log_dir().display());
                }
            }
        }
        if cluster_serves && is_mount_ready(layout, current) {
            return Ok(StartOutcome::Serving);
        }
    }
}

/// The root directory of a new cluster belongs to root, so another user could not write to it.
async fn give_root_to_user(layout: &ClusterLayout, current: &RunningCluster) -> Result<()> {
    if geteuid().is_root() {
        return Ok(());
    }
    let change = AttributeChange {
        uid: Some(geteuid().as_raw()),
        gid: Some(getegid().as_raw()),
        ..AttributeChange::default()
    };
    let registry = current.registry.clone();
    let client = ready::connect_within(layout, registry, Duration::from_secs(30)).await?;
    let changed = client.set_attributes(InodeId::ROOT, change).await;
    changed
        .map(drop)
        .context("give the root directory to this user")
}

fn is_mount_ready(layout: &ClusterLayout, current: &RunningCluster) -> bool {
    current
        .mount
        .as_ref()
        .is_none_or(|path| layout.mounted_marker().exists() && mounts::is_mounted(path))
}

fn print_banner(layout: &ClusterLayout, current: &RunningCluster) {
    println!("EggsFS is running.");
    if let Some(mount) = &current.mount {
        println!("  mount      {}", mount.display());
    }
    if let Some(address) = current.http.first() {
        println!("  dashboard  http://{address}/");
    }
    println!("  logs       {}", layout.log_dir().display());
    println!(
        "All disks share one file system, on purpose: this cluster does not survive its loss."
    );
    println!();
    println!("Try, in another shell:");
    if let Some(programs) = preflight::programs_outside_path() {
        println!("  export PATH=\"{}:$PATH\"", programs.display());
    }
    if let Some(mount) = &current.mount {
        println!("  echo hello > {}/greeting", mount.display());
    }
    if let Some(registry) = current.registry.first() {
        let option = if registry.port() == 10001 {
            String::new()
        } else {
            format!(" --registry {registry}")
        };
        println!("  eggscli{option} ls -l /");
        println!("  eggscli{option} bench");
    }
    println!("  eggsrun --dir {} status", layout.dir().display());
}

async fn supervise_cluster(
    layout: &ClusterLayout,
    supervisor: &mut ProcessSupervisor,
    mut current: RunningCluster,
) -> Result<Infallible> {
    eggs_rpc::start_ticks().context("create a timer")?;
    loop {
        next_tick(TICK_WHILE_SERVING).await;
        if layout.roster_changed().exists() {
            files::remove_if_exists(&layout.roster_changed())?;
            apply_roster(layout, supervisor, &mut current)?;
        }
        supervisor.tick()?;
    }
}

/// Starts processes that joined, and ends those that left.
fn apply_roster(
    layout: &ClusterLayout,
    supervisor: &mut ProcessSupervisor,
    current: &mut RunningCluster,
) -> Result<()> {
    let roster = ProcessRoster::read(layout)?;
    let names = supervisor.names();
    let mut ports = FreePorts::new()?;
    let new = roster
        .present_members()
        .filter(|name| !names.contains(name));
    for name in names.iter().filter(|name| roster.left.contains(name)) {
        supervisor.remove_process(name)?;
    }
    for node in new.filter_map(|name| roster::node_of(name)) {
        let joiner = JoiningProcess {
            layout,
            registry: &current.registry,
            http: &current.http,
            roster: &roster,
            node,
        };
        secrets::ensure_credentials(layout, &[node.to_string()])?;
        supervisor.add_process(joiner.spec(ports.claim_any()?));
    }
    current.names = supervisor.names();
    current.names.retain(|name| !roster.left.contains(name));
    current.write(layout)
}
