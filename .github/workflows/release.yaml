# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of Cilium

name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  build:
    timeout-minutes: 150
    runs-on: ubuntu-latest
    # The lab builds its nodes from Debian packages, and the privileged tests need root.
    container:
      image: buildpack-deps:bookworm
      options: --privileged
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0
    - uses: ./.github/actions/setup
    - run: make test
    - run: make release VERSION="${GITHUB_REF_NAME#v}"
    - uses: actions/upload-artifact@v4
      with:
        name: release
        path: _out/release
  publish:
    needs: build
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
    - uses: actions/download-artifact@v4
      with:
        name: release
        path: release
    # The release is a draft, so that a maintainer reviews it and adds the changelog's section.
    - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --repo "$GITHUB_REPOSITORY" release/*
      env:
        GH_TOKEN: ${{ github.token }}
