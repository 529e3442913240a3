# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

name: Nightly
on:
  schedule:
  - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        target: [test-all, test-soak PART=seeds, test-soak PART=nodes, test-soak PART=faults, test-soak PART=versions]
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
        # The upgrade test builds the last release.
        fetch-depth: 0
    - uses: ./.github/actions/setup
      with:
        cache: nightly-${{ strategy.job-index }}
    - run: make setup-browser ${{ matrix.target }}
