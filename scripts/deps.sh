#!/bin/sh
# deps.sh PART...: installs what these parts need and this machine lacks: Debian packages by name, and programs through cargo.
# A user other than root needs sudo, and only if a Debian package is missing.
set -eu

# Debian leaves these out of the PATH of other users than root.
PATH=$PATH:/usr/sbin:/sbin
missing=
crates=
components=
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

# need_crate COMMAND VERSION: asks for the crate of that name unless the command is there.
need_crate() {
    command -v "$1" >/dev/null 2>&1 || crates="$crates $1@$2"
}

# need_tool COMMAND VERSION: installs that version into the cache, from conda-forge if possible, because compiling it takes minutes.
need_tool() {
    prefix=${EGGSFS_CACHE:-$HOME/.cache/eggsfs}/$1
    "$prefix/bin/$1" --version 2>/dev/null | grep -qF "$2" && return
    echo "installing $1 $2 into $prefix"
    micromamba create -q -y -p "$prefix" --override-channels -c conda-forge "$1=$2" >/dev/null 2>&1 ||
        env -u CARGO_TARGET_DIR CARGO_PROFILE_DEV_DEBUG=0 cargo install --quiet --debug --locked --force --root "$prefix" "$1@$2"
}

# need_conda COMMAND PACKAGE=VERSION: installs a program that only conda-forge has into the cache.
need_conda() {
    prefix=${EGGSFS_CACHE:-$HOME/.cache/eggsfs}/$1
    [ ! -x "$prefix/bin/$1" ] || return 0
    if ! command -v micromamba >/dev/null; then
        echo "micromamba is missing: install it, because only conda-forge has $1" >&2
        exit 1
    fi
    echo "installing $2 into $prefix"
    micromamba create -q -y -p "$prefix" --override-channels -c conda-forge "$2" >/dev/null
}

