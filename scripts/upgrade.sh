#!/usr/bin/env bash
# upgrade.sh ROUNDS NEMESES REVISION: replaces the servers of a loaded cluster, back and forth, and then runs clusters of both versions
# under the nemeses. The older servers are those of the revision.
# The newer ones are those of this source, with an artificial feature level more, so that there is always an upgrade to finish.
set -euo pipefail

rounds=$1
nemeses=$2
older=$(scripts/older.sh "${3:-}")
newer=$CARGO_TARGET_DIR/upgrade/next-level
CARGO_BUILD_BUILD_DIR=$CARGO_TARGET_DIR cargo build --release --locked --workspace --features eggs-meta-server/next-level \
    --bin=eggs{shuckle,shard,cdc,blocks,gc,cli,fuse} --target-dir "$newer"

export EGGS_OLDER_PROGRAMS=$older/release EGGS_NEWER_PROGRAMS=$newer/release EGGS_UPGRADE_ROUNDS=$rounds
cargo nextest run --release --locked --workspace --tests --no-capture --run-ignored only \
    -E 'test(/^(release_upgrade|rolling_restart|mount_restarts|small_clusters)::/)'
"$CARGO_TARGET_DIR/release/eggstests" run --older-programs "$older/release" --nemesis "$nemeses" --seed "${EGGS_SEED:-0}"
