#!/bin/sh
# One `tokio::time::sleep` of 250 ms wakes an idle thread twice, and one of 5 ms about once. The runtime parks until the next
# slot of its timer wheel begins, moves the timer to the finer level, and parks again. So a probe loop doubles its wake-ups.
#
# Seen with Rust 1.95 and tokio 1.54.1 on Linux: about 22 wake-ups for 20 short sleeps, and 40 for 20 long ones. Needs cargo.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/src"
cat > "$work/Cargo.toml" <<'TOML'
[package]
name = "wake-ups"
version = "0.0.0"
edition = "2024"

[dependencies]
tokio = { version = "=1.54.1", features = ["rt", "time"] }
TOML
cat > "$work/src/main.rs" <<'RUST'
fn wakeups() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("voluntary")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

fn main() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    runtime.block_on(async {
        for ms in [5, 250] {
            let before = wakeups();
            for _ in 0..20 {
                tokio::time::sleep(std::time::Duration::from_millis(ms)).await;
            }
            println!("{}", wakeups() - before);
        }
    });
}
RUST
cd "$work"
set -- $(CARGO_TARGET_DIR="$work/target" cargo run -q)
echo "20 sleeps of 5 ms: $1 wake-ups, 20 of 250 ms: $2"
test "$1" -le 26 && test "$2" -ge 34
