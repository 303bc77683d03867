#!/usr/bin/env bash
# upgrade.sh ROUNDS [REVISION]: replaces the servers of a loaded cluster, back and forth. Without a revision, the newer servers support
# an artificial next feature level. With one, its servers are the older ones; the first time, they take as long as any first build.
set -euo pipefail

rounds=$1
revision=${2:-}
target=${CARGO_TARGET_DIR:?}
ours=$target/upgrade/ours
programs='eggsshuckle eggsshard eggscdc eggsblocks eggsgc eggscli eggsfuse'

# Copies the servers of a build: keep FROM TO.
keep() {
    mkdir -p "$2"
    for program in $programs; do cp -f "$1/$program" "$2/"; done
}

keep "$target/release" "$ours"
if [ -n "$revision" ]; then
    commit=$(git rev-parse --verify "$revision^{commit}")
    other=$target/upgrade/$commit
    if [ ! -x "$other/eggscli" ]; then
        tree=$(mktemp -d)
        trap 'git worktree remove --force "$tree"' EXIT
        git worktree add --detach "$tree" "$commit"
        (cd "$tree" && CARGO_TARGET_DIR=$target/upgrade/build cargo build --release --locked --workspace --bins)
        keep "$target/upgrade/build/release" "$other"
    fi
    export EGGS_OLDER_PROGRAMS=$other EGGS_NEWER_PROGRAMS=$ours
else
    other=$target/upgrade/next-level/release
    # This build shares the compiled dependencies, but leaves the programs of `make run` as they are.
    # shellcheck disable=SC2086 # a list of words
    CARGO_BUILD_BUILD_DIR=$target cargo build --release --locked --workspace --target-dir "${other%/release}" \
        $(printf -- '--bin %s ' $programs) --features eggs-meta-server/next-level
    export EGGS_OLDER_PROGRAMS=$ours EGGS_NEWER_PROGRAMS=$other
fi

EGGS_UPGRADE_ROUNDS=$rounds cargo nextest run --release --locked --workspace --tests --no-capture --run-ignored only \
    -E 'test(=rolling_restart::servers_upgrade_and_downgrade_one_by_one_and_no_call_fails)'
