// SPDX-License-Identifier: GPL-2.0-only
/* Flow control: see flow_control.h. */
#include <linux/jiffies.h>
#include <linux/math64.h>
#include <linux/tcp.h>

#include "net/flow_control.h"

#define LOOK msecs_to_jiffies(EGGS_LOOK_MS)
/* Less is no progress: the host of a server that hangs still acknowledges a question. */
#define PROGRESS_BYTES_MIN 1024
/* A host acknowledges packets even if its disks are busy. After this time, the path loses them. */
#define UNACKNOWLEDGED_MS_MAX 5000U

/* Calls up to this size never wait. */
#define SMALL_BYTES (64 << 10)
#define SHARE_BYTES (4 << 20)
/* The window shrinks when the bytes of a call move for longer than this. */
#define WINDOW_TIME (HZ / 2)
/*
 * The window of a link that was idle, and may have changed. At 5 Mbit/s, each of these calls stays
 * well above the least rate of the servers, and ends before its capability expires.
 */
#define SHARES_AT_FIRST 16
#define IDLE_TIME HZ
/* So many calls may always run, so that one uses the link while another waits for its disk. */
#define CALLS_MIN 3

/* A full link may delay a packet for so many times as long as other calls move, up to a limit. */
#define DELAY_FACTOR 3
#define DELAY_MAX (10UL * HZ)
/* A call is slow after this time, and so many times the time that others took for as many bytes. */
#define SLOW_TIME_MIN (2 * HZ)
#define SLOW_FACTOR 8

void eggs_flow_init(struct eggs_flow *flow, struct workqueue_struct *workers)
{
	flow->workers = workers;
	spin_lock_init(&flow->lock);
	INIT_LIST_HEAD(&flow->running);
	for (int i = 0; i < EGGS_DIRECTIONS; i++) {
		INIT_LIST_HEAD(&flow->windows[i].waiting);
		flow->windows[i].size = SHARES_AT_FIRST;
	}
	flow->looked = jiffies;
	flow->full_until = jiffies;
}

static unsigned int count_shares(const struct eggs_transfer *transfer)
{
	return DIV_ROUND_UP(transfer->bytes, SHARE_BYTES);
}

static void take_room(struct eggs_transfer *transfer)
{
	if (!transfer->window || transfer->takes_room)
		return;
	transfer->takes_room = true;
	transfer->window->used += count_shares(transfer);
	transfer->window->calls++;
}

static void free_room(struct eggs_transfer *transfer)
{
	if (!transfer->takes_room)
		return;
	transfer->takes_room = false;
	transfer->window->used -= count_shares(transfer);
	transfer->window->calls--;
}

static void begin_transfer(struct eggs_flow *flow, struct eggs_transfer *transfer)
{
	WRITE_ONCE(transfer->is_waiting, false);
	transfer->began = jiffies;
	transfer->moved = transfer->began;
	list_move_tail(&transfer->list, &flow->running);
	queue_work(flow->workers, &transfer->work);
}

static void fill_window(struct eggs_flow *flow, struct eggs_window *window)
{
	struct eggs_transfer *transfer, *next;

	list_for_each_entry_safe(transfer, next, &window->waiting, list) {
		if (window->calls >= CALLS_MIN && window->used >= window->size)
			break;
		transfer->size = window->size;
		transfer->pace = window->pace;
		take_room(transfer);
		begin_transfer(flow, transfer);
	}
}

void eggs_flow_submit(struct eggs_flow *flow, struct eggs_transfer *transfer,
		      enum eggs_direction direction, u32 bytes, unsigned long rank)
{
	struct eggs_window *window = &flow->windows[direction];
	struct eggs_transfer *before;

	INIT_LIST_HEAD(&transfer->list);
	transfer->bytes = bytes;
	transfer->rank = rank;
	spin_lock(&flow->lock);
	if (bytes <= SMALL_BYTES) {
		begin_transfer(flow, transfer);
	} else {
		if (!window->calls && jiffies - window->ended > IDLE_TIME)
			window->size = min_t(unsigned int, window->size, SHARES_AT_FIRST);
		transfer->window = window;
		transfer->is_waiting = true;
		list_for_each_entry_reverse(before, &window->waiting, list)
			if (time_before_eq(before->rank, rank))
				break;
		list_add(&transfer->list, &before->list);
		fill_window(flow, window);
	}
	spin_unlock(&flow->lock);
}

bool eggs_flow_withdraw(struct eggs_flow *flow, struct eggs_transfer *transfer)
{
	bool was_waiting;

	spin_lock(&flow->lock);
	was_waiting = transfer->is_waiting;
	if (was_waiting)
		list_del(&transfer->list);
	spin_unlock(&flow->lock);
	return was_waiting;
}

