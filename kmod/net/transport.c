// SPDX-License-Identifier: GPL-2.0-only
/* Calls to server processes over TCP: see transport.h. */
#include <linux/file.h>
#include <linux/in.h>
#include <linux/in6.h>
#include <linux/mm.h>
#include <linux/net.h>
#include <linux/sched/mm.h>
#include <linux/slab.h>
#include <linux/tcp.h>
#include <linux/uio.h>
#include <net/ipv6.h>
#include <net/sock.h>
#include <net/tcp_states.h>

#include "codec/messages.h"
#include "net/transport.h"

#define CREATE_TRACE_POINTS
#include "net/trace.h"

#define IDLE_MAX 1024
/* Small calls find workers even if both windows are full. */
#define WORKERS_MAX (EGGS_DIRECTIONS * EGGS_SHARES_MAX + 128)
#define CONNECT_MS 3000
/*
 * A key of AES-GCM is good for 2^24 records (RFC 8446, 5.5). The module does not update keys: it
 * ends a connection long before.
 */
#define RECORDS_MAX (1 << 22)
/* Only a new handshake notices that the certificate of a server was revoked. */
#define CONNECTION_AGE_MS_MAX 45000

struct eggs_connection {
	struct list_head idle;
	struct socket *socket;
	struct eggs_target target;
	unsigned long expires; /* in jiffies */
	u64 requests;
	u64 records; /* of TLS in both directions, estimated generously */
};

static void close_connection(struct eggs_connection *connection)
{
	kernel_sock_shutdown(connection->socket, SHUT_RDWR); /* or TLS waits to send the rest */
	sockfd_put(connection->socket);
	kfree(connection);
}

static int send_message(struct eggs_connection *connection, struct msghdr *message)
{
	while (msg_data_left(message)) {
		int sent = sock_sendmsg(connection->socket, message);

		if (sent <= 0)
			return sent ?: -ECONNRESET;
	}
	return 0;
}

static int send_payload(struct eggs_connection *connection, const struct eggs_payload *payload)
{
	struct msghdr message = { .msg_flags = MSG_NOSIGNAL };

	iov_iter_bvec(&message.msg_iter, WRITE, payload->pages, payload->count,
		      (size_t)payload->count * EGGS_PAGE_BYTES);
	return send_message(connection, &message);
}

static int send_frame(struct eggs_connection *connection, const struct eggs_header *header,
		      const void *body)
{
	u8 head[EGGS_HEADER_BYTES];
	struct kvec parts[2] = {
		{ .iov_base = head, .iov_len = sizeof(head) },
		{ .iov_base = (void *)body, .iov_len = header->body_bytes },
	};
	struct msghdr message = { .msg_flags = MSG_NOSIGNAL };

	eggs_header_encode(header, head);
	iov_iter_kvec(&message.msg_iter, WRITE, parts, 2, sizeof(head) + header->body_bytes);
	return send_message(connection, &message);
}

/*
 * The kernel's TLS fails with -EIO at a record that is no data, such as close_notify or KeyUpdate.
 * The call then takes another connection.
 */
static int receive(struct eggs_connection *connection, struct msghdr *message)
{
	while (msg_data_left(message)) {
		int got = sock_recvmsg(connection->socket, message, MSG_WAITALL);

		if (got <= 0)
			return got ?: -ECONNRESET;
	}
	return 0;
}

static int receive_bytes(struct eggs_connection *connection, void *to, size_t len)
{
	struct kvec part = { .iov_base = to, .iov_len = len };
	struct msghdr message = {};

	iov_iter_kvec(&message.msg_iter, READ, &part, 1, len);
	return receive(connection, &message);
}

static int receive_header(struct eggs_connection *connection, u16 kind, u64 request,
			  struct eggs_header *header)
{
	u8 head[EGGS_HEADER_BYTES];
	int err = receive_bytes(connection, head, sizeof(head));

	if (!err)
		err = eggs_header_decode(head, header);
	if (!err && (!header->answer || header->kind != kind || header->request != request))
		err = -EPROTO;
	return err;
}