# need_kubernetes: installs the programs of a node into the cache. Debian's are only unpacked, because installing them starts services.
need_kubernetes() {
    prefix=${EGGSFS_CACHE:-$HOME/.cache/eggsfs}/kubernetes
    conda='kubernetes-server=1.34.3 kubernetes-node=1.34.3 kubernetes-client=1.34.3 kubernetes-helm=4.2.0 runc=1.4.1 grpcurl=1.9.3'
    debian='containerd etcd-server containernetworking-plugins'
    [ "$(cat "$prefix/installed" 2>/dev/null)" != "$conda $debian" ] || return 0
    if ! command -v micromamba >/dev/null; then
        echo "micromamba is missing: install it, because only conda-forge has Kubernetes" >&2
        exit 1
    fi
    echo "installing Kubernetes into $prefix"
    rm -rf "$prefix"
    # shellcheck disable=SC2086 # a list of words
    micromamba create -q -y -p "$prefix" --override-channels -c conda-forge $conda >/dev/null
    apt-get update -q >/dev/null
    # shellcheck disable=SC2086
    (cd "$prefix" && apt-get download -qq -o APT::Sandbox::User=root $debian)
    for package in "$prefix"/*.deb; do
        dpkg-deb -x "$package" "$prefix/debian"
        rm "$package"
    done
    echo "$conda $debian" >"$prefix/installed"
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
        need rsync rsync
        need setfattr attr
        need setfacl acl
        need git git
        need tar tar
        need dash dash
        need python3 python3
        need openssl openssl
        need curl curl
        need /bin/kill procps
        for tool in fmt clippy; do
            cargo "$tool" --version >/dev/null 2>&1 || components="$components $tool"
        done
        need_crate cargo-nextest 0.9.155
        ;;
    fault-test)
        need_crate pjdfstest 0.2.2
        need_crate fsx 0.3.2
        ;;
    cluster-test)
        need chromium chromium
        need nft nftables
        need ip iproute2
        need nsenter util-linux
        need /usr/lib/python3/dist-packages/numpy python3-numpy
        need /usr/lib/python3/dist-packages/h5py python3-h5py
        need /usr/lib/python3/dist-packages/boto3 python3-boto3
        need rclone rclone
        # Only conda-forge has SeaweedFS. Without it, the test of mirrors to a bucket says that it was skipped.
        weed=${EGGSFS_CACHE:-$HOME/.cache/eggsfs}/seaweedfs
        if [ ! -x "$weed/bin/weed" ] && command -v micromamba >/dev/null; then
            echo "installing SeaweedFS into $weed"
            micromamba create -q -y -p "$weed" --override-channels -c conda-forge seaweedfs=4.18 >/dev/null
        fi
        ;;
    alerts)
        need promtool prometheus
        need nft nftables
        need ip iproute2
        need unshare util-linux
        need python3 python3
        ;;
    rclone)
        need rclone rclone
        ;;
    seaweedfs)
        need_conda weed seaweedfs=4.18
        ;;
    minio)
        need_conda minio minio-server=2025.01.20.14.49.07
        ;;
    ceph)
        for part in mon mgr osd mds fuse; do need ceph-$part ceph-$part; done
        ;;
    moosefs)
        need mfsmaster moosefs-master
        need mfschunkserver moosefs-chunkserver
        need mfsmount moosefs-client
        need ip iproute2
        ;;
    book)
        need python3 python3
        need_tool mdbook 0.5.2
        ;;
    s3)
        need javac default-jdk-headless
        ;;
    fuzz)
        need_crate cargo-fuzz 0.13.2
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
        need nft nftables
        need ip iproute2
        need getfattr attr
        need python3 python3
        need /usr/include/libelf.h libelf-dev
        need /usr/include/openssl/ssl.h libssl-dev
        need '/lib/modules/*/build' "linux-headers-$(dpkg --print-architecture)"
        need '/usr/src/linux-source-*.tar.xz' linux-source
        ;;
    # Its guest with two processors.
    smp)
        need qemu-system-x86_64 qemu-system-x86
        ;;
    # The NFS server, and a guest as its client.
    nfs)
        need ganesha.nfsd nfs-ganesha
        need '/usr/lib/*/ganesha/libfsalvfs.so /usr/lib/ganesha/libfsalvfs.so' nfs-ganesha-vfs
        need mount.nfs nfs-common
        need rpcbind rpcbind
        need linux.uml user-mode-linux
        need insmod kmod
        need ip iproute2
        need pgrep procps
        need git git
        need sqlite3 sqlite3
        need python3 python3
        need_crate fsx 0.3.2
        ;;
    python)
        python3 -c 'import ensurepip' 2>/dev/null || missing="$missing python3 python3-venv"
        need clang clang
        ;;
    # Lance, in `make test STAGES=tables-test`.
    tables)
        need protoc protobuf-compiler
        need /usr/include/google/protobuf/any.proto libprotobuf-dev
        ;;
    applications)
        need aria2c aria2
        need borg borgbackup
        need ffmpeg ffmpeg
        need fio fio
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
    databases)
        need '/usr/lib/postgresql/*/bin/initdb' postgresql
        need /usr/lib/python3*/ensurepip python3-venv
        need unshare util-linux
        ;;
    image)
        need mmdebstrap mmdebstrap
        need umoci umoci
        need python3 python3
        ;;
    kubernetes)
        need ip iproute2
        need nft nftables
        need openssl openssl
        need /usr/share/doc/busybox-static busybox-static
        need_kubernetes
        ;;
    release)
        need rpmbuild rpm
        need_conda helm kubernetes-helm=4.2.0
        ;;
    release-test)
        need qemu-x86_64 qemu-user
        need ip iproute2
        need_conda actionlint actionlint=1.7.12
        ;;
    compatibility-test)
        need jq jq
        need ip iproute2
        need xz xz-utils
        ;;
    soak)
        need mkfs.xfs xfsprogs
        need mkfs.ext4 e2fsprogs
        need nft nftables
        need ip iproute2
        ;;
    plots)
        need /usr/lib/python3/dist-packages/matplotlib python3-matplotlib
        ;;
    # Debian packages and their tests.
    deb)
        need dpkg-buildpackage dpkg-dev
        need dh debhelper
        need dh_dkms dh-dkms
        need lintian lintian
        need mmdebstrap mmdebstrap
        need python3 python3
        ;;
    *)
        echo "deps.sh: unknown part '$part'" >&2
        exit 2
        ;;
    esac
done

if ! command -v cargo >/dev/null 2>&1; then
    echo "cargo is missing: install Rust 1.100 or newer (rustup.rs)" >&2
    exit 1
fi

if [ -n "$missing" ]; then
    sudo=
    [ "$(id -u)" = 0 ] || sudo=sudo
    if ! command -v apt-get >/dev/null || ! command -v "${sudo:-env}" >/dev/null; then
        echo "these Debian packages are missing; install them or their equivalents as root:$missing" >&2
        exit 1
    fi
    echo "installing${sudo:+ with sudo}:$missing"
    $sudo apt-get update -q >/dev/null
    # shellcheck disable=SC2086 # a list of words
    $sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends $missing >/dev/null
    # The tests start their own Prometheus and PostgreSQL.
    case "$missing " in
    *' prometheus '*) [ ! -d /run/systemd/system ] || $sudo systemctl disable -q --now prometheus ;;
    esac
    case "$missing " in
    *' postgresql '*) [ ! -d /run/systemd/system ] || $sudo systemctl disable -q --now postgresql ;;
    esac
    # And their own NFS server.
    case "$missing " in
    *' nfs-ganesha '*) [ ! -d /run/systemd/system ] || $sudo systemctl disable -q --now nfs-ganesha ;;
    esac
fi

for tool in $components; do
    rustup component add "$(echo "$tool" | sed s/^fmt/rustfmt/)"
done

for crate in $crates; do
    echo "compiling $crate, once"
    # These programs mostly start others, so they need no optimization.
    env -u CARGO_TARGET_DIR CARGO_PROFILE_DEV_DEBUG=0 cargo install --quiet --debug --locked "$crate"
done
