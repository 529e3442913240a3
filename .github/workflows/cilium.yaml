# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of Cilium

name: Cilium module
on:
  pull_request:
    paths: [integration/cilium/**, go.mod]
  push:
    branches: [main]
    paths: [integration/cilium/**, go.mod]
permissions:
  contents: read
jobs:
  lint:
    timeout-minutes: 60
    runs-on: ubuntu-latest
    container:
      image: buildpack-deps:bookworm
    steps:
    - uses: actions/checkout@v4
    - uses: ./.github/actions/setup
    - run: make lint-cilium
