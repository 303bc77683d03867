"""What programs do with S3, by boto3. Fails with the first thing that is not as S3 has it."""

import base64
import email.utils
import hashlib
import hmac
import http.client
import os
import ssl
import sys
import threading
import time
import tomllib
import urllib.error
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import boto3
from botocore.auth import S3SigV4Auth, S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

ENDPOINT = os.environ["S3_ENDPOINT"]
with open(os.environ["S3_KEYS"], "rb") as file:
    KEYS = {key["id"]: key["secret"] for key in tomllib.load(file)["key"]}
MIB = 1 << 20


def connect(key, secret=None, endpoint=ENDPOINT):
    return boto3.client(
        "s3",
        endpoint_url=endpoint,
        verify=os.environ.get("S3_CERTIFICATE"),
        region_name="us-east-1",
        aws_access_key_id=key,
        aws_secret_access_key=secret or KEYS.get(key, "none"),
        config=Config(signature_version="s3v4", s3={"addressing_style": "path"}, retries={"max_attempts": 0}),
    )


s3 = connect("writer")


def refused(code, call, *args, **kwargs):
    try:
        answer = call(*args, **kwargs)
    except ClientError as error:
        assert error.response["Error"]["Code"] in (code, str(code)), error.response
        return error.response
    raise AssertionError(f"{call} is not refused with {code}: {answer}")


def body(bucket, key, **kwargs):
    return s3.get_object(Bucket=bucket, Key=key, **kwargs)["Body"].read()


def buckets():
    s3.create_bucket(Bucket="data")
    s3.create_bucket(Bucket="empty")
    s3.create_bucket(Bucket="data")
    refused("BucketAlreadyOwnedByYou", s3.create_bucket, Bucket="data", CreateBucketConfiguration={"LocationConstraint": "here"})
    assert [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]] == ["data", "empty"]
    s3.delete_bucket(Bucket="empty")
    refused("NoSuchBucket", s3.list_objects_v2, Bucket="empty")
    refused(404, s3.head_bucket, Bucket="empty")


def objects():
    put = s3.put_object(
        Bucket="data",
        Key="dir/öbject +%",
        Body=b"0123456789",
        ContentType="text/plain",
        CacheControl="no-cache",
        Metadata={"owner": "me"},
    )
    got = s3.get_object(Bucket="data", Key="dir/öbject +%")
    assert got["Body"].read() == b"0123456789"
    assert (got["ContentType"], got["CacheControl"], got["Metadata"]) == ("text/plain", "no-cache", {"owner": "me"})
    assert "ContentEncoding" not in got or got["ContentEncoding"] == "", got["ContentEncoding"]
    head = s3.head_object(Bucket="data", Key="dir/öbject +%")
    assert (head["ContentLength"], head["ETag"]) == (10, put["ETag"])
    assert body("data", "dir/öbject +%", Range="bytes=2-4") == b"234"
    assert body("data", "dir/öbject +%", Range="bytes=-3") == b"789"
    assert body("data", "dir/öbject +%", Range="bytes=8-100") == b"89"
    refused("InvalidRange", s3.get_object, Bucket="data", Key="dir/öbject +%", Range="bytes=10-")
    for key in ("none", "dir", "dir/", "a//b", "../data/x", "dir/none"):
        refused("NoSuchKey", s3.get_object, Bucket="data", Key=key)
        refused(404, s3.head_object, Bucket="data", Key=key)
    refused("InvalidArgument", s3.put_object, Bucket="data", Key="a//b", Body=b"")
    refused("InvalidRequest", s3.put_object, Bucket="data", Key="dir", Body=b"")
    s3.put_object(Bucket="data", Key="zero", Body=b"")
    assert body("data", "zero") == b""
    s3.put_object(Bucket="data", Key="marker/", Body=b"")
    s3.delete_object(Bucket="data", Key="marker/")


