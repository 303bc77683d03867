// SPDX-License-Identifier: GPL-2.0-only
/*
 * Reed-Solomon decoding in GF(2^8) with the polynomial 0x11d. Also built in user space, by tests/.
 *
 * Bytes at the same offset of all cells are values of one polynomial of degree below D: cell n has
 * its value at the field element n. So any D cells give any other one, by Lagrange's formula:
 *
 *	factor[s] = product of (wanted ^ k) / (s ^ k), over the cells k of @from other than s
 */
#include "codec/erasure.h"

#if defined(__x86_64__) && defined(__KERNEL__)
#include <asm/cpufeature.h>
#include <asm/fpu/api.h>
#define has_avx2() (boot_cpu_has(X86_FEATURE_AVX) && boot_cpu_has(X86_FEATURE_AVX2))
/* The compiler uses no vector registers in the kernel, and does not know their names. */
#define VECTOR_CLOBBERS "cc", "memory"
#elif defined(__x86_64__)
#define has_avx2() __builtin_cpu_supports("avx2")
#define kernel_fpu_begin()
#define kernel_fpu_end()
#define VECTOR_CLOBBERS "cc", "memory", "xmm0", "xmm1", "xmm2", "xmm3", "xmm4"
#endif

static u8 multiply(u8 a, u8 b)
{
	u8 product = 0;

	for (; b; b >>= 1) {
		if (b & 1)
			product ^= a;
		a = a << 1 ^ (a & 0x80 ? 0x1d : 0);
	}
	return product;
}

/* a^254: a^255 is 1 for every element but 0. */
static u8 invert(u8 a)
{
	u8 power = multiply(a, a);
	u8 inverse = power;
	int i;

	for (i = 0; i < 6; i++) {
		power = multiply(power, power);
		inverse = multiply(inverse, power);
	}
	return inverse;
}

void eggs_erasure_factors(u8 wanted, const u8 *from, unsigned int count, u8 *factors)
{
	unsigned int s, k;

	for (s = 0; s < count; s++) {
		u8 above = 1, below = 1;

		for (k = 0; k < count; k++) {
			if (k == s)
				continue;
			above = multiply(above, wanted ^ from[k]);
			below = multiply(below, from[s] ^ from[k]);
		}
		factors[s] = multiply(above, invert(below));
	}
}

/*
 * Looks up 32 bytes at once in both tables: Plank, Greenan and Miller, "Screaming Fast Galois Field
 * Arithmetic Using Intel SIMD Instructions", FAST 2013. Returns how many bytes it has done.
 */
static size_t add_vectors(u8 *to __maybe_unused, const u8 *from __maybe_unused,
			  size_t len __maybe_unused, const u8 *tables __maybe_unused)
{
	size_t at = 0;

#ifdef __x86_64__
	static const u8 mask = 15;

	if (len < 32 || !has_avx2())
		return 0;
	kernel_fpu_begin();
	asm volatile("vbroadcasti128 (%[tables]), %%ymm0\n"
		     "vbroadcasti128 16(%[tables]), %%ymm1\n"
		     "vpbroadcastb %[mask], %%ymm2\n"
		     "1: vmovdqu (%[from], %[at]), %%ymm3\n"
		     "vpsrlw $4, %%ymm3, %%ymm4\n"
		     "vpand %%ymm2, %%ymm3, %%ymm3\n"
		     "vpand %%ymm2, %%ymm4, %%ymm4\n"
		     "vpshufb %%ymm3, %%ymm0, %%ymm3\n"
		     "vpshufb %%ymm4, %%ymm1, %%ymm4\n"
		     "vpxor %%ymm3, %%ymm4, %%ymm3\n"
		     "vpxor (%[to], %[at]), %%ymm3, %%ymm3\n"
		     "vmovdqu %%ymm3, (%[to], %[at])\n"
		     "add $32, %[at]\n"
		     "cmp %[end], %[at]\n"
		     "jb 1b\n"
		     "vzeroupper"
		     : [at] "+&r"(at)
		     : [to] "r"(to), [from] "r"(from), [end] "r"(len - len % 32),
		       [tables] "r"(tables), [mask] "m"(mask)
		     : VECTOR_CLOBBERS);
	kernel_fpu_end();
#endif
	return at;
}

void eggs_erasure_add(u8 *to, const u8 *from, size_t len, u8 factor)
{
	/* A product is the sum of the products of both halves of the byte. */
	u8 tables[2][16] = {};

	for (unsigned int half = 0; half < 2; half++)
		for (unsigned int bit = 1; bit < 16; bit *= 2, factor = multiply(factor, 2))
			for (unsigned int i = 0; i < bit; i++)
				tables[half][bit + i] = tables[half][i] ^ factor;
	for (size_t at = add_vectors(to, from, len, (const u8 *)tables); at < len; at++)
		to[at] ^= tables[0][from[at] & 15] ^ tables[1][from[at] >> 4];
}
