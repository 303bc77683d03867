#!/usr/bin/env bash
# upgrade.sh ROUNDS NEMESES REVISION: replaces the servers of a loaded cluster, back and forth, and then runs clusters of both versions
# under the nemeses. The older servers are those of the revision.
# The newer ones are those of this source, with an artificial feature level more, so that there is always an upgrade to finish.
set -euo pipefail

rounds=$1
nemeses=$2
if ! commit=$(git rev-parse --verify --quiet "${3:-}^{commit}"); then
    echo "upgrade.sh: this clone lacks ${3:-the commit of a release}: run \`git fetch --unshallow\`, or give OLD=REVISION" >&2
    exit 2
fi
older=${CARGO_TARGET_DIR:?}/upgrade/$commit
newer=$CARGO_TARGET_DIR/upgrade/next-level

# build_programs FOLDER OPTION...: shares the compiled dependencies that have not changed, but leaves the programs of `make run` as they are.
build_programs() {
    CARGO_BUILD_BUILD_DIR=$CARGO_TARGET_DIR cargo build --release --locked --workspace \
        --bin=eggs{shuckle,shard,cdc,blocks,gc,cli,fuse} --target-dir "$@"
}

echo "the older servers are those of $(git log -1 --format='%h (%s)' "$commit")"
mkdir -p "$older/source"
git archive "$commit" | tar -x -C "$older/source" # the files get the time of the commit, so cargo compiles them only once
(cd "$older/source" && scripts/rocksdb.sh && build_programs "$older")
build_programs "$newer" --features eggs-meta-server/next-level

export EGGS_OLDER_PROGRAMS=$older/release EGGS_NEWER_PROGRAMS=$newer/release EGGS_UPGRADE_ROUNDS=$rounds
cargo nextest run --release --locked --workspace --tests --no-capture --run-ignored only \
    -E 'test(/^(rolling_restart|mount_restarts|small_clusters)::/)'
"$CARGO_TARGET_DIR/release/eggstests" run --older-programs "$older/release" --nemesis "$nemeses" --seed "${EGGS_SEED:-0}"
