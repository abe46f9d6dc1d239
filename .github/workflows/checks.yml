# Everything that a pull request must pass, except the end-to-end tests. Run these on Debian 12: sudo make e2e
name: checks
on:
  pull_request:
  push:
    branches: [main]
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: checks-${{ github.ref }}
  cancel-in-progress: true
jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - run: make check
      - run: go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
  lab:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - run: sudo make lab
      - run: sudo .venv/bin/kfs cluster check --name kfs
      - run: sudo make lab-down
  action:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      matrix:
        file: ["", examples/tilt/cluster.yaml]
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/cluster
        with:
          file: ${{ matrix.file }}
      - run: kubectl wait nodes --all --for=condition=Ready
  # These runners cannot run containers.
  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - run: make venv
      - run: .venv/bin/python -m pytest tests/fast/provisioner/test_without_linux.py -k "not linux_is_hidden"
      - run: .venv/bin/python -m pytest examples/kopf_operator
  docs:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - run: make docs
      - run: make venv
      - run: .venv/bin/python -m pytest tests/real/docs
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.12", "3.13", "3.14"]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - run: make test
  lowest:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: make test-lowest
