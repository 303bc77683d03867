#!/bin/sh
# Installs a ready-made RocksDB from conda-forge, which saves a quarter of the first build, and names it in .cargo/rocksdb.toml.
# Without that file, cargo compiles the source that comes with the bindings. ROCKSDB=compiled asks for that.
set -eu
cd "$(dirname "$0")/.."

settings=.cargo/rocksdb.toml
# The version of the bindings ends with that of RocksDB: 0.19.0+11.8.1.
version=$(sed -n '/^name = "librocksdb-sys"$/{n;s/.*+\(.*\)"/\1/p}' Cargo.lock)
prefix=${EGGSFS_CACHE:-$HOME/.cache/eggsfs}/rocksdb-$version

compile() {
    rm -f "$settings"
    [ -z "${1:-}" ] || echo "RocksDB $version is compiled from its source, which takes some minutes once: $1"
    exit
}

case ${ROCKSDB:-} in
'') ;;
compiled) compile ;;
*)
    echo "ROCKSDB=$ROCKSDB is unknown: leave it out, or give ROCKSDB=compiled" >&2
    exit 2
    ;;
esac

if ! [ -e "$prefix/installed" ]; then
    installer=$(command -v micromamba || command -v mamba || command -v conda) || compile "micromamba, which installs a ready-made one, is missing"
    # One attempt: a machine without a network must not wait for it in every build.
    ! [ -e "$prefix.log" ] || compile "see $prefix.log, and remove that file to try conda-forge again"
    echo "installing RocksDB $version from conda-forge into $prefix"
    mkdir -p "$(dirname "$prefix")"
    rm -rf "$prefix"
    if ! said=$("$installer" create -q -y -p "$prefix" --override-channels -c conda-forge "rocksdb=$version=*default" 2>&1); then
        echo "$said" >"$prefix.log"
        compile "conda-forge did not provide it, see $prefix.log"
    fi
    touch "$prefix/installed"
fi

# Another stage of the tests may be reading the file.
wanted=$(printf '# Written by scripts/rocksdb.sh.\n[env]\nROCKSDB_LIB_DIR = "%s"' "$prefix/lib")
[ "$(cat "$settings" 2>/dev/null)" = "$wanted" ] || echo "$wanted" >"$settings"