/* Takes over the socket, also if it fails. */
static struct eggs_connection *new_connection(struct eggs_transport *transport,
					      const struct eggs_target *target,
					      struct socket *socket)
{
	struct eggs_connection *connection = kzalloc(sizeof(*connection), GFP_NOFS);

	if (!connection) {
		sockfd_put(socket);
		return ERR_PTR(-ENOMEM);
	}
	connection->target = *target;
	connection->socket = socket;
	connection->expires = jiffies + msecs_to_jiffies(CONNECTION_AGE_MS_MAX);
	atomic64_inc(&transport->counters.connections);
	socket->sk->sk_allocation = GFP_NOFS;
	socket->sk->sk_rcvtimeo = MAX_SCHEDULE_TIMEOUT;
	socket->sk->sk_sndtimeo = MAX_SCHEDULE_TIMEOUT;
	tcp_sock_set_nodelay(socket->sk);
	sock_no_linger(socket->sk); /* a call that was given up sends nothing more */
	return connection;
}

static struct eggs_connection *open_connection(struct eggs_call *call)
{
	struct socket *socket;
	unsigned long late_at;

	/* The helper gives up after about CONNECT_MS, because it does not know of a full link. */
	do {
		late_at = jiffies + msecs_to_jiffies(CONNECT_MS / 2);
		socket = eggs_helper_connect(call, CONNECT_MS);
	} while (socket == ERR_PTR(-ECONNREFUSED) && time_after(jiffies, late_at) &&
		 !eggs_flow_is_silent(&call->transport->flow, &call->transfer, CONNECT_MS));
	if (IS_ERR(socket))
		return ERR_CAST(socket);
	return new_connection(call->transport, &call->target, socket);
}

static struct eggs_connection *take_idle(struct eggs_transport *transport,
					 const struct eggs_target *target)
{
	struct eggs_connection *connection, *found = NULL;

	spin_lock(&transport->lock);
	list_for_each_entry(connection, &transport->idle, idle) {
		if (!memcmp(&connection->target, target, sizeof(*target))) {
			list_del(&connection->idle);
			transport->idle_count--;
			found = connection;
			break;
		}
	}
	spin_unlock(&transport->lock);
	return found;
}

static void keep(struct eggs_transport *transport, struct eggs_connection *connection)
{
	struct eggs_connection *oldest = NULL;

	spin_lock(&transport->lock);
	list_add(&connection->idle, &transport->idle);
	if (++transport->idle_count > IDLE_MAX) {
		oldest = list_last_entry(&transport->idle, struct eggs_connection, idle);
		list_del(&oldest->idle);
		transport->idle_count--;
	}
	spin_unlock(&transport->lock);
	if (oldest)
		close_connection(oldest);
}

/*
 * A connection has fallen silent. If its path is the cause, each idle one would cost another
 * time-out, while a new one can take another route.
 */
static void doubt_path(struct eggs_transport *transport, const struct eggs_target *target)
{
	struct eggs_connection *connection;

	while ((connection = take_idle(transport, target)))
		close_connection(connection);
	eggs_helper_report_silence(transport, target);
}

void eggs_transport_keep(struct eggs_transport *transport, const struct eggs_target *target,
			 struct socket *socket)
{
	struct eggs_connection *connection = new_connection(transport, target, socket);

	if (!IS_ERR(connection))
		keep(transport, connection);
}

/* From here on the caller can shut the connection down, until it is detached. */
static int attach(struct eggs_call *call, struct eggs_connection *connection)
{
	int err = 0;

	mutex_lock(&call->lock);
	if (call->given_up)
		err = -ECANCELED;
	else
		call->connection = connection;
	mutex_unlock(&call->lock);
	if (!err)
		eggs_flow_follow(&call->transport->flow, &call->transfer, connection->socket->sk);
	return err;
}

static void detach(struct eggs_call *call)
{
	eggs_flow_follow(&call->transport->flow, &call->transfer, NULL);
	mutex_lock(&call->lock);
	call->connection = NULL;
	mutex_unlock(&call->lock);
}

