#!/bin/sh
# The first histogram of base2histogram costs a process 25 MB, whatever it records. The crate then computes the bucket limits for
# all 16 precisions at once, and the finest one has 1,600,000 buckets. A default histogram itself has 252 buckets of 8 bytes.
# openraft 0.10.0-alpha.37 makes such a histogram for each group, so every process that uses it pays this once.
# openraft 0.10.2 makes none, unless its feature `runtime-stats` is on.
#
# Seen with Rust 1.95 and base2histogram 0.2.3 on Linux, x86-64. Needs cargo and a C compiler as linker.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/src"
cat > "$work/Cargo.toml" <<'TOML'
[package]
name = "first-histogram"
version = "0.0.0"
edition = "2024"

[dependencies]
base2histogram = "=0.2.3"
TOML
cat > "$work/src/main.rs" <<'RUST'
use base2histogram::Histogram;

/// Memory of this process that is its own, in KiB.
fn resident() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("RssAnon")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

fn main() {
    let before = resident();
    let mut first = Histogram::<()>::new();
    first.record(1);
    let one = resident();
    let mut more = vec![Histogram::<()>::new(); 100];
    more[0].record(1);
    println!("{} {}", (one - before) / 1024, (resident() - one) / 1024);
    assert_eq!(first.total(), more[0].total());
}
RUST
cd "$work"
set -- $(CARGO_TARGET_DIR="$work/target" cargo run -q --release)
echo "first histogram: $1 MiB, 100 more: $2 MiB"
test "$1" -ge 20 && test "$2" -lt 2
