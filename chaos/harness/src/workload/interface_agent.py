"""Runs the calls of interfaces.rs through one interface: `mount`, `s3` or `python`.

A call is a line "VERB PATH BESIDE LENGTH" and the content. An answer is a line "OUTCOME LENGTH" and the content or the error.
"""

import contextlib
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

cleanup = contextlib.ExitStack()


def start(program, arguments, ready):
    """Starts a program of EggsFS. Returns the first true result of `ready`, which gets the log."""
    log = Path(os.environ["LOGS"], f"interface-{program}.log")
    with log.open("w") as output:
        command = [Path(os.environ["PROGRAMS"], program), *arguments]
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    cleanup.callback(process.wait)
    cleanup.callback(process.kill)
    while not (found := ready(log.read_text())):
        assert process.poll() is None, log.read_text()
        time.sleep(0.05)
    return found


class FileInterface:
    """`open` and `names` behave like those of Python and its module `os`."""

    def read(self, path, *_):
        with self.open(self.root + path, "rb") as file:
            return file.read()

    def replace(self, path, _, content, mode="wb"):
        with self.open(self.root + path, mode) as file:
            file.write(content)

    def rename_over(self, path, beside, content):
        self.replace(beside, None, content)
        self.names.replace(self.root + beside, self.root + path)

    def delete(self, path, *_):
        self.names.remove(self.root + path)


class PythonInterface(FileInterface):
    def __init__(self):
        import eggsfs

        self.root, self.names = "/", eggsfs.connect()
        self.open = self.names.open

    def create(self, path, _, content):
        self.replace(path, None, content, "xb")


class MountInterface(FileInterface):
    def __init__(self):
        self.root, self.names, self.open = tempfile.mkdtemp(prefix="eggs-interface-") + "/", os, open
        cleanup.callback(os.rmdir, self.root)
        cleanup.callback(subprocess.run, ["fusermount3", "-quz", self.root])
        start("eggsfuse", ["--mount", self.root], lambda _: os.path.ismount(self.root))

    def create(self, path, beside, content):
        # O_EXCL takes the name at `open` and gives it content at `close`. Only a link does both in one step.
        self.replace(beside, None, content)
        os.link(self.root + beside, self.root + path)


class S3Interface:
    def __init__(self):
        import boto3
        from botocore.config import Config

        keys = cleanup.enter_context(tempfile.NamedTemporaryFile(buffering=0))
        secret = os.urandom(16).hex()
        keys.write(f'[[key]]\nid = "interface"\nsecret = "{secret}"\n'.encode())
        found = start("eggss3", ["--listen=127.0.0.1:0", "--keys", keys.name], re.compile(r"serving S3.* address=(\S+) ").search)
        # S3 has no request ids, so a repeated request could take effect twice.
        config = Config(retries={"max_attempts": 0}, s3={"addressing_style": "path"}, proxies={})
        session = boto3.Session("interface", secret, region_name="us-east-1")
        self.s3, self.exclusive = (session.client("s3", endpoint_url=f"http://{found[1]}", config=config) for _ in range(2))
        self.exclusive.meta.events.register("before-sign.s3", lambda request, **_: request.headers.add_header("If-None-Match", "*"))

    def call(self, method, path, **arguments):
        bucket, key = path.split("/")
        try:
            return method(Bucket=bucket, Key=key, **arguments)
        except self.s3.exceptions.ClientError as error:
            refusals = {"NoSuchKey": FileNotFoundError, "PreconditionFailed": FileExistsError}
            raise refusals.get(error.response["Error"]["Code"], error)

    def read(self, path, *_):
        return self.call(self.s3.get_object, path)["Body"].read()

    def create(self, path, _, content):
        self.call(self.exclusive.put_object, path, Body=content)

    def replace(self, path, _, content):
        self.call(self.s3.put_object, path, Body=content)

    def rename_over(self, path, beside, content):
        self.replace(beside, None, content)
        self.call(self.s3.copy_object, path, CopySource=beside)

    def clear(self, path, *_):
        self.call(self.s3.delete_object, path)


def answer(outcome, content=b""):
    sys.stdout.buffer.write(f"{outcome} {len(content)}\n".encode() + content)
    sys.stdout.flush()


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
with cleanup:
    interface = {"mount": MountInterface, "s3": S3Interface, "python": PythonInterface}[sys.argv[1]]()
    answer("done")
    for line in sys.stdin.buffer:
        verb, path, beside, length = line.decode().split()
        run = getattr(interface, verb.replace("-", "_"))
        try:
            answer("done", run(path, beside, sys.stdin.buffer.read(int(length))) or b"")
        except FileExistsError:
            answer("exists")
        except FileNotFoundError:
            answer("missing")
        except Exception as error:
            answer("failed", repr(error).encode())
