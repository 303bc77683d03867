/* SPDX-License-Identifier: GPL-2.0-only */
/*
 * Flow control (ADR 125): when a call may begin, and whether it is late.
 *
 * A window for each direction admits about half a second of large calls. So each connection keeps
 * a useful part of a slow link, and small calls, which never wait, find short queues.
 *
 * A call makes progress while TCP receives its bytes, or the server acknowledges them. The threads
 * that wait for calls read these counters, so there is no timer, and a quick call is never read.
 * Calls that move for long show that the link is full. All calls then get more time, because their
 * packets wait behind others, or get lost.
 *
 * Invariant: a silent call takes no room, so a dead server does not stop the others.
 * Invariant: the traffic of other calls keeps a silent one alive for at most ten seconds more.
 */
#ifndef EGGSFS_FLOW_CONTROL_H
#define EGGSFS_FLOW_CONTROL_H

#include <linux/list.h>
#include <linux/spinlock.h>
#include <linux/workqueue.h>

/* A thread that waits for a call has to call eggs_flow_look this often. */
#define EGGS_LOOK_MS 100
/* Most shares of a window. A large call takes one share for each 4 MiB that it has begun. */
#define EGGS_SHARES_MAX 128

struct sock;

enum eggs_direction { EGGS_DOWNLOAD, EGGS_UPLOAD, EGGS_DIRECTIONS };

/* Sums over the large calls that have succeeded. */
struct eggs_pace {
	u64 bytes;
	u64 time;
};

/* All times in this file are jiffies. */
struct eggs_window {
	struct list_head waiting; /* the oldest rank first */
	unsigned int size; /* in shares */
	unsigned int used;
	unsigned int calls; /* that use them */
	unsigned long ended; /* the last call */
	struct eggs_pace pace;
};

struct eggs_flow {
	struct workqueue_struct *workers;
	spinlock_t lock; /* guards all below, and all transfers */
	struct list_head running;
	struct eggs_window windows[EGGS_DIRECTIONS];
	unsigned long looked;
	unsigned long full_until; /* calls get the time until then in addition */
};

/* The part of a call that flow control knows. */
struct eggs_transfer {
	struct list_head list;
	struct work_struct work; /* carries the call */
	struct eggs_window *window; /* NULL if the call is small */
	u32 bytes;
	unsigned long rank;
	bool is_waiting;
	bool takes_room;

	struct sock *sk; /* or NULL */
	bool is_unacknowledged; /* @sk had packets under way at the last look */
	u32 counted; /* the counters of @sk at the last progress */
	unsigned long began;
	unsigned long moved; /* the last progress, or @began */
	unsigned long moving; /* for how long its bytes have moved */

	/* Of the window when the call began. */
	unsigned int size;
	struct eggs_pace pace;
};

void eggs_flow_init(struct eggs_flow *flow, struct workqueue_struct *workers);

/* Queues the work of a transfer once there is room. The oldest @rank, a time, goes first. */
void eggs_flow_submit(struct eggs_flow *flow, struct eggs_transfer *transfer,
		      enum eggs_direction direction, u32 bytes, unsigned long rank);
/* Returns true if the transfer still waited. Its work then never runs. */
bool eggs_flow_withdraw(struct eggs_flow *flow, struct eggs_transfer *transfer);
/* Follows the progress on a socket. Pass NULL before the socket is closed or used again. */
void eggs_flow_follow(struct eggs_flow *flow, struct eggs_transfer *transfer, struct sock *sk);
/* The work ends with this. @error is 0 if all bytes have arrived. */
void eggs_flow_finish(struct eggs_flow *flow, struct eggs_transfer *transfer, int error);

/* Notes the progress of all calls, and gives the room of silent ones to others. */
void eggs_flow_look(struct eggs_flow *flow);
/*
 * Whether a transfer has made no progress for @ms, and a full link does not explain that. If the
 * server's host acknowledges nothing, five seconds are enough.
 */
bool eggs_flow_is_silent(struct eggs_flow *flow, const struct eggs_transfer *transfer,
			 unsigned int ms);
/* Whether its bytes move much more slowly than those of the calls that have ended beside it. */
bool eggs_flow_is_slow(struct eggs_flow *flow, const struct eggs_transfer *transfer);

#endif
