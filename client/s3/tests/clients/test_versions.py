"""Buckets with and without versioning."""

import subprocess
from concurrent.futures import ThreadPoolExecutor

import boto3
import pytest
from conftest import refused


def versions(bucket):
    """The ids of all versions, and those of all delete markers."""
    page = bucket.list_object_versions()
    return [[one["VersionId"] for one in page.get(kind, [])] for kind in ("Versions", "DeleteMarkers")]


@pytest.mark.parametrize("status", [None, "Enabled", "Suspended"])
def test_boto3_empties_a_bucket_and_nothing_comes_back(bucket, status):
    if status:
        bucket.set_versioning(status)
    for key in ["a", "a", "a", "dir/b", "dir/b"]:
        bucket.put(key, b"1")
    handle = boto3.resource("s3").Bucket(bucket.name)
    handle.objects.all().delete()
    handle.object_versions.page_size(2).delete()
    assert bucket.keys() == [] and versions(bucket) == [[], []]
    handle.delete()


@pytest.mark.parametrize("status", [None, "Enabled", "Suspended"])
def test_undelete_brings_back_an_object_with_its_etag(bucket, status):
    if status:
        bucket.set_versioning(status)
    tag = bucket.put("way/down/key", b"wanted")["ETag"]
    bucket.delete_object(Key="way/down/key")
    subprocess.run(["eggscli", "undelete", f"/{bucket.name}/way/down/key"], check=True)
    assert bucket.get("way/down/key", IfMatch=tag) == b"wanted"


def test_an_unversioned_bucket_has_only_null_versions(bucket):
    assert "VersionId" not in bucket.put("a", b"1") | bucket.put("a", b"2") | bucket.put("gone")
    assert "DeleteMarker" not in bucket.delete_object(Key="gone")
    assert versions(bucket) == [["null"], []]
    bucket.set_versioning("Enabled")
    newer = bucket.put("a", b"3")["VersionId"]
    assert versions(bucket) == [[newer, "null"], []]
    assert bucket.get("a", VersionId="null") == b"2"


def test_deleting_the_newest_entry_uncovers_the_one_before(bucket):
    bucket.set_versioning("Enabled")
    first, second = (bucket.put("a", body)["VersionId"] for body in (b"1", b"2"))
    markers = [bucket.delete_object(Key="a")["VersionId"] for _ in range(2)]
    assert versions(bucket) == [[second, first], markers[::-1]]
    with refused("BucketNotEmpty"):
        bucket.delete_bucket()
    for marker in markers:
        with refused("NoSuchKey"):
            bucket.get("a")
        assert bucket.delete_object(Key="a", VersionId=marker)["DeleteMarker"]
    assert bucket.get("a") == b"2"
    bucket.delete_object(Key="a", VersionId=second)
    assert bucket.get("a") == b"1"
    with refused("NoSuchVersion"):
        bucket.get("a", VersionId=second)


def test_a_suspended_bucket_replaces_its_null_version_and_keeps_the_others(bucket):
    bucket.put("a", b"null")
    bucket.set_versioning("Enabled")
    kept = bucket.put("a", b"kept")["VersionId"]
    bucket.set_versioning("Suspended")
    bucket.put("a", b"null again")
    assert versions(bucket) == [["null", kept], []]
    bucket.delete_object(Key="a")
    assert versions(bucket) == [[kept], ["null"]]


def test_changes_on_a_mount_make_versions_too(bucket):
    bucket.set_versioning("Enabled")
    (bucket.path / "a").write_bytes(b"1")
    bucket.put("a", b"2")
    (bucket.path / "a").unlink()
    ids, [marker] = versions(bucket)
    assert [bucket.get("a", VersionId=one) for one in ids] == [b"2", b"1"]
    bucket.delete_object(Key="a", VersionId=marker)
    assert bucket.get("a") == b"2"


def test_deleting_an_old_version_does_not_undo_a_deletion_on_a_mount(bucket):
    bucket.set_versioning("Enabled")
    first, second = (bucket.put("a", body)["VersionId"] for body in (b"1", b"2"))
    (bucket.path / "a").unlink()
    bucket.delete_object(Key="a", VersionId=second)
    assert bucket.keys() == [] and versions(bucket)[0] == [first]


def test_a_client_that_deletes_while_it_pages_sees_each_version_once(s3, bucket):
    bucket.set_versioning("Enabled")
    made = [bucket.put(key)["VersionId"] for key in "bbbbaaaaa"][::-1]
    seen = []
    for page in s3.get_paginator("list_object_versions").paginate(Bucket=bucket.name, PaginationConfig={"PageSize": 3}):
        seen += [one["VersionId"] for one in page["Versions"]]
        last = page["Versions"][-1]
        bucket.delete_object(Key=last["Key"], VersionId=last["VersionId"])
    assert seen == made


def test_completions_of_one_upload_at_the_same_time_make_one_version(bucket):
    bucket.set_versioning("Enabled")
    upload = bucket.upload("a", [b"1"])
    with ThreadPoolExecutor(4) as pool:
        ids = set(pool.map(lambda _: bucket.complete_multipart_upload(**upload)["VersionId"], range(4)))
    assert versions(bucket) == [list(ids), []]


def test_a_version_can_be_read_by_its_id_after_a_mount_has_overwritten_it(bucket):
    bucket.set_versioning("Enabled")
    stored = bucket.put("a", b"1")
    (bucket.path / "a").write_bytes(b"2")
    assert bucket.get("a", VersionId=stored["VersionId"], IfMatch=stored["ETag"]) == b"1"


def test_the_id_of_a_content_that_a_mount_has_replaced_reads_it_and_deletes_nothing(bucket):
    bucket.set_versioning("Enabled")
    first = bucket.put("a", b"1")["VersionId"]
    (bucket.path / "a").write_bytes(b"2")
    with refused("InvalidRequest"):
        bucket.delete_object(Key="a", VersionId=first)
    assert bucket.get("a", VersionId=first) == b"1"
