#!/bin/sh
# Installs or upgrades what the packages would, on a host with systemd. It keeps the files in /etc, and starts no server.
set -eu
cd "$(dirname "$0")"
umask 022

fail() {
    echo "install.sh: $1" >&2
    exit 1
}

[ $# = 0 ] || fail 'this takes no options. It installs EggsFS into /usr and /etc/eggsfs: see README.txt'
[ "$(id -u)" = 0 ] || fail 'only root can install. A trial needs no installation: type ./eggsrun'
command -v systemd-sysusers >/dev/null || fail 'this host has no systemd: see "Start each process by hand" in the book'
if dpkg-query -S /usr/bin/eggscli >/dev/null 2>&1 || rpm -q eggsfs >/dev/null 2>&1; then
    fail 'a package has installed EggsFS here: upgrade or remove that package'
fi
version=$(./eggscli --version)

install -m 755 eggs* /usr/bin
cd system
find etc usr -type f | while read -r file; do
    case $file in etc/*) [ ! -e "/$file" ] || continue ;; esac
    if [ -x "$file" ]; then mode=755; else mode=644; fi
    install -D -m $mode "$file" "/$file"
done
systemd-sysusers eggsfs-server.conf
[ ! -d /run/systemd/system ] || systemctl daemon-reload
sync -f /usr/bin /etc
echo "EggsFS ${version#* } is installed. Servers that are running keep their version until you type eggsfs-restart."