/* Grows with each byte that has arrived at either end. */
static u32 read_counters(struct sock *sk)
{
	return READ_ONCE(tcp_sk(sk)->rcv_nxt) + READ_ONCE(tcp_sk(sk)->snd_una);
}

void eggs_flow_follow(struct eggs_flow *flow, struct eggs_transfer *transfer, struct sock *sk)
{
	spin_lock(&flow->lock);
	transfer->sk = sk;
	transfer->is_unacknowledged = false;
	if (sk) {
		transfer->counted = read_counters(sk);
		transfer->moved = jiffies; /* the handshake was progress */
	}
	spin_unlock(&flow->lock);
}

/* Only bytes that move slowly shrink the window. A slow disk does not. */
static void resize_window(struct eggs_window *window, const struct eggs_transfer *transfer)
{
	if (transfer->moving > WINDOW_TIME)
		window->size = clamp_t(unsigned int, transfer->size * WINDOW_TIME / transfer->moving,
				       1, window->size);
	else if (transfer->moving < WINDOW_TIME / 2 && !list_empty(&window->waiting))
		window->size =
			min_t(unsigned int, window->size + count_shares(transfer), EGGS_SHARES_MAX);
}

void eggs_flow_finish(struct eggs_flow *flow, struct eggs_transfer *transfer, int error)
{
	struct eggs_window *window = transfer->window;

	spin_lock(&flow->lock);
	list_del(&transfer->list);
	if (window) {
		window->ended = jiffies;
		if (!error) {
			window->pace.bytes += transfer->bytes;
			window->pace.time += window->ended - transfer->began;
			resize_window(window, transfer);
		}
		free_room(transfer);
		fill_window(flow, window);
	}
	spin_unlock(&flow->lock);
}

/* For how long the full link may delay a packet. */
static unsigned long link_delay(const struct eggs_flow *flow, unsigned long now)
{
	unsigned long left = flow->full_until - now;

	return left <= DELAY_MAX ? left : 0;
}

static bool has_paused(const struct eggs_flow *flow, const struct eggs_transfer *transfer,
		       unsigned long pause, unsigned long now)
{
	return now - transfer->moved >= pause + link_delay(flow, now);
}

static void note_progress(struct eggs_flow *flow, struct eggs_transfer *transfer, unsigned long now)
{
	unsigned long delay;

	transfer->moving += min3(now - transfer->moved, now - flow->looked, 2 * LOOK);
	transfer->moved = now;
	delay = min(DELAY_FACTOR * transfer->moving, DELAY_MAX);
	if (delay > link_delay(flow, now))
		flow->full_until = now + delay;
}

static void look_at_transfers(struct eggs_flow *flow, unsigned long now)
{
	struct eggs_transfer *transfer;

	list_for_each_entry(transfer, &flow->running, list) {
		u32 counted = transfer->sk ? read_counters(transfer->sk) : transfer->counted;

		transfer->is_unacknowledged =
			transfer->sk && READ_ONCE(tcp_sk(transfer->sk)->packets_out);
		if (counted - transfer->counted >= PROGRESS_BYTES_MIN) {
			transfer->counted = counted;
			note_progress(flow, transfer, now);
			take_room(transfer);
		} else if (has_paused(flow, transfer, WINDOW_TIME, now)) {
			free_room(transfer);
		}
	}
	flow->looked = now;
	for (int i = 0; i < EGGS_DIRECTIONS; i++)
		fill_window(flow, &flow->windows[i]);
}

void eggs_flow_look(struct eggs_flow *flow)
{
	spin_lock(&flow->lock);
	if (jiffies - flow->looked >= LOOK)
		look_at_transfers(flow, jiffies);
	spin_unlock(&flow->lock);
}

bool eggs_flow_is_silent(struct eggs_flow *flow, const struct eggs_transfer *transfer,
			 unsigned int ms)
{
	bool is_silent;

	spin_lock(&flow->lock);
	if (transfer->is_unacknowledged)
		ms = min(ms, UNACKNOWLEDGED_MS_MAX);
	is_silent =
		!transfer->is_waiting && has_paused(flow, transfer, msecs_to_jiffies(ms), jiffies);
	spin_unlock(&flow->lock);
	return is_silent;
}

bool eggs_flow_is_slow(struct eggs_flow *flow, const struct eggs_transfer *transfer)
{
	bool is_slow = false;

	spin_lock(&flow->lock);
	if (transfer->window && transfer->moving > SLOW_TIME_MIN) {
		u64 bytes = transfer->window->pace.bytes - transfer->pace.bytes;
		u64 time = transfer->window->pace.time - transfer->pace.time;

		is_slow = bytes && transfer->moving - SLOW_TIME_MIN >
					   SLOW_FACTOR * div64_u64(time * transfer->bytes, bytes);
	}
	spin_unlock(&flow->lock);
	return is_slow;
}
