# All steps for Linux are in .ci/run and the Makefile, so that they run in the same way on your computer.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

# A new push to a pull request ends the run for the previous one.
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        # The jobs for arm64 have not run yet.
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
        command: [.ci/run, make test-all, make prove]
    container:
      image: swift:6.3-noble
      # Tests kill processes, which an init must reap. The thread sanitizer turns off address randomisation.
      options: --init --cap-add SYS_PTRACE --security-opt seccomp=unconfined
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # The scripts install everything else that they need.
      - run: scripts/install-packages.sh make python3 curl procps
      # The checkout belongs to the user of the runner, and the container runs as root.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: ${{ matrix.command }}

  # The oldest Swift that Package.swift admits. This job has not run yet.
  oldest-swift:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: swift:6.2-noble
      options: --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: scripts/install-packages.sh make python3 curl procps
      - run: make deps
      - run: swift build --traits default,TLS,Etcd,SQLite
      - run: BINARIES=.build/debug scripts/run-demo.sh

  # What a developer builds and runs on a Mac. The tools and our tests need Linux. This job has not run yet.
  macos:
    runs-on: macos-26
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Install LMDB 0.9, because Homebrew's current formula is 1.0
        run: |
          brew tap --force homebrew/core
          brew tap-new --no-git local/lmdb
          brew extract --version=0.9.33 lmdb local/lmdb
          brew install pkgconf local/lmdb/lmdb@0.9.33
      - name: Build raftd and raftctl, and fail over a cluster of three
        run: make run
      - name: Build and test a package of raftd new
        run: |
          .build-test/debug/raftd new stored-machine my-log
          swift test --package-path my-log
      - name: Build the server examples
        run: swift build --package-path Examples/Servers
      - name: Build the libraries and the programs with SQLite and TLS
        run: |
          for target in raftd raftctl RaftGRDB RaftSimulation; do
            swift build --traits default,SQLite,TLS --target "$target"
          done
      - name: Run the examples of the README twice, to see that they keep their state
        run: |
          run() { swift run --traits default,SQLite,TLS "$1"; }
          eval "$(grep '^export COUNTER_' README.md)"
          run CounterExample
          run CounterExample | grep -F 'total 10'
          run NotesExample
          run NotesExample | grep -F '["hello", "hello"]'
