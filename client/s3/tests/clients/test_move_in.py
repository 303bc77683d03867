"""Follows docs/use/move-in.md. A local directory stands for the NFS tree, and moto for the old bucket."""

import json
import os
import re
import subprocess
from pathlib import Path

import boto3
import pytest
from conftest import MIB, Bucket
from moto.server import ThreadedMotoServer

PAGE = Path(__file__).parents[4] / "docs/use/move-in.md"
STEPS = re.findall(r"```sh\n(.*?)```", PAGE.read_text(), re.S)


@pytest.fixture
def run(tmp_path):
    def run(script, code=0):
        script = script.replace("/mnt/old", "old").replace("/mnt/eggsfs", "$EGGS_MOUNT")
        ended = subprocess.run(["bash", "-ec", script], cwd=tmp_path, stdout=subprocess.PIPE, text=True)
        assert ended.returncode == code, script
        return ended.stdout

    return run


@pytest.fixture
def old_bucket(tmp_path, monkeypatch):
    server = ThreadedMotoServer("127.0.0.1", 0)
    server.start()
    sites = {"old": "http://%s:%d" % server.get_host_and_port(), "eggs": os.environ["AWS_ENDPOINT_URL"]}
    key = "aws_access_key_id={AWS_ACCESS_KEY_ID}\naws_secret_access_key={AWS_SECRET_ACCESS_KEY}\n".format(**os.environ)
    for variable, section in ("RCLONE_CONFIG", "[{}]\ntype=s3\nprovider=Other\nenv_auth=true\nendpoint={}\n"), ("AWS_CONFIG_FILE", "[profile {}]\nendpoint_url={}\n" + key):
        (tmp_path / variable).write_text("".join(section.format(*site) for site in sites.items()))
        monkeypatch.setenv(variable, str(tmp_path / variable))
    bucket = Bucket(boto3.client("s3", endpoint_url=sites["old"]), "data")
    monkeypatch.delenv("AWS_ENDPOINT_URL")
    bucket.create_bucket()
    yield bucket
    server.stop()


def test_a_tree_moves_in(run):
    first_pass, last_pass, verify = STEPS[:3]
    run("mkdir -p old/{d,.snapshot}; cd old; echo 1 | tee a b d/c; ln a d; chown 5:6 a; setfacl -m u:7:r,d:g:8:rw d")
    run(first_pass)
    run("cd old; rm b; echo 2 >>a; echo 3 >d/new; echo 4 >../c; touch -r d/c ../c; cp -p ../c d/c")
    run(last_pass)
    assert run(verify).split()[1::2] == ["d/c"]
    run(f"{last_pass.strip()} --checksum")
    assert run(f"until [ -z \"$({verify})\" ] || ((SECONDS > 60)); do sleep 0.2; done; {verify}") == ""


def test_a_bucket_moves_in_and_impossible_keys_are_listed(run, s3, old_bucket):
    first_pass, list_missing, last_pass, verify = STEPS[3:]
    impossible = {"c//d", "/e", "f/./g", "h/../i", "long" * 70}
    for key in *impossible, "a", "a/b", "with space+plus", "gone":
        old_bucket.put(key, key.encode(), Metadata={"label": "cat"})
    old_bucket.put("marker/")
    run(first_pass, code=1)
    missing = set(map(json.loads, run(list_missing).splitlines()))
    assert missing in (impossible | {"a"}, impossible | {"a/b"})
    for number, key in enumerate(missing):
        run(f"aws --profile old s3 mv s3://data/{key} s3://data/renamed/{number}")
    old_bucket.delete_object(Key="gone")
    old_bucket.put("late", os.urandom(9 * MIB))
    run(verify, code=1)
    assert run(last_pass + verify + list_missing) == ""
    assert s3.head_object(Bucket="data", Key="with space+plus")["Metadata"]["label"] == "cat"


def test_objects_inherit_the_default_acl(run, bucket):
    run(f"cd {bucket.path}; setfacl -m d:u:7:rwx,d:o::- .; mkdir mount; touch mount/{{copy,parts,put}}")
    bucket.put("s3/put", b"1")
    bucket.copy_object(Key="s3/copy", CopySource=f"{bucket.name}/s3/put")
    bucket.complete_multipart_upload(**bucket.upload("s3/parts", [bytes(MIB)]))
    found, expected = (run(f"cd {bucket.path}/{it}; getfacl -n . copy parts put") for it in ("s3", "mount"))
    assert found == expected and "user:7" in found