def conditions():
    key = {"Bucket": "data", "Key": "lock"}
    first = s3.put_object(**key, Body=b"1")
    raw = signed("put_object", key)
    assert send(raw, b"2", {"If-None-Match": "*"})[0] == 412
    assert send(raw, b"2", {"If-Match": '"0-0"'})[0] == 412
    assert send(raw, b"2", {"If-Match": first["ETag"]})[0] == 200
    assert send(raw, b"3", {"If-Match": first["ETag"]})[0] == 412
    assert body(**{"bucket": "data", "key": "lock"}) == b"2"
    head = s3.head_object(**key)
    refused("PreconditionFailed", s3.get_object, **key, IfMatch=first["ETag"])
    refused(304, s3.get_object, **key, IfNoneMatch=head["ETag"])
    refused(304, s3.get_object, **key, IfModifiedSince=head["LastModified"])
    assert s3.get_object(**key, IfUnmodifiedSince=head["LastModified"])["Body"].read() == b"2"
    assert "VersionId" not in first
    refused("InvalidArgument", s3.get_object, **key, VersionId="x")


def listings():
    keys = sorted([f"{top}/{at:02}" for top in "ab" for at in range(30)] + ["a.txt", "a+b c", "é"])
    s3.create_bucket(Bucket="lists")
    for key in keys:
        s3.put_object(Bucket="lists", Key=key, Body=b"x")
    for verb in ("list_objects", "list_objects_v2"):
        pages = s3.get_paginator(verb).paginate(Bucket="lists", PaginationConfig={"PageSize": 7})
        assert [entry["Key"] for page in pages for entry in page["Contents"]] == keys, verb
        pages = s3.get_paginator(verb).paginate(Bucket="lists", Delimiter="/", PaginationConfig={"PageSize": 2})
        pages = list(pages)
        found = [entry["Key"] for page in pages for entry in page.get("Contents", [])]
        assert found == ["a+b c", "a.txt", "é"], found
        found = [entry["Prefix"] for page in pages for entry in page.get("CommonPrefixes", [])]
        assert found == ["a/", "b/"], found
    page = s3.list_objects_v2(Bucket="lists", Prefix="a/1")
    assert page["KeyCount"] == 10 and not page["IsTruncated"]
    page = s3.list_objects_v2(Bucket="lists", StartAfter="b/27")
    assert [entry["Key"] for entry in page["Contents"]] == ["b/28", "b/29", "é"]
    refused("BucketNotEmpty", s3.delete_bucket, Bucket="lists")
    keys = [{"Key": key} for key in keys]
    deleted = s3.delete_objects(Bucket="lists", Delete={"Objects": keys + [{"Key": "none"}]})
    assert len(deleted["Deleted"]) == len(keys) + 1 and not deleted.get("Errors")
    assert "Contents" not in s3.list_objects_v2(Bucket="lists")
    s3.delete_bucket(Bucket="lists")


def copies():
    s3.put_object(Bucket="data", Key="from", Body=b"copied", Metadata={"a": "b"})
    s3.create_bucket(Bucket="other")
    for extra, metadata in (({}, {"a": "b"}), ({"MetadataDirective": "REPLACE", "Metadata": {"c": "d"}}, {"c": "d"})):
        s3.copy_object(Bucket="other", Key="x/to", CopySource={"Bucket": "data", "Key": "from"}, **extra)
        got = s3.get_object(Bucket="other", Key="x/to")
        assert (got["Body"].read(), got["Metadata"]) == (b"copied", metadata)
    refused("NoSuchKey", s3.copy_object, Bucket="other", Key="to", CopySource={"Bucket": "data", "Key": "none"})


