//! Computes the processes of a cluster and their arguments. Pure.

use std::net::SocketAddr;
use std::path::PathBuf;

use eggs_proto::{NodeId, ProcessRole};

use crate::layout::ClusterLayout;
use crate::manifest::ClusterShape;
use crate::roster::ProcessRoster;

/// Programs in starting order. They stop in the opposite order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ServerProgram {
    Registry,
    Shard,
    Cdc,
    Blocks,
    Gc,
    Fuse,
}

impl ServerProgram {
    pub const fn binary(self) -> &'static str {
        match self {
            Self::Registry => "eggsshuckle",
            Self::Shard => "eggsshard",
            Self::Cdc => "eggscdc",
            Self::Blocks => "eggsblocks",
            Self::Gc => "eggsgc",
            Self::Fuse => "eggsfuse",
        }
    }
}

/// Time to put a missing directory back before its replica is replaced, in seconds.
const REBUILD_EMPTY_AFTER_S: u32 = 5;

/// Any free port. The registry tells Prometheus where the metrics are.
const METRICS: &str = "--http=127.0.0.1:0";
/// A local cluster shows its status without a certificate and without a sign-in.
const OPEN_DASHBOARD: &str = "--open-dashboard";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessSpec {
    /// Name, such as `shard0`.
    pub name: String,
    pub program: ServerProgram,
    pub args: Vec<String>,
}

impl ProcessSpec {
    /// Adds `--join`: the registry exists, so a restarted process must not found another one.
    pub fn note_bootstrapped(&mut self) {
        const JOIN: &str = "--join";
        if self.program == ServerProgram::Registry {
            self.args
                .retain(|arg| arg != "--force-new-registry" && arg != JOIN);
            self.args.push(JOIN.into());
        }
    }
}

/// Listen addresses of all processes.
#[derive(Clone, Debug)]
pub struct ClusterAddresses {
    pub registry: Vec<SocketAddr>,
    pub http: Vec<SocketAddr>,
    pub shards: Vec<SocketAddr>,
    pub cdc: Vec<SocketAddr>,
    pub blocks: Vec<SocketAddr>,
}

/// Whether registry processes with empty directories found a registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegistryBootstrap {
    /// Yes, because there was none.
    First,
    /// No, because there is one.
    Done,
    /// Yes, because a person says that the old one is lost.
    Anew,
}

pub struct PlanInputs<'a> {
    pub layout: &'a ClusterLayout,
    pub shape: ClusterShape,
    pub generation: RegistryBootstrap,
    pub addresses: &'a ClusterAddresses,
    /// `None` with `--no-mount`.
    pub mount: Option<PathBuf>,
    /// The spool directory of the mount. `None` means its default.
    pub spool_dir: Option<PathBuf>,
    /// Capacity of one disk directory in bytes.
    pub disk_capacity_bytes: u64,
}

/// All processes, in starting order.
pub fn plan_processes(inputs: &PlanInputs<'_>) -> Vec<ProcessSpec> {
    let mut specs = Vec::new();
    for id in 0..inputs.addresses.registry.len() {
        specs.push(registry_spec(inputs, id));
    }
    for (program, prefix, peers) in [
        (ServerProgram::Shard, "shard", &inputs.addresses.shards),
        (ServerProgram::Cdc, "cdc", &inputs.addresses.cdc),
    ] {
        specs.extend((0..peers.len()).map(|id| meta_spec(inputs, program, prefix, id, peers)));
    }
    for (id, address) in inputs.addresses.blocks.iter().enumerate() {
        specs.push(blocks_spec(inputs, id, *address));
    }
    specs.push(gc_spec(inputs));
    specs.extend(
        inputs
            .mount
            .as_ref()
            .map(|mount| fuse_spec(inputs, mount.display().to_string())),
    );
    specs
}

/// A metadata process that joins a cluster.
pub struct JoiningProcess<'a> {
    pub layout: &'a ClusterLayout,
    /// Addresses of the registry, by place.
    pub registry: &'a [SocketAddr],
    /// Addresses of the dashboards, by place.
    pub http: &'a [SocketAddr],
    pub roster: &'a ProcessRoster,
    pub node: NodeId,
}

