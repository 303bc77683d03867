"""A symlink that stays within its bucket reads and lists as its target. Changes act on the link."""

import os
import stat
import subprocess

import pytest
from conftest import next_second, refused

NOWHERE = {"absolute": "/etc/hostname", "out": "../public/a", "up": "..", "here": ".", "self": "self", "gone": "none", "slash": "run/5/model/"}


@pytest.fixture
def linked(bucket):
    """A checkpoint, a link to its file, a link to its directory, and the keys around that link."""
    for key in "run/5/model", "run/5/deep/state", "latest-1", "latest.txt", "latest0":
        bucket.put(key, key.encode(), Metadata={"of": key})
    (bucket.path / "latest").symlink_to("run/5")
    (bucket.path / "run/best").symlink_to("../latest/./model")
    return bucket


KEYS = ["latest-1", "latest.txt", "latest/deep/state", "latest/model", "latest0", "run/5/deep/state", "run/5/model", "run/best"]


def test_a_link_reads_and_lists_as_its_target(linked):
    for size in 1, 2, 3, 1000:
        assert linked.keys(size) == KEYS
        assert linked.keys(size, Delimiter="/") == ["latest-1", "latest.txt", "latest/", "latest0", "run/"]
    assert linked.keys(Prefix="latest/") == KEYS[2:4]
    assert linked.keys(Prefix="latest.") == ["latest.txt"]
    for after in "latest", "latest-", "latest/", "latest/deep/state":
        assert linked.keys(StartAfter=after) == [key for key in KEYS if key > after]
    listed = {one["Key"]: one for one in linked.list_objects_v2()["Contents"]}
    for key in "latest/model", "run/best":
        got = linked.get_object(Key=key)
        assert (got["Body"].read(), got["Metadata"]) == (b"run/5/model", {"of": "run/5/model"})
        assert got["ETag"] == listed[key]["ETag"] == listed["run/5/model"]["ETag"]
        assert got["LastModified"] == listed[key]["LastModified"]


def test_a_link_to_an_older_target_has_a_new_time(linked):
    linked.put("run/6/model", b"run/6/model")
    seen = linked.head_object(Key="run/best")["LastModified"]
    next_second()
    (linked.path / "next").symlink_to("run/6")
    (linked.path / "next").rename(linked.path / "latest")
    assert linked.get("run/best", IfModifiedSince=seen) == b"run/6/model"


def test_links_that_leave_or_loop_lead_nowhere_and_go_with_their_bucket(linked):
    for name, target in NOWHERE.items():
        (linked.path / name).symlink_to(target)
    (linked.path / "run/5/deep/back").symlink_to("../..")
    (linked.path / "run/5/around").symlink_to(f"../../../{linked.name}/latest0")
    assert linked.keys() == KEYS
    for key in *NOWHERE, "here/latest0", f"up/{linked.name}/latest0", "latest/deep/back/best", "run/5/around":
        with refused("NoSuchKey"):
            linked.get(key)
    linked.delete_objects(Delete={"Objects": [{"Key": key} for key in KEYS]})
    assert linked.keys() == []
    linked.delete_bucket()


def test_two_directories_that_link_to_each_other_list_once_more(bucket):
    for own, other in "ab", "ba":
        bucket.put(f"{own}/file")
        (bucket.path / own / other).symlink_to(f"../{other}")
    assert bucket.keys() == ["a/b/file", "a/file", "b/a/file", "b/file"]


@pytest.mark.parametrize("versioning", [None, "Enabled"])
def test_changes_never_reach_a_target(linked, versioning):
    if versioning:
        linked.set_versioning(versioning)
    tags = {"Tagging": {"TagSet": []}}
    for request in (
        lambda: linked.put("latest/model"),
        lambda: linked.put("latest/new/key"),
        lambda: linked.put("latest/"),
        lambda: linked.create_multipart_upload(Key="latest/new"),
        lambda: linked.delete_object(Key="latest/model"),
        lambda: linked.delete_object(Key="latest/model", VersionId="null"),
        lambda: linked.delete_object(Key="latest/deep/"),
        lambda: linked.put_object_tagging(Key="latest/model", **tags),
        lambda: linked.put_object_tagging(Key="run/best", **tags),
    ):
        with refused("AccessDenied"):
            request()
    with refused("PreconditionFailed"):
        linked.put("run/best", IfNoneMatch="*")
    linked.put("run/best", b"own", IfMatch=linked.head_object(Key="run/best")["ETag"])
    (linked.path / "other").symlink_to("run/5/model")
    (linked.path / "dead").symlink_to("none")
    linked.put("dead", b"alive", IfNoneMatch="*")
    for key in "other", "latest/":
        linked.delete_object(Key=key)
    assert sorted(os.listdir(linked.path)) == ["dead", "latest-1", "latest.txt", "latest0", "run"]
    assert [linked.get(key) for key in ("run/5/model", "run/best", "dead")] == [b"run/5/model", b"own", b"alive"]


def test_a_versioned_bucket_with_links_can_be_emptied(linked):
    linked.set_versioning("Enabled")
    versions = [{"Key": one["Key"], "VersionId": one["VersionId"]} for one in linked.list_object_versions()["Versions"]]
    assert [one["Key"] for one in versions] == KEYS
    linked.delete_objects(Delete={"Objects": versions})
    linked.delete_bucket()


def test_a_copy_of_a_link_onto_itself_stays_as_closed_as_its_target(linked):
    os.chmod(linked.path / "run/5", 0o700)
    linked.copy_object(Key="run/best", CopySource=f"{linked.name}/run/best", MetadataDirective="REPLACE")
    assert stat.filemode((linked.path / "run/best").lstat().st_mode) == "-rw-------"


def test_a_refused_deletion_of_a_bucket_leaves_its_links(bucket):
    (bucket.path / "link").symlink_to("none")
    subprocess.run(["eggscli", "snapshot", "create", f"/{bucket.name}", "then"], check=True)
    with refused("BucketNotEmpty"):
        bucket.delete_bucket()
    assert os.listdir(bucket.path) == ["link"]
