# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

name: Vulnerabilities
on:
  pull_request:
  schedule:
  - cron: "43 4 * * *"
  workflow_call:
permissions:
  contents: read
jobs:
  govulncheck:
    timeout-minutes: 30
    runs-on: ubuntu-latest
    steps:
    - uses: actions/checkout@v4
    - uses: ./.github/actions/setup
    - run: make check-vulnerabilities
