#!/bin/sh
# RocksDB refuses to open a database that is already open, because of its file LOCK. But it takes that lock only after it has set up
# its text log. So the refused open has renamed LOG, to which the owner still writes, and has created a new one. A program that must
# not disturb a running database needs a lock of its own around the open.
#
# Output: refused=yes old-logs-before=0 old-logs-after=1
#
# Seen with RocksDB 11.8.1 from conda-forge on Linux, x86-64. Needs micromamba and a C compiler.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
micromamba create -q -y -p "$work/env" -c conda-forge rocksdb=11.8.1 >/dev/null
cat >twice.c <<'C'
#include <glob.h>
#include <rocksdb/c.h>
#include <stdio.h>
#include <string.h>

static size_t count_old_logs(void)
{
	glob_t found;

	return glob("db/LOG.old.*", 0, 0, &found) ? 0 : found.gl_pathc;
}

int main(void)
{
	char *error = 0;
	rocksdb_options_t *options = rocksdb_options_create();

	rocksdb_options_set_create_if_missing(options, 1);
	rocksdb_t *owner = rocksdb_open(options, "db", &error);
	if (error)
		return 1;
	size_t before = count_old_logs();
	rocksdb_open(options, "db", &error);
	printf("refused=%s old-logs-before=%zu old-logs-after=%zu\n", error && strstr(error, "LOCK") ? "yes" : "no", before, count_old_logs());
	rocksdb_close(owner);
	return 0;
}
C
cc twice.c -o twice -Ienv/include -Lenv/lib -Wl,-rpath,"$work/env/lib" -lrocksdb
seen=$(./twice)
echo "$seen"
[ "$seen" = 'refused=yes old-logs-before=0 old-logs-after=1' ]
