# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver

name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
defaults:
  run:
    shell: bash
jobs:
  test:
    timeout-minutes: 90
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
    - uses: ./.github/actions/setup
      with:
        cache: test
    - run: make test
  vulnerabilities:
    uses: ./.github/workflows/vulnerabilities.yaml
  # make test-release runs the shell steps of the next two jobs. They use no cache, which other jobs could have written.
  build:
    timeout-minutes: 120
    runs-on: ubuntu-latest
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0
    - uses: ./.github/actions/setup
    - run: make release VERSION="${GITHUB_REF_NAME#v}" PROJECT_URL="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
    - uses: actions/upload-artifact@v4
      with:
        name: release
        path: _out/release
  publish:
    needs: [test, vulnerabilities, build]
    timeout-minutes: 30
    runs-on: ubuntu-latest
    permissions:
      contents: write
      packages: write
    env:
      REGISTRY_HOST: ghcr.io
    steps:
    - uses: actions/checkout@v4
      with:
        persist-credentials: false
    - uses: ./.github/actions/setup
    - uses: actions/download-artifact@v4
      with:
        name: release
        path: _out/release
    - run: docker login "$REGISTRY_HOST" --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
      env:
        GH_TOKEN: ${{ github.token }}
    # A registry accepts only lower-case names.
    - run: make push FROM=_out/release REGISTRY="$REGISTRY_HOST/${GITHUB_REPOSITORY,,}" | tee _out/pushed
    - name: Publish the files
      env:
        GH_TOKEN: ${{ github.token }}
      run: |
        install=$(grep '^helm upgrade' _out/pushed)
        changelog=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md
        notes=$(printf 'Read the [changelog](%s). Then install or upgrade with:\n\n    %s' "$changelog" "$install")
        if [[ $GITHUB_REF_NAME == *-* ]]; then prerelease=true; else prerelease=false; fi
        gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease="$prerelease" --notes "$notes" _out/release/*
