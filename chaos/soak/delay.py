"""Delays each IP packet between hosts. The kernel redirects the packets to a TAP device, and this program writes them back later.

Many kernels lack netem. `wirefilter` of VDE needs none either, but it takes 18 ms of processor time for each MiB, because it
splits large segments. The constants are those of <linux/if_tun.h>.
"""
import collections
import contextlib
import fcntl
import os
import select
import struct
import subprocess
import sys
import time

from hosts import run

DELAY_SECONDS = 0.001
DEVICE = 'delay'
TUNSETIFF, IFF_TAP, IFF_NO_PI, IFF_VNET_HDR = 0x400454CA, 0x2, 0x1000, 0x4000
TUNSETOFFLOAD, TUN_F_CSUM, TUN_F_TSO4 = 0x400454D0, 0x1, 0x2
FRAME_BYTES_MAX, FRAMES_MAX = 1 << 17, 4096


def start_device(seconds):
    """Makes the device. Its process ends with the namespaces of the caller."""
    with open('/dev/net/tun', 'r+b', buffering=0) as tap:
        fcntl.ioctl(tap, TUNSETIFF, struct.pack('16sH22x', DEVICE.encode(), IFF_TAP | IFF_NO_PI | IFF_VNET_HDR))
        fcntl.ioctl(tap, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)
        subprocess.Popen([sys.executable, __file__, str(seconds)], stdin=tap, env=os.environ | {'PYTHONPATH': ':'.join(sys.path)})


def start_delay():
    """Adds the device to the bridge of the hosts."""
    start_device(DELAY_SECONDS)
    run('ip', 'link', 'set', DEVICE, 'master', 'hosts', 'up', 'txqueuelen', FRAMES_MAX)
    # Only ARP tells the bridge where a host is, so it must not forget that.
    run('bridge', 'link', 'set', 'dev', DEVICE, 'learning', 'off', 'flood', 'off', 'mcast_flood', 'off')
    run('ip', 'link', 'set', 'hosts', 'type', 'bridge', 'ageing_time', 2**30)


def delay_packets(host):
    """Each boot gives the host a new link, which needs this again."""
    link = 'dev', f'to-{host.name}'
    run('tc', 'qdisc', 'add', *link, 'ingress')
    run('tc', 'filter', 'add', *link, *f'ingress protocol ip u32 match u32 0 0 action mirred egress redirect dev {DEVICE}'.split())


def forward_frames(tap, seconds):
    # Without this priority, a busy machine adds several milliseconds. Some containers refuse it.
    with contextlib.suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    os.set_blocking(tap, False)
    waiting = collections.deque()
    while True:
        select.select([tap], [], [], max(waiting[0][0] - time.monotonic(), 0) if waiting else None)
        with contextlib.suppress(BlockingIOError):
            while len(waiting) < FRAMES_MAX:
                waiting.append((time.monotonic() + seconds, os.read(tap, FRAME_BYTES_MAX)))
        while waiting and waiting[0][0] <= time.monotonic():
            os.write(tap, waiting.popleft()[1])


if __name__ == '__main__':
    forward_frames(sys.stdin.fileno(), float(sys.argv[1]))
