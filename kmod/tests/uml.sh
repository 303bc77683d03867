#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-only
# Provides User-mode Linux for test.sh: uml.sh DIR. Takes Debian's, and prepares its source in DIR.source so that modules can be built.
# uml.sh DIR debug compiles one from Debian's source that finds memory errors, leaks and deadlocks, and can refuse memory: ten minutes
# of processor time. SOURCE names another linux-source-*.tar.xz for it than that in /usr/src; from 6.19 on, it has two processors.
# uml.sh DIR smp compiles one for QEMU instead, with two processors, that finds much of the same: twenty minutes.
# A compiled guest is kept until its source or its configuration changes.
# Needs the packages linux-source-6.1 (for debug) flex bison bc libelf-dev libssl-dev kmod busybox-static xz-utils.
set -eu
here=$(dirname "$(readlink -f "$0")")
mkdir -p "$1" "$1.source"
dir=$(readlink -f "$1")
find_source() {
	find "$dir.source/" -maxdepth 1 -name 'linux-source-*' -type d | sort -V | tail -1
}
arch='ARCH=um SUBARCH=x86_64'
target=linux
run() {
	# shellcheck disable=SC2086 # two words
	make -C "$(find_source)" $arch O="$dir" "$@"
}

if [ -z "${2:-}" ]; then
	cd "$dir.source"
	apt-get -o APT::Sandbox::User=root download user-mode-linux
	dpkg -x user-mode-linux_*.deb package
	source=$(dpkg -f user-mode-linux_*.deb Built-Using | sed 's/.*linux (= \(.*\))/\1/')
	series=$(echo "$source" | cut -d. -f1-2)
	apt-get -o APT::Sandbox::User=root download "linux-source-$series=$source"
	dpkg -x linux-source-*.deb package
	# What only the kernel itself is made of takes most of the time.
	tar --exclude='*/drivers/*.c' --exclude='*/sound/*.c' --exclude='*/fs/*.c' --exclude='*/net/*.c' --exclude='*.dts*' \
		--exclude='*/tools/testing/*' -xf package/usr/src/linux-source-*.tar.xz
	zcat package/usr/share/doc/user-mode-linux/config.gz >"$dir/.config"
	run olddefconfig
	run -j"${JOBS:-$(nproc)}" modules_prepare
	: >"$dir/Module.symvers" # there is none; the module is linked when it is loaded
	mkdir -p "$dir/modules"
	number=10 # the guest loads them in this order
	for module in fuse aead cryptomgr crypto_null gf128mul ghash-generic ctr gcm tls; do
		number=$((number + 1))
		find package/usr/lib/uml -name "$module.ko" -exec cp {} "$dir/modules/$number-$module.ko" \;
	done
	mv package/usr/bin/linux.uml "$dir/linux"
	rm -r package ./*.deb
	exit
fi
archive=${SOURCE:-$(find /usr/src -maxdepth 1 -name 'linux-source-*.tar.xz' | sort -V | tail -1)}
key=$(cat "$archive" "$here/uml.config" "$here/uml-$2.config" | sha256sum)
[ "$(cat "$dir/built-from" 2>/dev/null)" != "$key" ] || exit 0
echo "compiling the $2 guest in $dir: some minutes, and only once"
rm -rf "$dir/built-from" "$dir.source"/linux-source-*
tar -C "$dir.source" --touch --exclude='*.dts*' --exclude='*/drivers/gpu/*.[ch]' -xf "$archive"
if [ "$2" = smp ]; then
	arch=ARCH=x86_64
	target=bzImage
fi
cat "$here/uml.config" "$here/uml-$2.config" >"$dir.source/config"
export KCONFIG_ALLCONFIG="$dir.source/config"
run -s allnoconfig
# KASAN would check each look into the tables of AES-GCM, for all bytes that the test moves.
unchecked=$(printf 'KASAN_SANITIZE_%s.o=n ' aes_generic gf128mul ghash-generic ctr algapi)
# shellcheck disable=SC2086 # several words
run -s -j"${JOBS:-$(nproc)}" $unchecked $target modules_prepare
cp "$dir/vmlinux.symvers" "$dir/Module.symvers"
echo "$key" >"$dir/built-from"
