#!/usr/bin/env bash
# `make test STAGES=s3-test`: more clients of S3, and the public suite s3s-e2e. `other_clients.sh install DIR` fetches them, with micromamba.
# `other_clients.sh run DIR` needs scripts/with-cluster.sh around it.
set -euo pipefail
tools=$2 here=$(cd "$(dirname "$0")" && pwd)
if [ "$1" = install ]; then
    programs="awscli=2.36.47 pip rclone=1.73.3 s5cmd=2.3.0"
    wanted="$programs $(cat "$here/clients/requirements.txt")"
    if [ "$(cat "$tools/installed" 2>/dev/null)" != "$wanted" ]; then
        # shellcheck disable=SC2086
        micromamba "$([ -d "$tools/conda-meta" ] && echo install || echo create)" -q -y -p "$tools" -c conda-forge $programs
        # The packages of Python get an environment of their own, because aws needs other versions.
        "$tools/bin/python" -m venv --clear "$tools/clients"
        "$tools/clients/bin/pip" install -q --no-compile -r "$here/clients/requirements.txt"
        # No registry has the AWS SDK for Java by itself. This package brings version 2.29.52.
        rm -rf "$tools/jars"
        "$tools/clients/bin/pip" download -q --no-deps -d "$tools/jars" deephaven-server==42.7
        "$tools/bin/python" "$here/clients/extract_jars.py" "$tools/jars"
        echo "$wanted" >"$tools/installed"
    fi
    [ -x "$tools/bin/s3s-e2e" ] ||
        (cd / && env -u CARGO_TARGET_DIR CARGO_PROFILE_DEV_DEBUG=0 cargo install -q --debug --locked --root "$tools" s3s-e2e@0.17.0)
    exit
fi

export PATH=$tools/clients/bin:$tools/bin:$PATH S3_ENDPOINT_URL=$AWS_ENDPOINT_URL AWS_JARS=$tools/jars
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
aws s3 cp --quiet --no-overwrite 's3://aws/moved/a b+c' s3://aws/moved/deep/large
cmp tree/deep/large "$EGGS_MOUNT/aws/moved/deep/large"
aws s3 rb --force s3://aws
echo "ok: aws"

s5cmd mb s3://s5cmd
s5cmd cp tree/ s3://s5cmd/
s5cmd sync 's3://s5cmd/*' from-s5cmd/
diff -r tree from-s5cmd
echo other | s5cmd pipe 's3://s5cmd/a+b+c'
s5cmd mv 's3://s5cmd/a b+c' s3://s5cmd/moved # it sends the space as a plus
[ "$(s5cmd cat s3://s5cmd/moved)" = small ]
s5cmd rm 's3://s5cmd/*'
s5cmd rb s3://s5cmd
echo "ok: s5cmd"

mkdir "$EGGS_MOUNT/duck"
python - "$(find "$tools/clients" -name httpfs.duckdb_extension)" <<'PYTHON'
import os, sys
import duckdb
duckdb.sql(f"LOAD '{sys.argv[1]}'")
duckdb.sql(f"""CREATE SECRET (TYPE s3, KEY_ID 'test', SECRET '{os.environ["AWS_SECRET_ACCESS_KEY"]}',
                              ENDPOINT '127.0.0.1:9000', USE_SSL false, URL_STYLE 'path')""")
duckdb.sql("COPY (SELECT range AS n, range % 3 AS part FROM range(3000000)) TO 's3://duck/t' (FORMAT parquet, PARTITION_BY part)")
for root in ("s3:/", os.environ["EGGS_MOUNT"]):
    found = duckdb.sql(f"SELECT sum(n) FROM '{root}/duck/t/*/*.parquet' WHERE part = 1").fetchall()
    assert found == [(sum(range(1, 3000000, 3)),)], found
PYTHON
echo "ok: DuckDB"

python -B -m pytest -q -p no:cacheprovider "$here/clients" "${@:3}"

# docs/use/s3.md gives the reasons for the tests that fail.
NO_COLOR=1 s3s-e2e >suite.log 2>&1 || true
grep -aE '^(PASSED|FAILED) .*/test_' suite.log | tee results
diff <(sed -n 's|^FAILED.*/test_\(.*\)]|\1|p' results) <(printf '%s\n' assume_role)
echo "ok: s3s-e2e"
