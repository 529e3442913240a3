# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

name: Cilium module
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
jobs:
  test:
    timeout-minutes: 90
    runs-on: ubuntu-latest
    container:
      image: buildpack-deps:bookworm
    steps:
    - uses: actions/checkout@v4
    - uses: ./.github/actions/setup
      with:
        cache: cilium
    - run: make lint-cilium test-cilium
