/* SPDX-License-Identifier: GPL-2.0-only */
/*
 * Frames and the encoding of message bodies (postcard): variable-length integers, counted byte
 * strings.
 *
 * Nothing that a reader returns points outside of its buffer. The first error sticks: later reads
 * return zeros, so a decoder checks once, at its end.
 */
#ifndef EGGSFS_WIRE_H
#define EGGSFS_WIRE_H

#include "codec/portable.h"

#define EGGS_HEADER_BYTES 32
#define EGGS_PAGE_BYTES 4096
#define EGGS_BODY_BYTES_MAX (16U << 20)
#define EGGS_PAYLOAD_BYTES_MAX (100U << 20)

enum eggs_kind {
	EGGS_KIND_SHARD = 16,
	EGGS_KIND_COORDINATOR = 17,
	EGGS_KIND_BLOCK = 18,
	EGGS_KIND_REGISTRY = 19,
};

struct eggs_header {
	bool answer;
	bool has_origin; /* the body of a request begins with a struct eggs_origin */
	u16 kind;
	u64 request;
	u32 deadline_ms;
	u32 body_bytes;
	u32 payload_bytes;
};

struct eggs_reader {
	const u8 *at;
	const u8 *end;
	bool bad;
};

/* Bytes within a message. */
struct eggs_bytes {
	const void *at;
	u32 len;
};

/* A list within a message. Each of its items decodes. */
struct eggs_list {
	u32 count;
	struct eggs_reader items;
};

struct eggs_writer {
	u8 *bytes;
	size_t len;
	size_t room;
	bool bad;
};

/* XXH64 over what comes in parts. Only the last part may be no multiple of 32 bytes. */
struct eggs_sum {
	u64 lanes[4];
	u64 seed;
	u64 len;
	u8 rest_len;
	u8 rest[32];
};

void eggs_sum_init(struct eggs_sum *sum, u64 seed);
void eggs_sum_add(struct eggs_sum *sum, const void *bytes, size_t len);
u64 eggs_sum_finish(const struct eggs_sum *sum);
u64 eggs_xxh64(const void *bytes, size_t len, u64 seed);
u64 eggs_page_sum(u64 block, u32 page, const void *bytes);

void eggs_header_encode(const struct eggs_header *header, u8 *out);
int eggs_header_decode(const u8 *bytes, struct eggs_header *header);

void eggs_reader_init(struct eggs_reader *r, const void *bytes, size_t len);
void eggs_reader_fail(struct eggs_reader *r);
u64 eggs_get_int(struct eggs_reader *r, unsigned int bits);
/* An integer of 128 bits; U64_MAX if it is larger. */
u64 eggs_get_saturated(struct eggs_reader *r);
s64 eggs_get_signed(struct eggs_reader *r);
u8 eggs_get_u8(struct eggs_reader *r);
bool eggs_get_bool(struct eggs_reader *r);
/* The number of items that follow, each of at least one byte. */
u32 eggs_get_count(struct eggs_reader *r);
struct eggs_bytes eggs_get_bytes(struct eggs_reader *r);
const u8 *eggs_get_fixed(struct eggs_reader *r, size_t len);
/* Whether all was read, and nothing is left. */
bool eggs_reader_done(const struct eggs_reader *r);

void eggs_writer_init(struct eggs_writer *w, void *bytes, size_t room);
void eggs_put_int(struct eggs_writer *w, u64 value);
void eggs_put_signed(struct eggs_writer *w, s64 value);
void eggs_put_u8(struct eggs_writer *w, u8 value);
void eggs_put_fixed(struct eggs_writer *w, const void *bytes, size_t len);
void eggs_put_bytes(struct eggs_writer *w, struct eggs_bytes bytes);

#endif
