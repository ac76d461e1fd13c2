#!/usr/bin/env bash
# Runs ctest, and lists the tests and the parts of tests that were skipped. With CI=true, a skip is a failure unless
# .ci/allowed-skips.txt names it. BUILD_DIR/results/summary.txt keeps ctest's closing lines. A sanitizer's report is a
# failure, also one of a process whose exit code no test looks at.
#
#   scripts/run-tests.sh BUILD_DIR [CTEST_ARGUMENT...]       SLOTS=1 runs one test at a time (cmake/KvdSchedule.cmake)
#
# RESULTS names another folder than `results`, so that several runs can share a build.
set -euo pipefail
scripts=$(dirname "$0")
build=$(realpath -e "$1")
shift
results=$build/${RESULTS:-results}
unset RESULTS  # some tests run this script themselves
rm -rf "$results"
mkdir "$results"

# Debian puts dnsmasq and haproxy only into the PATH of root.
PATH=$PATH:/usr/sbin
# Unit tests use fixed names in this directory. Files of another run or user must not meet them.
TEST_TMPDIR=$(mktemp -d)/
export TEST_TMPDIR
# Some tests run programs as other users.
reports=$(mktemp -d)
chmod 1777 "$reports"
trap 'rm -rf "$TEST_TMPDIR" "$reports"' EXIT
export ASAN_OPTIONS=log_path=$reports/report:log_exe_name=1:detect_stack_use_after_return=1
export UBSAN_OPTIONS=log_path=$reports/report:log_exe_name=1:print_stacktrace=1
# A suppression needs the stack of the earlier access too. The longest history keeps it.
suppressions=$(realpath "$scripts/../cmake/tsan.supp")
export TSAN_OPTIONS="log_path=$reports/report:log_exe_name=1:suppressions='$suppressions':second_deadlock_stack=1:history_size=7"

status=0
# A skipped part shows only in the output of a test, and a failure at its end, so ctest must keep all of it.
GTEST_OUTPUT=xml:$results/gtest/ ctest --test-dir "$build" --output-on-failure --no-tests=error -j "${SLOTS:-$((4 * $(nproc)))}" \
  --output-junit "$results/ctest.xml" --test-output-size-passed 100000000 --test-output-size-failed 100000000 "$@" 2>&1 |
  tee "$results/ctest.log" || status=1
# The last summary, because a failed test may have printed that of its own ctest.
tac "$results/ctest.log" | sed -nE '0,/^[0-9]+% tests passed/p' | tac > "$results/summary.txt"

for report in "$reports"/*; do
  grep -qsE '(ERROR|WARNING|FATAL): [A-Za-z]+Sanitizer|runtime error' "$report" || continue
  cp "$report" "$results"
  echo "=== a sanitizer has written $results/${report##*/}"
  head -n 80 "$report"
  status=1
done

strict=()
[[ ${CI:-} != true ]] || strict=(--allowed "$scripts/../.ci/allowed-skips.txt")
"$scripts/check-skips.py" "$results" "${strict[@]}" | tee "$results/skips.txt" || status=1
exit "$status"
