#!/bin/sh
# Installs what is missing: 'build' for compiling and running, 'test' for the tests on top, 'kmod' for the kernel client,
# 'smp' for its test with two processors, 'deb' for Debian packages and their tests, 'python' for the Python package,
# 'applications' for `make applications`.
# Debian packages by name; cargo-nextest through cargo.
set -eu

missing=
# need COMMAND-OR-FILE PACKAGE: asks for the package unless the command or file is there.
need() {
    case $1 in
    /*)
        found=
        for file in $1; do [ -e "$file" ] && found=yes; done
        [ -n "$found" ] || missing="$missing $2"
        ;;
    *) command -v "$1" >/dev/null 2>&1 || missing="$missing $2" ;;
    esac
}

for part in "$@"; do
    case $part in
    build)
        need clang clang
        need g++ g++
        need make make
        need '/usr/lib/*/libclang*.so* /usr/lib/llvm-*/lib/libclang*.so*' libclang-dev
        need fusermount3 fuse3
        ;;
    test)
        need chromium chromium
        need rsync rsync
        need setfattr attr
        need git git
        need tar tar
        need dash dash
        need nft nftables
        need ip iproute2
        need nsenter util-linux
        need python3 python3
        need /usr/lib/python3/dist-packages/numpy python3-numpy
        need /usr/lib/python3/dist-packages/h5py python3-h5py
        need /usr/lib/python3/dist-packages/boto3 python3-boto3
        need rclone rclone
        need openssl openssl
        need curl curl
        need promtool prometheus
        ;;
    # The kernel client and its guest.
    kmod)
        need gcc gcc
        need make make
        need flex flex
        need bison bison
        need bc bc
        need insmod kmod
        need busybox busybox-static
        need xz xz-utils
        need getfattr attr
        need python3 python3
        need /usr/include/libelf.h libelf-dev
        need /usr/include/openssl/ssl.h libssl-dev
        need '/lib/modules/*/build' linux-headers-amd64
        need '/usr/src/linux-source-*.tar.xz' linux-source
        ;;
    # Its guest with two processors.
    smp)
        need qemu-system-x86_64 qemu-system-x86
        ;;
    python)
        python3 -c 'import ensurepip' 2>/dev/null || missing="$missing python3 python3-venv"
        need clang clang
        ;;
    # Lance, in `make tables-test`.
    tables)
        need protoc protobuf-compiler
        need /usr/include/google/protobuf/any.proto libprotobuf-dev
        ;;
    applications)
        need aria2c aria2
        need borg borgbackup
        need ffmpeg ffmpeg
        need gcc gcc
        need git git
        need npm npm
        need restic restic
        need rsync rsync
        need samtools samtools
        need unzip unzip
        need vim vim
        need zip zip
        need /usr/lib/python3/dist-packages/torch python3-torch
        need /usr/lib/python3*/ensurepip python3-venv
        ;;
    # Debian packages, their tests, and images.
    deb)
        need dpkg-buildpackage dpkg-dev
        need dh debhelper
        need dh_dkms dh-dkms
        need lintian lintian
        need mmdebstrap mmdebstrap
        need umoci umoci
        need python3 python3
        ;;
    *)
        echo "deps.sh: unknown part '$part'" >&2
        exit 2
        ;;
    esac
done

if [ -n "$missing" ]; then
    if [ "$(id -u)" != 0 ]; then
        echo "missing packages; install them with: sudo apt-get install$missing" >&2
        exit 1
    fi
    echo "installing$missing"
    apt-get update -q >/dev/null
    # shellcheck disable=SC2086 # a list of words
    DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends $missing >/dev/null
    # The tests start their own Prometheus.
    case "$missing " in
    *' prometheus '*) [ ! -d /run/systemd/system ] || systemctl disable -q --now prometheus ;;
    esac
fi

if ! command -v cargo >/dev/null 2>&1; then
    echo "cargo is missing: install Rust 1.95 or newer (rustup.rs)" >&2
    exit 1
fi
for part in "$@"; do
    [ "$part" = test ] || continue
    for tool in cargo-nextest cargo-fuzz pjdfstest; do
        if ! command -v "$tool" >/dev/null 2>&1; then
            echo "installing $tool"
            cargo install --locked "$tool"
        fi
    done
done
