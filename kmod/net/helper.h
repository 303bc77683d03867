/* SPDX-License-Identifier: GPL-2.0-only */
/*
 * The helper of a mount: a process that opens its connections (ADR 84).
 *
 * The helper reads orders from /dev/eggsfs. For each, it connects, does the TLS handshake, gives
 * the keys to the kernel, and writes the order back with the socket. It reads the end of the file
 * when the mount has ended.
 *
 * An order that already has the result -ETIMEDOUT is a report: a connection to its target has
 * fallen silent. The helper then looks for another route (ADR 125), and does not answer.
 */
#ifndef EGGSFS_HELPER_H
#define EGGSFS_HELPER_H

#include <linux/in6.h>
#include <linux/types.h>

struct eggs_call;
struct eggs_transport;
struct socket;

/* A server, and what it has to prove. Calls share a connection only if all of this is equal. */
struct eggs_target {
	u64 process; /* of a block server */
	struct in6_addr ip; /* IPv4 is mapped */
	u32 scope;
	u16 port;
	u16 kind; /* of the messages */
};

/* Also in client/cli/src/kernel/order.rs. Numbers have the byte order of the host. */
struct eggs_order {
	struct eggs_target target;
	u32 number;
	s32 result; /* a descriptor; -EACCES if one side refuses the other; or another errno */
};

int eggs_helper_register(void);
void eggs_helper_unregister(void);

/* Takes the helper behind a descriptor of /dev/eggsfs, and waits until it reads. */
int eggs_helper_attach(struct eggs_transport *transport, unsigned int descriptor);
/* Tells the helper to end. No call may be running. */
void eggs_helper_detach(struct eggs_transport *transport);
/*
 * A new socket for the call, to be ended with sockfd_put. -ENOTCONN if the helper is gone, and
 * -ETIMEDOUT once the call is silent for @timeout_ms.
 */
struct socket *eggs_helper_connect(struct eggs_call *call, unsigned int timeout_ms);
/* Does not wait. If the helper has many reports to read, this one is dropped. */
void eggs_helper_report_silence(struct eggs_transport *transport, const struct eggs_target *target);

#endif
