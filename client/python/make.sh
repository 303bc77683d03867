#!/bin/sh
# make.sh wheel|install|install-large [ARGUMENT OF MATURIN]...: builds the wheel.
# `install` puts it into the environment of the tests, `install-large` into one with torch and Ray.
# CARGO_TARGET_DIR gets everything.
set -eu
cd "$(dirname "$0")"

tools=$CARGO_TARGET_DIR/python-tools
wheels=$CARGO_TARGET_DIR/wheels
wrapper=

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
    $wrapper "$tools/bin/maturin" build --quiet --locked --out "$wheels" "$@"
    ls "$wheels"/*.whl
}

install() { # ENVIRONMENT ARGUMENTS-OF-MATURIN...
    python=$1/bin/python
    shift
    wheels=$CARGO_TARGET_DIR/test-wheels
    wheel "$@"
    "$python" -m pip install --quiet --disable-pip-version-check --no-deps --force-reinstall "$wheels"/*.whl
}

case $1 in
wheel)
    shift
    wrapper=../../scripts/portable.sh
    # maturin packs files with these names, but only from this folder.
    trap 'rm -f LICENSE-* NOTICE' EXIT
    cp ../../LICENSE-* .
    python3 ../../packages/sbom.py --notices eggsfs '' _native >NOTICE
    wheel --release "$@"
    ;;
install)
    shift
    tests=$CARGO_TARGET_DIR/python-tests
    environment "$tests" -r tests/requirements.txt
    install "$tests" "$@"
    ;;
install-large)
    shift
    tests=$CARGO_TARGET_DIR/python-large-tests
    # PyPI has torch only with CUDA, which takes several GB.
    [ -x "$tests/bin/python" ] || micromamba create -q -y -p "$tests" -c conda-forge python=3.12 pip pytorch-cpu=2.13.0
    "$tests/bin/python" -m pip install --quiet --disable-pip-version-check -r tests/requirements-large.txt
    install "$tests" "$@"
    ;;
*)
    echo "usage: make.sh wheel|install|install-large" >&2
    exit 2
    ;;
esac
