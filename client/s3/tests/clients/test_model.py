"""Draws changes through the mount and through S3.

The rule: a client that trusts ETag, LastModified or metadata, as the documentation of S3 allows, never keeps old content.
The mount is the reference. All contents that are written whole have one size, so that sizes give nothing away.
"""

import contextlib
import hashlib
import os
import random
import shutil
import subprocess

import pytest
from botocore.exceptions import ClientError
from conftest import Bucket, next_second

BATCHES, STEPS = 12, 8
DIRECTORIES = ["a", "b", "a.b", "a/c"]
FIRST_SEED = int(os.environ.get("EGGS_SEED", "0"))


class TwoDoors:
    """Each method that begins with `step_` is a change. It may fail, but then it must not break the rule either."""

    def __init__(self, bucket, seed):
        self.bucket, self.random, self.snapshots = bucket, random.Random(seed), []

    def draw_key(self):
        return f"{self.random.choice(DIRECTORIES)}/{self.random.choice('xyz')}"

    def draw_path(self):
        return self.bucket.path / self.draw_key()

    def draw_directory(self):
        return self.bucket.path / self.random.choice(DIRECTORIES)

    def draw_content(self):
        return self.random.randbytes(16)

    def run_cli(self, *words):
        subprocess.run(["eggscli", *words], capture_output=True, check=False)

    def step_put(self):
        content = self.draw_content()
        self.bucket.put(self.draw_key(), content, Metadata={"sum": hashlib.sha256(content).hexdigest(), "mtime": str(self.random.randrange(10**9))})

    def step_copy(self):
        self.bucket.copy_object(Key=self.draw_key(), CopySource=f"{self.bucket.name}/{self.draw_key()}")

    def step_delete(self):
        self.bucket.delete_object(Key=self.draw_key())

    def step_write(self):
        path = self.draw_path()
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(self.draw_content())
        if self.random.random() < 0.5:
            os.utime(path, (self.random.randrange(10**9),) * 2)

    def step_append(self):
        with open(self.draw_path(), "ab") as file:
            file.write(b"+")

    def step_copy_with_attributes(self):
        shutil.copy2(self.draw_path(), self.draw_path())

    def step_rename(self):
        self.draw_path().rename(self.draw_path())

    def step_swap_directories(self):
        one, other = (self.bucket.path / name for name in self.random.sample(DIRECTORIES[:3], 2))
        other.mkdir(exist_ok=True)
        one.rename(self.bucket.path / "aside")
        other.rename(one)
        (self.bucket.path / "aside").rename(other)

    def step_hard_link(self):
        os.link(self.draw_path(), self.draw_path())

    def step_link_file(self):
        self.replace_by_link(self.draw_path(), self.draw_path())

    def step_link_directory(self):
        self.replace_by_link(self.bucket.path / "latest", self.draw_directory())

    def replace_by_link(self, path, target):
        path.unlink(missing_ok=True)
        path.symlink_to(os.path.relpath(target, path.parent))

    def step_unlink(self):
        self.draw_path().unlink()

    def step_undelete(self):
        self.run_cli("undelete", f"/{self.bucket.name}/{self.draw_key()}")

    def step_snapshot(self):
        self.snapshots.append(f"s{len(self.snapshots)}")
        self.run_cli("snapshot", "create", f"/{self.bucket.name}", self.snapshots[-1])

    def step_restore(self):
        if self.snapshots:
            self.run_cli("snapshot", "restore", f"/{self.bucket.name}", self.random.choice(self.snapshots), self.random.choice(DIRECTORIES))

    def run_batch(self):
        names = [name for name in dir(self) if name.startswith("step_")] + ["step_put", "step_write"] * 2
        for name in self.random.choices(names, k=STEPS):
            print(name)
            with contextlib.suppress(OSError, ClientError):
                getattr(self, name)()


def read_tree(top):
    """The content of each file, as a program sees it that follows symlinks within the tree."""
    paths = (os.path.join(place, name) for place, _, names in os.walk(top, followlinks=True) for name in names)
    inside = (path for path in paths if os.path.isfile(path) and os.path.realpath(path).startswith(f"{top}/"))
    return {os.path.relpath(path, top): open(path, "rb").read() for path in inside}


def check_cache(bucket, seen, tree):
    """`seen` has the content and the headers that a cache got for each key."""
    listed = {one["Key"]: one for one in bucket.list_objects_v2().get("Contents", []) if not one["Key"].endswith("/")}
    assert sorted(listed) == sorted(tree)
    for key, content in tree.items():
        got = bucket.get_object(Key=key)
        assert got["Body"].read() == content, key
        assert (got["ETag"], got["LastModified"]) == (listed[key]["ETag"], listed[key]["LastModified"]), key
        assert got["Metadata"].get("sum") in (None, hashlib.sha256(content).hexdigest()), key
        old_content, old = seen.get(key, (content, got))
        assert got["LastModified"] >= old["LastModified"], key
        if old_content != content:
            assert got["LastModified"] > old["LastModified"] and got["ETag"] != old["ETag"], key
            with contextlib.suppress(ClientError):
                assert bucket.get(key, IfMatch=old["ETag"]) == old_content, key
        seen[key] = content, got


@pytest.mark.parametrize("seed", range(FIRST_SEED, FIRST_SEED + 2))
def test_a_client_that_trusts_s3_never_keeps_old_content(s3, bucket, tmp_path, seed):
    doors, seen, copy = TwoDoors(bucket, seed), {}, Bucket(s3, f"{bucket.name}-copy")
    copy.create_bucket()
    rclone = ["rclone", "--config=/dev/null", "--s3-provider=Other", "--s3-env-auth", f"--s3-endpoint={os.environ['AWS_ENDPOINT_URL']}"]
    for _ in range(BATCHES):
        next_second()
        doors.run_batch()
        tree = read_tree(bucket.path)
        check_cache(bucket, seen, tree)
        subprocess.run([*rclone, "sync", f":s3:{bucket.name}", tmp_path], check=True)
        assert read_tree(tmp_path) == tree
        subprocess.run(["aws", "s3", "sync", "--quiet", "--delete", f"s3://{bucket.name}", f"s3://{copy.name}"], check=True)
        assert read_tree(copy.path) == tree
    assert len(seen) > 5