/* Longest answer to a question, so that a server cannot make the kernel run out of memory. */
static u32 answer_bytes_max(const struct eggs_call *call)
{
	switch (call->target.kind) {
	case EGGS_KIND_REGISTRY:
		return EGGS_BODY_BYTES_MAX; /* the map of the largest cluster */
	case EGGS_KIND_BLOCK:
		return 4096 + 10 * call->page_count; /* proofs or refusals; a sum for each page */
	default:
		return 2 << 20;
	}
}

static int exchange(struct eggs_call *call, struct eggs_connection *connection)
{
	struct eggs_header header = {
		.has_origin = true,
		.kind = call->target.kind,
		.request = ++connection->requests,
		.deadline_ms = call->timeout_ms,
		.body_bytes = call->question_len,
		.payload_bytes = call->payload ? call->payload->count * EGGS_PAGE_BYTES : 0,
	};
	struct msghdr message = {};
	u32 payload = call->page_count * EGGS_PAGE_BYTES;
	int err;

	err = send_frame(connection, &header, call->question);
	if (!err && call->payload)
		err = send_payload(connection, call->payload);
	if (!err)
		err = receive_header(connection, call->target.kind, connection->requests, &header);
	if (err)
		return err;
	if ((header.payload_bytes && header.payload_bytes != payload) ||
	    header.body_bytes > answer_bytes_max(call))
		return -EPROTO;
	call->answer = kvmalloc(max(header.body_bytes, 1U), GFP_KERNEL);
	if (!call->answer)
		return -ENOMEM;
	call->answer_len = header.body_bytes;
	err = receive_bytes(connection, call->answer, call->answer_len);
	if (err || !header.payload_bytes)
		return err;
	iov_iter_bvec(&message.msg_iter, READ, call->pages, call->page_count, payload);
	mutex_lock(&call->receiving);
	err = READ_ONCE(call->given_up) ? -ECANCELED : receive(connection, &message);
	mutex_unlock(&call->receiving);
	call->has_pages = !err;
	return err;
}

static int carry(struct eggs_call *call, struct eggs_connection *connection)
{
	int err = attach(call, connection);

	if (!err)
		err = exchange(call, connection);
	detach(call);
	connection->records += 2 + (call->question_len + call->answer_len) / EGGS_PAGE_BYTES +
			       call->page_count + (call->payload ? call->payload->count : 0);
	if (err || connection->records > RECORDS_MAX)
		close_connection(connection);
	else
		keep(call->transport, connection);
	return err == -ENOTCONN ? -ECONNRESET : err; /* which would mean that the helper is gone */
}

static void free_call(struct kref *ref)
{
	struct eggs_call *call = container_of(ref, struct eggs_call, ref);
	u32 i;

	for (i = 0; i < call->page_count; i++)
		if (call->pages[i].bv_page)
			put_page(call->pages[i].bv_page);
	kvfree(call->pages);
	kvfree(call->answer);
	if (call->payload)
		eggs_payload_put(call->payload);
	kvfree(call);
}

static void count(const struct eggs_call *call)
{
	struct eggs_counters *counters = &call->transport->counters;

	atomic64_inc(&counters->calls);
	if (call->error)
		atomic64_inc(&counters->failed_calls);
	else if (call->payload)
		atomic64_add((u64)call->payload->count * EGGS_PAGE_BYTES, &counters->bytes_sent);
	else if (call->has_pages)
		atomic64_add((u64)call->page_count * EGGS_PAGE_BYTES, &counters->bytes_received);
	trace_eggsfs_call(call);
}

