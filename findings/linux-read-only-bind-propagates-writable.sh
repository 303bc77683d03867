#!/bin/sh
# A read-only bind mount arrives writable in other mount namespaces. mount(2) ignores MS_RDONLY in a bind, so `mount -o bind,ro` binds
# first and then remounts. The bind propagates to the peers of a shared mount, but the remount does not. This is the position of a
# container with bidirectional propagation that mounts for its host. Flags that mount_setattr(2) sets before move_mount(2) do propagate.
#
# Seen with Linux 7.3 and util-linux 2.38.1: read-only in the namespace that mounted, and writable in the other one.
# Needs root, and the Debian packages mount and util-linux.
set -eu
work=$(mktemp -d)
trap 'rmdir "$work"' EXIT

seen=$(unshare --mount sh -eu -s "$work" <<'HOST'
mount -t tmpfs tmpfs "$1"
mount --make-shared "$1"
cd "$1"
mkdir source target
probe='if touch target/file 2>/dev/null; then echo writable; else echo read-only; fi'
inner=$(unshare --mount --propagation unchanged sh -euc "mount -o bind,ro source target; $probe")
mountpoint -q target
echo "$inner $(sh -c "$probe")"
HOST
)
echo "where it was mounted, and where it has propagated: $seen"
test "$seen" = 'read-only writable'
