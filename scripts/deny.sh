#!/bin/sh
# Checks the licences and sources of all dependencies, as deny.toml says. cargo-deny comes from conda-forge if that is possible,
# because compiling it takes some minutes.
set -eu
cd "$(dirname "$0")/.."

version=0.19.0
prefix=${EGGSFS_CACHE:-$HOME/.cache/eggsfs}/cargo-deny-$version

if ! [ -x "$prefix/bin/cargo-deny" ]; then
    echo "installing cargo-deny $version into $prefix"
    micromamba create -q -y -p "$prefix" --override-channels -c conda-forge "cargo-deny=$version" >/dev/null 2>&1 ||
        env -u CARGO_TARGET_DIR CARGO_PROFILE_DEV_DEBUG=0 cargo install --quiet --debug --locked --root "$prefix" "cargo-deny@$version"
fi
"$prefix/bin/cargo-deny" --locked check licenses bans sources
