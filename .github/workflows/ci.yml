# Runs the repeatable tests. This workflow has not run on GitHub yet.
name: CI
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  test:
    runs-on: ubuntu-latest
    # .ci/run installs its tools as root on Debian, which these images provide.
    container:
      image: node:26-bookworm
      options: --init --cap-add SYS_PTRACE
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The upgrade tests build the latest release from the history.
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version-file: sdk/go/go.mod
      - uses: actions/setup-python@v6
        with:
          python-version-file: sdk/python/.python-version
      - run: .ci/run
  platform:
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-latest, windows-latest]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: npm run test:platform
      - if: runner.os == 'macOS'
        run: npm test
