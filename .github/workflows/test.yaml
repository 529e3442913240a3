# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

name: Test
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    timeout-minutes: 180
    runs-on: ubuntu-latest
    # The lab builds its nodes from Debian packages, and the privileged tests need root.
    container:
      image: buildpack-deps:trixie
      options: --privileged --init
      # The runner's preinstalled tools take the disk space that the lab needs.
      volumes: ["/usr/local/lib/android:/unused/android", "/usr/share/dotnet:/unused/dotnet"]
      # The tests' time limits are known only for emulation.
      env: {NETWORKDRIVER_LAB_KVM: "off"}
    steps:
    - run: find /unused -mindepth 2 -delete && df -h .
    - uses: actions/checkout@v4
      with:
        # .ci/run compares the commit with its parent.
        fetch-depth: 0
    - uses: ./.github/actions/setup
      with:
        cache: test
    - run: .ci/run
  kind:
    timeout-minutes: 45
    # This runner has Docker, kind and kubectl.
    runs-on: ubuntu-latest
    steps:
    - uses: actions/checkout@v4
    - uses: ./.github/actions/setup
      with:
        cache: kind
    - run: make kind
    - run: make kind-down
  workflows:
    timeout-minutes: 10
    runs-on: ubuntu-latest
    steps:
    - uses: actions/checkout@v4
    - uses: ./.github/actions/setup
    - run: make lint-workflows
  docs:
    timeout-minutes: 10
    runs-on: ubuntu-latest
    steps:
    - uses: actions/checkout@v4
    - run: make docs
