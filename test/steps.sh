#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Copyright Authors of the Cilium Network Driver
#
# steps.sh STEP...: run each step as the arguments of make, also after a failure, and print how long each step took.
# A step that ends with "&" runs beside the following ones, at a lower priority.
# The step "wait" awaits it, and prints its output. The end repeats what has failed, because a long log hides that.
set -euo pipefail

summary=$(mktemp) beside=$(mktemp) failures=$(mktemp)
row() { printf '%3d:%02d  %-6s %s\n' $(($1 / 60)) $(($1 % 60)) "$2" "$3"; }
finish() {
  cat "$failures"
  printf '\nmin:s   result step\n'
  cat "$summary"
  row $SECONDS "" total
  rm -f "$summary" "$beside" "$failures"
}
trap finish EXIT

# run STEP [PREFIX...]
run() {
  local step=$1 began=$SECONDS result=ok log
  shift
  log=$(mktemp)
  echo "==> make $step"
  # A step may set variables, as in "test-e2e AREA=gate", so it is split into words.
  # shellcheck disable=SC2086
  "$@" make --no-print-directory $step 2>&1 | tee "$log" || result=FAILED
  if [ $result = FAILED ]; then
    printf '\n==> what has failed in make %s\n' "$step" >>"$failures"
    grep -E -m 12 -A 3 '^ *--- FAIL|^FAIL\s|^panic: |^fatal error: |DATA RACE|^goleak: |^\s+Error: {6}' "$log" |
      cut -c1-300 >>"$failures" || true
  fi
  rm -f "$log"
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
