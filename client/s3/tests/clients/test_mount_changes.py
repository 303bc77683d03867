"""What S3 says about a file after a mount has changed it, and what the server leaves as people have set it."""

import gzip
import os
import shutil
import stat
import subprocess

import pytest
import s3fs
from conftest import MIB, next_second, refused

SAID = {"ContentEncoding": "gzip", "Metadata": {"sum": "1"}, "ContentType": "text/csv", "Tagging": "a=b"}
PACKED = gzip.compress(b"1,2\n")


def append(path, content):
    with open(path, "ab") as file:
        file.write(content)


def rewrite_with_the_old_time(path):
    before = path.stat()
    path.write_bytes(b"x" * before.st_size)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def replace_as_an_editor(path):
    """The new file gets the time and the extended attributes of the old one."""
    new = path.with_name("new")
    new.write_bytes(b"x" * path.stat().st_size)
    shutil.copystat(path, new)
    new.rename(path)


CHANGES = [lambda path: append(path, b"more"), rewrite_with_the_old_time, replace_as_an_editor, lambda path: os.truncate(path, 0)]


def said_about(bucket, key):
    head = bucket.head_object(Key=key)
    return head.get("ContentEncoding"), head["Metadata"], head["ContentType"], bucket.get_object_tagging(Key=key)["TagSet"]


def rights_of(path):
    found = path.stat()
    return found.st_uid, found.st_gid, stat.filemode(found.st_mode), {name: os.getxattr(path, name) for name in os.listxattr(path) if name.startswith("system.")}


def set_acl(path, *options):
    subprocess.run(["setfacl", *options, "-m", "u:1600:r-x", path], check=True)


@pytest.mark.parametrize("change", CHANGES)
def test_metadata_ends_with_its_bytes(bucket, change):
    bucket.put("a", PACKED, **SAID)
    change(bucket.path / "a")
    bucket.copy_object(Key="b", CopySource=f"{bucket.name}/a")
    assert said_about(bucket, "a") == said_about(bucket, "b") == (None, {}, "text/csv", [{"Key": "a", "Value": "b"}])


@pytest.mark.parametrize("size", [0, 10, 30 * MIB])
def test_metadata_survives_what_keeps_its_bytes(bucket, size):
    bucket.put("a", os.urandom(size), **SAID)
    said = said_about(bucket, "a")
    shutil.copy2(bucket.path / "a", bucket.path / "copied")
    subprocess.run(["eggscli", "snapshot", "create", f"/{bucket.name}", "then"], check=True)
    os.utime(bucket.path / "a")
    os.rename(bucket.path / "a", bucket.path / "moved")
    assert said[:2] == ("gzip", {"sum": "1"})
    assert [said_about(bucket, key) for key in ("copied", "moved", ".snapshots/then/a")] == [said] * 3


def test_last_modified_moves_with_the_content_and_with_nothing_else(bucket):
    keys = [f"data/{number}" for number in range(10)]  # a listing asks for the times of so many files at once

    def times():
        listed = [one["LastModified"] for one in bucket.list_objects_v2(Prefix="data/")["Contents"]]
        assert listed == [bucket.head_object(Key=key)["LastModified"] for key in keys]
        return listed

    def annotate(key):
        os.chmod(bucket.path / key, 0o640)
        os.utime(bucket.path / key, (1, 1))
        os.link(bucket.path / key, bucket.path / "link")
        os.unlink(bucket.path / "link")
        bucket.put_object_tagging(Key=key, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})

    def rename_away_and_back(_):
        os.rename(bucket.path / "data", bucket.path / "away")
        os.rename(bucket.path / "away", bucket.path / "data")

    (bucket.path / "data").mkdir()
    before = None
    for change in (lambda path: path.write_bytes(b"first")), *CHANGES[:2], rename_away_and_back:
        next_second()
        for key in keys:
            change(bucket.path / key)
        changed = times()
        assert before is None or min(changed) > max(before)
        next_second()
        for key in keys:
            annotate(key)
        before = times()
        assert before == changed


def test_a_renamed_bucket_has_new_times(s3, bucket):
    seen = bucket.put("a") and bucket.head_object(Key="a")["LastModified"]
    next_second()
    bucket.path.rename(f"{bucket.path}-new")
    assert s3.head_object(Bucket=f"{bucket.name}-new", Key="a")["LastModified"] > seen