def uploads():
    key = {"Bucket": "data", "Key": "large"}
    parts = [os.urandom(5 * MIB), os.urandom(5 * MIB), b"tail"]
    upload = key | {"UploadId": s3.create_multipart_upload(**key, ContentType="x/y")["UploadId"]}
    tags = {}

    def send_part(number):
        tags[number] = s3.upload_part(**upload, PartNumber=number, Body=parts[number - 1])["ETag"]

    threads = [threading.Thread(target=send_part, args=(number,)) for number in (3, 1, 2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    refused("NoSuchKey", s3.get_object, **key)
    assert [part["PartNumber"] for part in s3.list_parts(**upload)["Parts"]] == [1, 2, 3]
    named = [{"PartNumber": number, "ETag": tags[number]} for number in (1, 2, 3)]
    wrong = [named[0] | {"ETag": tags[2]}]
    refused("InvalidPart", s3.complete_multipart_upload, **upload, MultipartUpload={"Parts": wrong})
    refused("InvalidPartOrder", s3.complete_multipart_upload, **upload, MultipartUpload={"Parts": named[::-1]})
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": named})
    got = s3.get_object(**key)
    assert got["ContentType"] == "x/y"
    assert hashlib.sha256(got["Body"].read()).digest() == hashlib.sha256(b"".join(parts)).digest()
    refused("NoSuchUpload", s3.list_parts, **upload)

    upload = key | {"UploadId": s3.create_multipart_upload(**key)["UploadId"]}
    source = {"CopySource": key, "CopySourceRange": f"bytes={5 * MIB}-{10 * MIB - 1}"}
    copied = s3.upload_part_copy(**upload, **source, PartNumber=1)["CopyPartResult"]["ETag"]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": copied}]})
    assert body("data", "large") == parts[1]

    upload = key | {"UploadId": s3.create_multipart_upload(**key)["UploadId"]}
    s3.upload_part(**upload, PartNumber=1, Body=b"x")
    s3.abort_multipart_upload(**upload)
    refused("NoSuchUpload", s3.upload_part, **upload, PartNumber=1, Body=b"x")


def listed(verb, size, fields, **query):
    pages = list(s3.get_paginator(verb).paginate(**query, PaginationConfig={"PageSize": size}))
    assert all(sum(len(page.get(field, [])) for field in fields) <= size for page in pages)
    return [[entry for page in pages for entry in page.get(field, [])] for field in fields]


def versions():
    s3.create_bucket(Bucket="old")
    s3.put_bucket_versioning(Bucket="old", VersioningConfiguration={"Status": "Enabled"})
    keys = ["a b", "a b", "a b", "dir/gone", "dir/gone", "z"]
    ids = [s3.put_object(Bucket="old", Key=key, Body=str(at))["VersionId"] for at, key in enumerate(keys)]
    s3.delete_object(Bucket="old", Key="dir/gone")
    expected = [(keys[at], ids[at], at in (2, 5)) for at in (2, 1, 0, 4, 3, 5)]
    for size in (1, 2, 1000):
        found, [marker] = listed("list_object_versions", size, ["Versions", "DeleteMarkers"], Bucket="old")
        assert [(entry["Key"], entry["VersionId"], entry["IsLatest"]) for entry in found] == expected, found
        found, prefixes = listed("list_object_versions", size, ["Versions", "CommonPrefixes"], Bucket="old", Delimiter="/")
        assert (len(found), prefixes) == (4, [{"Prefix": "dir/"}]), (found, prefixes)
    s3.delete_object(Bucket="old", Key="a b", VersionId=ids[2])
    assert body("old", "a b") == b"1"
    s3.delete_object(Bucket="old", Key=marker["Key"], VersionId=marker["VersionId"])
    assert body("old", "dir/gone") == b"4"
    page = s3.list_object_versions(Bucket="old", Prefix="dir/")
    assert len(page["Versions"]) == 2 and "DeleteMarkers" not in page, page
    s3.put_object(Bucket="old", Key="dir/gone", Body=b"later")
    s3.delete_object(Bucket="old", Key="dir/gone")
    s3.delete_object(Bucket="old", Key=marker["Key"], VersionId=marker["VersionId"])  # outdated
    refused("NoSuchKey", s3.get_object, Bucket="old", Key="dir/gone")


def two_servers():
    """Uploads that begin on two servers at once go on at the other one. The second server has TLS."""
    servers = [s3, connect("writer", endpoint=os.environ["S3_TLS_ENDPOINT"])]
    s3.create_bucket(Bucket="open")
    keys = sorted(["same", "same"] + [f"dir{at}/key" for at in range(10)])

    def begin(at):
        key = {"Bucket": "open", "Key": keys[at]}
        return key | {"UploadId": servers[at % 2].create_multipart_upload(**key)["UploadId"]}

    with ThreadPoolExecutor(len(keys)) as pool:
        begun = list(pool.map(begin, range(len(keys))))
    for size in (1, 1000):
        [found] = listed("list_multipart_uploads", size, ["Uploads"], Bucket="open")
        assert [entry["Key"] for entry in found] == keys, found
        found, prefixes = listed("list_multipart_uploads", size, ["Uploads", "CommonPrefixes"], Bucket="open", Delimiter="/")
        assert (len(found), len(prefixes)) == (2, 10)
    assert "Uploads" not in s3.list_multipart_uploads(Bucket="data")
    for upload in begun:
        tag = servers[1].upload_part(**upload, PartNumber=1, Body=b"part")["ETag"]
        s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": tag}]})
    assert "Uploads" not in s3.list_multipart_uploads(Bucket="open")


def signed(verb, params, client=s3):
    return client.generate_presigned_url(verb, Params=params)


def send(url, content, headers):
    request = urllib.request.Request(url, data=content, headers=headers, method="PUT")
    try:
        with urllib.request.urlopen(request) as answer:
            return answer.status, answer.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()


def signatures():
    key = {"Bucket": "data", "Key": "signed"}
    assert send(signed("put_object", key), b"by url", {})[0] == 200
    assert send(signed("put_object", key), b"more", {"x-amz-meta-unsigned": "1"})[0] == 403
    url = signed("get_object", key)
    with urllib.request.urlopen(url) as answer:
        assert answer.read() == b"by url"
    for bad in (url.replace("signed", "lock", 1), url.split("?")[0]):
        try:
            urllib.request.urlopen(bad)
            raise AssertionError(bad)
        except urllib.error.HTTPError as error:
            assert error.code == 403, error
    refused("SignatureDoesNotMatch", connect("writer", "wrong").list_buckets)
    refused("InvalidAccessKeyId", connect("nobody").list_buckets)


def signatures_cover_headers():
    """A header needs a place in the signature, or the same value in the signed query."""
    address = signed("put_object", {"Bucket": "data", "Key": "covered"}).split("?")[0]
    credentials = Credentials("writer", KEYS["writer"])

    def status(signer, query, added):
        request = AWSRequest("PUT", address + query)
        signer(credentials, "s3", "us-east-1").add_auth(request)
        return send(request.url, b"", dict(request.headers) | added)[0]

    for signer in S3SigV4Auth, S3SigV4QueryAuth:
        assert status(signer, "", {}) == 200
        assert status(signer, "", {"x-amz-meta-a": "1"}) == 403
        assert status(signer, "?x-amz-meta-a=1", {"x-amz-meta-a": "2"}) == 403
        assert status(signer, "?x-amz-meta-a=1", {"x-amz-meta-a": "1"}) == 200
        assert status(signer, "?x-amz-meta-a=3", {}) == 200
        assert s3.head_object(Bucket="data", Key="covered")["Metadata"] == {"a": "3"}


def version_2_signatures_expire():
    address = signed("put_object", {"Bucket": "data", "Key": "dated"}).split("?")[0]
    for minutes, expected in (0, 200), (-10, 200), (-16, 403), (20, 403):
        date = email.utils.formatdate(time.time() + 60 * minutes, usegmt=True)
        text = f"PUT\n\ntext/plain\n{date}\n/data/dated"
        signature = base64.b64encode(hmac.digest(KEYS["writer"].encode(), text.encode(), "sha1")).decode()
        headers = {"Date": date, "Content-Type": "text/plain", "Authorization": f"AWS writer:{signature}"}
        status, answer = send(address, b"x", headers)
        assert status == expected and (status == 200 or b"RequestTimeTooSkewed" in answer), (minutes, answer)


def rights():
    s3.create_bucket(Bucket="shared")
    s3.put_object(Bucket="shared", Key="bucket/object", Body=b"for all")
    reader = connect("reader")
    assert [bucket["Name"] for bucket in reader.list_buckets()["Buckets"]] == ["bucket"]
    assert reader.get_object(Bucket="bucket", Key="object")["Body"].read() == b"for all"
    refused("NoSuchBucket", reader.get_object, Bucket="data", Key="lock")
    refused("AccessDenied", reader.put_object, Bucket="bucket", Key="x", Body=b"")
    refused("AccessDenied", reader.delete_object, Bucket="bucket", Key="object")
    assert send(signed("put_object", {"Bucket": "bucket", "Key": "x"}, reader), b"", {})[0] == 403


def request(host, method, path, key="writer", headers=None):
    """Sends a request to the server under another host name. Returns the status, the headers and the body."""
    prepared = AWSRequest(method, f"http://{host}{path}", headers=headers)
    if key:
        S3SigV4Auth(Credentials(key, KEYS[key]), "s3", "us-east-1").add_auth(prepared)
    connection = http.client.HTTPConnection(urllib.parse.urlsplit(ENDPOINT).netloc)
    connection.request(method, path, b"", dict(prepared.headers) | {"Host": host})
    answer = connection.getresponse()
    return answer.status, answer.headers, answer.read()


def host_names():
    """The server has the domain s3.test. Under other names, a bucket in the host never reaches another bucket."""
    s3.create_bucket(Bucket="my.bucket")
    assert request("my.bucket.s3.test:9000", "PUT", "/data/hosted")[0] == 200
    assert b"<Key>data/hosted</Key>" in request("my.bucket.s3.test", "GET", "/?list-type=2")[2]
    for host in "s3.test", "localhost", "gw.invalid":
        assert request(host, "GET", "/my.bucket/data/hosted")[0] == 200, host
    for host in "my.bucket.gateway.invalid", "missing.gateway.invalid", "missing.localhost", "missing.127.0.0.1:9000":
        status, _, answer = request(host, "PUT", "/data/hosted")
        assert status == 400 and b"--domain" in answer, (host, answer)
        assert (b"that bucket exists" in answer) == host.startswith("my.bucket"), (host, answer)
    refused("NoSuchKey", body, "data", "hosted")


def cross_origin():
    """The rules of a bucket also hold for a key with a root, whose preflight requests name no key."""
    site = "https://viewer.example"
    s3.put_bucket_cors(Bucket="data", CORSConfiguration={"CORSRules": [{"AllowedOrigins": ["https://other.example"], "AllowedMethods": ["GET"]}]})
    connect("tenant").create_bucket(Bucket="data")
    connect("tenant").put_bucket_cors(Bucket="data", CORSConfiguration={"CORSRules": [{"AllowedOrigins": [site], "AllowedMethods": ["GET"]}]})
    for host, path in ("s3.test", "/data/"), ("data.s3.test", "/"):
        for method, status in ("GET", 200), ("PUT", 403):
            assert request(host, "OPTIONS", path, None, headers={"Origin": site, "Access-Control-Request-Method": method})[0] == status
        for key, allowed in ("tenant", site), ("writer", None):
            assert request(host, "GET", path, key, headers={"Origin": site})[1]["Access-Control-Allow-Origin"] == allowed


def older_tls():
    context = ssl.create_default_context(cafile=os.environ["S3_CERTIFICATE"])
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    connection = http.client.HTTPSConnection(urllib.parse.urlsplit(os.environ["S3_TLS_ENDPOINT"]).netloc, context=context)
    connection.request("GET", "/")
    assert connection.getresponse().status == 403


def broken():
    """What breaks off or arrives damaged is never seen."""
    key = {"Bucket": "data", "Key": "broken"}
    url = urllib.parse.urlsplit(signed("put_object", key))
    connection = http.client.HTTPConnection(url.netloc)
    connection.putrequest("PUT", f"{url.path}?{url.query}")
    connection.putheader("Content-Length", str(30 * MIB))
    connection.endheaders()
    connection.send(bytes(25 * MIB))
    connection.close()
    wrong = {"Content-MD5": "XUFAKrxLKna5cZ2REBfFkg=="}
    status, answer = send(signed("put_object", key), b"damaged", wrong)
    assert status == 400 and b"BadDigest" in answer, answer
    wrong = {"x-amz-checksum-crc32": "AAAAAA=="}
    assert send(signed("put_object", key), b"damaged", wrong)[0] == 403  # the URL does not name it
    refused("BadDigest", s3.put_object, **key, Body=b"damaged", ChecksumCRC32="AAAAAA==")
    refused("NoSuchKey", s3.get_object, **key)


def connections():
    """A connection stays open, unless an expected `100 Continue` has not come."""
    expect = {"Expect": "100-continue"}
    for method, content, headers, closes in ("PUT", b"x", expect, False), ("GET", None, {}, False), ("DELETE", None, expect, True):
        url = urllib.parse.urlsplit(signed(f"{method.lower()}_object", {"Bucket": "data", "Key": "connection"}))
        connection = http.client.HTTPConnection(url.netloc)
        connection.request(method, f"{url.path}?{url.query}", content, headers)
        answer = connection.getresponse()
        assert answer.status < 300 and answer.will_close == closes, (method, answer.status)
        connection.close()


def before_snapshots():
    s3.create_bucket(Bucket="past")
    s3.put_object(Bucket="past", Key="top", Body=b"old", Metadata={"color": "green"})
    s3.put_object(Bucket="past", Key="dir/large", Body=bytes(range(256)) * 4096)


def snapshots():
    """The bucket and its directory each have the snapshot `monday` by now."""
    top = {"Bucket": "past", "Key": ".snapshots/monday/top"}

    def listed(**kwargs):
        page = s3.list_objects_v2(Bucket="past", **kwargs)
        return [one["Key"] for one in page.get("Contents", [])] + [one["Prefix"] for one in page.get("CommonPrefixes", [])]

    before = s3.head_object(**top)
    s3.put_object(Bucket="past", Key="top", Body=b"new")
    s3.delete_object(Bucket="past", Key="dir/large")
    assert listed() == listed(Delimiter="/") == ["top"]
    assert listed(Prefix=".snapshots/", Delimiter="/") == [".snapshots/monday/"]
    assert listed(Prefix=".snapshots/monday/") == [".snapshots/monday/dir/large", ".snapshots/monday/top"]
    assert s3.list_objects_v2(Bucket="past", Prefix=top["Key"])["Contents"][0]["ETag"] == before["ETag"]
    assert body("past", top["Key"], IfMatch=before["ETag"]) == b"old" and before["Metadata"] == {"color": "green"}
    for key in (".snapshots/monday/dir/large", "dir/.snapshots/monday/large"):
        assert body("past", key) == bytes(range(256)) * 4096
    refused("NoSuchKey", body, "past", ".snapshots/sunday/top")
    for key in (top["Key"], ".snapshots/monday/new/key", ".snapshots/monday/", ".snapshots/new", ".snapshots"):
        refused("AccessDenied", s3.put_object, Bucket="past", Key=key, Body=b"")
    refused("AccessDenied", s3.create_multipart_upload, **top)
    refused("AccessDenied", s3.put_object_tagging, **top, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    refused("AccessDenied", s3.delete_object, **top)
    s3.copy_object(Bucket="past", Key="top", CopySource=top)
    assert body("past", "top") == b"old"
    s3.delete_object(Bucket="past", Key="top")
    refused("BucketNotEmpty", s3.delete_bucket, Bucket="past")


STEPS = (buckets, objects, conditions, listings, copies, two_servers, uploads, versions, signatures, signatures_cover_headers,
         version_2_signatures_expire, rights, host_names, cross_origin, older_tls, broken, connections, before_snapshots)
for step in (snapshots,) if sys.argv[1:] == ["snapshots"] else STEPS:
    step()
    print(f"{step.__name__}: as S3 has it")
