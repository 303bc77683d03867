"""Each field of a request is honoured or refused."""

import base64
import datetime
import hashlib
import http.client
import os
import urllib.parse
import zlib

import boto3
import pytest
from botocore.config import Config
from conftest import MIB, Bucket, refused

PARTS = [os.urandom(5 * MIB), b"tail"]
WHOLE = b"".join(PARTS)


def encoded(digest):
    return base64.b64encode(digest).decode()


def crc32(content):
    return encoded(zlib.crc32(content).to_bytes(4, "big"))


def send(method, url, body=None, **headers):
    url = urllib.parse.urlsplit(url)
    connection = http.client.HTTPConnection(url.netloc)
    connection.request(method, f"{url.path}?{url.query}", body, {name.replace("_", "-"): value for name, value in headers.items()})
    response = connection.getresponse()
    return response.status, response.headers, response.read()


def test_a_copy_honours_the_conditions_on_its_target(bucket):
    source = {"CopySource": f"{bucket.name}/source", "Key": "target"}
    bucket.put("source", b"new")
    outdated, current = (bucket.put("target", body)["ETag"] for body in (b"first", b"second"))
    for field, value, header in [("IfNoneMatch", "*", "If-None-Match"), ("IfMatch", outdated, "If-Match")]:
        with refused("PreconditionFailed") as response:
            bucket.copy_object(**source, **{field: value})
        assert response["Error"]["Condition"] == header
    assert bucket.get("target") == b"second"
    bucket.copy_object(**source, IfMatch=current)
    assert bucket.get("target") == b"new"


def test_deletions_honour_their_conditions(bucket):
    tag = bucket.put("a", b"1")["ETag"]
    for wrong in ({"ETag": '"0"'}, {"Size": 2}, {"LastModifiedTime": datetime.datetime(2020, 1, 1)}):
        [error] = bucket.delete_objects(Delete={"Objects": [{"Key": "a"} | wrong]})["Errors"]
        assert error["Code"] == "PreconditionFailed"
    with refused("PreconditionFailed"):
        bucket.delete_object(Key="a", IfMatch='"0"')
    assert bucket.keys() == ["a"]
    bucket.delete_objects(Delete={"Objects": [{"Key": "a", "ETag": tag, "Size": 1}]})
    assert bucket.keys() == []


@pytest.mark.parametrize(
    "field",
    [
        {"ServerSideEncryption": "AES256"},
        {"StorageClass": "GLACIER"},
        {"ACL": "public-read"},
        {"ObjectLockLegalHoldStatus": "ON"},
        {"WebsiteRedirectLocation": "/b"},
        {"WriteOffsetBytes": 0},
    ],
)
def test_a_write_with_an_unsupported_field_is_refused(bucket, field):
    with refused("NotImplemented"):
        bucket.put("a", **field)
    assert bucket.keys() == []


def test_unsupported_buckets_owners_and_operations_are_refused(s3, bucket):
    with refused("NotImplemented"):
        s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    with refused("404"):
        s3.head_bucket(Bucket="locked")
    with refused("AccessDenied"):
        bucket.put("a", ExpectedBucketOwner="another")
    bucket.put("a", b"kept")
    with refused("NotImplemented"):
        bucket.rename_object(Key="a", RenameSource="b")
    assert bucket.get("a") == b"kept"


def test_etag_and_checksum_are_those_of_the_content_until_a_mount_changes_it(bucket):
    tag = f'"{hashlib.md5(b"one").hexdigest()}"'
    assert bucket.put("a", b"one", ChecksumAlgorithm="SHA256")["ETag"] == tag
    bucket.copy_object(Key="b", CopySource=f"{bucket.name}/a")
    assert [one["ETag"] for one in bucket.list_objects_v2()["Contents"]] == [tag, tag]
    assert bucket.head_object(Key="b", ChecksumMode="ENABLED")["ChecksumSHA256"] == encoded(hashlib.sha256(b"one").digest())
    assert bucket.get("a", Range="bytes=1-") == b"ne"  # boto3 would compare a checksum of the whole
    (bucket.path / "a").write_bytes(b"two")
    changed = bucket.get_object(Key="a", ChecksumMode="ENABLED")
    assert changed["Body"].read() == b"two" and "-" in changed["ETag"] and "ChecksumSHA256" not in changed
    copied = bucket.copy_object(Key="c", CopySource=f"{bucket.name}/a")["CopyObjectResult"]
    assert copied["ETag"] == f'"{hashlib.md5(b"two").hexdigest()}"'


def test_a_completion_checks_the_whole_and_can_be_repeated(bucket):
    upload = bucket.upload("a", PARTS, ChecksumAlgorithm="CRC32", ChecksumType="FULL_OBJECT")
    bucket.upload_part(Key="a", UploadId=upload["UploadId"], PartNumber=2, Body=PARTS[1])  # it arrives twice
    for code, wrong in [("BadDigest", {"ChecksumCRC32": crc32(b"")}), ("InvalidRequest", {"MpuObjectSize": 1})]:
        with refused(code):
            bucket.complete_multipart_upload(**upload, **wrong)
    assert bucket.keys() == []
    tag = hashlib.md5(b"".join(hashlib.md5(part).digest() for part in PARTS)).hexdigest()
    right = {"ChecksumCRC32": crc32(WHOLE), "MpuObjectSize": len(WHOLE), "IfNoneMatch": "*"}
    for _ in range(2):
        done = bucket.complete_multipart_upload(**upload, **right)
        assert (done["ETag"], done["ChecksumCRC32"]) == (f'"{tag}-2"', crc32(WHOLE))
    assert bucket.get("a") == WHOLE
    bucket.put("a", b"later")
    assert bucket.complete_multipart_upload(**upload)["ETag"] == f'"{tag}-2"'
    assert bucket.get("a") == b"later"


