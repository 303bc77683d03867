# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# The forms that EggsFS chooses for extents, in two further clusters: 3 hosts with 4 disks each,
# and 14 hosts. Their collectors are stopped, so all requests and all layouts are the module's.

tool="python3 $here/tests/forms.py"

other_run() {
	"$PROGRAMS/eggsrun" --dir "$other" "$@"
}

other_cli() {
	EGGS_REGISTRY=$other_registry EGGS_CLUSTER_SECRET_FILE=$other/secret/cluster \
		"$PROGRAMS/eggscli" --secret-file "$other/secret/client" "$@"
}

# A new mount has no pages, and suspects no disk.
mount_other() { # [SECRET]
	guest "cd /; umount /mnt/other 2>/dev/null
REGISTRY=$other_registry $mounter /mnt/other secret_file=${1:-$other/secret/client}"
}

# The command of `exec` reports the addresses, and waits until stop_other ends it.
start_other() { # NAME OPTION...
	other=$WORK/$1
	# shellcheck disable=SC2016 # the variables of the new cluster
	read -r other_registry other_dashboard < <(other_run exec --meta-replicas 1 "${@:2}" -- \
		sh -c 'echo "$EGGS_REGISTRY $EGGS_DASHBOARD"; exec sleep infinity' 2>"$other.log") ||
		{ cat "$other.log" && return 1; }
	other_run kill gc0 && mount_other
}

stop_other() {
	guest "cd /; umount /mnt/other" && other_run stop && rm -r "$other"
}

# count_requests KIND COMMAND...: runs the command, and sets $requests to those that it has caused.
count_requests() {
	local before
	before=$($tool count_requests "$other_dashboard" "$1") && "${@:2}" || return
	requests=$(($($tool count_requests "$other_dashboard" "$1") - before))
	echo "$requests requests of the kind $1"
}

# write_files FOLDER COUNT SIZE...: the guest writes so many files of each size, those at once.
write_files() {
	local size
	for size in "${@:3}"; do
		[ -e "$WORK/bytes.$size" ] || head -c "$size" /dev/urandom >"$WORK/bytes.$size"
	done
	guest "mkdir -p $1 && for size in ${*:3}; do
	seq $2 | xargs -P$2 -I@ cp /mnt/work/bytes.\$size $1/\$size.@ || exit
done"
}

read_files() { # PATTERN
	guest "$tool read_files $1"
}

