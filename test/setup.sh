#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver
#
# Install the few Debian packages that testing needs and that are missing here. None of them may enable a service: the
# lab unpacks such packages into its cache. The argument "browser" adds the browser that looks at the map, and "arm64"
# the emulator for arm64 programs.
set -euo pipefail

missing=()
need() { command -v "$1" >/dev/null 2>&1 || missing+=("$2"); }
need gcc gcc # for the race detector
need git git
need cpio cpio
need dnsmasq dnsmasq-base
need ip iproute2
need jq jq
need nft nftables
need tcpdump tcpdump
[ -e /usr/include/stdlib.h ] || missing+=(libc6-dev)
# Chromium without windows, 64 MB. A whole one serves as well.
if [ "${1:-}" = browser ] && ! command -v chromium >/dev/null; then need chromium-headless-shell chromium-headless-shell; fi
if [ "${1:-}" = arm64 ]; then need qemu-aarch64 qemu-user; fi
[ ${#missing[@]} -eq 0 ] && exit 0

if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
  echo "please install: ${missing[*]}" >&2
  exit 1
fi
echo "installing ${missing[*]}"
# A third-party source that cannot be reached must not stop the installation of what Debian has.
apt-get update -qq || true
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
