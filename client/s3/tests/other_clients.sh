#!/usr/bin/env bash
# `make s3-test`: more clients of S3, and the public suite s3s-e2e. `other_clients.sh install DIR` fetches them, with micromamba.
# `other_clients.sh run DIR` needs scripts/with-cluster.sh around it.
set -euo pipefail
tools=$2
if [ "$1" = install ]; then
    [ -x "$tools/bin/s5cmd" ] || micromamba create -q -y -p "$tools" -c conda-forge awscli pip s5cmd=2.3.0
    # DuckDB itself would fetch the extension from its own server.
    [ -d "$tools/duckdb" ] || "$tools/bin/python" -m pip install -q --target "$tools/duckdb" duckdb==1.5.5 duckdb-extension-httpfs==1.5.5
    [ -x "$tools/bin/s3s-e2e" ] ||
        (cd / && env -u CARGO_TARGET_DIR CARGO_PROFILE_DEV_DEBUG=0 cargo install -q --debug --locked --root "$tools" s3s-e2e@0.14.1)
    exit
fi

export PATH=$PATH:$tools/bin S3_ENDPOINT_URL=$AWS_ENDPOINT_URL
cd "$WORK"
mkdir -p tree/deep
echo small >'tree/a b+c'
head -c 70000000 /dev/urandom >tree/deep/large

aws s3 mb s3://aws
aws s3 sync --quiet tree s3://aws/tree
[ -z "$(aws s3 sync tree s3://aws/tree)" ] # nothing is copied twice
aws s3 mv --quiet --recursive s3://aws/tree s3://aws/moved
aws s3 sync --quiet s3://aws/moved from-aws
diff -r tree from-aws
diff -r tree "$EGGS_MOUNT/aws/moved"
aws s3 rb --force s3://aws
echo "ok: aws"

s5cmd mb s3://s5cmd
s5cmd cp tree/ s3://s5cmd/
s5cmd sync 's3://s5cmd/*' from-s5cmd/
diff -r tree from-s5cmd
s5cmd rm 's3://s5cmd/*'
s5cmd ls --all-versions 's3://s5cmd/*' | grep large
echo "ok: s5cmd"

mkdir "$EGGS_MOUNT/duck"
PYTHONPATH=$tools/duckdb "$tools/bin/python" - "$(find "$tools/duckdb" -name httpfs.duckdb_extension)" <<'PYTHON'
import os, sys
import duckdb
duckdb.sql(f"LOAD '{sys.argv[1]}'")
duckdb.sql(f"""CREATE SECRET (TYPE s3, KEY_ID 'test', SECRET '{os.environ["AWS_SECRET_ACCESS_KEY"]}',
                              ENDPOINT '127.0.0.1:9000', USE_SSL false, URL_STYLE 'path')""")
duckdb.sql("COPY (SELECT range AS n, range % 3 AS part FROM range(3000000)) TO 's3://duck/t' (FORMAT parquet, PARTITION_BY part)")
for root in ("s3:/", os.environ["EGGS_MOUNT"]):
    found = duckdb.sql(f"SELECT sum(n) FROM '{root}/duck/t/*/*.parquet' WHERE part = 1").fetchone()
    assert found == (sum(range(1, 3000000, 3)),), found
PYTHON
echo "ok: DuckDB"

# docs/use/s3.md gives the reasons for the tests that fail.
NO_COLOR=1 s3s-e2e >suite.log 2>&1 || true
grep -aE '^(PASSED|FAILED) .*/test_' suite.log | tee results
diff <(sed -n 's|^FAILED.*/test_\(.*\)]|\1|p' results) <(printf '%s\n' put_object_with_checksum_algorithm assume_role object_tagging)
echo "ok: s3s-e2e"
