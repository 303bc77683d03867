"""What a listing through S3 costs: CPU time of the servers for all keys, and the time for the first key."""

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
from pathlib import Path
from urllib.parse import quote, urlsplit

BUCKET = "listing"
PREFIX = "keys/"
LOADERS = 16
ATTEMPTS = 30
FULL_LISTINGS = 3
FIRST_KEYS = 101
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
    """Returns the CPU time of all processes whose names begin with `program`."""
    ticks = 0
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            front, _, back = path.read_text().rpartition(")")
        except OSError:  # the process has ended
            continue
        if front.partition("(")[2].startswith(program):
            ticks += sum(map(int, back.split()[11:13]))
    return ticks / os.sysconf("SC_CLK_TCK")


def measure_server(name: str, url: str, program: str, keys: int) -> tuple[float, float]:
    """Returns the CPU seconds of a full listing, and the median milliseconds for the first key."""
    s3 = S3Connection(url)
    count_keys(s3)  # warms the caches
    began, cpu_before = time.monotonic(), cpu_seconds(program)
    for _ in range(FULL_LISTINGS):
        found = count_keys(s3)
        if found != keys:
            raise RuntimeError(f"{name} lists {found} of {keys} keys")
    cpu = (cpu_seconds(program) - cpu_before) / FULL_LISTINGS
    seconds = (time.monotonic() - began) / FULL_LISTINGS
    times = []
    for _ in range(FIRST_KEYS):
        began = time.monotonic()
        s3.list_page({"max-keys": "1"})
        times.append(1000 * (time.monotonic() - began))
    first = statistics.median(times)
    print(f"{name}: {keys:,} keys in {seconds:.2f} s and {cpu:.2f} CPU-s, first key in {first:.2f} ms")
    return cpu, first


def main() -> None:
    options = argparse.ArgumentParser(description=__doc__)
    options.add_argument("--eggss3", required=True, metavar="URL")
    options.add_argument("--seaweedfs", required=True, metavar="URL")
    options.add_argument("--keys", type=int, default=200_000)
    given = options.parse_args()
    for url in (given.eggss3, given.seaweedfs):
        fill_bucket(url, given.keys)
    time.sleep(SETTLE_SECONDS)  # the servers compact their tables
    our_cpu, our_first = measure_server("eggss3", given.eggss3, "eggs", given.keys)
    their_cpu, their_first = measure_server("SeaweedFS", given.seaweedfs, "weed", given.keys)
    cpu_ratio = our_cpu / their_cpu if their_cpu else float("nan")
    print(f"eggss3 / SeaweedFS: CPU time {cpu_ratio:.2f} (target 0.5), first key {our_first / their_first:.2f} (target 1)")


if __name__ == "__main__":
    main()
