// SPDX-License-Identifier: GPL-2.0-only
/*
 * Bugs put in on purpose, which tests/bugs.sh has to see. Only built with EGGS_BUGS=y, never into
 * the module that is used.
 */
#include <linux/module.h>
#include <linux/slab.h>

#include "eggsfs.h"

static DEFINE_MUTEX(first);
static DEFINE_MUTEX(second);

/* Two locks in both orders: a deadlock, if it happened at the same time. */
static void lock_in_both_orders(void)
{
	mutex_lock(&first);
	mutex_lock(&second);
	mutex_unlock(&second);
	mutex_unlock(&first);
	mutex_lock(&second);
	mutex_lock(&first);
	mutex_unlock(&first);
	mutex_unlock(&second);
}

/* More than once: an address may stay in a register or on the stack, and then it is no leak. */
static void lose_memory(void)
{
	struct eggs_payload *payload;
	int i;

	for (i = 0; i < 10; i++) {
		payload = eggs_payload_new(40);
		OPTIMIZER_HIDE_VAR(payload);
	}
}

static void write_too_far(void)
{
	struct eggs_change *change = eggs_change_new(0);

	if (!change)
		return;
	change->w.room += 100; /* more than there is */
	while (!change->w.bad)
		eggs_put_u8(&change->w, 1);
	eggs_change_end(change);
}

static int set_bug(const char *name, const struct kernel_param *parameter)
{
	if (sysfs_streq(name, "inversion"))
		lock_in_both_orders();
	else if (sysfs_streq(name, "leak"))
		lose_memory();
	else if (sysfs_streq(name, "overflow"))
		write_too_far();
	else
		return -EINVAL;
	return 0;
}

static const struct kernel_param_ops bug_ops = { .set = set_bug };
module_param_cb(bug, &bug_ops, NULL, 0200);
MODULE_PARM_DESC(bug, "inversion, leak or overflow: does it at once");

static unsigned int refuse;
module_param(refuse, uint, 0600);
MODULE_PARM_DESC(refuse, "refuses one of so many requests for memory; 0: none");

bool eggs_refuses(void)
{
	static atomic_t requests;
	unsigned int every = READ_ONCE(refuse);

	return every && (unsigned int)atomic_inc_return(&requests) % every == 0;
}
