//! The network namespace that forwards all packets.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;

use super::rules::{self, PacketRule};
use super::tools::run;

/// Environment variable of a process that runs in the hub.
const INSIDE: &str = "EGGS_HUB";
/// Most links that a cluster ever makes.
const LINKS_MAX: usize = 250;

/// Rules of the hub. They replace loopback source addresses, so that receivers can answer.
const RULES: &str = r#"
table ip eggs {
  map ports { type inet_service : ipv4_addr; }
  chain pre {
    type nat hook prerouting priority -100;
    iifname "v*" dnat to tcp dport map @ports
    iifname "v*" meta l4proto tcp dnat to 127.0.0.1
  }
  chain out { type nat hook output priority -100; ip daddr 127.0.0.0/8 dnat to tcp dport map @ports; }
  chain post { type nat hook postrouting priority 100; oifname "v*" ip saddr 127.0.0.0/8 masquerade; }
  chain faults { }
  chain forward { type filter hook forward priority 0; jump faults; }
  chain from_clients { type filter hook output priority 0; jump faults; }
  chain to_clients { type filter hook input priority 0; jump faults; }
}
"#;

/// Restarts this program in its own network namespace, unless it runs in one. Needs root.
pub fn enter_hub() -> Result<()> {
    if std::env::var_os(INSIDE).is_some() {
        return run(&["ip", "link", "set", "lo", "up"], "").map(drop);
    }
    let program = std::env::current_exe().context("find this program")?;
    let error = Command::new("unshare")
        .args(["-n", "--"])
        .arg(program)
        .args(std::env::args_os().skip(1))
        .env(INSIDE, "1")
        .exec();
    Err(error).context("run unshare")
}

/// The namespace that forwards all packets. This process runs in it.
#[derive(Debug)]
pub struct NetworkHub {
    /// Numbers of links by process name.
    links: Mutex<BTreeMap<String, u8>>,
    /// The process in the namespace at the other end of each link.
    processes: Mutex<BTreeMap<String, i32>>,
}

impl NetworkHub {
    /// Prepares the current namespace, which must belong to this process.
    pub fn prepare() -> Result<Self> {
        ensure!(
            std::env::var_os(INSIDE).is_some(),
            "rules of nftables are not made outside of a namespace of our own"
        );
        set("net/ipv4/ip_forward")?;
        set("net/ipv4/conf/all/route_localnet")?;
        // Removes leftovers of an earlier cluster in this run.
        run(
            &["nft", "-f", "-"],
            "table ip eggs {}\ndelete table ip eggs\n",
        )?;
        run(&["nft", "-f", "-"], RULES)?;
        // Otherwise the kernel passes on many segments as one packet, and rules see only that one.
        run(&["ip", "link", "set", "lo", "gso_max_segs", "1"], "")?;
        let links = Mutex::default();
        let processes = Mutex::default();
        Ok(Self { links, processes })
    }

    fn number(&self, name: &str) -> Result<u8> {
        let mut links = self.links.lock();
        if let Some(number) = links.get(name) {
            return Ok(*number);
        }
        ensure!(links.len() < LINKS_MAX, "too many processes have links");
        let number = links.len() as u8 + 1;
        links.insert(name.to_owned(), number);
        Ok(number)
    }

    /// Links a process in its own namespace. Other processes reach it by its listen addresses.
    pub fn link(&self, name: &str, pid: i32, listens: &[SocketAddr]) -> Result<()> {
        let number = self.number(name)?;
        let (link, address) = rules::link(number);
        self.processes.lock().insert(name.to_owned(), pid);
        let (pid, gateway) = (pid.to_string(), format!("10.77.{number}.1"));
        // The link of an earlier start may still exist.
        let _ = run(&["ip", "link", "del", &link], "");
        let add = [
            "ip", "link", "add", &link, "type", "veth", "peer", "name", "net0",
        ];
        run(&[&add[..], &["netns", &pid]].concat(), "")?;
        let here = format!("{gateway}/30");
        run(&["ip", "addr", "add", &here, "dev", &link], "")?;
        run(&["ip", "link", "set", &link, "up", "gso_max_segs", "1"], "")?;
        let inside = format!(
            "ip link set lo up && ip addr add {address}/30 dev net0 && ip link set net0 up && \
             ip link set lo gso_max_segs 1 && ip link set net0 gso_max_segs 1 && \
             ip route add default via {gateway} && \
             echo 1 > /proc/sys/net/ipv4/conf/all/route_localnet && nft -f -"
        );
        let ports: Vec<String> = listens.iter().map(|at| at.port().to_string()).collect();
        let line = ["nsenter", "-t", &pid, "-n", "sh", "-c", &inside];
        run(&line, &inner_rules(&ports, &gateway))?;
        let elements: Vec<String> = ports
            .iter()
            .map(|port| format!("{port} : {address}"))
            .collect();
        if !elements.is_empty() {
            let add = format!("add element ip eggs ports {{ {} }}\n", elements.join(", "));
            run(&["nft", "-f", "-"], &add)?;
        }
        Ok(())
    }

