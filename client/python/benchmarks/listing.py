"""What a listing through S3 costs: CPU time of the servers for all keys, and the time for the first key.

The servers take turns, so that other load on the machine hits both. The CPU time of EggsFS is that of the whole cluster.
During the turn of one server, the benchmark measures what the other one uses while it is idle.
"""

import argparse
import hashlib
import hmac
import html
import http.client
import multiprocessing
import os
import re
import statistics
import time
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import quote, urlsplit

BUCKET = "listing"
PREFIX = "keys/"
LOADERS = 16
ATTEMPTS = 30
FULL_LISTINGS = 5
FIRST_KEYS = 501
SETTLE_SECONDS = 10


class S3Connection:
    """One HTTP connection that signs its requests. An SDK would use more CPU time than the servers."""

    def __init__(self, url: str) -> None:
        self.host = urlsplit(url).netloc
        self.http = http.client.HTTPConnection(self.host, timeout=120)

    def send(self, method: str, path: str, query: dict[str, str], body: bytes = b"") -> bytes:
        """Returns the body of the answer. Repeats the request after an error of the server."""
        text = "&".join(f"{name}={quote(value, safe='')}" for name, value in sorted(query.items()))
        for _ in range(ATTEMPTS):
            self.http.request(method, f"{path}?{text}" if text else path, body, self.sign(method, path, text, body))
            response = self.http.getresponse()
            answer = response.read()
            if response.status == 200:
                return answer
            if response.status < 500:
                break
            time.sleep(1)
        raise RuntimeError(f"{method} {self.host}{path}: {response.status} {answer!r}")

    def sign(self, method: str, path: str, query: str, body: bytes) -> dict[str, str]:
        """Returns the headers of Signature Version 4."""
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        digest = hashlib.sha256(body).hexdigest()
        headers = {"host": self.host, "x-amz-content-sha256": digest, "x-amz-date": now}
        names = ";".join(headers)
        lines = "".join(f"{name}:{value}\n" for name, value in headers.items())
        request = hashlib.sha256("\n".join([method, path, query, lines, names, digest]).encode()).hexdigest()
        scope = f"{now[:8]}/{os.environ['AWS_REGION']}/s3/aws4_request"
        key = f"AWS4{os.environ['AWS_SECRET_ACCESS_KEY']}".encode()
        for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{request}"]:
            key = hmac.digest(key, part.encode(), "sha256")
        credential = f"{os.environ['AWS_ACCESS_KEY_ID']}/{scope}"
        headers["authorization"] = f"AWS4-HMAC-SHA256 Credential={credential}, SignedHeaders={names}, Signature={key.hex()}"
        return headers

    def list_page(self, query: dict[str, str]) -> bytes:
        return self.send("GET", f"/{BUCKET}", {"list-type": "2", "prefix": PREFIX, **query})


def put_keys(url: str, numbers: range) -> None:
    s3 = S3Connection(url)
    for number in numbers:
        s3.send("PUT", f"/{BUCKET}/{PREFIX}part-{number:08}.parquet", {}, b"%d" % number)


def fill_bucket(url: str, keys: int) -> None:
    S3Connection(url).send("PUT", f"/{BUCKET}", {})
    with multiprocessing.Pool(LOADERS) as pool:
        pool.starmap(put_keys, [(url, range(first, keys, LOADERS)) for first in range(LOADERS)])


def count_keys(s3: S3Connection) -> int:
    count = 0
    query = {"max-keys": "1000"}
    while True:
        page = s3.list_page(query)
        count += page.count(b"<Key>")
        token = re.search(rb"<NextContinuationToken>([^<]+)<", page)
        if token is None:
            return count
        query["continuation-token"] = html.unescape(token[1].decode())


def cpu_seconds(program: str) -> float:
    """Returns the CPU time of the processes whose names begin with `program`, in this network namespace.

    scripts/with-cluster.sh makes that namespace, so other clusters on the machine do not count.
    """
    network = os.readlink("/proc/self/ns/net")
    ticks = 0
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            front, _, back = path.read_text().rpartition(")")
            if front.partition("(")[2].startswith(program) and os.readlink(path.parent / "ns/net") == network:
                ticks += sum(map(int, back.split()[11:13]))
        except OSError:  # the process has ended, or belongs to another user
            continue
    return ticks / os.sysconf("SC_CLK_TCK")


@dataclass
class MeasuredServer:
    """A server, and its samples so far."""

    name: str
    program: str
    s3: S3Connection
    listing_cpu_seconds: list[float] = field(default_factory=list)
    listing_seconds: list[float] = field(default_factory=list)
    idle_cores: list[float] = field(default_factory=list)
    first_key_ms: list[float] = field(default_factory=list)

    def measure_listing(self, keys: int, idle: "MeasuredServer") -> None:
        before, idle_before, began = cpu_seconds(self.program), cpu_seconds(idle.program), time.monotonic()
        found = count_keys(self.s3)
        self.listing_cpu_seconds.append(cpu_seconds(self.program) - before)
        self.listing_seconds.append(time.monotonic() - began)
        idle.idle_cores.append((cpu_seconds(idle.program) - idle_before) / self.listing_seconds[-1])
        self.s3.http.close()  # it could time out during the turn of the other server
        if found != keys:
            raise RuntimeError(f"{self.name} lists {found} of {keys} keys")

    def measure_first_key(self) -> None:
        began = time.monotonic()
        self.s3.list_page({"max-keys": "1"})
        self.first_key_ms.append(1000 * (time.monotonic() - began))

    def report_medians(self, keys: int) -> tuple[float, float]:
        """Prints and returns the CPU seconds of a full listing, and the milliseconds for the first key."""
        warm = self.listing_cpu_seconds[1:]
        cpu, first = statistics.median(warm), statistics.median(self.first_key_ms)
        print(f"{self.name}: {keys:,} keys in {cpu:.2f} CPU-s ({min(warm):.2f} to {max(warm):.2f}), first key in {first:.2f} ms")
        seconds, idle = statistics.median(self.listing_seconds[1:]), statistics.median(self.idle_cores)
        print(f"  a listing lasts {seconds:.2f} s, in which the idle servers would use {seconds * idle:.2f} CPU-s")
        return cpu, first


def main() -> None:
    options = argparse.ArgumentParser(description=__doc__)
    options.add_argument("--eggss3", required=True, metavar="URL")
    options.add_argument("--seaweedfs", required=True, metavar="URL")
    options.add_argument("--keys", type=int, default=200_000)
    options.add_argument("--filled", action="store_true", help="use the keys of an earlier run")
    given = options.parse_args()
    if not given.filled:
        for url in (given.eggss3, given.seaweedfs):
            fill_bucket(url, given.keys)
        time.sleep(SETTLE_SECONDS)  # the servers compact their tables
    ours = MeasuredServer("eggss3", "eggs", S3Connection(given.eggss3))
    theirs = MeasuredServer("SeaweedFS", "weed", S3Connection(given.seaweedfs))
    for _ in range(1 + FULL_LISTINGS):  # the first listing warms the caches
        ours.measure_listing(given.keys, idle=theirs)
        theirs.measure_listing(given.keys, idle=ours)
    for server in [ours, theirs] * FIRST_KEYS:
        server.measure_first_key()
    our_cpu, our_first = ours.report_medians(given.keys)
    their_cpu, their_first = theirs.report_medians(given.keys)
    cpu_ratio = our_cpu / their_cpu if their_cpu else float("nan")
    print(f"eggss3 / SeaweedFS: CPU time {cpu_ratio:.2f} (target 0.5), first key {our_first / their_first:.2f} (target 1)")


if __name__ == "__main__":
    main()
