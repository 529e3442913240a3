# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of Cilium

name: Set up
description: Install Go, and restore the caches of Go and of the lab.
runs:
  using: composite
  steps:
  - shell: bash
    run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
  - uses: actions/setup-go@v5
    with:
      go-version-file: go.mod
      cache: false
  - uses: actions/cache@v4
    with:
      path: |
        ~/.cache/go-build
        ~/.cache/cilium-network-driver
        ~/go/pkg/mod
      key: build-${{ hashFiles('**/go.sum') }}
      restore-keys: build-
