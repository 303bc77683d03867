// SPDX-License-Identifier: GPL-2.0-only
/*
 * Frames, checksums and the encoding of message bodies. Also built in user space, by tests/.
 *
 * XXH64 is written out here, from the published algorithm: the kernel builds its own only if some
 * other part of it selects it.
 */
#include "codec/generated/protocol.h"

#define PRIME_1 0x9e3779b185ebca87ULL
#define PRIME_2 0xc2b2ae3d27d4eb4fULL
#define PRIME_3 0x165667b19e3779f9ULL
#define PRIME_4 0x85ebca77c2b2ae63ULL
#define PRIME_5 0x27d4eb2f165667c5ULL

#define FLAG_ANSWER 1
#define FLAG_ORIGIN 2

static inline u64 rotate(u64 value, unsigned int by)
{
	return value << by | value >> (64 - by);
}

static inline u64 mix(u64 lane, u64 word)
{
	return rotate(lane + word * PRIME_2, 31) * PRIME_1;
}

static inline u64 join(u64 sum, u64 lane)
{
	return (sum ^ mix(0, lane)) * PRIME_1 + PRIME_4;
}

void eggs_sum_init(struct eggs_sum *sum, u64 seed)
{
	sum->lanes[0] = seed + PRIME_1 + PRIME_2;
	sum->lanes[1] = seed + PRIME_2;
	sum->lanes[2] = seed;
	sum->lanes[3] = seed - PRIME_1;
	sum->seed = seed;
	sum->len = 0;
	sum->rest_len = 0;
}

void eggs_sum_add(struct eggs_sum *sum, const void *bytes, size_t len)
{
	u64 a = sum->lanes[0], b = sum->lanes[1], c = sum->lanes[2], d = sum->lanes[3];
	const u8 *at = bytes;
	size_t left;

	for (left = len; left >= 32; left -= 32, at += 32) {
		a = mix(a, get_unaligned_le64(at));
		b = mix(b, get_unaligned_le64(at + 8));
		c = mix(c, get_unaligned_le64(at + 16));
		d = mix(d, get_unaligned_le64(at + 24));
	}
	sum->lanes[0] = a;
	sum->lanes[1] = b;
	sum->lanes[2] = c;
	sum->lanes[3] = d;
	sum->len += len;
	sum->rest_len = left;
	memcpy(sum->rest, at, left);
}

u64 eggs_sum_finish(const struct eggs_sum *sum)
{
	const u64 *lane = sum->lanes;
	const u8 *at = sum->rest;
	size_t left = sum->rest_len;
	u64 all;

	if (sum->len >= 32) {
		all = rotate(lane[0], 1) + rotate(lane[1], 7) + rotate(lane[2], 12) +
		      rotate(lane[3], 18);
		all = join(join(join(join(all, lane[0]), lane[1]), lane[2]), lane[3]);
	} else {
		all = sum->seed + PRIME_5;
	}
	all += sum->len;
	for (; left >= 8; left -= 8, at += 8)
		all = rotate(all ^ mix(0, get_unaligned_le64(at)), 27) * PRIME_1 + PRIME_4;
	if (left >= 4) {
		all = rotate(all ^ get_unaligned_le32(at) * PRIME_1, 23) * PRIME_2 + PRIME_3;
		left -= 4;
		at += 4;
	}
	for (; left; left--, at++)
		all = rotate(all ^ *at * PRIME_5, 11) * PRIME_1;
	all = (all ^ all >> 33) * PRIME_2;
	all = (all ^ all >> 29) * PRIME_3;
	return all ^ all >> 32;
}

u64 eggs_xxh64(const void *bytes, size_t len, u64 seed)
{
	struct eggs_sum sum;

	eggs_sum_init(&sum, seed);
	eggs_sum_add(&sum, bytes, len);
	return eggs_sum_finish(&sum);
}

/*
 * The seed binds a page to its place: a right page of another block, or at another offset, does not
 * pass.
 */
u64 eggs_page_sum(u64 block, u32 page, const void *bytes)
{
	u64 seed = block ^ ((u64)page + 1) * 0x9e3779b97f4a7c15ULL;

	return eggs_xxh64(bytes, EGGS_PAGE_BYTES, seed);
}

void eggs_header_encode(const struct eggs_header *header, u8 *out)
{
	memcpy(out, "EGG1", 4);
	out[4] = EGGS_PROTOCOL_VERSION;
	out[5] = header->answer ? FLAG_ANSWER : header->has_origin ? FLAG_ORIGIN : 0;
	put_unaligned_le16(header->kind, out + 6);
	put_unaligned_le64(header->request, out + 8);
	put_unaligned_le32(header->deadline_ms, out + 16);
	put_unaligned_le32(header->body_bytes, out + 20);
	put_unaligned_le32(header->payload_bytes, out + 24);
	put_unaligned_le32((u32)eggs_xxh64(out, 28, 0), out + 28);
}

