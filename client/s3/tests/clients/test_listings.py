"""Listings and directories."""

import os
import subprocess
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import MIB, refused


def test_any_delimiter_rolls_keys_up_on_pages_of_any_size(bucket):
    keys = sorted([f"log-{day}-{at:02}" for day in (1, 2) for at in range(40)] + ["a/b-c", "a/b/", "a.b", "a0", "z/y/x", "z/y-"])
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(bucket.put, keys))
    for prefix, delimiter in [("", ""), ("", "/"), ("", "-"), ("log-", "-"), ("a/", "/"), ("", "/y"), ("z", "y")]:
        below = [key[len(prefix) :] for key in keys if key.startswith(prefix)]
        expected = sorted({prefix + ("".join(key.partition(delimiter)[:2]) if delimiter else key) for key in below})
        for size in (1000, 7) + ((1,) if len(expected) < 20 else ()):
            assert bucket.keys(size, Prefix=prefix, Delimiter=delimiter) == expected, (prefix, delimiter, size)


def test_a_directory_on_the_way_goes_with_its_last_key_and_a_stored_one_stays(bucket):
    bucket.put("kept/", Metadata={"mode": "493"})
    bucket.put("kept/way/down/key")
    assert bucket.keys() == ["kept/", "kept/way/down/key"]
    bucket.delete_object(Key="kept/way/down/key")
    assert bucket.keys() == bucket.keys(Delimiter="/") == ["kept/"]
    assert bucket.head_object(Key="kept/")["Metadata"] == {"mode": "493"}
    assert os.listdir(bucket.path / "kept") == []
    with refused("BucketNotEmpty"):
        bucket.delete_bucket()
    bucket.delete_object(Key="kept/")
    assert bucket.keys(Delimiter="/") == os.listdir(bucket.path) == []


def test_a_directory_of_a_mount_is_a_key_while_it_is_empty(bucket):
    (bucket.path / "empty").mkdir()
    (bucket.path / "full").mkdir()
    (bucket.path / "full/file").write_bytes(b"1")
    assert bucket.keys() == ["empty/", "full/file"]
    bucket.delete_object(Key="full/file")
    assert bucket.keys() == ["empty/", "full/"]


@pytest.mark.parametrize("key", ["queue/job-{}", "queue/{}/"])
def test_writers_succeed_while_others_empty_their_directory(bucket, key):
    def churn(worker):
        for _ in range(8):
            bucket.put(key.format(worker))
            bucket.head_object(Key=key.format(worker))
            bucket.delete_object(Key=key.format(worker))

    with ThreadPoolExecutor(3) as pool:
        list(pool.map(churn, range(3)))
    assert bucket.keys(Delimiter="/") == []


def test_a_directory_with_a_policy_outlives_its_last_key(bucket):
    bucket.put("team/key")
    subprocess.run(["eggscli", "policy", "set", f"/{bucket.name}/team", "retention", "--keep", "30d"], check=True)
    time.sleep(1.5)  # the server remembers policies for a second
    bucket.delete_object(Key="team/key")
    assert bucket.keys(Delimiter="/") == [] and os.listdir(bucket.path) == ["team"]


@pytest.mark.parametrize("size", [10, 6 * MIB])
def test_a_slow_upload_survives_the_removal_of_its_directory(s3, bucket, size):
    bucket.put("dir/last")
    content = os.urandom(size)

    def body():
        yield content[: size // 2]
        time.sleep(0.3)
        bucket.delete_object(Key="dir/last")
        yield content[size // 2 :]

    url = s3.generate_presigned_url("put_object", {"Bucket": bucket.name, "Key": "dir/slow"})
    urllib.request.urlopen(urllib.request.Request(url, body(), {"Content-Length": str(size)}, method="PUT"))
    assert bucket.get("dir/slow") == content
