#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-only
# Finds out how this kernel has what differs between kernels, by compiling it both ways: conftest.sh KDIR [MAKE-ARGUMENT...].
# Prints the header that the module is compiled with. Fails if neither way compiles: then the answer would be a guess.
set -eu
kernel=$1
shift
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT INT TERM

differences=
# differs NAME, with the new way on standard input, a line "// before" and the old way.
differs() {
	differences="$differences $1"
	tee "$dir/all" | sed '/\/\/ before/,$d' >"$dir/$1.c"
	sed '1,/\/\/ before/d' "$dir/all" >"$dir/before_$1.c"
}

# Controls: the first has to compile, the others must not. Else no answer means anything.
cat >"$dir/sound.c" <<-C
	#include <linux/fs.h>
	int f(void) { return 0; }
C
cat >"$dir/undeclared.c" <<-C
	#include <linux/fs.h>
	int f(struct inode *inode) { return eggsfs_that_no_kernel_has(inode); }
C
cat >"$dir/mismatched.c" <<-C
	#include <linux/fs.h>
	struct inode *f(struct file_operations *o, struct inode *inode) { return o->open(inode, NULL); }
C

differs IDMAP <<-C
	#include <linux/fs.h>
	void f(struct mnt_idmap *idmap, struct inode *inode) { inode_owner_or_capable(idmap, inode); }
	// before
	#include <linux/fs.h>
	void f(struct user_namespace *ns, struct inode *inode) { inode_owner_or_capable(ns, inode); }
C
differs INODE_ACL <<-C
	#include <linux/fs.h>
	void *f(const struct inode_operations *o, struct inode *inode) { return o->get_inode_acl(inode, 0, false); }
	// before
	#include <linux/fs.h>
	void *f(const struct inode_operations *o, struct inode *inode) { return o->get_acl(inode, 0, false); }
C
differs FILLATTR_MASK <<-C
	#include <linux/fs.h>
	void f(struct inode *inode, struct kstat *stat) { generic_fillattr(NULL, 0, inode, stat); }
	// before
	#include <linux/fs.h>
	void f(struct inode *inode, struct kstat *stat) { generic_fillattr(NULL, inode, stat); }
C
differs INODE_SET_CTIME <<-C
	#include <linux/fs.h>
	void f(struct inode *inode, struct timespec64 time) { inode_set_ctime_to_ts(inode, time); }
	// before
	#include <linux/fs.h>
	void f(struct inode *inode, struct timespec64 time) { inode->i_ctime = time; }
C
differs INODE_SET_MTIME <<-C
	#include <linux/fs.h>
	void f(struct inode *inode, struct timespec64 time) { inode_set_mtime_to_ts(inode, time); }
	// before
	#include <linux/fs.h>
	void f(struct inode *inode, struct timespec64 time) { inode->i_mtime = time; }
C
differs INODE_STATE_READ <<-C
	#include <linux/fs.h>
	int f(struct inode *inode) { return inode_state_read_once(inode) & I_NEW; }
	// before
	#include <linux/fs.h>
	int f(struct inode *inode) { return inode->i_state & I_NEW; }
C
differs FILEMAP_SPLICE_READ <<-C
	#include <linux/fs.h>
	void *f(void) { return filemap_splice_read; }
	// before
	#include <linux/fs.h>
	void *f(void) { return generic_file_splice_read; }
C
differs REVALIDATE_DIR <<-C
	#include <linux/dcache.h>
	int f(const struct dentry_operations *o, struct inode *dir, const struct qstr *name, struct dentry *dentry)
	{ return o->d_revalidate(dir, name, dentry, 0); }
	// before
	#include <linux/dcache.h>
	int f(const struct dentry_operations *o, struct dentry *dentry) { return o->d_revalidate(dentry, 0); }
C
differs MKDIR_DENTRY <<-C
	#include <linux/fs.h>
	struct dentry *f(const struct inode_operations *o, struct dentry *dentry) { return o->mkdir(NULL, NULL, dentry, 0); }
	// before
	#include <linux/fs.h>
	int f(const struct inode_operations *o, struct dentry *dentry) { return o->mkdir(NULL, NULL, dentry, 0); }
C
differs CREATE_ALWAYS_EXCLUSIVE <<-C
	#include <linux/fs.h>
	int f(const struct inode_operations *o, struct dentry *dentry) { return o->create(NULL, NULL, dentry, 0); }
	// before
	#include <linux/fs.h>
	int f(const struct inode_operations *o, struct dentry *dentry) { return o->create(NULL, NULL, dentry, 0, true); }
C
differs ALLOC_PARALLEL_ALONE <<-C
	#include <linux/dcache.h>
	struct dentry *f(struct dentry *dir, struct qstr *name) { return d_alloc_parallel(dir, name); }
	// before
	#include <linux/dcache.h>
	struct dentry *f(struct dentry *dir, struct qstr *name, wait_queue_head_t *queue) { return d_alloc_parallel(dir, name, queue); }
C
differs SET_DEFAULT_D_OP <<-C
	#include <linux/dcache.h>
	#include <linux/fs.h>
	void f(struct super_block *sb) { set_default_d_op(sb, NULL); }
	// before
	#include <linux/fs.h>
	void f(struct super_block *sb) { sb->s_d_op = NULL; }
C
differs LINUX_UNALIGNED <<-C
	#include <linux/unaligned.h>
	u32 f(void *from) { return get_unaligned_le32(from); }
	// before
	#include <asm/unaligned.h>
	u32 f(void *from) { return get_unaligned_le32(from); }
C
differs LOCK_CORE <<-C
	#include <linux/filelock.h>
	int f(struct file_lock *lock) { return lock->c.flc_type; }
	// before
	#include <linux/fs.h>
	#if __has_include(<linux/filelock.h>)
	#include <linux/filelock.h>
	#endif
	int f(struct file_lock *lock) { return lock->fl_type; }
C

# Warnings are errors: to some compilers a wrong type is no more than that.
echo "ccflags-y := -Werror -Wno-missing-prototypes -Wno-missing-declarations" >"$dir/Kbuild"
compile() { # NAME...
	objects=
	for name in "$@"; do
		objects="$objects $name.o"
	done
	echo "obj-m += $objects" >>"$dir/Kbuild"
	# shellcheck disable=SC2086 # one word for each object
	make -k -j"$(nproc)" -C "$kernel" M="$dir" $arguments $objects >>"$dir/log" 2>&1 || true
}
give_up() {
	cat "$dir/log" >&2
	echo "conftest.sh: $1 against $kernel" >&2
	exit 1
}
arguments=$*
# shellcheck disable=SC2086 # one word for each name
compile sound undeclared mismatched $differences
[ -e "$dir/sound.o" ] || give_up "nothing compiles"
! [ -e "$dir/undeclared.o" ] && ! [ -e "$dir/mismatched.o" ] || give_up "what is wrong compiles, too,"
before=
for name in $differences; do
	[ -e "$dir/$name.o" ] || before="$before before_$name"
done
# shellcheck disable=SC2086
[ -z "$before" ] || compile $before
for name in $before; do
	[ -e "$dir/$name.o" ] || give_up "neither way of ${name#before_} compiles"
done
echo "/* Written by conftest.sh. */"
for name in $differences; do
	[ -e "$dir/$name.o" ] && echo "#define EGGS_HAVE_$name 1"
done
exit 0