impl JoiningProcess<'_> {
    /// Its arguments. `address` is the listen address, except for a registry process.
    pub fn spec(&self, address: SocketAddr) -> ProcessSpec {
        let Self {
            layout,
            registry,
            roster,
            node,
            ..
        } = self;
        let name = node.to_string();
        let dir = layout.data_dir(&name);
        let mut args = vec![
            format!("--id={}", node.index()),
            format!("--dir={}", dir.display()),
            "--join".to_owned(),
            secret_option(layout, &node.to_string()),
            rebuild_option(),
        ];
        let place = (0..registry.len()).find(|place| roster.holder(*place) == *node);
        let program = match (node.role(), place) {
            (ProcessRole::Registry, Some(place)) => {
                let holders = registry.iter().enumerate();
                let peers = holders.map(|(at, a)| format!("{}={a}", roster.holder(at).index()));
                args.push(format!("--listen={}", registry[place]));
                args.extend(self.http.get(place).map(|http| format!("--http={http}")));
                args.push(OPEN_DASHBOARD.into());
                args.push(format!("--peers={}", peers.collect::<Vec<_>>().join(",")));
                ServerProgram::Registry
            }
            (role, _) => {
                // The registry tells it the addresses of other processes.
                args.push(format!("--listen={address}"));
                args.push(METRICS.into());
                args.push(format!("--peers={}={address}", node.index()));
                args.push(format!("--registry={}", address_list(registry)));
                match role {
                    ProcessRole::Cdc => ServerProgram::Cdc,
                    ProcessRole::Registry
                    | ProcessRole::Shard
                    | ProcessRole::Blocks
                    | ProcessRole::Gc
                    | ProcessRole::Client => ServerProgram::Shard,
                }
            }
        };
        ProcessSpec {
            name,
            program,
            args,
        }
    }
}

fn registry_spec(inputs: &PlanInputs<'_>, id: usize) -> ProcessSpec {
    let name = format!("shuckle{id}");
    let mut args = vec![
        format!("--id={id}"),
        format!("--dir={}", inputs.layout.data_dir(&name).display()),
        format!("--listen={}", inputs.addresses.registry[id]),
        format!("--http={}", inputs.addresses.http[id]),
        OPEN_DASHBOARD.into(),
        format!("--peers={}", numbered_addresses(&inputs.addresses.registry)),
        secret_option(inputs.layout, &name),
        rebuild_option(),
    ];
    match inputs.generation {
        RegistryBootstrap::First => {}
        RegistryBootstrap::Done => args.push("--join".into()),
        RegistryBootstrap::Anew => args.push("--force-new-registry".into()),
    }
    ProcessSpec {
        name,
        program: ServerProgram::Registry,
        args,
    }
}

fn meta_spec(
    inputs: &PlanInputs<'_>,
    program: ServerProgram,
    prefix: &str,
    id: usize,
    peers: &[SocketAddr],
) -> ProcessSpec {
    let name = format!("{prefix}{id}");
    // The replicas share this machine, and the coordinator has little to do.
    let cores = eggs_obs::server_threads().filter(|_| program == ServerProgram::Shard);
    let threads = (cores.map_or(1, usize::from) / peers.len()).max(1);
    let args = vec![
        format!("--id={id}"),
        format!("--dir={}", inputs.layout.data_dir(&name).display()),
        format!("--listen={}", peers[id]),
        METRICS.into(),
        format!("--threads={threads}"),
        format!("--peers={}", numbered_addresses(peers)),
        format!("--registry={}", address_list(&inputs.addresses.registry)),
        secret_option(inputs.layout, &name),
        rebuild_option(),
    ];
    ProcessSpec {
        name,
        program,
        args,
    }
}

/// All directories are below the directory of the cluster, which has a manifest. So an empty one is
/// lost, not on an unmounted disk.
fn rebuild_option() -> String {
    format!("--rebuild-empty-after={REBUILD_EMPTY_AFTER_S}s")
}

fn blocks_spec(inputs: &PlanInputs<'_>, id: usize, address: SocketAddr) -> ProcessSpec {
    let name = format!("blocks{id}");
    let dir = inputs.layout.data_dir(&name);
    let mut args = vec![
        format!("--id={id}"),
        format!("--domain={id}"),
        format!("--dir={}", dir.display()),
        format!("--listen={address}"),
        METRICS.into(),
        format!("--registry={}", address_list(&inputs.addresses.registry)),
        secret_option(inputs.layout, &name),
        format!("--disk-capacity={}", inputs.disk_capacity_bytes),
        "--threads=1".into(), // all block servers share this machine
    ];
    let disks = (0..inputs.shape.hdd_per_domain).map(|n| ("hdd", n));
    for (class, n) in disks.chain((0..inputs.shape.flash_per_domain).map(|n| ("flash", n))) {
        args.push(format!(
            "--disk={class}:{}",
            dir.join(format!("{class}{n}")).display()
        ));
    }
    ProcessSpec {
        name,
        program: ServerProgram::Blocks,
        args,
    }
}

