#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver
#
# steps.sh STEP...: run each step as the arguments of make, also after a failure, and print how long each step took.
# A step that ends with "&" runs beside the following ones, at a lower priority.
# The step "wait" awaits it, and prints its output.
set -euo pipefail

summary=$(mktemp) beside=$(mktemp)
row() { printf '%3d:%02d  %-6s %s\n' $(($1 / 60)) $(($1 % 60)) "$2" "$3"; }
trap 'printf "\nmin:s   result step\n"; cat "$summary"; row $SECONDS "" total; rm -f "$summary" "$beside"' EXIT

# run STEP [PREFIX...]
run() {
  local step=$1 began=$SECONDS result=ok
  shift
  echo "==> make $step"
  # A step may set variables, as in "test-e2e AREA=gate", so it is split into words.
  # shellcheck disable=SC2086
  "$@" make --no-print-directory $step || result=FAILED
  row $((SECONDS - began)) $result "$step" >>"$summary"
}

for step in "$@"; do
  case $step in
  *"&")
    echo "==> make $step (its output follows later)"
    # The shell makes a background command ignore Ctrl-C, and env undoes that.
    run "${step% &}" env --default-signal=INT,QUIT nice >"$beside" 2>&1 &
    ;;
  wait)
    wait
    cat "$beside"
    ;;
  *) run "$step" ;;
  esac
done
if grep -q FAILED "$summary"; then exit 1; fi
