# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of Cilium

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
    timeout-minutes: 60
    runs-on: ubuntu-latest
    # The lab builds its nodes from Debian packages, and the privileged tests need root.
    container:
      image: buildpack-deps:bookworm
      options: --privileged
    steps:
    - uses: actions/checkout@v4
    - uses: ./.github/actions/setup
    - run: make test
