# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# The module of the last release stays mounted, with the helper of that release, while its cluster is upgraded.

other=$WORK/upgraded
programs=$WORK/programs
other_registry=127.0.0.1:10011

other_cli() {
	EGGS_REGISTRY=$other_registry EGGS_CLUSTER_SECRET_FILE=$other/secret/cluster \
		"$PROGRAMS/eggscli" --secret-file "$other/secret/client" "$@"
}

retry() { # COMMAND...
	local end=$((SECONDS + 180))
	until "$@"; do
		((SECONDS < end)) && sleep 0.5 || return
	done
}

# eggsrun looks for the servers in the directory of its own file.
start_older() {
	mkdir "$programs" && cp "$PROGRAMS/eggsrun" "$programs" &&
		ln -s "$OLDER"/release/eggs{shuckle,shard,cdc,blocks,gc,cli,fuse} "$programs" &&
		"$programs/eggsrun" --dir "$other" --daemon --registry-port "${other_registry#*:}" --http-port 0 \
			--failure-domains 4 --hdd-per-domain 3 --flash-per-domain 0 &&
		other_cli policy set / extent 20M=2+1 && other_cli policy set / class 0
}

mount_older() {
	guest "cd /; mkdir -p /mnt/other; PATH=$OLDER/release:\$PATH $OLDER/source/packages/client/mount.eggsfs \
		$other_registry /mnt/other -o kernel,secret_file=$other/secret/client"
}

# Writes files and reads earlier ones, until the file `stop` exists or a call fails.
start_load() {
	head -c 400000 /dev/urandom >"$WORK/small" && head -c 25000000 /dev/urandom >"$WORK/large" || return
	guest 'cp /mnt/work/large before && mkdir load && echo 0 >/mnt/work/rounds
(set -e; for ((n = 1; ; n++)); do
	cp /mnt/work/small new; mkdir load/$n; mv new load/$n/file; cmp /mnt/work/small load/$((n / 2 + n % 2))/file
	echo $n >/mnt/work/rounds.new; mv /mnt/work/rounds.new /mnt/work/rounds
	[ ! -e /mnt/work/stop ] || break
done; touch /mnt/work/stopped) >/mnt/work/load.log 2>&1 &'
}

has_rounds() { (($(cat "$WORK/rounds") >= $1)) || [ -s "$WORK/load.log" ]; }
load_goes_on() {
	retry has_rounds $(($(cat "$WORK/rounds") + 3)) && ! grep . "$WORK/load.log"
}

has_other_pid() { # NAME PID
	local pid
	pid=$(cat "$other/run/$1.pid" 2>/dev/null) && [ "$pid" != "$2" ]
}

replace_hosts() { # FOLDER
	local host name pid
	ln -sf "$1"/eggs{shuckle,shard,cdc,blocks,gc} "$programs" || return
	for host in 0 1 2 3; do
		for name in {shuckle,shard,cdc,blocks,gc}$host; do
			[ -e "$other/run/$name.pid" ] || continue
			pid=$(cat "$other/run/$name.pid") && kill "$pid" && retry has_other_pid "$name" "$pid" || return
		done
		retry other_cli meta status >/dev/null && retry other_cli status >/dev/null && load_goes_on || return
	done
}

is_converted() { other_cli gc convert /before --dry-run --json | grep -qE '"files": ?0\b'; }
reads_anew() { # FILE...
	guest "echo 3 >/proc/sys/vm/drop_caches; for file in $*; do cmp /mnt/work/large \$file || exit; done"
}

reads_new_layouts() {
	other_cli policy set / redundancy && retry eval '! is_converted' && other_cli gc convert /before &&
		retry is_converted && other_cli put "$WORK/large" /newer && other_cli stat /before >"$WORK/found" &&
		! grep '2+1 on' "$WORK/found" && reads_anew before newer
}

writes_under_new_policy() {
	guest 'cp /mnt/work/large after' && other_cli cat /after | cmp - "$WORK/large" && load_goes_on
}

reads_without_a_host() {
	"$programs/eggsrun" --dir "$other" kill blocks2 && reads_anew before newer after &&
		"$programs/eggsrun" --dir "$other" start blocks2
}

# The scripts of system calls of that release, through its two clients.
answers_as_older_fuse() { # SCRIPT
	local script=$OLDER/source/kmod/tests/$1.py
	mkdir -p "$other/mnt/$1"/{fuse,kernel} || return
	(cd "$other/mnt/$1/fuse" && python3 "$script") >"$WORK/expected" 2>&1
	guest "cd $1/kernel && python3 $script" >"$WORK/found"
	diff "$WORK/expected" "$WORK/found" && grep -c ok "$WORK/found"
}

at=/mnt/other
check "start a cluster of the last release" start_older
check "mount it with the module of that release" mount_older
check "start the load" eval 'start_load && load_goes_on'
check "upgrade host by host" replace_hosts "$PROGRAMS"
check "go back" replace_hosts "$OLDER/release"
check "upgrade again" replace_hosts "$PROGRAMS"
check "finish the upgrade" eval 'other_cli meta upgrade finish --yes && load_goes_on'
check "the old module reads converted and new files" reads_new_layouts
check "it writes under the new policy" writes_under_new_policy
check "no call of the load has failed" eval 'touch "$WORK/stop" && retry test -e "$WORK/stopped" && ! grep . "$WORK/load.log"'
check "it reads without one host" reads_without_a_host
for script in names files; do
	check "its calls on $script answer as the old FUSE client" answers_as_older_fuse $script
done
check "fsck is clean" retry other_cli fsck
check "stop that cluster" eval 'guest "cd /; umount /mnt/other" && "$programs/eggsrun" --dir "$other" stop'
at=/mnt/eggs
