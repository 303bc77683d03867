/* SPDX-License-Identifier: GPL-2.0-only */
/* What the codec needs, in the kernel and in the user-space test. */
#ifndef EGGSFS_PORTABLE_H
#define EGGSFS_PORTABLE_H

#ifdef __KERNEL__
#include <linux/bits.h>
#include <linux/errno.h>
#include <linux/string.h>
#include <linux/types.h>
#ifdef EGGS_HAVE_LINUX_UNALIGNED
#include <linux/unaligned.h>
#else
#include <asm/unaligned.h>
#endif
#else
#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define __maybe_unused __attribute__((unused))

typedef uint8_t u8;
typedef uint16_t u16;
typedef uint32_t u32;
typedef uint64_t u64;
typedef int64_t s64;

static inline u32 get_unaligned_le32(const void *from)
{
	const u8 *b = from;

	return b[0] | (u32)b[1] << 8 | (u32)b[2] << 16 | (u32)b[3] << 24;
}

static inline u64 get_unaligned_le64(const void *from)
{
	const u8 *b = from;

	return get_unaligned_le32(b) | (u64)get_unaligned_le32(b + 4) << 32;
}

static inline void put_unaligned_le16(u16 value, void *to)
{
	u8 *b = to;

	b[0] = value;
	b[1] = value >> 8;
}

static inline void put_unaligned_le32(u32 value, void *to)
{
	put_unaligned_le16(value, to);
	put_unaligned_le16(value >> 16, (u8 *)to + 2);
}

static inline void put_unaligned_le64(u64 value, void *to)
{
	put_unaligned_le32(value, to);
	put_unaligned_le32(value >> 32, (u8 *)to + 4);
}
#endif

#endif
