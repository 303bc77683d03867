#!/bin/sh
# make.sh wheel|install [ARGUMENT OF MATURIN]...: builds the wheel; `install` puts it into the environment of the tests.
# CARGO_TARGET_DIR gets everything.
set -eu
cd "$(dirname "$0")"

tools=$CARGO_TARGET_DIR/python-tools
wheels=$CARGO_TARGET_DIR/wheels

# A virtual environment that is kept until the list of its packages changes.
environment() { # FOLDER PIP-ARGUMENTS...
    folder=$1
    shift
    wanted="$(python3 --version) $* $(cat tests/requirements.txt)"
    [ "$(cat "$folder/installed" 2>/dev/null)" = "$wanted" ] && return
    rm -rf "$folder"
    python3 -m venv "$folder"
    "$folder/bin/pip" install --quiet --disable-pip-version-check "$@"
    echo "$wanted" >"$folder/installed"
}

wheel() {
    environment "$tools" maturin==1.16.0
    rm -rf "$wheels"
    # One wheel for all versions of Python from 3.11 on.
    "$tools/bin/maturin" build --quiet --locked --out "$wheels" "$@"
    ls "$wheels"/*.whl
}

case $1 in
wheel)
    shift
    wheel --release "$@"
    ;;
install)
    shift
    wheels=$CARGO_TARGET_DIR/test-wheels
    wheel "$@"
    tests=$CARGO_TARGET_DIR/python-tests
    environment "$tests" -r tests/requirements.txt
    "$tests/bin/pip" install --quiet --disable-pip-version-check --no-deps --force-reinstall "$wheels"/*.whl
    ;;
*)
    echo "usage: make.sh wheel|install" >&2
    exit 2
    ;;
esac
