/* SPDX-License-Identifier: GPL-2.0-only */
/*
 * Refuses memory to the module now and then, as tests/memory.sh asks for. Only built with
 * EGGS_BUGS=y, never into the module that is used.
 */
#ifndef EGGSFS_REFUSE_H
#define EGGSFS_REFUSE_H

#ifndef __ASSEMBLY__
#include <linux/fs.h>
#include <linux/mm.h>
#include <linux/pagemap.h>
#include <linux/slab.h>
#include <net/sock.h>

/* Whether this request is refused: one of so many, as the parameter "refuse" says. */
bool eggs_refuses(void);

#define kmalloc(...) (eggs_refuses() ? NULL : kmalloc(__VA_ARGS__))
#define kzalloc(...) (eggs_refuses() ? NULL : kzalloc(__VA_ARGS__))
#define kmemdup_nul(...) (eggs_refuses() ? NULL : kmemdup_nul(__VA_ARGS__))
#define kvmalloc(...) (eggs_refuses() ? NULL : kvmalloc(__VA_ARGS__))
#define kvzalloc(...) (eggs_refuses() ? NULL : kvzalloc(__VA_ARGS__))
#define kvcalloc(...) (eggs_refuses() ? NULL : kvcalloc(__VA_ARGS__))
#define iget_locked(...) (eggs_refuses() ? NULL : iget_locked(__VA_ARGS__))
#undef alloc_page
#define alloc_page(flags) (eggs_refuses() ? NULL : alloc_pages(flags, 0))
#endif

#endif