fn gc_spec(inputs: &PlanInputs<'_>) -> ProcessSpec {
    let args = vec![
        "--id=0".into(),
        format!("--dir={}", inputs.layout.data_dir("gc0").display()),
        format!("--registry={}", address_list(&inputs.addresses.registry)),
        secret_option(inputs.layout, "gc0"),
    ];
    ProcessSpec {
        name: "gc0".into(),
        program: ServerProgram::Gc,
        args,
    }
}

fn fuse_spec(inputs: &PlanInputs<'_>, mount: String) -> ProcessSpec {
    let mut args = vec![
        format!("--registry={}", address_list(&inputs.addresses.registry)),
        format!("--secret-file={}", inputs.layout.client_secret().display()),
        format!("--mount={mount}"),
        format!("--ready-file={}", inputs.layout.mounted_marker().display()),
    ];
    if let Some(dir) = &inputs.spool_dir {
        args.push(format!("--spool-dir={}", dir.display()));
    }
    ProcessSpec {
        name: "fuse0".into(),
        program: ServerProgram::Fuse,
        args,
    }
}

fn secret_option(layout: &ClusterLayout, name: &str) -> String {
    format!(
        "--secret-file={}",
        layout.secrets_dir().join(name).display()
    )
}

pub fn address_list(addresses: &[SocketAddr]) -> String {
    addresses
        .iter()
        .map(SocketAddr::to_string)
        .collect::<Vec<_>>()
        .join(",")
}

fn numbered_addresses(addresses: &[SocketAddr]) -> String {
    let numbered = addresses
        .iter()
        .enumerate()
        .map(|(id, address)| format!("{id}={address}"));
    numbered.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ports::loopback;

    fn names(shape: ClusterShape, mount: Option<PathBuf>) -> Vec<String> {
        let specs = specs(shape, mount, RegistryBootstrap::First);
        specs.into_iter().map(|spec| spec.name).collect()
    }

    fn specs(
        shape: ClusterShape,
        mount: Option<PathBuf>,
        generation: RegistryBootstrap,
    ) -> Vec<ProcessSpec> {
        let ports = |n: u32| {
            (0..n)
                .map(|i| loopback(2000 + i as u16))
                .collect::<Vec<_>>()
        };
        let addresses = ClusterAddresses {
            registry: ports(shape.meta_replicas),
            http: ports(shape.meta_replicas),
            shards: ports(shape.meta_replicas),
            cdc: ports(shape.meta_replicas),
            blocks: ports(shape.failure_domains),
        };
        let layout = ClusterLayout::new("/c".into());
        let inputs = PlanInputs {
            layout: &layout,
            shape,
            generation,
            addresses: &addresses,
            mount,
            spool_dir: None,
            disk_capacity_bytes: 1 << 30,
        };
        plan_processes(&inputs)
    }

    #[test]
    fn a_registry_is_bootstrapped_once() {
        for (generation, expected) in [
            (RegistryBootstrap::First, None),
            (RegistryBootstrap::Done, Some("--join")),
            (RegistryBootstrap::Anew, Some("--force-new-registry")),
        ] {
            let specs = specs(ClusterShape::default(), None, generation);
            for spec in specs
                .iter()
                .filter(|s| s.program == ServerProgram::Registry)
            {
                let said = ["--join", "--force-new-registry"];
                let said = spec.args.iter().find(|arg| said.contains(&arg.as_str()));
                assert_eq!(said.map(String::as_str), expected, "{}", spec.name);
            }
            for mut spec in specs {
                let before = spec.args.clone();
                spec.note_bootstrapped();
                let join = spec.args.iter().any(|arg| arg == "--join");
                assert_eq!(
                    join,
                    spec.program == ServerProgram::Registry,
                    "{}",
                    spec.name
                );
                assert!(!spec.args.iter().any(|arg| arg == "--force-new-registry"));
                assert!(join || spec.args == before);
            }
        }
    }

    #[test]
    fn the_default_cluster_has_all_its_processes_in_starting_order() {
        let names = names(ClusterShape::default(), Some("/m".into()));
        assert_eq!(names.len(), 3 + 3 + 3 + 16 + 1 + 1);
        assert_eq!(names[0], "shuckle0");
        assert_eq!(names[3], "shard0");
        assert_eq!(names[6], "cdc0");
        assert_eq!(names[9], "blocks0");
        assert_eq!(names[24..], ["blocks15", "gc0", "fuse0"]);
    }

    #[test]
    fn small_cluster_is_planned_without_a_mount() {
        let shape = ClusterShape {
            meta_replicas: 1,
            failure_domains: 2,
            ..ClusterShape::default()
        };
        let expected = ["shuckle0", "shard0", "cdc0", "blocks0", "blocks1", "gc0"];
        assert_eq!(names(shape, None), expected);
    }
}