# has_form PATH FORM: each extent of the file has that form, and eggscli reads the right bytes.
has_form() {
	local name=${1##*/}
	other_cli stat --json "$1" | $tool describe | uniq | diff - <(echo "$2") &&
		other_cli cat "$1" | cmp - "$WORK/bytes.${name%.*}"
}

has_counter() { # NAME VALUE
	guest "sed -n '/on \/mnt\/other /,\$p' /proc/self/mountstats" >"$WORK/found"
	cat "$WORK/found"
	grep -q "$1: $2\$" "$WORK/found"
}

locate_block() { # PATH INDEX
	other_cli stat --json "$1" | $tool locate "$2"
}

# The server restarts, because it may have the file of the block open.
remove_block() { # PROCESS BLOCK
	find "$other/data/$1" -name "$2" -print -delete | grep . &&
		other_run kill "$1" && other_run start "$1"
}

damage_block() { # PROCESS BLOCK
	printf damaged | dd of="$(find "$other/data/$1" -name "$2")" bs=1 seek=10000 conv=notrunc
}

# The disks of all clusters share a file system, which other programs may be filling.
shows_space_as_fuse() {
	local attempt kernel fuse
	for attempt in {1..20}; do
		guest 'stat -fc "%a * %S / 1000000" .' >"$WORK/found" || return
		kernel=$(($(cat "$WORK/found")))
		fuse=$(($(stat -fc "%a * %S / 1000000" "$other/mnt")))
		echo "attempt $attempt: $kernel MB are free, and $fuse MB through FUSE"
		((kernel > 0 && kernel * 100 >= fuse * 97 && kernel * 100 <= fuse * 103)) && return
		sleep 2
	done
	return 1
}

at=/mnt/other
check "start 3 hosts with 4 disks" start_other three --failure-domains 3 --hdd-per-domain 4 \
	--flash-per-domain 0

writes_full_forms() {
	write_files full 1 30000 600000 25000000 &&
		has_form /full/30000.1 '1+2: 3 blocks on 3 hosts, data on 1' &&
		has_form /full/600000.1 '1+2: 3 blocks on 3 hosts, data on 1' &&
		has_form /full/25000000.1 '7+5: 12 blocks on 3 hosts, data on 7'
}
check "blocks share hosts" writes_full_forms
check "df shows what can be written" shows_space_as_fuse

interim='1+3: 2 blocks on 2 hosts, data on 1'
restarts_extent() { # FOLDER
	count_requests RestartExtent write_files "$1" 1 25000000 && [ "$requests" -ge 1 ] &&
		has_form "/$1/25000000.1" "$interim"
}
# The registry does not know of the outage yet.
check "an extent restarts in its interim form if a host dies" eval \
	'other_run kill blocks0 && restarts_extent died'

reads_without_host_and_block() {
	local index block node
	for index in {0..4}; do
		read -r block node < <(locate_block /full/25000000.1 "$index")
		[ "$node" = blocks0 ] || break
	done
	remove_block "$node" "$block" && mount_other && read_files '{full,died}/*'
}
check "files are read without that host and a further block" reads_without_host_and_block

writes_during_outage() {
	local wait
	for ((wait = 0; wait < 120; wait++)); do
		other_cli stat --json /full/30000.1 | grep '"stale"' && break
		sleep 1
	done
	sleep 2 # for the map of the shard
	mount_other && count_requests RestartExtent write_files known 1 600000 3000000 &&
		[ "$requests" = 0 ] && has_form /known/3000000.1 "$interim" &&
		has_form /known/600000.1 '1+2: 2 blocks on 2 hosts, data on 1'
}
check "a known outage needs no restart" writes_during_outage

wait_for_all_hosts() {
	local wait
	for ((wait = 0; wait < 120; wait++)); do
		other_cli stat --json /full/30000.1 | grep -q '"stale"' || break
		sleep 1
	done
	sleep 2 # for the map of the shard
}

# The module still suspects each host when the next one dies.
restart_in_turn() {
	local host
	other_run start blocks0 && wait_for_all_hosts || return
	for host in 1 2 0; do
		other_run kill blocks$host && write_files turn$host 2 30000 3000000 &&
			other_run start blocks$host && wait_for_all_hosts || return
	done
	mount_other && read_files 'turn*/*'
}
check "writes go on while the hosts restart in turn" restart_in_turn

writes_beside_frozen_host() {
	local result
	mount_other && other_run pause blocks1 || return
	write_files frozen 1 3000000
	result=$?
	other_run resume blocks1 && [ $result = 0 ] && has_form /frozen/3000000.1 "$interim"
}
check "and while a host is frozen" writes_beside_frozen_host
check "stop the 3 hosts" stop_other

check "start 14 hosts" start_other fourteen --failure-domains 14

together='4+7: 11 blocks on 8 hosts, data on 1'
small_sizes=(66000 110000 700000 1048576)
writes_small_files() {
	local size
	count_requests write write_files small 5 "${small_sizes[@]}" || return
	echo "writing 20 small files: $requests block requests" >"$WORK/costs"
	# A block that is late on a busy machine takes a further request.
	[ "$requests" -le $((20 * 8 + 4)) ] || return
	for size in "${small_sizes[@]}"; do has_form "/small/$size.1" "$together" || return; done
}
check "a small file is written with 8 requests" writes_small_files

reads_small_files() { # PATTERN [SECRET]
	mount_other "${2:-}" && count_requests read read_files "$1" || return
	echo "reading 20 cold small files: $requests block requests" >>"$WORK/costs"
	[ "$requests" -ge 20 ] && [ "$requests" -le 22 ]
}
check "a cold small file costs 1.1 block requests" reads_small_files 'small/*'
reads_as_identity() {
	other_cli access identity issue small --root /small --valid-for 1d "$WORK/small.secret" &&
		reads_small_files '*' /mnt/work/small.secret && guest 'stat -f .'
}
check "also under an identity" reads_as_identity
sed 's/^/        /' "$WORK/costs"

follows_inherited_policy() {
	mount_other && guest 'mkdir -p compact/below' &&
		other_cli policy set /compact redundancy --small-files compact && mount_other &&
		write_files compact/below 1 700000 && write_files large 1 3000000 &&
		has_form /compact/below/700000.1 '4+4: 8 blocks on 8 hosts, data on 4' &&
		has_form /large/3000000.1 '10+4: 14 blocks on 14 hosts, data on 10'
}
check "the nearest policy decides the form" follows_inherited_policy

# reports_one_block FILE FUNCTION: the function spoils the third data block.
reports_one_block() {
	local block node
	read -r block node < <(locate_block "/$1" 2)
	"$2" "$node" "$block" && mount_other &&
		count_requests report read_files "$1" && [ "$requests" = 1 ] &&
		has_counter bytes_rebuilt $((43 * 4096)) # a quarter of the file, in whole pages
}
check "of the blocks of one disk, only a damaged one is reported" \
	reports_one_block small/700000.1 damage_block
check "and only a missing one" reports_one_block small/700000.2 remove_block

# Each parity block is fetched once, and not once for each data block.
reads_without_data_disk() { # kill|pause start|resume
	local block node result
	read -r block node < <(locate_block /small/1048576.1 0)
	mount_other && other_run "$1" "$node" || return
	read_files small/1048576.1
	result=$?
	other_run "$2" "$node" && [ $result = 0 ] && has_counter bytes_received 1048576 &&
		has_counter bytes_rebuilt 1048576
}
check "a small file is read while its host is frozen" reads_without_data_disk pause resume
check "and while it is dead" reads_without_data_disk kill start

# Of so many files, some get a dead host for their data.
moves_data_together() {
	local host copy
	mount_other || return
	for host in 0 1 2 3; do other_run kill blocks$host || return; done
	count_requests ReplaceBlocks write_files moved 16 110000 && [ "$requests" -gt 0 ] || return
	for copy in {1..16}; do has_form "/moved/110000.$copy" "$together" || return; done
}
check "the data stays together while four hosts are dead" moves_data_together
check "all files are read without those hosts" eval \
	'mount_other && read_files "small/{66000,110000,1048576}.* moved/* large/* compact/below/*"'
check "stop the 14 hosts" stop_other
at=/mnt/eggs
