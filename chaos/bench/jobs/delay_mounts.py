"""delay_mounts.py GROUP: adds 2 ms to each round trip of the processes of a group, on the loopback of this network namespace.

It delays only what they send, so the content that they read does not pass through this program.
"""

import os
import socket
import subprocess
import sys
import timeit
from pathlib import Path

sys.path += [str(Path(__file__).parents[3] / folder) for folder in ("chaos/soak", "packages/test")]

from delay import DEVICE, start_device

ROUND_TRIP_SECONDS, MARK, GROUP = 0.002, 7, int(sys.argv[1])


def time_packet(group):
    """The shortest time that a packet of this group takes."""
    os.setegid(group)
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        os.setegid(0)
        probe.bind(("127.0.0.1", 0))
        return min(timeit.repeat(lambda: probe.sendto(b"x", probe.getsockname()) and probe.recv(1), number=1, repeat=50))


start_device(ROUND_TRIP_SECONDS)
for setting in "all/route_localnet", "all/accept_local":
    Path("/proc/sys/net/ipv4/conf", setting).write_text("1")
for command in [
    # Frames of the loopback have only zeros as their addresses, which no other device can have.
    f"ip link set {DEVICE} address 02:00:00:00:00:01 mtu 65000 up txqueuelen 4096",
    "ip link set lo mtu 65000 address 02:00:00:00:00:01",
    "nft add table ip delay",
    "nft add chain ip delay output { type filter hook output priority 0 ; }",
    f"nft add rule ip delay output meta skgid {GROUP} meta mark set {MARK}",
    # A kernel without CONFIG_CLS_U32_MARK would accept the same rule from `tc`, and apply it to all packets.
    "nft add table netdev delay",
    "nft add chain netdev delay arrivals { type filter hook ingress device lo priority 0 ; }",
    f"nft add rule netdev delay arrivals meta mark {MARK} fwd to {DEVICE}",
]:
    subprocess.run(command.split(), check=True)
assert time_packet(0) < ROUND_TRIP_SECONDS <= time_packet(GROUP), "the delay does not apply to just this group"
