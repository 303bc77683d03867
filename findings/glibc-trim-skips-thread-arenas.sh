#!/bin/sh
# malloc_trim(0) does not return the free end of a thread's arena, although its manual says that it frees memory in all arenas.
# Only free() shrinks that end, and only above the trim threshold. glibc raises this threshold to twice the size of any large
# block that the program has freed. So one freed buffer of 30 MiB makes each thread keep up to 60 MiB, whatever the program trims.
#
# Seen with glibc 2.36 of Debian 12, x86-64: a thread frees 40 MB in small blocks. After malloc_trim(0), the process keeps
# 0 MiB of them; if it has freed a large buffer before, it keeps 38 MiB. The main thread keeps 0 MiB in both cases.
# Needs a C compiler, and the glibc of the host.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cat >"$work/trim.c" <<'C'
#include <malloc.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { COUNT = 20000, BYTES = 2000 };
static void *blocks[COUNT];

static long resident_bytes(void) {
    long size, resident;
    FILE *file = fopen("/proc/self/statm", "r");
    if (fscanf(file, "%ld %ld", &size, &resident) != 2) abort();
    fclose(file);
    return resident * sysconf(_SC_PAGESIZE);
}

static void *measure(void *unused) {
    long before = resident_bytes();
    for (int at = 0; at < COUNT; at++) blocks[at] = memset(malloc(BYTES), 1, BYTES);
    for (int at = 0; at < COUNT; at++) free(blocks[at]);
    malloc_trim(0);
    printf("%ld\n", (resident_bytes() - before) >> 20);
    return unused;
}

int main(int count, char **words) {
    pthread_t thread;
    if (count == 3 && !strcmp(words[2], "buffer")) free(malloc(30 << 20));
    if (!strcmp(words[1], "main")) return measure(NULL) != NULL;
    pthread_create(&thread, NULL, measure, NULL);
    return pthread_join(thread, NULL);
}
C
cc -O0 -fno-builtin -pthread -o "$work/trim" "$work/trim.c"
plain=$("$work/trim" thread)
after_buffer=$("$work/trim" thread buffer)
main=$("$work/trim" main buffer)
echo "$(getconf GNU_LIBC_VERSION) keeps: thread $plain MiB, thread after a large buffer $after_buffer MiB, main thread $main MiB"
test "$plain" -le 2
test "$main" -le 2
test "$after_buffer" -ge 30
