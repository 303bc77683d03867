# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# How fast the kernel client is, next to the FUSE client in the same guest. Both may use names and attributes for a second.

rounds=3
megabytes=128

make_files() {
	local round client
	mkdir "$mount/bench" && cd "$mount/bench" || return
	openssl enc -aes-128-ctr -K 00 -iv 00 -in /dev/zero 2>/dev/null | head -c "${megabytes}000000" >stream
	for round in $(seq $rounds); do
		for client in eggs fuse; do
			mkdir "names.$client.$round" "list.$client.$round" || return
			seq -f "names.$client.$round/file-%g" 200 | xargs -P 8 -n 25 touch || return
			seq -f "list.$client.$round/file-%g" 200 | xargs -P 8 -n 25 touch || return
		done
	done
}

mount_fuse() {
	guest "mkdir /mnt/fuse; $PROGRAMS/eggsfuse --registry 127.0.0.1:10001 --secret-file $WORK/cluster/secret/client --mount /mnt/fuse \
		--spool-dir /mnt --ready-file /mnt/ready >/mnt/work/fuse.log 2>&1 &
	for wait in {1..100}; do [ -e /mnt/ready ] && exit 0; sleep 0.1; done; cat /mnt/work/fuse.log; exit 1"
}

# Processor time of the guest so far, in hundredths of a second.
guest_cpu() {
	local process
	for process in /proc/[0-9]*; do
		[ "$(readlink "$process/exe")" = "$UML/linux" ] && sed 's/.*) //' "$process/stat"
	done 2>/dev/null | awk '{ sum += $12 + $13 + $14 + $15 } END { print sum }'
}

# measure CLIENT WHAT PATH: adds a line "WHAT CLIENT VALUE" to the results.
measure() {
	local before
	before=$(guest_cpu)
	guest "cd /; python3 $here/tests/bench.py $2 /mnt/$1/bench/$3" >"$WORK/value" || { cat "$WORK/value"; return 1; }
	echo "$2 $1 $(cat "$WORK/value")" >>"$WORK/bench"
	[ "$2" != read ] || echo "cpu $1 $(($(guest_cpu) - before))" >>"$WORK/bench"
}

measure_all() {
	local round client
	for round in $(seq $rounds); do
		for client in fuse eggs; do
			measure $client read stream && measure $client names "names.$client.$round" && measure $client list "list.$client.$round" || return
		done
	done
	[ "$(wc -l <"$WORK/bench")" = $((rounds * 8)) ]
}

# The median of the rounds.
median() {
	awk -v what="$1" -v client="$2" '$1 == what && $2 == client { print $3 }' "$WORK/bench" | sort -g | sed -n "$((rounds / 2 + 1))p"
}

compare() { # WHAT UNIT TARGET TEXT
	awk -v fuse="$(median "$1" fuse)" -v kernel="$(median "$1" eggs)" -v unit="$2" -v target="$3" -v text="$4" \
		'BEGIN { printf "| %s | %.1f | %.1f | %.2f | %s |\n", text, fuse * unit, kernel * unit, kernel / fuse, target }'
}

check "make files" make_files
check "mount the FUSE client in the guest" mount_fuse
check "measure both clients" measure_all
{
	echo "| what | FUSE | kernel | ratio | target |"
	echo "|---|---|---|---|---|"
	compare read 1 "at least 1.5" "streamed cold reads, MB/s"
	compare cpu "$(awk "BEGIN { print 10 / $megabytes }")" "at most 0.6" "processor time, s per GB"
	compare names 1 "at least 3" "stat by name, per second"
	compare list 1 "at least 3" "stat of listed files, per second"
} >&"${FIGURES_FD:-1}"
at=/
check "unmount the FUSE client" guest "umount /mnt/fuse"
