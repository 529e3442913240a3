#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver
#
# steps.sh STEP...: run each step as the arguments of make, also after a failure, and print how long each step took.
set -euo pipefail

summary=()
status=0
row() { printf '%3d:%02d  %-6s %s' $(($1 / 60)) $(($1 % 60)) "$2" "$3"; }
trap 'printf "\nmin:s   result step\n"; printf "%s\n" "${summary[@]}" "$(row $SECONDS "" total)"' EXIT

for step in "$@"; do
  echo "==> make $step"
  began=$SECONDS
  # A step may set variables, as in "test-e2e AREA=gate", so it is split into words.
  # shellcheck disable=SC2086
  if make --no-print-directory $step; then result=ok; else result=FAILED status=1; fi
  summary+=("$(row $((SECONDS - began)) $result "$step")")
done
exit $status