@pytest.mark.parametrize(
    "change",
    [
        lambda path: os.chmod(path, 0o750),
        lambda path: os.chown(path, 1500, -1),
        lambda path: os.chown(path, -1, 2500),
        lambda path: os.setxattr(path, "user.project", b"payroll"),
        set_acl,
        lambda path: set_acl(path, "-d"),
    ],
)
def test_a_directory_on_which_a_person_has_set_something_stays(bucket, change):
    bucket.put("top/team/key")
    team = bucket.path / "top/team"
    change(team)
    before = team.stat().st_ino, rights_of(team)
    bucket.delete_object(Key="top/team/key")
    assert bucket.keys() == []
    for code, request in ("InvalidRequest", lambda: bucket.put("top")), ("BucketNotEmpty", bucket.delete_bucket):
        with refused(code) as response:
            request()
        assert "top/team" in response["Error"]["Message"]
    assert (team.stat().st_ino, rights_of(team)) == before


def test_a_directory_that_has_only_inherited_its_rights_goes(bucket):
    os.chown(bucket.path, 0, 2500)
    os.chmod(bucket.path, 0o2770)
    set_acl(bucket.path, "-d")
    bucket.put("way/down/key")
    bucket.delete_object(Key="way/down/key")
    assert os.listdir(bucket.path) == []


def test_a_directory_with_an_open_file_stays(bucket):
    bucket.put("out/last")
    with open(bucket.path / "out/log", "wb", buffering=0) as log:
        log.write(b"line")
        bucket.delete_object(Key="out/last")
    assert bucket.get("out/log") == b"line"


@pytest.mark.parametrize("has_acl", [False, True])
def test_a_replacement_keeps_the_rights_of_the_file(bucket, has_acl):
    bucket.put("a", b"first")
    path = bucket.path / "a"
    os.chown(path, 1500, 2500)
    os.chmod(path, 0o640)
    if has_acl:
        set_acl(path)
    set_acl(bucket.path, "-d")
    os.setxattr(path, "user.project", b"payroll")
    before = rights_of(path)
    bucket.copy_object(Key="a", CopySource=f"{bucket.name}/a", MetadataDirective="REPLACE")
    assert (rights_of(path), os.getxattr(path, "user.project")) == (before, b"payroll")
    tag = bucket.put("a", b"second")["ETag"]
    assert rights_of(path) == before
    bucket.put("a", os.urandom(MIB), IfMatch=tag)
    assert rights_of(path) == before
    bucket.complete_multipart_upload(**bucket.upload("a", [b"part"]))
    assert rights_of(path) == before


def test_a_version_that_is_copied_back_has_its_rights(bucket):
    bucket.set_versioning("Enabled")
    version = bucket.put("a", b"private")["VersionId"]
    os.chown(bucket.path / "a", 1500, 2500)
    os.chmod(bucket.path / "a", 0o600)
    before = rights_of(bucket.path / "a")
    bucket.delete_object(Key="a")
    bucket.copy_object(Key="a", CopySource={"Bucket": bucket.name, "Key": "a", "VersionId": version})
    assert rights_of(bucket.path / "a") == before


@pytest.mark.parametrize("door", ["mount", "S3"])
def test_a_grown_file_is_read_under_its_earlier_etag_but_not_changed(bucket, door):
    (bucket.path / "a").write_bytes(b"first") if door == "mount" else bucket.put("a", b"first")
    old = bucket.head_object(Key="a")["ETag"]
    append(bucket.path / "a", b" and more")
    got = bucket.get_object(Key="a", IfMatch=old, Range="bytes=1-")
    assert (got["Body"].read(), got["ETag"], got["ContentRange"]) == (b"irst", old, "bytes 1-4/5")
    assert bucket.head_object(Key="a", IfMatch=old)["ContentLength"] == 5
    assert bucket.get("a", IfNoneMatch=old) == b"first and more"
    onto_itself = {"Key": "a", "CopySource": f"{bucket.name}/a", "MetadataDirective": "REPLACE"}
    for request in (
        lambda: bucket.put("a", IfMatch=old),
        lambda: bucket.delete_object(Key="a", IfMatch=old),
        lambda: bucket.copy_object(**onto_itself, CopySourceIfMatch=old),
    ):
        with refused("PreconditionFailed"):
            request()
    (bucket.path / "a").write_bytes(b"other, and longer than before")
    with refused("PreconditionFailed"):
        bucket.get("a", IfMatch=old)


def test_s3fs_reads_a_file_while_it_grows(bucket):
    content = os.urandom(11 * MIB)
    (bucket.path / "a").write_bytes(content)
    with s3fs.S3FileSystem().open(f"{bucket.name}/a", block_size=5 * MIB) as reader:
        begun = reader.read(10)
        append(bucket.path / "a", b"more")
        assert begun + reader.read() == content
