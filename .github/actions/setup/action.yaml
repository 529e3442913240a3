# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

name: Set up
description: Install Go, and restore the caches of Go and of the lab.
inputs:
  cache:
    description: The name of the cache. Jobs that build different things need different names. Empty means no cache.
    default: ""
runs:
  using: composite
  steps:
  - shell: bash
    run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
  - uses: actions/setup-go@v5
    id: go
    with:
      # go.mod names the oldest version that works, which lacks later security fixes.
      go-version: 1.26.x
      check-latest: true
      cache: false
  - uses: actions/cache@v4
    if: inputs.cache != ''
    with:
      path: |
        ~/.cache/go-build
        ~/.cache/cilium-network-driver
        ~/go/pkg/mod
      key: ${{ inputs.cache }}-${{ steps.go.outputs.go-version }}-${{ hashFiles('**/go.sum') }}
      restore-keys: ${{ inputs.cache }}-${{ steps.go.outputs.go-version }}-
