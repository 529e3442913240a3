# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of Cilium

name: Nightly
on:
  schedule:
  - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test-all:
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6]
    runs-on: ubuntu-latest
    # The lab builds its nodes from Debian packages, and the privileged tests need root.
    container:
      image: buildpack-deps:bookworm
      options: --privileged
    steps:
    - uses: actions/checkout@v4
      with:
        # The upgrade test builds the last release, and the rotation counts commits.
        fetch-depth: 0
    - uses: ./.github/actions/setup
    - run: make test-all SHARD=${{ matrix.shard }}/${{ strategy.job-total }}
