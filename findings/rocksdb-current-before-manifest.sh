#!/bin/sh
# Each time RocksDB opens a database, it writes a new MANIFEST and renames a temporary file to CURRENT, which names that manifest.
# It syncs both files, but it syncs the directory only after the rename. POSIX does not order the two new names. So on a file system
# that promises no more than POSIX, a power cut can leave a CURRENT that names a missing manifest, although all writes were synced.
#
# Output: create-manifest sync-manifest rename-current sync-directory
#
# Seen with RocksDB 11.8.1 from conda-forge on Linux, x86-64. Needs micromamba, a C compiler and strace.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
micromamba create -q -y -p "$work/env" -c conda-forge rocksdb=11.8.1 >/dev/null
cat >open.c <<'C'
#include <rocksdb/c.h>

int main(void)
{
	char *error = 0;
	rocksdb_options_t *options = rocksdb_options_create();

	rocksdb_options_set_create_if_missing(options, 1);
	rocksdb_t *db = rocksdb_open(options, "db", &error);
	if (error)
		return 1;
	rocksdb_close(db);
	return 0;
}
C
cc open.c -o open -Ienv/include -Lenv/lib -Wl,-rpath,"$work/env/lib" -lrocksdb
./open
strace -y -o calls -e trace=%file,fsync,fdatasync ./open
seen=$(sed -nE '/MANIFEST.*O_CREAT/,$ {
    s/.*MANIFEST.*O_CREAT.*/create-manifest/p
    s/^f(data)?sync.*MANIFEST.*/sync-manifest/p
    s/^rename.*CURRENT.*/rename-current/p
    s/^f(data)?sync.*\/db>.*/sync-directory/p
}' calls | uniq | head -n 4 | xargs)
echo "$seen"
[ "$seen" = 'create-manifest sync-manifest rename-current sync-directory' ]
