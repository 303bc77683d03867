#!/bin/sh
# One write of a few bytes to RocksDB can fill an ext4 file system that had 40 MiB free. RocksDB preallocates 70 MiB for its
# write-ahead log, and ignores that this fails. ext4 keeps the blocks that the failed call has allocated. So the write succeeds, and
# the flush after it finds no space. With the option allow_fallocate=false, both succeed.
#
# Output: allow_fallocate=true write=ok flush=no-space
#         allow_fallocate=false write=ok flush=ok
#
# Seen with RocksDB 11.8.1 from conda-forge on Linux 7.3, x86-64. Needs root, a loop device, micromamba and a C compiler.
set -eu
work=$(mktemp -d)
trap 'umount -q "$work/disk" || true; rm -rf "$work"' EXIT
cd "$work"
micromamba create -q -y -p "$work/env" -c conda-forge rocksdb=11.8.1 >/dev/null
cat >put.c <<'C'
#include <rocksdb/c.h>
#include <stdio.h>
#include <string.h>

static const char *name_result(const char *error)
{
	return !error ? "ok" : strstr(error, "No space") ? "no-space" : error;
}

int main(int count, char **arguments)
{
	char *error = 0;
	rocksdb_options_t *options = rocksdb_options_create();

	rocksdb_get_options_from_string(rocksdb_options_create(), arguments[1], options, &error);
	rocksdb_options_set_create_if_missing(options, 1);
	rocksdb_t *db = rocksdb_open(options, "disk/db", &error);
	if (error)
		return 1;
	rocksdb_put(db, rocksdb_writeoptions_create(), "key", 3, "value", 5, &error);
	printf("%s write=%s", arguments[1], name_result(error));
	rocksdb_flush(db, rocksdb_flushoptions_create(), &error);
	printf(" flush=%s\n", name_result(error));
	rocksdb_close(db);
	return 0;
}
C
cc put.c -o put -Ienv/include -Lenv/lib -Wl,-rpath,"$work/env/lib" -lrocksdb
truncate -s 52M image
mkfs.ext4 -q -b 4096 image
mkdir disk
mount -o loop image disk
seen=$(for allowed in true false; do
    ./put allow_fallocate=$allowed
    rm -r disk/db
    sync -f disk
done)
echo "$seen"
[ "$seen" = 'allow_fallocate=true write=ok flush=no-space
allow_fallocate=false write=ok flush=ok' ]
