// SPDX-License-Identifier: GPL-2.0-only
/* /dev/eggsfs: see helper.h. */
#include <linux/file.h>
#include <linux/fs.h>
#include <linux/miscdevice.h>
#include <linux/module.h>
#include <linux/slab.h>
#include <linux/uaccess.h>
#include <net/sock.h>

#include "net/transport.h"

#define START_MS 60000
#define REPORTS_MAX 32

static_assert(sizeof(struct eggs_order) == 40);

/* The mount does not hold the open file. So it learns when the last process has closed it. */
struct eggs_helper {
	struct kref ref; /* of the open file, and of the mount */
	struct completion started; /* it has read, or is gone */
	wait_queue_head_t readers;

	struct mutex lock; /* guards all below */
	struct eggs_transport *transport;
	struct list_head unread; /* waiters: at most one for each worker */
	struct list_head unanswered;
	u32 orders;
	struct eggs_target silent[REPORTS_MAX]; /* unread reports */
	unsigned int reports;
	bool is_over; /* the file is closed, or the mount has ended */
};

struct waiter {
	struct list_head list;
	struct eggs_call *call;
	u32 number;
	struct socket *socket; /* or an error */
};

static void free_helper(struct kref *ref)
{
	kfree(container_of(ref, struct eggs_helper, ref));
}

static void answer_waiter(struct waiter *waiter, struct socket *socket)
{
	waiter->socket = socket;
	list_del_init(&waiter->list);
	complete(&waiter->call->connected);
}

static void end_helper(struct eggs_helper *helper)
{
	struct waiter *waiter, *next;

	mutex_lock(&helper->lock);
	WRITE_ONCE(helper->is_over, true);
	helper->transport = NULL;
	list_splice_init(&helper->unread, &helper->unanswered);
	list_for_each_entry_safe(waiter, next, &helper->unanswered, list)
		answer_waiter(waiter, ERR_PTR(-ENOTCONN));
	mutex_unlock(&helper->lock);
	complete_all(&helper->started);
	wake_up_all(&helper->readers);
	kref_put(&helper->ref, free_helper);
}

static int open_device(struct inode *inode, struct file *file)
{
	struct eggs_helper *helper = kzalloc(sizeof(*helper), GFP_KERNEL);

	if (!helper)
		return -ENOMEM;
	kref_init(&helper->ref);
	init_completion(&helper->started);
	init_waitqueue_head(&helper->readers);
	mutex_init(&helper->lock);
	INIT_LIST_HEAD(&helper->unread);
	INIT_LIST_HEAD(&helper->unanswered);
	file->private_data = helper;
	return stream_open(inode, file);
}

static int release_device(struct inode *inode, struct file *file)
{
	end_helper(file->private_data);
	return 0;
}

static bool take_order(struct eggs_helper *helper, struct eggs_order *order)
{
	struct waiter *waiter;
	bool is_taken = true;

	mutex_lock(&helper->lock);
	waiter = list_first_entry_or_null(&helper->unread, struct waiter, list);
	if (helper->reports) {
		*order = (struct eggs_order){ .target = helper->silent[--helper->reports],
					      .result = -ETIMEDOUT };
	} else if (waiter) {
		*order = (struct eggs_order){ .target = waiter->call->target,
					      .number = waiter->number };
		list_move_tail(&waiter->list, &helper->unanswered);
	} else {
		is_taken = false;
	}
	mutex_unlock(&helper->lock);
	return is_taken;
}

static ssize_t read_order(struct file *file, char __user *to, size_t len, loff_t *pos)
{
	struct eggs_helper *helper = file->private_data;
	struct eggs_order order;

	if (len != sizeof(order))
		return -EINVAL;
	complete_all(&helper->started);
	while (!take_order(helper, &order)) {
		if (READ_ONCE(helper->is_over))
			return 0;
		if (wait_event_interruptible(helper->readers, !list_empty(&helper->unread) ||
								      READ_ONCE(helper->reports) ||
								      READ_ONCE(helper->is_over)))
			return -ERESTARTSYS;
	}
	return copy_to_user(to, &order, len) ? -EFAULT : len;
}

static struct socket *take_socket(int descriptor)
{
	int err;
	struct socket *socket = sockfd_lookup(descriptor, &err);

	if (!socket)
		return ERR_PTR(err);
	if (!sk_is_tcp(socket->sk)) {
		sockfd_put(socket);
		return ERR_PTR(-EPROTOTYPE);
	}
	return socket;
}

