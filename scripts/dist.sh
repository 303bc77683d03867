#!/bin/sh
# dist.sh [--train]: programs as they are installed, in $CARGO_TARGET_DIR/dist/bin. They have jemalloc and a static RocksDB, and are
# compiled with a profile of a cluster at work (ADR 38). The profile is kept as long as compiler and dependencies are the same;
# --train takes a new one.
set -eu

cd "$(dirname "$0")/.."
: "${CARGO_TARGET_DIR:=$PWD/target}"
export CARGO_TARGET_DIR
host=$(rustc -vV | sed -n 's/^host: //p')
# Benchmarks run the example `limits` to learn what the machine can do at best.
programs="--locked --workspace --bins --example limits --features eggs-meta-server/jemalloc,eggs-registry-server/jemalloc,eggs-trace/otlp"
profiles=$CARGO_TARGET_DIR/profile
known=$( (rustc -vV && cat Cargo.lock) | sha256sum | cut -c1-16)

# Both builds below link one archive of RocksDB.
rocksdb=$(ROCKSDB_COMPILE=1 cargo build --release --locked -p librocksdb-sys --target-dir "$CARGO_TARGET_DIR/rocksdb" \
    --message-format=json-render-diagnostics | sed -n 's/.*"build-script-executed".*librocksdb-sys.*"out_dir":"\([^"]*\)".*/\1/p')
if [ ! -e "$rocksdb/librocksdb.a" ]; then
    echo "dist.sh: RocksDB was not compiled: see the messages above" >&2
    exit 1
fi
export ROCKSDB_LIB_DIR="$rocksdb" ROCKSDB_STATIC=1

# compile DIR FLAG: with --target the flag is not for build scripts and macros.
compile() {
    # shellcheck disable=SC2086 # a list of words
    RUSTFLAGS="${RUSTFLAGS:-} $2" cargo build --profile dist --target "$host" --target-dir "$CARGO_TARGET_DIR/$1" $programs
}

# Prints the path of an llvm-profdata that reads the counters of this compiler: that of rustup, of Debian, or of conda-forge.
find_profdata() {
    llvm=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
    tools=$CARGO_TARGET_DIR/llvm-tools-$llvm
    command -v "$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata" || command -v "llvm-profdata-$llvm" ||
        command -v "$tools/bin/llvm-profdata" || {
        micromamba create -q -y -p "$tools" --override-channels -c conda-forge "llvm-tools=$llvm" >&2 && echo "$tools/bin/llvm-profdata"
    } || { rustup component add llvm-tools >&2 && echo "$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata"; }
}

# What a cluster does most: a little of everything, then metadata with many at once.
train() {
    if ! merge=$(find_profdata); then
        echo "dist.sh: llvm-profdata of LLVM $(rustc -vV | sed -n 's/^LLVM version: //p') is missing: install it, rustup or micromamba" >&2
        exit 1
    fi
    compile train "-Cprofile-generate=$profiles/unused"
    counts=$(mktemp -d)
    trap 'rm -rf "$counts"' EXIT
    trap 'exit 1' INT TERM
    built=$CARGO_TARGET_DIR/train/$host/dist
    echo "training with two small benchmarks, three minutes"
    export LLVM_PROFILE_FILE="$counts/%p-%m.profraw"
    "$built/eggsbench" --seconds 4 --megabytes 300 >"$counts/log"
    "$built/eggsbench" --seconds 4 meta --clients 64 --entries 0 >"$counts/log"
    unset LLVM_PROFILE_FILE
    # A process that is killed may leave half a file.
    find "$counts" -name '*.profraw' >"$counts/files"
    "$merge" merge --failure-mode=all --input-files="$counts/files" -o "$counts/merged"
    mkdir -p "$profiles"
    rm -f "$profiles/$known"-*
    # Cargo compiles again when a flag changes, not when the file behind it does.
    mv "$counts/merged" "$profiles/$known-$(sha256sum <"$counts/merged" | cut -c1-16)"
}

profile() {
    find "$profiles" -name "$known-*" 2>/dev/null
}

if [ "${1:-}" = --train ] || [ -z "$(profile)" ]; then
    train
fi
compile dist "-Cprofile-use=$(profile)"

bin=$CARGO_TARGET_DIR/dist/bin
built=$CARGO_TARGET_DIR/dist/$host/dist
mkdir -p "$bin/examples"
for program in shard cdc blocks shuckle gc cli fuse s3 csi run tests bench; do
    install -m 755 "$built/eggs$program" "$bin"
done
install -m 755 "$built/examples/limits" "$bin/examples"
echo "programs are in $bin"
