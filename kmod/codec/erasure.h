/* SPDX-License-Identifier: GPL-2.0-only */
#ifndef EGGSFS_ERASURE_H
#define EGGSFS_ERASURE_H

#include "codec/portable.h"

/*
 * What cell @wanted is made of: the sum of the cells @from, each times its factor. All @count cells
 * of @from are different, and none is @wanted; cells are numbered data first, then parity.
 */
void eggs_erasure_factors(u8 wanted, const u8 *from, unsigned int count, u8 *factors);

/* Adds @factor times @from to @to. The task is not preempted meanwhile, so pass one page at most. */
void eggs_erasure_add(u8 *to, const u8 *from, size_t len, u8 factor);

#endif