static void deliver_socket(struct eggs_helper *helper, const struct eggs_order *order,
			   struct socket *socket)
{
	struct waiter *waiter;

	list_for_each_entry(waiter, &helper->unanswered, list) {
		if (waiter->number == order->number) {
			answer_waiter(waiter, socket);
			return;
		}
	}
	if (IS_ERR(socket))
		return;
	/* Otherwise a host whose handshakes take longer than its calls would never connect. */
	if (helper->transport)
		eggs_transport_keep(helper->transport, &order->target, socket);
	else
		sockfd_put(socket);
}

static ssize_t write_answer(struct file *file, const char __user *from, size_t len, loff_t *pos)
{
	struct eggs_helper *helper = file->private_data;
	struct eggs_order order;
	struct socket *socket;

	if (len != sizeof(order))
		return -EINVAL;
	if (copy_from_user(&order, from, len))
		return -EFAULT;
	if (order.result < 0) {
		socket = ERR_PTR(order.result == -EACCES ? -EACCES : -ECONNREFUSED);
	} else {
		socket = take_socket(order.result);
		if (IS_ERR(socket))
			return PTR_ERR(socket);
	}
	mutex_lock(&helper->lock);
	deliver_socket(helper, &order, socket);
	mutex_unlock(&helper->lock);
	return len;
}

static const struct file_operations device_operations = {
	.owner = THIS_MODULE,
	.open = open_device,
	.release = release_device,
	.read = read_order,
	.write = write_answer,
};

static struct miscdevice device = {
	.minor = MISC_DYNAMIC_MINOR,
	.name = "eggsfs",
	.fops = &device_operations,
	.mode = 0600,
};

int eggs_helper_register(void)
{
	return misc_register(&device);
}

void eggs_helper_unregister(void)
{
	misc_deregister(&device);
}

static int claim_helper(struct eggs_transport *transport, struct eggs_helper *helper)
{
	int err = -EBUSY;

	mutex_lock(&helper->lock);
	if (!helper->transport && !helper->is_over) {
		kref_get(&helper->ref);
		helper->transport = transport;
		transport->helper = helper;
		err = 0;
	}
	mutex_unlock(&helper->lock);
	return err;
}

int eggs_helper_attach(struct eggs_transport *transport, unsigned int descriptor)
{
	struct file *file = fget(descriptor);
	int err = -EBADF;
	long left;

	if (!file)
		return err;
	if (file->f_op == &device_operations)
		err = claim_helper(transport, file->private_data);
	fput(file);
	if (err)
		return err;
	left = wait_for_completion_killable_timeout(&transport->helper->started,
						    msecs_to_jiffies(START_MS));
	if (left < 0)
		return -EINTR;
	return left ? 0 : -ETIMEDOUT;
}

void eggs_helper_detach(struct eggs_transport *transport)
{
	if (transport->helper)
		end_helper(transport->helper);
}

void eggs_helper_report_silence(struct eggs_transport *transport, const struct eggs_target *target)
{
	struct eggs_helper *helper = transport->helper;

	mutex_lock(&helper->lock);
	if (helper->reports < REPORTS_MAX)
		helper->silent[helper->reports++] = *target;
	mutex_unlock(&helper->lock);
	wake_up(&helper->readers);
}

struct socket *eggs_helper_connect(struct eggs_call *call, unsigned int timeout_ms)
{
	struct waiter waiter = { .call = call, .socket = ERR_PTR(-ETIMEDOUT) };
	struct eggs_helper *helper = call->transport->helper;

	mutex_lock(&helper->lock);
	if (helper->is_over) {
		mutex_unlock(&helper->lock);
		pr_warn_ratelimited("eggsfs: the helper of a mount has ended: mount it again\n");
		return ERR_PTR(-ENOTCONN);
	}
	waiter.number = ++helper->orders;
	list_add_tail(&waiter.list, &helper->unread);
	mutex_unlock(&helper->lock);
	wake_up(&helper->readers);
	while (!wait_for_completion_timeout(&call->connected, msecs_to_jiffies(EGGS_LOOK_MS)))
		if (eggs_flow_is_silent(&call->transport->flow, &call->transfer, timeout_ms))
			break;
	mutex_lock(&helper->lock);
	list_del(&waiter.list);
	mutex_unlock(&helper->lock);
	return waiter.socket;
}
