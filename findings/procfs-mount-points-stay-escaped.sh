#!/bin/sh
# The crate procfs returns each mount point as a `PathBuf`, but leaves the kernel's octal escapes in it. So a mount at
# "my volume" is listed as "my\040volume", a path that does not exist, and a search for that mount finds nothing.
#
# Seen with procfs 0.18.0 on Linux 7.3: "listed: my\040volume, exists: false".
# Needs Rust, and the right to make a user namespace.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir src "my volume"
cat >Cargo.toml <<'TOML'
[package]
name = "mounts"
version = "0.0.0"
edition = "2021"

[dependencies]
procfs = { version = "=0.18.0", default-features = false }
procfs-core = { version = "=0.18.0", default-features = false }
TOML
cat >src/main.rs <<'RUST'
fn main() {
    let mounts = procfs::process::Process::myself().unwrap().mountinfo().unwrap();
    let ours = mounts.iter().find(|it| it.mount_source.as_deref() == Some("probe"));
    let point = &ours.unwrap().mount_point;
    println!("listed: {}, exists: {}", point.file_name().unwrap().to_string_lossy(), point.exists());
}
RUST
cargo build --quiet --target-dir target
seen=$(unshare -rm sh -c 'mount -t tmpfs probe "my volume" && target/debug/mounts')
printf '%s\n' "$seen"
test "$seen" = 'listed: my\040volume, exists: false'
