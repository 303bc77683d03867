#!/bin/sh
# Makes an OCI image of all programs, without a daemon: image.sh PACKAGES OUT, with the directory of the Debian packages and that of the image.
# Containers are started with a program and its arguments, as in `podman run IMAGE eggsshard --id 0 ...`.
set -eu

packages=$(realpath "$1")
mkdir -p "$2"
out=$(realpath "$2")
version=$(dpkg-deb -f "$packages"/eggsfs-server_*.deb Version)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT INT TERM
# The least Debian in which apt would install them; a container has no use for systemd.
# shellcheck disable=SC2016 # for the hook's shell
mmdebstrap --quiet --variant=essential --include=libstdc++6,fuse3 \
    --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
    --customize-hook='rm -rf "$1"/var/lib/apt/lists/* "$1"/var/cache/apt/*' bookworm "$work/root.tar"
mkdir "$work/root" "$work/programs"
tar -xf "$work/root.tar" -C "$work/root" --exclude='./dev/*'
for package in server client; do
    dpkg-deb -x "$packages"/eggsfs-${package}_*.deb "$work/programs"
done
rm -r "$work"/programs/usr/share "$work"/programs/usr/lib/systemd "$work"/programs/etc
mkdir -p "$work/programs/usr/share/eggsfs/sbom"
python3 "$(dirname "$0")/sbom.py" --image-root "$work/root" eggsfs "$version" "$work"/programs/usr/bin/eggs* \
    >"$work/programs/usr/share/eggsfs/sbom/eggsfs.cdx.json"

image=$work/image:$version
umoci init --layout "$work/image"
umoci new --image "$image"
umoci insert --image "$image" "$work/root" /
umoci insert --image "$image" "$work/programs" / # a layer of its own: the one below stays the same from version to version
umoci config --image "$image" --config.cmd eggscli --config.cmd --help \
    --config.env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
umoci gc --layout "$work/image"
# Each program has to start with nothing but the image around it.
umoci unpack --image "$image" "$work/bundle" >/dev/null
for program in "$work"/programs/usr/bin/eggs*; do
    chroot "$work/bundle/rootfs" "/usr/bin/${program##*/}" --version >/dev/null
done
tar -cf "$out/eggsfs-$version.oci.tar" -C "$work/image" .
ls "$out/eggsfs-$version.oci.tar"