    /// Limits both directions of the link of a process to so many Mbit/s. `None` ends the limit.
    pub fn limit_rate(&self, name: &str, megabits: Option<u32>) -> Result<()> {
        for (prefix, device) in self.ends_of(name)? {
            let line = match megabits {
                Some(rate) => format!(
                    "{prefix}tc qdisc replace dev {device} root tbf rate {rate}mbit burst 32k latency 50ms"
                ),
                None => format!("{prefix}tc qdisc del dev {device} root"),
            };
            run(&Vec::from_iter(line.split(' ')), "")?;
        }
        Ok(())
    }

    /// Lets many segments pass the link of a process as one packet. That takes far less processor
    /// time, but rules no longer see single packets.
    pub fn merge_packets(&self, name: &str) -> Result<()> {
        for (prefix, link) in self.ends_of(name)? {
            for device in [&link, "lo"] {
                let line = format!("{prefix}ip link set {device} gso_max_segs 65535");
                run(&Vec::from_iter(line.split(' ')), "")?;
            }
        }
        Ok(())
    }

    /// For both ends of a link, the prefix of a command that runs there, and the device.
    fn ends_of(&self, name: &str) -> Result<[(String, String); 2]> {
        let pid = self.processes.lock().get(name).copied();
        let pid = pid.with_context(|| format!("{name} has no link"))?;
        let (link, _) = rules::link(self.number(name)?);
        Ok([
            (String::new(), link),
            (format!("nsenter -t {pid} -n "), "net0".into()),
        ])
    }

    /// The bytes that have passed the link of a process in both directions, without the headers
    /// of their packets.
    pub fn count_traffic(&self, name: &str) -> Result<u64> {
        const HEADER_BYTES: u64 = 66;
        let (link, _) = rules::link(self.number(name)?);
        let shown: serde_json::Value =
            serde_json::from_str(&run(&["ip", "-j", "-s", "link", "show", &link], "")?)?;
        let count = |side: &str| {
            let of = |what: &str| shown[0]["stats64"][side][what].as_u64();
            Some(of("bytes")?.saturating_sub(HEADER_BYTES * of("packets")?))
        };
        Ok(count("rx").context("read a counter")? + count("tx").context("read a counter")?)
    }

    pub fn impose(&self, all: &[PacketRule]) -> Result<()> {
        let mut script = String::from("flush chain ip eggs faults\n");
        let links = self.links.lock();
        for packets in all {
            let number = |name: &String| {
                let found = links.get(name).copied();
                found.with_context(|| format!("{name} has no link"))
            };
            let from = packets.from.as_ref().map(number).transpose()?;
            let to: Vec<u8> = match (&packets.to, packets.matter) {
                (Some(name), _) => vec![number(name)?],
                (None, rules::PacketFault::Doubled { .. }) => links.values().copied().collect(),
                (None, _dropped) => vec![],
            };
            for rule in rules::rules(packets.matter, from, &to) {
                script.push_str(&format!("add rule ip eggs faults {rule}\n"));
            }
        }
        drop(links);
        run(&["nft", "-f", "-"], &script).map(drop)
    }

    /// Removes all packet rules. Returns how many packets matched.
    pub fn lift(&self) -> Result<u64> {
        let listing = run(&["nft", "list", "chain", "ip", "eggs", "faults"], "")?;
        self.impose(&[])?;
        Ok(rules::met(&listing))
    }
}

/// Rules of a server's namespace. It keeps packets for its own ports, and sends all others to the
/// hub.
fn inner_rules(ports: &[String], gateway: &str) -> String {
    let own = match ports {
        [] => String::new(),
        some => format!("tcp dport != {{ {} }}", some.join(", ")),
    };
    format!(
        r#"
table ip eggs {{
  chain out {{ type nat hook output priority -100; ip daddr 127.0.0.0/8 {own} meta l4proto tcp dnat to {gateway}; }}
  chain pre {{ type nat hook prerouting priority -100; iifname "net0" dnat to 127.0.0.1; }}
  chain post {{ type nat hook postrouting priority 100; oifname "net0" ip saddr 127.0.0.0/8 masquerade; }}
}}
"#
    )
}

/// Enables a kernel setting in this namespace.
fn set(name: &str) -> Result<()> {
    fs::write(format!("/proc/sys/{name}"), "1").with_context(|| format!("set {name}"))
}
