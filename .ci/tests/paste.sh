#!/usr/bin/env bash
# Tests .ci/paste. It needs the `sim` of `cargo test`, which has the planted bugs.
set -euo pipefail
page=$(mktemp)
trap 'rm "$page"' EXIT

# check NAME STATUS OUTPUT COMMAND ARGUMENT...: pasting the command exits with this status, and prints this text.
check() {
  local status=0 printed
  printf '%s\n' '# Page' '```sh' "$4" '```' > "$page"
  printed=$(timeout 120 .ci/paste "$page" "${@:5}" 2>&1) || status=$?
  [[ $status = "$2" && $printed = *"$3"* ]] || { echo "$1: exit status $status: $printed"; exit 1; }
  echo "ok: $1"
}

run="target/debug/sim run sim/tests/mutants/no_refutation.toml --no-report"
planted="$run --set config.mutant=no_refutation"
missed="target/debug/sim run one-event --no-report --set network.loss=0.9"
check "a command that reads stdin does not hang" 0 "" cat
check "--seeds accepts a sound run" 0 "" "$run" --seeds 1
check "--seeds refuses a violated invariant" 1 self_view "$planted" --seeds 1
check "--seeds refuses one before a pipe" 1 self_view "$planted | cat" --seeds 1
check "--seeds refuses any other status 1" 1 "has failed" false --seeds 1
check "a missed expectation fails" 1 MISS "$missed --seeds 1"
check "--seeds judges no expectation" 0 "" "$missed" --seeds 1
check "a paste without commands fails" 1 "no commands" true "# Page"
check "--replace changes a command" 0 "" false --replace false true
check "an outdated --replace fails" 1 "no command has" true --replace false true
