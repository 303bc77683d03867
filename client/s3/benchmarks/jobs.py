"""Runs the same jobs on several S3 servers, which take turns. Prints the median times as JSON, for scripts/figures.py."""

import argparse
import hashlib
import hmac
import html
import http.client
import json
import multiprocessing
import os
import random
import re
import statistics
import sys
import time
from urllib.parse import quote, urlsplit

MIB = 1 << 20
# The AWS CLI has parts of this size.
PART_BYTES = 8 * MIB
SAMPLE_BYTES = 110_000
# Connections of a job, and of the requests that only prepare one.
WORKERS, LOADERS = 4, 16
# A peer answers with an error of the server until its disks have registered.
ATTEMPTS = 60
# A run with --filled expects the bytes of the earlier one.
CONTENT = random.Random(0).randbytes(PART_BYTES)


class S3Connection:
    """One HTTP connection that signs its requests. An SDK would use more CPU time than the servers."""

    def __init__(self, url):
        self.host = urlsplit(url).netloc
        self.http = http.client.HTTPConnection(self.host, timeout=300)

    def send(self, method, key, query=None, body=b"", headers=None):
        """Returns the headers and the body of the answer. Repeats the request after an error of the server."""
        path = f"/jobs/{key}".rstrip("/")
        text = "&".join(f"{name}={quote(str(value), safe='')}" for name, value in sorted((query or {}).items()))
        for _ in range(ATTEMPTS):
            self.http.request(method, f"{path}?{text}" if text else path, body, self.sign(method, path, text) | (headers or {}))
            response = self.http.getresponse()
            answer = response.read()
            if response.status < 300:
                return response.headers, answer
            if response.status < 500:
                break
            time.sleep(1)
        raise RuntimeError(f"{method} {self.host}{path}: {response.status} {answer!r}")

    def sign(self, method, path, query):
        """Returns the headers of Signature Version 4. The body is not signed, as with rclone."""
        now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), "UNSIGNED-PAYLOAD"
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


def find_element(name, document):
    found = re.search(f"<{name}>([^<]+)<".encode(), document)
    return found and html.unescape(found[1].decode())


def run_share(url, work, items):
    s3 = S3Connection(url)
    return [work(s3, *item) for item in items]


def run_all(url, work, items, workers=WORKERS):
    """Calls `work` for each item, in several processes with one connection each."""
    with multiprocessing.Pool(workers) as pool:
        shares = pool.starmap(run_share, [(url, work, items[first::workers]) for first in range(workers)])
    return [result for share in shares for result in share]


def put_object(s3, key, size):
    s3.send("PUT", key, body=CONTENT[:size])


def put_part(s3, key, upload, number):
    return number, s3.send("PUT", key, {"partNumber": number, "uploadId": upload}, CONTENT)[0]["ETag"]


def get_bytes(s3, key, size, start=None):
    headers = {} if start is None else {"Range": f"bytes={start}-{start + size - 1}"}
    if s3.send("GET", key, headers=headers)[1] != CONTENT[:size]:
        raise RuntimeError(f"{s3.host} has returned wrong bytes of {key}")


def upload_large(url, given, turn):
    key = f"large/{turn}"
    upload = find_element("UploadId", S3Connection(url).send("POST", key, {"uploads": ""})[1])
    parts = sorted(run_all(url, put_part, [(key, upload, number + 1) for number in range(given.parts)]))
    document = "".join(f"<Part><PartNumber>{number}</PartNumber><ETag>{tag}</ETag></Part>" for number, tag in parts)
    S3Connection(url).send("POST", key, {"uploadId": upload}, f"<CompleteMultipartUpload>{document}</CompleteMultipartUpload>".encode())


def download_large(url, given, turn):
    run_all(url, get_bytes, [(f"large/{turn}", PART_BYTES, number * PART_BYTES) for number in range(given.parts)])


def get_samples(url, given, turn):
    samples = [(f"samples/{number}.jpg", SAMPLE_BYTES) for number in range(given.samples)]
    random.Random(turn).shuffle(samples)
    run_all(url, get_bytes, samples)


def list_keys(url, given, _turn):
    s3, query, count = S3Connection(url), {"list-type": 2, "prefix": "keys/"}, 0
    while True:
        page = s3.send("GET", "", query)[1]
        count += page.count(b"<Key>")
        if (token := find_element("NextContinuationToken", page)) is None:
            break
        query["continuation-token"] = token
    if count != given.keys:
        raise RuntimeError(f"{url} lists {count} of {given.keys} keys")


def fill_bucket(url, given):
    S3Connection(url).send("PUT", "")
    run_all(url, put_object, [(f"samples/{number}.jpg", SAMPLE_BYTES) for number in range(given.samples)], LOADERS)
    run_all(url, put_object, [(f"keys/part-{number:08}.parquet", 8) for number in range(given.keys)], LOADERS)


JOBS = {"large upload": upload_large, "large download": download_large, "GET of 110 KB": get_samples, "listing": list_keys}


def main():
    options = argparse.ArgumentParser(description=__doc__)
    options.add_argument("servers", nargs="+", metavar="NAME=URL")
    options.add_argument("--parts", type=int, default=64, help="parts of 8 MiB of the large object")
    options.add_argument("--samples", type=int, default=4000, help="objects of 110 KB")
    options.add_argument("--keys", type=int, default=100_000, help="keys of the listing")
    options.add_argument("--turns", type=int, default=3)
    options.add_argument("--filled", action="store_true", help="use the objects of an earlier run")
    given = options.parse_args()
    servers = dict(server.split("=", 1) for server in given.servers)
    for name, url in servers.items():
        if not given.filled:
            print(f"filling {name}", file=sys.stderr)
            fill_bucket(url, given)
    figures = []
    for job, run_job in JOBS.items():
        seconds = {name: [] for name in servers}
        for turn in range(given.turns):
            for name, url in servers.items():
                os.sync()  # no server pays for the writes of another one
                began = time.monotonic()
                run_job(url, given, turn)
                seconds[name].append(time.monotonic() - began)
                print(f"{job}: {name}: {seconds[name][-1]:.2f} s", file=sys.stderr)
        figures += [{"what": f"{job}: {name}: time", "value": statistics.median(taken), "unit": "s"} for name, taken in seconds.items()]
    print(json.dumps(figures))


if __name__ == "__main__":
    main()
