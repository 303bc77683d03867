#!/bin/sh
# Makes an OCI image of programs, without a daemon, and prints its path: image.sh OUT PROGRAM..., with the directory of the image.
# Containers are started with a program and its arguments, as in `podman run IMAGE eggsshard --id 0 ...`.
# Tests set BASE_CACHE to a directory that keeps the Debian layer, which takes minutes. A release does not, to get Debian's latest fixes.
set -eu

mkdir -p "$1"
out=$(realpath "$1")
shift
version=$("$1" --version | cut -d' ' -f2)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

# Another version of this script may want other packages.
base=${BASE_CACHE:-$work}/base-$(sha256sum <"$0" | cut -c1-12)
if ! [ -e "$base/complete" ]; then
    rm -rf "${base%-*}"-*
    mkdir -p "$base/root"
    # The least Debian that runs the programs; a container has no use for systemd.
    # shellcheck disable=SC2016 # for the hook's shell
    mmdebstrap --quiet --variant=essential --include=libstdc++6,fuse3 \
        --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
        --customize-hook='rm -rf "$1"/var/lib/apt/lists/* "$1"/var/cache/apt/*' bookworm "$work/root.tar"
    tar -xf "$work/root.tar" -C "$base/root" --exclude='./dev/*'
    umoci init --layout "$base/image"
    umoci new --image "$base/image:base"
    umoci insert --image "$base/image:base" "$base/root" /
    touch "$base/complete"
fi

umask 022
mkdir -p "$work/programs/usr/bin" "$work/programs/usr/local/lib" "$work/programs/usr/share/eggsfs/sbom"
install -m 755 "$@" "$work/programs/usr/bin"
# The quick build needs a RocksDB that only this machine has.
for library in $(ldd "$@" | awk '$3 ~ "^/" && $3 !~ "^(/usr)?/lib" { print $3 }' | sort -u); do
    install -m 755 "$library" "$work/programs/usr/local/lib"
done
python3 "$(dirname "$0")/sbom.py" --image-root "$base/root" eggsfs "$version" "$@" >"$work/programs/usr/share/eggsfs/sbom/eggsfs.cdx.json"
python3 "$(dirname "$0")/sbom.py" --notices eggsfs "$version" "$@" >"$work/programs/usr/share/eggsfs/NOTICE"

cp -R "$base/image" "$work/image"
image=$work/image:$version
umoci insert --image "$work/image:base" --tag "$version" "$work/programs" / # a layer of its own: the one below can stay the same
umoci remove --image "$work/image:base"
umoci config --image "$image" --config.cmd eggscli --config.cmd --help --config.env LD_LIBRARY_PATH=/usr/local/lib \
    --config.env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
umoci gc --layout "$work/image"
# Each program has to start with nothing but the image around it.
umoci unpack --image "$image" "$work/bundle" >/dev/null
for program in "$@"; do
    LD_LIBRARY_PATH=/usr/local/lib chroot "$work/bundle/rootfs" "/usr/bin/${program##*/}" --version >/dev/null
done
tar -cf "$out/eggsfs-$version.oci.tar" -C "$work/image" .
ls "$out/eggsfs-$version.oci.tar"
