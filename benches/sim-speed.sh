#!/usr/bin/env bash
# Runs a scenario under Serf's rules with an older `sim` and with this one, in turns, and prints user time and peak memory.
#   benches/sim-speed.sh OLD_SIM NEW_SIM SCENARIO [TURNS]
set -euo pipefail
old=$1 new=$2 scenario=$3 turns=${4:-1}
TIME='%U s, %M KiB'
export TIME
for _ in $(seq "$turns"); do
  printf 'old: '; /usr/bin/time "$old" run "$scenario" --jobs 1 --no-report --quiet 2>&1
  printf 'new: '; /usr/bin/time "$new" run "$scenario" --jobs 1 --no-report --quiet --set config.rules=serf 2>&1
done
