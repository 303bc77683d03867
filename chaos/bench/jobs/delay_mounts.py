"""delay_mounts.py GROUP: adds 2 ms to each round trip of the processes of a group, on the loopback of this network namespace.

It delays only what they send, so the content that they read does not pass through this program.
"""

import subprocess
import sys
from pathlib import Path

sys.path += [str(Path(__file__).parents[3] / folder) for folder in ("chaos/soak", "packages/test")]

from delay import DEVICE, start_device

ROUND_TRIP_SECONDS, MARK = 0.002, 7

start_device(ROUND_TRIP_SECONDS)
for setting in "all/route_localnet", "all/accept_local":
    Path("/proc/sys/net/ipv4/conf", setting).write_text("1")
for command in [
    # Frames of the loopback have only zeros as their addresses, which no other device can have.
    f"ip link set {DEVICE} address 02:00:00:00:00:01 mtu 65000 up txqueuelen 4096",
    "ip link set lo mtu 65000 address 02:00:00:00:00:01",
    "nft add table ip delay",
    "nft add chain ip delay output { type filter hook output priority 0 ; }",
    f"nft add rule ip delay output meta skgid {int(sys.argv[1])} meta mark set {MARK}",
    "tc qdisc add dev lo ingress",
    f"tc filter add dev lo ingress protocol ip u32 match mark {MARK} 0xff action mirred egress redirect dev {DEVICE}",
]:
    subprocess.run(command.split(), check=True)
