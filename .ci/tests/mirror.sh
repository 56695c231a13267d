#!/usr/bin/env bash
# Tests that .ci/mirror follows every kind of change, and keeps the times of all other files.
set -euo pipefail
mirror=$PWD/.ci/mirror
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT

check() {
  "${@:2}" || { echo "mirror: $1" >&2; exit 1; }
}

git init --quiet --initial-branch=main first
for name in same changed deleted overwritten; do echo old > "first/$name"; done
printf '/target\nignored\n' > first/.gitignore
git -C first add .
git -C first -c user.name=test -c user.email=test@example.invalid commit --quiet --message first
echo untracked > first/untracked
"$mirror" first copy
check "an untracked file is missing" test -f copy/untracked

# A step has run in the copy, and the next run comes from another checkout, whose changed file is older than the copy's.
mkdir copy/target
touch copy/target/program copy/ignored copy/left-over
echo "by a step" > copy/overwritten
touch --date=2001-01-01 copy/{same,changed} copy/.git/refs/heads/main long-ago
git clone --quiet first second
echo new > second/changed
touch --date=2000-01-01 second/changed
rm second/deleted
"$mirror" second copy

check "the files differ" diff --recursive --exclude=.git --exclude=target second copy
check "an unchanged file has a new time" test ! copy/same -nt long-ago
check "a changed file has kept an old time" test copy/changed -nt long-ago
check "the same commit was written again" test ! copy/.git/refs/heads/main -nt long-ago
check "a built program is gone" test -f copy/target/program
check "the commits differ" test "$(git -C copy rev-parse HEAD)" = "$(git -C second rev-parse HEAD)"
check "uncommitted changes look committed" test -n "$(git -C copy status --porcelain)"
git -C second checkout --quiet .
"$mirror" second copy
check "a clean checkout looks changed" test -z "$(git -C copy status --porcelain)"