static void run_call(struct work_struct *work)
{
	struct eggs_call *call = container_of(work, struct eggs_call, transfer.work);
	unsigned int flags = memalloc_nofs_save();
	struct eggs_connection *connection;
	int err = -ECONNRESET;

	/*
	 * Servers close connections that were idle for long, and those of before their restart:
	 * that says nothing about the server.
	 */
	while (err && err != -ETIMEDOUT && !READ_ONCE(call->given_up)) {
		connection = take_idle(call->transport, &call->target);
		if (!connection)
			break;
		if (time_after(jiffies, connection->expires)) {
			close_connection(connection);
			continue;
		}
		kvfree(call->answer);
		call->answer = NULL;
		err = carry(call, connection);
	}
	if (err && err != -ETIMEDOUT && !READ_ONCE(call->given_up)) {
		kvfree(call->answer);
		call->answer = NULL;
		connection = open_connection(call);
		err = IS_ERR(connection) ? PTR_ERR(connection) : carry(call, connection);
	}
	call->error = err;
	eggs_flow_finish(&call->transport->flow, &call->transfer, err);
	count(call);
	memalloc_nofs_restore(flags);
	complete_all(&call->done);
	kref_put(&call->ref, free_call);
}

static int make_pages(struct eggs_call *call, u32 pages, struct page **targets)
{
	u32 i;

	call->pages = kvcalloc(pages, sizeof(*call->pages), GFP_KERNEL);
	if (!call->pages)
		return -ENOMEM;
	call->page_count = pages;
	for (i = 0; i < pages; i++) {
		struct page *target = targets ? targets[i] : NULL;

		if (target)
			get_page(target);
		call->pages[i].bv_page = target ?: alloc_page(GFP_KERNEL);
		call->pages[i].bv_len = EGGS_PAGE_BYTES;
		if (!call->pages[i].bv_page)
			return -ENOMEM;
	}
	return 0;
}

struct eggs_payload *eggs_payload_new(u32 count)
{
	struct eggs_payload *payload;

	payload = kvzalloc(struct_size(payload, pages, count), GFP_KERNEL);
	if (!payload)
		return NULL;
	kref_init(&payload->ref);
	payload->count = count;
	return payload;
}

static void free_payload(struct kref *ref)
{
	struct eggs_payload *payload = container_of(ref, struct eggs_payload, ref);
	u32 i;

	for (i = 0; i < payload->count; i++)
		if (payload->pages[i].bv_page)
			put_page(payload->pages[i].bv_page);
	kvfree(payload);
}

void eggs_payload_put(struct eggs_payload *payload)
{
	kref_put(&payload->ref, free_payload);
}

static struct eggs_target target_of(const struct sockaddr_storage *address,
				    const struct eggs_message *message)
{
	struct eggs_target target = { .process = message->process, .kind = message->kind };
	const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)address;
	const struct sockaddr_in *v4 = (const struct sockaddr_in *)address;

	if (address->ss_family == AF_INET6) {
		target.ip = v6->sin6_addr;
		target.scope = v6->sin6_scope_id;
		target.port = ntohs(v6->sin6_port);
	} else {
		ipv6_addr_set_v4mapped(v4->sin_addr.s_addr, &target.ip);
		target.port = ntohs(v4->sin_port);
	}
	return target;
}

/* For whom a request is, for the audit log and `eggscli top`: see docs/design/protocol.md. */
struct eggs_origin {
	__le64 trace;
	__le32 uid;
	char program[16];
	__le64 directory;
} __packed;

/* Returns where the message begins. */
static u8 *put_origin(u8 *zeros)
{
	struct eggs_origin *origin = (void *)zeros;

	origin->uid = cpu_to_le32(from_kuid(&init_user_ns, current_fsuid()));
	strscpy(origin->program,
		current->flags & PF_KTHREAD ? "eggsfs.ko" : current->group_leader->comm,
		sizeof(origin->program));
	return zeros + sizeof(*origin);
}

