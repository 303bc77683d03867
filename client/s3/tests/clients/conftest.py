"""A new bucket for each test, on the server of scripts/with-cluster.sh."""

import contextlib
import functools
import os
import time
import uuid
from pathlib import Path

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

MIB = 1 << 20


class Bucket:
    """The operations of boto3, with the bucket filled in."""

    def __init__(self, s3, name):
        self.s3, self.name = s3, name
        self.path = Path(os.environ["EGGS_MOUNT"], name)
        self.url = f"{os.environ['AWS_ENDPOINT_URL']}/{name}"

    def __getattr__(self, operation):
        return functools.partial(getattr(self.s3, operation), Bucket=self.name)

    def put(self, key, body=b"", **fields):
        return self.put_object(Key=key, Body=body, **fields)

    def get(self, key, **fields):
        return self.get_object(Key=key, **fields)["Body"].read()

    def keys(self, size=1000, **fields):
        """Keys and common prefixes, in order."""
        pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket=self.name, PaginationConfig={"PageSize": size}, **fields)
        names = lambda page: [one["Key"] for one in page.get("Contents", [])] + [one["Prefix"] for one in page.get("CommonPrefixes", [])]
        return [name for page in pages for name in sorted(names(page))]

    def upload(self, key, parts, **fields):
        """Uploads parts, and returns the fields that complete the upload."""
        upload = {"Key": key, "UploadId": self.create_multipart_upload(Key=key, **fields)["UploadId"]}
        tags = [self.upload_part(**upload, PartNumber=at + 1, Body=part)["ETag"] for at, part in enumerate(parts)]
        return upload | {"MultipartUpload": {"Parts": [{"PartNumber": at + 1, "ETag": tag} for at, tag in enumerate(tags)]}}

    def set_versioning(self, status):
        self.put_bucket_versioning(VersioningConfiguration={"Status": status})


def next_second():
    """S3 has times in whole seconds. So only a change after this call has a later time than those before."""
    time.sleep(1.02 - time.time() % 1)


@contextlib.contextmanager
def refused(code):
    """Expects an error with this code, and fills the dictionary with its response."""
    response = {}
    with pytest.raises(ClientError) as raised:
        yield response
    response.update(raised.value.response)
    assert response["Error"]["Code"] == code


@pytest.fixture(scope="session")
def s3():
    return boto3.client("s3", config=Config(signature_version="s3v4", retries={"max_attempts": 0}))


@pytest.fixture
def bucket(s3):
    made = Bucket(s3, f"test-{uuid.uuid4().hex}")
    made.create_bucket()
    return made
