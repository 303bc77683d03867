"""Programs and libraries that depend on details of S3."""

import os
import subprocess
from pathlib import Path

import opendal
import pytest
import s3fs
from awscrt import auth, s3
from awscrt.http import HttpHeaders, HttpRequest
from conftest import MIB
from pyarrow.fs import FileType, S3FileSystem

ENDPOINT = os.environ["AWS_ENDPOINT_URL"]


def test_the_sdk_for_java_accepts_the_etag(bucket):
    program = Path(__file__).with_name("StoreObject.java")
    subprocess.run(["java", "-XX:TieredStopAtLevel=1", "-cp", f"{os.environ['AWS_JARS']}/*", program, bucket.name], check=True)
    assert bucket.get("from-java") == b"content"


def test_rclone_syncs_by_checksum_and_verifies_uploads_in_parts(bucket, tmp_path):
    options = ["--config=/dev/null", "--s3-provider=Other", "--s3-use-multipart-etag=true", "--s3-env-auth", f"--s3-endpoint={ENDPOINT}", "--s3-upload-cutoff=5M"]
    (tmp_path / "large").write_bytes(os.urandom(11 * MIB))
    for content in (b"epoch=1", b"epoch=2"):
        (tmp_path / "latest").write_bytes(content)
        subprocess.run(["rclone", *options, "sync", "--checksum", tmp_path, f":s3:{bucket.name}"], check=True)
        assert bucket.get("latest") == content


def test_pyarrow_keeps_an_empty_directory(bucket):
    files, path = S3FileSystem(endpoint_override=ENDPOINT, region="us-east-1"), f"{bucket.name}/runs/output"
    files.create_dir(path)
    assert files.get_file_info(path).type == FileType.Directory
    bucket.put("runs/output/deep/part-0", b"rows")
    files.delete_dir_contents(path)
    assert files.get_file_info(path).type == FileType.Directory
    files.delete_dir(path)
    assert files.get_file_info(path).type == FileType.NotFound


def test_opendal_finds_the_directory_that_it_has_made(bucket):
    operator = opendal.Operator("s3", bucket=bucket.name, endpoint=ENDPOINT, region="us-east-1")
    operator.create_dir("logs/")
    assert operator.stat("logs/").is_dir
    assert "logs/" in [entry.path for entry in operator.list("/")]


def test_s3fs_reports_a_taken_key_as_existing(bucket):
    files = s3fs.S3FileSystem()
    bucket.put("lock", b"mine")
    with pytest.raises(FileExistsError):
        files.pipe_file(f"{bucket.name}/lock", b"yours", mode="create")


def test_the_common_runtime_reads_an_empty_object(bucket):
    bucket.put("empty")

    credentials = auth.AwsCredentialsProvider.new_environment()
    client = s3.S3Client(region="us-east-1", tls_mode=s3.S3RequestTlsMode.DISABLED, signing_config=s3.create_default_s3_signing_config(region="us-east-1", credential_provider=credentials))
    request = HttpRequest("GET", f"/{bucket.name}/empty", HttpHeaders([("Host", ENDPOINT.removeprefix("http://"))]))
    client.make_request(type=s3.S3RequestType.GET_OBJECT, request=request).finished_future.result(60)
