/* SPDX-License-Identifier: GPL-2.0-only */
/*
 * Calls to server processes over TCP. The helper opens the connections, and the kernel encrypts.
 *
 * A worker carries each call, one at a time on a connection; connections are kept for the next
 * call. The caller waits for the worker, can be killed while it does, and leaves no trace then: the
 * worker's connection is shut down, and the worker writes to no page of the caller afterwards.
 * A worker never times out. The caller ends a call that is late: see flow_control.h.
 */
#ifndef EGGSFS_TRANSPORT_H
#define EGGSFS_TRANSPORT_H

#include <linux/bvec.h>
#include <linux/completion.h>
#include <linux/kref.h>
#include <linux/mutex.h>
#include <linux/socket.h>
#include <linux/spinlock.h>
#include <linux/workqueue.h>

#include "codec/wire.h"
#include "net/flow_control.h"
#include "net/helper.h"

/* Longest question: two names and some numbers, or a range of each data block. */
#define EGGS_QUESTION_MAX 640

struct eggs_connection;
struct eggs_helper;
struct net;

/* What has happened since the mount. */
struct eggs_counters {
	atomic64_t calls;
	atomic64_t failed_calls;
	atomic64_t connections;
	atomic64_t bytes_sent; /* of blocks */
	atomic64_t bytes_received;
	atomic64_t bytes_rebuilt;
	atomic64_t damaged_blocks;
	atomic64_t late_blocks; /* or not to be had at all */
};

struct eggs_transport {
	struct eggs_counters counters;
	struct net *net;
	struct eggs_helper *helper;
	struct workqueue_struct *workers;
	struct eggs_flow flow;
	spinlock_t lock; /* guards the idle connections */
	struct list_head idle;
	unsigned int idle_count;
};

struct eggs_question {
	struct eggs_writer w;
	u8 bytes[EGGS_QUESTION_MAX];
};

/* Pages that are sent behind a message. Several messages may share them. */
struct eggs_payload {
	struct kref ref;
	u32 count;
	struct bio_vec pages[];
};

/* What is asked, and what is expected back. */
struct eggs_message {
	u16 kind;
	u64 process; /* that a block server has to be */
	const void *head;
	u32 head_len;
	const void *body; /* follows the head */
	u32 body_len;
	struct eggs_payload *payload; /* or NULL */
	u32 pages; /* that the answer has, unless it is a refusal */
	/* Where to receive them. The call allocates those that are NULL, or all without @targets. */
	struct page **targets;
	unsigned long rank; /* since when its work waits for the link, in jiffies; 0 for now */
};

struct eggs_call {
	struct kref ref;
	struct eggs_transfer transfer;
	struct completion connected; /* the helper has answered, or the caller has given up */
	struct completion done;
	struct eggs_transport *transport;

	struct mutex lock; /* guards the two below */
	struct eggs_connection *connection;
	bool given_up;
	struct mutex receiving; /* held while the worker writes to @pages */

	struct sockaddr_storage address;
	struct eggs_target target;
	unsigned int timeout_ms; /* without progress */
	ktime_t began;

	/* Valid once the call is done. */
	int error;
	u8 *answer;
	u32 answer_len;
	u32 page_count; /* pages of payload that are expected */
	struct bio_vec *pages;
	bool has_pages;

	struct eggs_payload *payload;
	u32 question_len;
	u8 question[];
};

int eggs_transport_init(struct eggs_transport *transport, struct net *net, unsigned int helper);
void eggs_transport_destroy(struct eggs_transport *transport);
/* Takes over a socket that no call waits for. */
void eggs_transport_keep(struct eggs_transport *transport, const struct eggs_target *target,
			 struct socket *socket);

static inline void eggs_question_init(struct eggs_question *question)
{
	eggs_writer_init(&question->w, question->bytes, sizeof(question->bytes));
}

/* A payload without pages yet: NULL without memory for it. */
struct eggs_payload *eggs_payload_new(u32 count);
/* Lets it go, with a reference to each of its pages. */
void eggs_payload_put(struct eggs_payload *payload);

static inline struct eggs_message eggs_message_of(u16 kind, const struct eggs_question *question)
{
	return (struct eggs_message){ .kind = kind,
				      .body = question->bytes,
				      .body_len = question->w.len };
}

/* Starts a call. The message may go away at once; its payload lives as long as needed. */
struct eggs_call *eggs_call_start(struct eggs_transport *transport,
				  const struct sockaddr_storage *address,
				  const struct eggs_message *message, unsigned int timeout_ms);
/* Waits until it is answered, or silent for its time-out: 0, or a negative errno. */
int eggs_call_wait(struct eggs_call *call);
/*
 * The same, but returns -EINPROGRESS after @wait_ms, at most EGGS_LOOK_MS. If another server can do
 * the work, pass @spare_ms: the call then also times out if it is silent for so long, or slow.
 */
int eggs_call_poll(struct eggs_call *call, unsigned int wait_ms, unsigned int spare_ms);
/* Whether it still waits for room on the link. */
static inline bool eggs_call_is_waiting(const struct eggs_call *call)
{
	return READ_ONCE(call->transfer.is_waiting);
}

/* Gives an answered call one more owner. Each owner ends it. */
struct eggs_call *eggs_call_share(struct eggs_call *call);
/* Ends it, whether it is answered or not. The targets do not change afterwards. */
void eggs_call_end(struct eggs_call *call);

#endif
