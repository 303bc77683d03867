# shellcheck shell=bash disable=SC2154 # test.sh reads this file
# SPDX-License-Identifier: GPL-2.0-only
# Memory that is refused again and again, in all places where the module asks for it. Takes a module of its own, see planted/refuse.h.

load_module() { # FOLDER
	guest "cd /; umount /mnt/eggs && $unload && insmod /mnt/work/$1/eggsfs.ko" && guest_mount
}

build_refusing() {
	make -C "$here" module KDIR="$UML" KARGS="$kargs EGGS_BUGS=y" BUILD="$WORK/refusing"
}

# Programs get errors, and the kernel has no complaint: the end of test.sh looks for them.
refuse_memory() {
	guest "cd /; head -c 3000000 /dev/urandom >/mnt/source
for every in 7 19 53 149 401 1103; do
	echo \$every >/sys/module/eggsfs/parameters/refuse
	for round in 1 2; do
		echo 3 >/proc/sys/vm/drop_caches
		ls -lR /mnt/eggs
		cat /mnt/eggs/memory
		cp /mnt/source /mnt/eggs/refused
		mkdir -p /mnt/eggs/folder/below && mv /mnt/eggs/refused /mnt/eggs/folder/below/ && ln -s x /mnt/eggs/folder/link
		dd if=/mnt/source of=/mnt/eggs/synced bs=40000 count=3 oflag=sync
		flock /mnt/eggs/synced dd if=/mnt/source of=/mnt/eggs/synced bs=40000 count=3 oflag=append conv=notrunc
		getfattr -d /mnt/eggs/memory
		rm -r /mnt/eggs/folder
		$mounter /mnt/other && umount /mnt/other
	done
done >/mnt/refused.log 2>&1
echo 0 >/sys/module/eggsfs/parameters/refuse
grep -ac 'allocate memory' /mnt/refused.log && echo 3 >/proc/sys/vm/drop_caches && cmp /mnt/eggs/memory /mnt/work/memory"
}

at=/
check "build a module that refuses memory to itself" build_refusing
head -c 5000000 /dev/urandom >"$WORK/memory"
cp "$WORK/memory" "$mount/memory"
check "load it" load_module refusing
check "errors without memory, and nothing else" refuse_memory
check "load the module again" load_module build
at=/mnt/eggs