int eggs_header_decode(const u8 *bytes, struct eggs_header *header)
{
	if (memcmp(bytes, "EGG1", 4) || bytes[4] != EGGS_PROTOCOL_VERSION ||
	    bytes[5] > FLAG_ANSWER)
		return -EPROTO;
	if (get_unaligned_le32(bytes + 28) != (u32)eggs_xxh64(bytes, 28, 0))
		return -EPROTO;
	header->answer = bytes[5] & FLAG_ANSWER;
	header->kind = bytes[6] | bytes[7] << 8;
	header->request = get_unaligned_le64(bytes + 8);
	header->deadline_ms = get_unaligned_le32(bytes + 16);
	header->body_bytes = get_unaligned_le32(bytes + 20);
	header->payload_bytes = get_unaligned_le32(bytes + 24);
	if (header->body_bytes > EGGS_BODY_BYTES_MAX ||
	    header->payload_bytes > EGGS_PAYLOAD_BYTES_MAX)
		return -EPROTO;
	return 0;
}

void eggs_reader_init(struct eggs_reader *r, const void *bytes, size_t len)
{
	r->at = bytes;
	r->end = r->at + len;
	r->bad = false;
}

void eggs_reader_fail(struct eggs_reader *r)
{
	r->bad = true;
	r->at = r->end;
}

u8 eggs_get_u8(struct eggs_reader *r)
{
	if (r->at == r->end) {
		eggs_reader_fail(r);
		return 0;
	}
	return *r->at++;
}

/*
 * Reads an integer of @bits bits: 7 bits a byte, lowest first, the top bit set in all bytes but the
 * last.
 */
u64 eggs_get_int(struct eggs_reader *r, unsigned int bits)
{
	unsigned int shift;
	u64 value = 0;

	for (shift = 0; shift < bits; shift += 7) {
		u8 byte = eggs_get_u8(r);
		u64 part = byte & 0x7f;

		if (r->bad)
			return 0;
		if (bits - shift < 7 && part >> (bits - shift))
			break;
		value |= part << shift;
		if (!(byte & 0x80))
			return value;
	}
	eggs_reader_fail(r);
	return 0;
}

u64 eggs_get_saturated(struct eggs_reader *r)
{
	u64 value = 0;

	for (unsigned int shift = 0; shift < 128 && !r->bad; shift += 7) {
		u8 byte = eggs_get_u8(r);
		u64 part = byte & 0x7f;

		if (part)
			value |= shift < 64 && part << shift >> shift == part ? part << shift : ~0ULL;
		if (!(byte & 0x80))
			return r->bad ? 0 : value;
	}
	eggs_reader_fail(r);
	return 0;
}

s64 eggs_get_signed(struct eggs_reader *r)
{
	u64 raw = eggs_get_int(r, 64);

	return (s64)(raw >> 1 ^ (~(raw & 1) + 1));
}

bool eggs_get_bool(struct eggs_reader *r)
{
	u8 byte = eggs_get_u8(r);

	if (byte > 1)
		eggs_reader_fail(r);
	return byte == 1;
}

u32 eggs_get_count(struct eggs_reader *r)
{
	u64 count = eggs_get_int(r, 64);

	if (count > (size_t)(r->end - r->at)) {
		eggs_reader_fail(r);
		return 0;
	}
	return count;
}

const u8 *eggs_get_fixed(struct eggs_reader *r, size_t len)
{
	const u8 *at = r->at;

	if (len > (size_t)(r->end - r->at)) {
		eggs_reader_fail(r);
		return NULL;
	}
	r->at += len;
	return at;
}

struct eggs_bytes eggs_get_bytes(struct eggs_reader *r)
{
	u32 len = eggs_get_count(r);

	return (struct eggs_bytes){ eggs_get_fixed(r, len), len };
}

bool eggs_reader_done(const struct eggs_reader *r)
{
	return !r->bad && r->at == r->end;
}

void eggs_writer_init(struct eggs_writer *w, void *bytes, size_t room)
{
	w->bytes = bytes;
	w->len = 0;
	w->room = room;
	w->bad = false;
}

void eggs_put_fixed(struct eggs_writer *w, const void *bytes, size_t len)
{
	if (w->bad || len > w->room - w->len) {
		w->bad = true;
		return;
	}
	memcpy(w->bytes + w->len, bytes, len);
	w->len += len;
}

void eggs_put_u8(struct eggs_writer *w, u8 value)
{
	eggs_put_fixed(w, &value, 1);
}

void eggs_put_int(struct eggs_writer *w, u64 value)
{
	for (; value >= 0x80; value >>= 7)
		eggs_put_u8(w, value | 0x80);
	eggs_put_u8(w, value);
}

void eggs_put_signed(struct eggs_writer *w, s64 value)
{
	eggs_put_int(w, (u64)value << 1 ^ (value < 0 ? ~0ULL : 0));
}

void eggs_put_bytes(struct eggs_writer *w, struct eggs_bytes bytes)
{
	eggs_put_int(w, bytes.len);
	if (bytes.len)
		eggs_put_fixed(w, bytes.at, bytes.len);
}
