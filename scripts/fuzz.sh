#!/bin/sh
# fuzz.sh SECONDS: runs every fuzz target for so long, beginning with inputs that are built from today's messages.
set -eu

seconds=$1
cd "$(dirname "$0")/.."
options="--fuzz-dir chaos/fuzz --sanitizer none --codegen-units 16 --features fuzzing --target-dir ${CARGO_TARGET_DIR:-target}/fuzz"
found=$(mktemp -d)
trap 'rm -rf "$found"' EXIT
cargo build --release --locked --workspace --example fuzz_inputs
"${CARGO_TARGET_DIR:-target}/release/examples/fuzz_inputs" "$found"

# The instrumentation is an unstable option of a stable compiler.
export RUSTC_BOOTSTRAP=1
# shellcheck disable=SC2086 # a list of words
cargo fuzz build $options
for target in frame shard cdc registry block; do
    echo "fuzz $target for $seconds s"
    # shellcheck disable=SC2086 # a list of words
    if ! cargo fuzz run $options "$target" "$found/$target" -- \
        -max_total_time="$seconds" -seed=$((${EGGS_SEED:-0} + 1)) -rss_limit_mb=2048 -max_len=8192 -artifact_prefix="$PWD/chaos/fuzz/artifacts/$target-" \
        >"$found/log" 2>&1; then
        tail -n 60 "$found/log"
        echo "the input is in chaos/fuzz/artifacts; add its messages to chaos/fuzz/src/conversations.rs, so that each test run repeats them" >&2
        exit 1
    fi
    tail -n 1 "$found/log"
done

# The messages between replicas are varied by a test of common/raft (any_bytes_are_read_or_refused, EGGS_FUZZ_SECONDS for longer):
# that crate holds RocksDB, which takes too long to instrument.
