#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver
#
# adapted.sh COMMAND...: run a command in a temporary copy of this module, whose vendored Cilium is adapted as
# "make prepare-cilium" adapts a checkout. The files with the build tag "adapted" compile only there.
set -euo pipefail
cd "$(dirname "$0")"

# The copy is as deep in the repository as the module, so that relative paths stay valid.
mkdir -p ../../_out
copy=$(mktemp -d "$(cd ../../_out && pwd)/cilium.XXXXXX")
trap 'rm -rf "$copy"' EXIT
cp -R . "$copy"
cd "$copy"

# With -trimpath, Go's build cache does not depend on the copy's name.
export GOFLAGS="${GOFLAGS:-} -trimpath -buildvcs=false -tags=grpcnotrace,adapted"
go mod vendor
go run -C ../../tools ./cilium/cmd/prepare --vendored "$copy"
"$@"
