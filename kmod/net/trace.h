/* SPDX-License-Identifier: GPL-2.0-only */
/* Events for ftrace, perf and others: /sys/kernel/tracing/events/eggsfs. */
#undef TRACE_SYSTEM
#define TRACE_SYSTEM eggsfs

#if !defined(EGGSFS_TRACE_H) || defined(TRACE_HEADER_MULTI_READ)
#define EGGSFS_TRACE_H

#include <linux/in6.h>
#include <linux/tracepoint.h>

#include "net/transport.h"

TRACE_EVENT(eggsfs_call,
	TP_PROTO(const struct eggs_call *call),
	TP_ARGS(call),
	TP_STRUCT__entry(
		__array(u8, server, sizeof(struct sockaddr_in6))
		__field(u16, kind)
		__field(s64, us)
		__field(u32, sent)
		__field(u32, received)
		__field(int, error)
	),
	TP_fast_assign(
		memcpy(__entry->server, &call->address, sizeof(struct sockaddr_in6));
		__entry->kind = call->target.kind;
		__entry->us = ktime_us_delta(ktime_get(), call->began);
		__entry->sent = call->question_len +
				(call->payload ? call->payload->count * EGGS_PAGE_BYTES : 0);
		__entry->received = call->error ? 0 : call->answer_len +
				(call->has_pages ? call->page_count * EGGS_PAGE_BYTES : 0);
		__entry->error = call->error;
	),
	TP_printk("server=%pISpc kind=%s us=%lld sent=%u received=%u error=%d", __entry->server,
		  __print_symbolic(__entry->kind, { EGGS_KIND_SHARD, "shard" },
				   { EGGS_KIND_COORDINATOR, "coordinator" },
				   { EGGS_KIND_BLOCK, "block" },
				   { EGGS_KIND_REGISTRY, "registry" }),
		  __entry->us, __entry->sent, __entry->received, __entry->error)
);

TRACE_EVENT(eggsfs_rebuild,
	TP_PROTO(u64 block, u64 disk_id, u32 pages, int error),
	TP_ARGS(block, disk_id, pages, error),
	TP_STRUCT__entry(
		__field(u64, block)
		__field(u64, disk_id)
		__field(u32, pages)
		__field(int, error)
	),
	TP_fast_assign(
		__entry->block = block;
		__entry->disk_id = disk_id;
		__entry->pages = pages;
		__entry->error = error;
	),
	TP_printk("block=%016llx disk_id=%016llx pages=%u error=%d", __entry->block,
		  __entry->disk_id, __entry->pages, __entry->error)
);

TRACE_EVENT(eggsfs_publish,
	TP_PROTO(u64 file, u64 size, int error),
	TP_ARGS(file, size, error),
	TP_STRUCT__entry(
		__field(u64, file)
		__field(u64, size)
		__field(int, error)
	),
	TP_fast_assign(
		__entry->file = file;
		__entry->size = size;
		__entry->error = error;
	),
	TP_printk("file=%llx size=%llu error=%d", __entry->file, __entry->size, __entry->error)
);

#endif

#undef TRACE_INCLUDE_PATH
#define TRACE_INCLUDE_PATH net
#undef TRACE_INCLUDE_FILE
#define TRACE_INCLUDE_FILE trace
#include <trace/define_trace.h>
