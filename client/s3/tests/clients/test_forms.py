"""Uploads from HTML forms, and the lifetime of signatures."""

import base64
import hashlib
import os

import boto3
import pytest
import requests
from botocore.config import Config
from conftest import MIB

WEEK = 7 * 24 * 3600


@pytest.fixture(params=["s3", "s3v4"])
def signer(request):
    return boto3.client("s3", config=Config(signature_version=request.param))


def post(signer, bucket, content=b"a,b", fields=None, conditions=(), sent=None, key="in/${filename}", **options):
    """The policy fixes `fields`. The form also has the fields in `sent`."""
    conditions = [*({name: value} for name, value in (fields or {}).items()), *conditions]
    form = signer.generate_presigned_post(bucket.name, key, fields, conditions, **options)
    return requests.post(form["url"], form["fields"] | (sent or {}), files={"file": ("labels.csv", content)}, timeout=60, allow_redirects=False)


def test_a_form_stores_its_file_with_its_fields(signer, bucket):
    content = os.urandom(9 * MIB)
    fields = {
        "Content-Type": "text/csv",
        "x-amz-meta-by": "me",
        "acl": "private",
        "tagging": "<Tagging><TagSet><Tag><Key>a</Key><Value>b c</Value></Tag></TagSet></Tagging>",
        "x-amz-checksum-sha256": base64.b64encode(hashlib.sha256(content).digest()).decode(),
        "success_action_status": "201",
    }
    answer = post(signer, bucket, content, fields)
    got = bucket.get_object(Key="in/labels.csv")
    assert (answer.status_code, answer.headers["ETag"]) == (201, got["ETag"])
    assert (got["Body"].read(), got["ContentType"], got["Metadata"]) == (content, "text/csv", {"by": "me"})
    assert bucket.get_object_tagging(Key="in/labels.csv")["TagSet"] == [{"Key": "a", "Value": "b c"}]


@pytest.mark.parametrize(
    "code, options",
    [
        ("EntityTooLarge", {"conditions": [["content-length-range", 0, 2]]}),
        ("EntityTooSmall", {"conditions": [["content-length-range", 4, 9]]}),
        ("InvalidPolicyDocument", {"sent": {"key": "elsewhere"}}),
        ("AccessDenied", {"sent": {"x-amz-meta-unnamed": "1"}}),
        ("AccessDenied", {"ExpiresIn": -1}),
        ("AccessDenied", {"ExpiresIn": WEEK + 3600}),
        ("BadDigest", {"fields": {"x-amz-checksum-crc32": "AAAAAA=="}}),
        ("NotImplemented", {"fields": {"acl": "public-read"}}),
        ("NotImplemented", {"conditions": [["starts-with", "$acl", ""]], "sent": {"acl": "public-read"}}),
        ("NotImplemented", {"fields": {"x-amz-object-lock-legal-hold": "ON"}}),
        ("NotImplemented", {"sent": {"x-amz-server-side-encryption": "AES256"}}),
    ],
)
def test_a_form_that_breaks_a_rule_stores_nothing(signer, bucket, code, options):
    assert f"<Code>{code}</Code><Message>" in post(signer, bucket, **options).text
    assert bucket.keys() == []


def test_a_form_needs_a_signature_and_a_length(bucket):
    assert requests.post(bucket.url, {"key": "a"}, files={"file": b"1"}, timeout=60).status_code == 403
    headers = {"Content-Type": "multipart/form-data; boundary=x"}
    assert requests.post(bucket.url, iter([b"--x"]), headers=headers, timeout=60).status_code == 411


def test_a_presigned_url_holds_for_at_most_a_week(signer, bucket):
    bucket.put("a")
    urls = (signer.generate_presigned_url("get_object", {"Bucket": bucket.name, "Key": "a"}, seconds) for seconds in (WEEK, WEEK + 3600))
    assert [requests.get(url, timeout=60).ok for url in urls] == [True, False]