struct eggs_call *eggs_call_start(struct eggs_transport *transport,
				  const struct sockaddr_storage *address,
				  const struct eggs_message *message, unsigned int timeout_ms)
{
	u32 len = sizeof(struct eggs_origin) + message->head_len + message->body_len;
	u8 *text;
	struct eggs_call *call;
	int err;

	call = kvzalloc(struct_size(call, question, len), GFP_KERNEL);
	if (!call)
		return ERR_PTR(-ENOMEM);
	kref_init(&call->ref);
	mutex_init(&call->lock);
	mutex_init(&call->receiving);
	init_completion(&call->connected);
	init_completion(&call->done);
	INIT_WORK(&call->transfer.work, run_call);
	call->transport = transport;
	call->address = *address;
	call->target = target_of(address, message);
	call->timeout_ms = timeout_ms;
	call->began = ktime_get();
	call->question_len = len;
	text = put_origin(call->question);
	if (message->head_len)
		memcpy(text, message->head, message->head_len);
	memcpy(text + message->head_len, message->body, message->body_len);
	call->payload = message->payload;
	if (call->payload)
		kref_get(&call->payload->ref);
	if (message->pages) {
		err = make_pages(call, message->pages, message->targets);
		if (err) {
			kref_put(&call->ref, free_call);
			return ERR_PTR(err);
		}
	}
	kref_get(&call->ref); /* the worker's */
	eggs_flow_submit(&transport->flow, &call->transfer,
			 call->payload ? EGGS_UPLOAD : EGGS_DOWNLOAD,
			 (call->payload ? call->payload->count : call->page_count) * EGGS_PAGE_BYTES,
			 message->rank ?: jiffies);
	return call;
}

int eggs_call_poll(struct eggs_call *call, unsigned int wait_ms, unsigned int spare_ms)
{
	struct eggs_flow *flow = &call->transport->flow;
	long left = wait_for_completion_killable_timeout(&call->done, msecs_to_jiffies(wait_ms));

	if (left)
		return left < 0 ? -EINTR : call->error;
	eggs_flow_look(flow);
	if (eggs_flow_is_silent(flow, &call->transfer, spare_ms ?: call->timeout_ms)) {
		/* The helper knows of its own handshakes. */
		if (READ_ONCE(call->connection))
			doubt_path(call->transport, &call->target);
		return -ETIMEDOUT;
	}
	return spare_ms && eggs_flow_is_slow(flow, &call->transfer) ? -ETIMEDOUT : -EINPROGRESS;
}

int eggs_call_wait(struct eggs_call *call)
{
	int err;

	do {
		err = eggs_call_poll(call, EGGS_LOOK_MS, 0);
	} while (err == -EINPROGRESS);
	return err;
}

struct eggs_call *eggs_call_share(struct eggs_call *call)
{
	kref_get(&call->ref);
	return call;
}

void eggs_call_end(struct eggs_call *call)
{
	if (eggs_call_is_waiting(call) &&
	    eggs_flow_withdraw(&call->transport->flow, &call->transfer)) {
		kref_put(&call->ref, free_call); /* the worker's */
	} else if (!completion_done(&call->done)) {
		mutex_lock(&call->lock);
		WRITE_ONCE(call->given_up, true);
		if (call->connection)
			kernel_sock_shutdown(call->connection->socket, SHUT_RDWR);
		mutex_unlock(&call->lock);
		complete(&call->connected);
		/* After the shutdown the worker does not wait for the server, so this is short. */
		mutex_lock(&call->receiving);
		mutex_unlock(&call->receiving);
	}
	kref_put(&call->ref, free_call);
}

int eggs_transport_init(struct eggs_transport *transport, struct net *net, unsigned int helper)
{
	spin_lock_init(&transport->lock);
	INIT_LIST_HEAD(&transport->idle);
	transport->net = net;
	/*
	 * No WQ_MEM_RECLAIM: if a new worker takes a few milliseconds, the rescuer takes all queued
	 * calls, and carries one after the other. Without workers, calls time out.
	 */
	transport->workers = alloc_workqueue("eggsfs", WQ_UNBOUND, WORKERS_MAX);
	eggs_flow_init(&transport->flow, transport->workers);
	return transport->workers ? eggs_helper_attach(transport, helper) : -ENOMEM;
}

/* Also ends what eggs_transport_init has begun and not finished. */
void eggs_transport_destroy(struct eggs_transport *transport)
{
	struct eggs_connection *connection, *next;

	if (transport->workers)
		destroy_workqueue(transport->workers);
	eggs_helper_detach(transport);
	if (transport->idle.next)
		list_for_each_entry_safe(connection, next, &transport->idle, idle)
			close_connection(connection);
}
