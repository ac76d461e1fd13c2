#!/usr/bin/env bash
# Runs ctest, and lists the tests and the parts of tests that were skipped. With CI=true, a skip is a failure unless
# .ci/allowed-skips.txt names it. BUILD_DIR/results/summary.txt keeps ctest's closing lines.
#
#   scripts/run-tests.sh BUILD_DIR [CTEST_ARGUMENT...]       SLOTS=1 runs one test at a time (cmake/KvdSchedule.cmake)
set -euo pipefail
scripts=$(dirname "$0")
build=$(realpath -e "$1")
shift
results=$build/results
rm -rf "$results"
mkdir "$results"

# Debian puts dnsmasq and haproxy only into the PATH of root.
PATH=$PATH:/usr/sbin
# Unit tests use fixed names in this directory. Files of another run or user must not meet them.
TEST_TMPDIR=$(mktemp -d)/
export TEST_TMPDIR
trap 'rm -rf "$TEST_TMPDIR"' EXIT

status=0
# A skipped part shows only in the output of a test, so ctest must keep all of it.
GTEST_OUTPUT=xml:$results/gtest/ ctest --test-dir "$build" --output-on-failure --no-tests=error -j "${SLOTS:-$((4 * $(nproc)))}" \
  --output-junit "$results/ctest.xml" --test-output-size-passed 100000000 "$@" 2>&1 | tee "$results/ctest.log" || status=1
sed -nE '/^[0-9]+% tests passed/,$p' "$results/ctest.log" > "$results/summary.txt"

strict=()
[[ ${CI:-} != true ]] || strict=(--allowed "$scripts/../.ci/allowed-skips.txt")
"$scripts/check-skips.py" "$results" "${strict[@]}" || status=1
exit "$status"
