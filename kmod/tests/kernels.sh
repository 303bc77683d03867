#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-only
# Builds the module for the kernels that Debian offers now, all warnings as errors, and writes the page ../kernels.md: kernels.sh DIR.
# Headers and builds go to DIR. Fails if a build does; the page then says so, too.
set -eu
here=$(dirname "$(readlink -f "$0")")
page=$here/../kernels.md
mkdir -p "$1"
result=0
{
	echo '# Kernels that the module builds for'
	echo
	echo '`make test STAGES=kmod-kernels` writes this page. It builds the module with the kernel headers of each Debian release. Every warning is an error.'
	echo
	echo '| Debian release | Linux | module |'
	echo '|---|---|---|'
} >"$page.new"
for suite in bookworm bookworm-backports trixie trixie-backports; do
	kernel=$("$here/headers.sh" "$1" "$suite")
	version=$(awk '/LINUX_VERSION_(MAJOR|PATCHLEVEL|SUBLEVEL)/ { printf "%s%s", dot, $3; dot = "." }' "$kernel/include/generated/uapi/linux/version.h")
	if make -C "$here/.." module KDIR="$kernel" BUILD="$1/$suite/build" >"$1/$suite/build.log" 2>&1; then
		state=builds
	else
		state='does not build'
		result=1
		tail -n 30 "$1/$suite/build.log" >&2
	fi
	echo "$suite, Linux $version: $state"
	echo "| $suite | $version | $state |" >>"$page.new"
done
mv "$page.new" "$page"
exit $result