def test_parts_can_be_described_and_read(bucket):
    bucket.complete_multipart_upload(**bucket.upload("a", PARTS, ChecksumAlgorithm="SHA256"))
    sums = [hashlib.sha256(part).digest() for part in PARTS]
    found = bucket.get_object_attributes(Key="a", ObjectAttributes=["Checksum", "ObjectParts", "ObjectSize"])
    assert found["Checksum"]["ChecksumSHA256"] == encoded(hashlib.sha256(b"".join(sums)).digest()) + "-2"
    assert [(part["Size"], part["ChecksumSHA256"]) for part in found["ObjectParts"]["Parts"]] == [
        (len(part), encoded(digest)) for part, digest in zip(PARTS, sums)
    ]
    assert [bucket.get("a", PartNumber=number) for number in (1, 2)] == PARTS
    assert bucket.head_object(Key="a", PartNumber=1)["PartsCount"] == 2


def test_tags_are_extended_attributes_and_follow_copies(bucket):
    bucket.put("a", Tagging="stage=raw%20data")
    bucket.copy_object(Key="b", CopySource=f"{bucket.name}/a")
    bucket.delete_object_tagging(Key="a")
    assert bucket.get_object_tagging(Key="a")["TagSet"] == []
    assert bucket.get_object_tagging(Key="b")["TagSet"] == [{"Key": "stage", "Value": "raw data"}]
    assert os.getxattr(bucket.path / "b", "user.object-tags") == b'{"stage":"raw data"}'


def test_errors_have_the_fields_that_clients_read(bucket):
    tag = bucket.put("empty")["ETag"]
    with refused("InvalidRange") as response:
        bucket.get("empty", Range="bytes=0-9")
    assert response["Error"]["ActualObjectSize"] == "0"
    with refused("304") as response:
        bucket.get("empty", IfNoneMatch=tag)
    assert response["ResponseMetadata"]["HTTPHeaders"]["etag"] == tag
    status, headers, document = send("GET", f"{bucket.url}/empty")
    assert status == 403 and f"<RequestId>{headers['x-amz-request-id']}</RequestId>".encode() in document


def test_a_damaged_list_of_deletions_is_refused(bucket):
    def damage(request, **_):
        request.data = request.data.replace(b"<Key>b<", b"<Key>a<")

    bucket.put("a")
    damaging = boto3.client("s3", config=Config(retries={"max_attempts": 0}))
    damaging.meta.events.register("before-sign.s3", damage)
    with refused("BadDigest"):
        damaging.delete_objects(Bucket=bucket.name, Delete={"Objects": [{"Key": "b"}]})
    assert bucket.keys() == ["a"]


def test_a_public_bucket_serves_pages_of_the_origins_that_it_names(s3):
    public = Bucket(s3, "public")
    public.create_bucket()
    public.put("a", b"open")
    url, site = f"{public.url}/a", "https://viewer.example"
    preflight = lambda origin: send("OPTIONS", url, Origin=origin, Access_Control_Request_Method="GET", Access_Control_Request_Headers="range")[0]
    assert preflight(site) == 403
    public.put_bucket_cors(CORSConfiguration={"CORSRules": [{"AllowedOrigins": [site], "AllowedMethods": ["GET"], "AllowedHeaders": ["*"]}]})
    assert (preflight(site), preflight("https://other.example")) == (200, 403)
    status, headers, content = send("GET", url, Origin=site)
    assert (status, headers["Access-Control-Allow-Origin"], content) == (200, site, b"open")
    assert send("GET", public.url)[0] == 200
    assert [send(method, url, b"")[0] for method in ("PUT", "DELETE")] == [403, 403]


def test_a_new_bucket_gets_its_tags_and_lacks_the_settings_that_tools_delete(s3):
    bucket, tags = Bucket(s3, "tagged"), [{"Key": "a", "Value": "b"}]
    bucket.create_bucket(CreateBucketConfiguration={"Tags": tags})
    with refused("BucketAlreadyOwnedByYou"):
        bucket.create_bucket(CreateBucketConfiguration={"Tags": [{"Key": "a", "Value": "other"}]})
    assert bucket.get_bucket_tagging()["TagSet"] == tags
    bucket.delete_public_access_block()
    bucket.delete_bucket_ownership_controls()
    bucket.put_bucket_encryption(ServerSideEncryptionConfiguration={"Rules": [{"BlockedEncryptionTypes": {"EncryptionType": ["NONE"]}}]})
    with refused("NotImplemented"):
        bucket.put_bucket_encryption(ServerSideEncryptionConfiguration={"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]})
    with refused("NoSuchBucketPolicy"):
        bucket.get_bucket_policy()
    with refused("NotImplemented"):
        bucket.put_public_access_block(PublicAccessBlockConfiguration={"BlockPublicAcls": True})


def test_an_empty_condition_is_refused(bucket):
    bucket.put("a", b"kept")
    with refused("NotImplemented"):
        bucket.put("a", IfMatch="")
    assert bucket.get("a") == b"kept"


def test_a_presigned_url_takes_the_headers_that_it_has_signed(s3, bucket):
    url = s3.generate_presigned_url("put_object", {"Bucket": bucket.name, "Key": "a", "Metadata": {"signed": "1"}})
    assert send("PUT", url, b"1", x_amz_meta_signed="1", x_amz_meta_other="1")[0] == 403
    assert send("PUT", url, b"1", x_amz_meta_signed="1")[0] == 200
