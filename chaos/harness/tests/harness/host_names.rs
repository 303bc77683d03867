//! A cluster that knows only host names, on IPv6, and moves to other addresses (ADR 114).

use std::process::Command;

use anyhow::Result;
use eggs_harness::{ProgramOutput, program_dir};

use crate::mirror_fixture::SHELL_FUNCTIONS;

const STORY: &str = r#"
PATH=$0:$PATH; trap 'tail -n 5 *.log >&2' EXIT
ip link set lo up; for at in fd00::{1,2}:{0,1,2}; do ip address add $at/128 dev lo nodad; done
touch hosts; mount --bind hosts /etc/hosts; echo 'hosts: files' >switch; mount --bind switch /etc/nsswitch.conf
place() { for n in 0 1 2; do echo "fd00::${@:n+1:1}:$n host$n registry"; done >hosts; }
eggscli access secret new cluster; eggscli access secret issue cluster secrets shuckle{0,1,2} shard0 cdc0 blocks{0,1,2} client-a
export EGGS_REGISTRY=registry:7000 EGGS_SECRET_FILE=secrets/client-a
serve() { eggs$1 --id $2 --dir $1$2 --secret-file secrets/$1$2 --listen host$2:$3 "${@:4}" &>>$1$2.log & pids[$2]+=" $!"; }
start() {
    serve shuckle $1 7000 --http host$1:7080 --peers 0=host0:7000,1=host1:7000,2=host2:7000
    serve blocks $1 7003 --domain $1 --disk hdd:disk --registry registry:7000
    [ $1 = 0 ] || return 0
    serve shard 0 7001 --peers 0=host0:7001 --registry registry:7000
    serve cdc 0 7002 --peers 0=host0:7002 --registry registry:7000
}
stop() { kill -9 ${pids[$1]}; wait ${pids[$1]} || :; pids[$1]=; }
works() { soon cp sample mount/$1; soon eval "eggscli cat /$1 | cmp - sample"; }

place 1 1 1; mkdir mount; head -c 300K /dev/urandom >sample
exits 5 'cannot resolve typo:1' eggscli --registry typo:1 ls /
exits 1 'cannot resolve typo:1' eggsfuse --registry typo:1 --mount mount
exits 2 'is not an address' eggsfuse --registry host0 --mount mount
refused() { exits 1 "$1" eggsshard --id 0 --dir none --secret-file secrets/shard0 --listen host0:1 --registry registry:7000 --peers $2; }
refused 'cannot resolve typo:1' 0=host0:1,1=typo:1; refused loopback 0=127.0.1.1:1,1=192.0.2.1:1; test ! -e none

start 0; start 1; start 2; soon eggscli policy set / extent 20M=1+1
eggsfuse --mount mount --ready-file ready &>mount.log & soon test -s ready; works first
# The one registry that stays needs a peer at its new address.
stop 1; stop 2; place 1 2 2; start 1; soon eggscli --cluster-secret-file cluster gc pause scrub
stop 0; place 2 2 2; start 0; start 2; works second
kill $(cat ready); exits 0 'registry=[fd00::2:2]:7000' eggscli kernel options
"#;

#[test]
fn cluster_with_host_names_on_ipv6_follows_them_to_new_addresses() -> Result<()> {
    let (dir, mut bash) = (tempfile::tempdir()?, Command::new("unshare"));
    if !rustix::process::geteuid().is_root() {
        bash.arg("--map-root-user");
    }
    bash.args("--net --mount-proc --pid --kill-child bash -o pipefail -Eeuc".split(' '));
    bash.arg(format!("{SHELL_FUNCTIONS}{STORY}"))
        .arg(program_dir()?);
    ProgramOutput::from(
        bash.current_dir(&dir)
            .env("XDG_CONFIG_HOME", dir.path())
            .output()?,
    )
    .ok()
    .map(drop)
}
