# This workflow has not run yet: the repository has no hosted CI so far. `make test STAGES=release-test` checks it with actionlint.
name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container:
      image: rust:1.100-bookworm
      # The tests mount file systems and make namespaces. An init process collects the daemons that they stop.
      options: --privileged --init
    env:
      CARGO_INCREMENTAL: 0
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make test
      - run: make test-ci
