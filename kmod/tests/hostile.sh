# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# Servers that lie, see hostile.py. The kernel may tell programs about errors, but nothing else may happen to it.

lie() { # HOW COMMAND...
	echo "$1" >"$WORK/hostile"
	shift
	guest "$@"
	local result=$?
	echo honest >"$WORK/hostile"
	return $result
}

begin_to_lie() {
	echo honest >"$WORK/hostile"
	python3 "$here/tests/hostile.py" "$WORK/hostile" "$WORK/cluster/secret" >"$WORK/hostile.log" 2>&1 &
	[ -e "$mount/t/many" ] || { mkdir -p "$mount/t/many" && seq -f "$mount/t/many/name-%g" 3000 | xargs touch; } || return
	head -c 5000000 /dev/urandom >"$mount/t/lies" || return
	guest "REGISTRY=127.0.0.2:10001 $mounter /mnt/lies retry=30"
}

at=/
check "mount through a server that can lie" begin_to_lie
check "a listing ends" lie lists_for_ever 'timeout 20 ls /mnt/lies/t/many >/mnt/listed 2>&1; test $? != 124 && test $(wc -l </mnt/listed) -lt 4000'
check "a new file is no directory" lie makes_the_root '! python3 -c "import os; os.open(\"/mnt/lies/made\", os.O_CREAT | os.O_RDONLY)"'
check "answers with errors at random" lie at_random 'cd /mnt/lies; for round in {1..8}; do
	echo 3 >/proc/sys/vm/drop_caches
	timeout 5 ls -lR t | wc -l
	timeout 5 cat t/lies | wc -c
	timeout 5 cp t/lies "copy.$round"
	timeout 5 dd if=t/lies of="copy.$round" bs=40000 count=2 oflag=append conv=notrunc
	timeout 5 mkdir -p "made.$round/below"
	timeout 5 ln -s t "link.$round"
	timeout 5 mv "link.$round" "made.$round/"
	timeout 5 rm -r "made.$round"
	timeout 5 stat -f .
done >/mnt/lied 2>&1; cd /'
check "honest again" guest 'echo 3 >/proc/sys/vm/drop_caches; sleep 1.1; cmp /mnt/lies/t/lies /mnt/eggs/t/lies && umount /mnt/lies'
at=/mnt/eggs
